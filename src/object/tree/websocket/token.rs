//! Tokens: the secret that a client shows, and those that a listener knows.

use std::collections::HashMap;
use std::fmt;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::str::FromStr;

use ring::digest::{SHA256, digest};

use crate::object::tree::rights::Rights;

const LENGTHS: RangeInclusive<usize> = 16..=256;

/// The secret that a client shows to a listener: 16 to 256 visible ASCII characters. `Debug` does not show it.
///
/// Use a random one, such as `mainspring secret` prints. Parsing ignores space around the token.
#[derive(Clone)]
pub struct Token(pub(super) String);

/// A text is no [`Token`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a token has 16 to 256 visible ASCII characters, and no space")]
#[non_exhaustive]
pub struct TokenError;

impl FromStr for Token {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        let text = text.trim_start_matches('\u{feff}').trim();
        let is_valid =
            LENGTHS.contains(&text.len()) && text.bytes().all(|it| it.is_ascii_graphic());
        is_valid.then(|| Self(text.to_owned())).ok_or(TokenError)
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(..)")
    }
}

/// The tokens that a listener knows, each with a name and its [`Rights`].
///
/// ```
/// use mainspring::object::{Rights, Tokens};
///
/// let mut tokens = Tokens::new();
/// tokens.insert("dashboard", &"take-a-random-one-for-this".parse()?, Rights::none().observe_all());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Default)]
pub struct Tokens(HashMap<Digest, Pass>);

/// The time of a lookup by this tells nothing about a token.
pub(super) type Digest = [u8; 32];

/// What a client gets for its token, or without one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pass {
    pub(super) token_name: Option<String>,
    pub(super) rights: Rights,
    /// The client is a visitor, and gets no address and no token's name of another client.
    pub(super) hides_clients: bool,
}

impl Pass {
    /// Returns the name of a client as the holder may see it. A client without a name is listed by its address.
    pub(super) fn shown_name<'a>(&self, name: &'a str) -> &'a str {
        if self.hides_clients && name.parse::<SocketAddr>().is_ok() { "unnamed" } else { name }
    }
}

impl Tokens {
    /// Creates an empty set. A listener with it refuses each token.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a token. The log and the page show its `name`. Returns false if that replaces the same token.
    pub fn insert(&mut self, name: &str, token: &Token, rights: Rights) -> bool {
        let pass = Pass { token_name: Some(name.to_owned()), rights, hides_clients: false };
        self.0.insert(digest_of(&token.0), pass).is_none()
    }

    /// Returns whether there is no token.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn find(&self, token: &Digest) -> Option<&Pass> {
        self.0.get(token)
    }
}

impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.values()).finish()
    }
}

pub(super) fn digest_of(token: &str) -> Digest {
    digest(&SHA256, token.as_bytes()).as_ref().try_into().expect("SHA-256 has 32 bytes")
}
