//! What the client tells a server of its user, and the words for a refusal.
//!
//! No error names a file with a secret: a user may have given the secret itself in the place of that name.

use std::fs::File;
use std::io::{self, Read};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use async_nats::ConnectOptions;

use crate::base::tls::stays_on_machine;
use crate::journal::error::StreamRefusal;

/// A bundle of all public authorities is smaller. A device such as `/dev/zero` has no end.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The servers get each part that is set, since a service for logins may want several. It has no `Debug`.
#[derive(Clone, Default)]
pub(in crate::journal::stream) struct Login {
    pub(in crate::journal::stream) user: Option<String>,
    pub(in crate::journal::stream) password: Secret,
    pub(in crate::journal::stream) token: Option<Secret>,
    pub(in crate::journal::stream) key: Option<KeyFile>,
    /// Whether a password or a token may reach another machine without TLS.
    pub(in crate::journal::stream) may_be_plain: bool,
}

/// A password or a token.
#[derive(Clone)]
pub(in crate::journal::stream) enum Secret {
    Text(String),
    /// Its first line has the secret.
    File(PathBuf),
}

impl Default for Secret {
    fn default() -> Self {
        Self::Text(String::new())
    }
}

impl Secret {
    fn read(&self, kind: &str) -> Result<String, StreamRefusal> {
        match self {
            Self::Text(text) => Ok(text.clone()),
            Self::File(file) => {
                let text = text_of(file, kind)?;
                let line = text.split(['\r', '\n']).next().filter(|line| !line.is_empty());
                line.map(Into::into)
                    .ok_or_else(|| wrong(format!("the first line of the {kind} file is empty")))
            }
        }
    }
}

/// A file with the key that signs a server's challenge.
#[derive(Clone)]
pub(in crate::journal::stream) enum KeyFile {
    Nkey(PathBuf),
    Credentials(PathBuf),
}

impl Login {
    /// Whether a connection to this address needs TLS for the login's sake. A key only signs a challenge.
    pub(super) fn needs_tls(&self, address: &SocketAddr) -> bool {
        // A user alone can be a token, as in `nats://TOKEN@HOST`.
        let has_secret = self.token.is_some() || self.user.is_some();
        has_secret && !self.may_be_plain && !stays_on_machine(address)
    }

    pub(super) fn add_to(
        &self,
        mut options: ConnectOptions,
    ) -> Result<ConnectOptions, StreamRefusal> {
        if let Some(user) = &self.user {
            options = options.user_and_password(user.clone(), self.password.read("password")?);
        }
        if let Some(token) = &self.token {
            options = options.token(token.read("token")?);
        }
        match &self.key {
            None => Ok(options),
            Some(KeyFile::Nkey(file)) => Ok(options.nkey(seed_in(&text_of(file, "NKey")?)?)),
            Some(KeyFile::Credentials(file)) => {
                // The client's parser needs the end of each line, and no space around it.
                let text = text_of(file, "credentials")?;
                options.credentials(&String::from_iter(text.lines().flat_map(|it| [it.trim(), "\n"]))).map_err(|_| {
                    wrong(
                        "the credentials file lacks a JWT or an intact seed; give the `.creds` file of a \
                         user, or give a seed alone as an NKey file",
                    )
                })
            }
        }
    }

    /// Explains that the servers have refused this login. They tell no cause.
    pub(super) fn refusal(&self, has_certificate: bool) -> StreamRefusal {
        match self {
            Self { key: Some(KeyFile::Credentials(_)), .. } => wrong(
                "the servers refuse the credentials file; give one that has neither expired nor been \
                 revoked, of an account that they know",
            ),
            Self { key: Some(KeyFile::Nkey(_)), .. } => wrong(
                "the servers refuse the NKey; give the seed of a public key that is among their users",
            ),
            Self { token: Some(_), .. } => wrong(
                "the servers refuse the token; give the right one, or the other kind of login that they demand",
            ),
            Self { user: None, .. } if has_certificate => wrong(
                "the servers have no user for the client certificate; give one that names a user of \
                 theirs, or add the login that they demand",
            ),
            _ => StreamRefusal::Login,
        }
    }
}

pub(super) fn not_sent_in_plain() -> StreamRefusal {
    StreamRefusal::Tls(
        "the server does not offer it, so the password or token is not sent; set up its `tls`, or allow that \
         in a trusted network (`plain_login`, --plain-login)"
            .into(),
    )
}

pub(super) fn damaged_seed() -> StreamRefusal {
    wrong("the seed in the NKey file is damaged; copy that file again")
}

fn wrong(fault: impl Into<String>) -> StreamRefusal {
    StreamRefusal::Credentials(fault.into())
}

pub(super) fn read(file: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(file)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes).map(|_| bytes)
}

fn text_of(file: &Path, kind: &str) -> Result<String, StreamRefusal> {
    let bytes = read(file)
        .map_err(|error| wrong(format!("cannot read the {kind} file: {error}; check its path")))?;
    // A byte order mark tells the encoding.
    let text = match bytes[..] {
        [0xFF, 0xFE, ..] => String::from_utf16le_lossy(&bytes),
        [0xFE, 0xFF, ..] => String::from_utf16be_lossy(&bytes),
        _ => String::from_utf8_lossy_owned(bytes),
    };
    Ok(text.replace('\u{feff}', ""))
}

/// The tools of NATS write a seed alone, with its public key, or between lines of dashes.
fn seed_in(text: &str) -> Result<String, StreamRefusal> {
    if text.contains("NATS USER JWT") {
        return Err(wrong("the NKey file has a JWT, too; give it as a credentials file"));
    }
    let seed = text.lines().map(str::trim).find(|line| line.starts_with("SU"));
    seed.map(Into::into).ok_or_else(|| {
        wrong("the NKey file has no seed of a user; give the file whose key begins with `SU`")
    })
}
