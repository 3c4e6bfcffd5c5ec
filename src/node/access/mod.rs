//! Who may be in a cluster.
//!
//! - `tls`: certificates, and the secret from which they are made.
//! - `state_dir`: the folder in which the nodes of one user find each other.

mod state_dir;
mod tls;

pub(super) use state_dir::{Entry, StateDir, StateDirError, default_folder};
pub(super) use tls::{CertificateFiles, Credentials, CredentialsError};
pub use tls::{Secret, SecretError};
