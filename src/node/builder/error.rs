//! `StartError`: why a node has not started.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use crate::node::access::{CertificateError, StateDirError};
use crate::node::identity::NAME_MAX;

/// Why a node has not started.
#[derive(Debug)]
#[non_exhaustive]
pub enum StartError {
    /// The name of the node or of the cluster is empty, longer than 255 bytes, or has control characters.
    Name(String),
    /// An address is none, or cannot be used.
    Address {
        /// The address, as it was given.
        address: String,
        /// What is wrong with it.
        error: io::Error,
    },
    /// The node is to listen to other machines, and has neither a secret nor certificates.
    NoSecret {
        /// Where it is to listen.
        address: SocketAddr,
    },
    /// A file or folder cannot be used.
    File {
        /// Its path.
        path: PathBuf,
        /// What is wrong with it.
        error: io::Error,
    },
    /// The certificates cannot be used.
    Certificate(String),
    /// The system has no folder for the state of programs: `HOME` is not set, or on Windows `LOCALAPPDATA`.
    NoHome,
    /// The thread of the node could not be started.
    Thread(io::Error),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => write!(
                f,
                "{name:?} cannot be a name: that has 1 to {NAME_MAX} bytes, and no control characters"
            ),
            Self::Address { address, error } => {
                write!(f, "the address {address:?} cannot be used: {error}")
            }
            Self::NoSecret { address } => write!(
                f,
                "a node at {address} can be reached from other machines, so it needs a secret or certificates; \
                 `mainspring secret` makes a secret"
            ),
            Self::File { path, error } => write!(f, "{}: {error}", path.display()),
            Self::Certificate(error) => write!(f, "the certificates cannot be used: {error}"),
            Self::NoHome => f.write_str(
                "there is no folder in which the nodes of this user find each other: set HOME, or name a folder",
            ),
            Self::Thread(error) => write!(f, "the node's thread could not be started: {error}"),
        }
    }
}

impl std::error::Error for StartError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Address { error, .. } | Self::File { error, .. } | Self::Thread(error) => {
                Some(error)
            }
            _ => None,
        }
    }
}

impl From<StateDirError> for StartError {
    fn from(StateDirError { path, error }: StateDirError) -> Self {
        Self::File { path, error }
    }
}

impl From<CertificateError> for StartError {
    fn from(error: CertificateError) -> Self {
        match error {
            CertificateError::File { path, error } => Self::File { path, error },
            error => Self::Certificate(error.to_string()),
        }
    }
}
