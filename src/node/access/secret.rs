//! `Secret` and `Secrets`: what the nodes of a cluster have in common, and its form as text.

use std::fmt;
use std::str::FromStr;

use ring::rand::{SecureRandom, SystemRandom};

/// Some editors begin a file with it.
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// What all nodes of a cluster know, and no other program: 256 random bits.
///
/// As text it is 64 hexadecimal digits, which `mainspring secret` prints, too. A text of your own choice is refused:
/// every caller is shown a certificate, from which a short secret could be guessed. White space around the digits, and
/// a byte order mark before them, are ignored.
///
/// ```
/// use mainspring::node::Secret;
/// let secret = Secret::generate();
/// assert_eq!(secret.to_string().parse(), Ok(secret));
/// assert!("swordfish".parse::<Secret>().is_err());
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub(super) [u8; 32]);

impl Secret {
    /// Makes a new secret.
    ///
    /// # Panics
    ///
    /// If the system has no random numbers.
    pub fn generate() -> Self {
        let mut bytes = [0; 32];
        SystemRandom::new().fill(&mut bytes).expect("the system has random numbers");
        Self(bytes)
    }
}

/// The secret itself. Take care where it goes.
impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// Does not show the secret.
impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// A text is no [`Secret`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a secret has 64 hexadecimal digits; `mainspring secret` makes one")]
pub struct SecretError;

impl FromStr for Secret {
    type Err = SecretError;

    fn from_str(text: &str) -> Result<Self, SecretError> {
        let text = text.trim_start_matches(BYTE_ORDER_MARK).trim();
        hex::FromHex::from_hex(text).map(Self).or(Err(SecretError))
    }
}

/// The secrets of a node: one, or two while the cluster [changes its secret](crate::manual::operations#a-new-secret).
///
/// Two nodes connect if they have a secret in common. As text, each secret is a line; their order does not matter.
///
/// ```
/// use mainspring::node::{Secret, Secrets};
/// let (old, new) = (Secret::generate(), Secret::generate());
/// assert_eq!(format!("{old}\n").parse(), Ok(Secrets::from(old.clone())));
/// assert_eq!(format!("{old}\n{new}\n").parse(), Ok(Secrets::both(old, new)));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Secrets {
    pub(super) first: Secret,
    pub(super) second: Option<Secret>,
}

impl Secrets {
    /// Returns the secrets of a node that connects to the nodes of both.
    pub fn both(old: Secret, new: Secret) -> Self {
        Self { second: (new != old).then_some(new), first: old }
    }
}

impl From<Secret> for Secrets {
    fn from(secret: Secret) -> Self {
        Self { first: secret, second: None }
    }
}

/// Why a text is no [`Secrets`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SecretsError {
    /// The text is empty, or a part of it is no secret.
    #[error("{0}")]
    Malformed(#[source] SecretError),
    /// The text has more than two secrets.
    #[error("a node has at most two secrets: the old and the new one")]
    TooMany,
}

impl FromStr for Secrets {
    type Err = SecretsError;

    fn from_str(text: &str) -> Result<Self, SecretsError> {
        let words = text.trim_start_matches(BYTE_ORDER_MARK).split_whitespace();
        let secrets: Result<Vec<Secret>, _> = words.take(3).map(str::parse).collect();
        match &secrets.map_err(SecretsError::Malformed)?[..] {
            [] => Err(SecretsError::Malformed(SecretError)),
            [only] => Ok(only.clone().into()),
            [old, new] => Ok(Self::both(old.clone(), new.clone())),
            _ => Err(SecretsError::TooMany),
        }
    }
}
