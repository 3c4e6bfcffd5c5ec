//! Who may be in a cluster.
//!
//! | file | content |
//! |---|---|
//! | `secret` | what the nodes of a cluster have in common |
//! | `derive` | certificates from secrets |
//! | `fault` | what is wrong with a certificate, and whose it is |
//! | `credentials` | what a node shows, and what it trusts |
//! | `tls` | the handshake, with credentials that can be replaced |
//! | `state_dir` | the folder in which the nodes of one user find each other |

mod credentials;
mod derive;
mod fault;
mod secret;
mod state_dir;
mod tls;

pub(super) use credentials::{CertificateFiles, Credentials};
pub use fault::CertificateError;
pub(super) use fault::refusal_by_tls;
pub use secret::{Secret, SecretError, Secrets, SecretsError};
pub(super) use state_dir::{Entry, StateDir, StateDirError, default_folder};
pub(super) use tls::Keys;
