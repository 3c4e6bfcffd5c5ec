//! `StartError`: why a node has not started.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use crate::node::access::{CertificateError, StateDirError};
use crate::node::identity::NAME_MAX;

/// Why a node has not started.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The name of the node or of the cluster is empty, longer than 255 bytes, or has control characters.
    #[error("{0:?} cannot be a name: that has 1 to {NAME_MAX} bytes, and no control characters")]
    Name(String),
    /// An address is none, or cannot be used.
    #[error("the address {address:?} cannot be used: {error}")]
    Address {
        /// The address, as it was given.
        address: String,
        /// What is wrong with it.
        #[source]
        error: io::Error,
    },
    /// The node is to listen to other machines, and has neither a secret nor certificates.
    #[error(
        "a node at {address} can be reached from other machines, so it needs a secret or certificates; \
         `mainspring secret` makes a secret"
    )]
    NoSecret {
        /// Where it is to listen.
        address: SocketAddr,
    },
    /// A file or directory cannot be used.
    #[error("{path}: {error}")]
    File {
        /// Its path.
        path: PathBuf,
        /// What is wrong with it.
        #[source]
        error: io::Error,
    },
    /// The certificates cannot be used.
    #[error("the certificates cannot be used: {0}")]
    Certificate(String),
    /// The system has no directory for the state of programs: `HOME` is not set, or on Windows `LOCALAPPDATA`.
    #[error(
        "there is no directory in which the nodes of this user find each other: set HOME, or name a directory"
    )]
    NoHome,
    /// The thread of the node could not be started.
    #[error("the node's thread could not be started: {0}")]
    Thread(#[source] io::Error),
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
