//! The calls of the servers, on async-nats. They use only its requests and subscriptions: its layer for JetStream
//! retries by rules of its own.
//!
//! | file | content |
//! |---|---|
//! | `api` | the subjects, settings and answers of JetStream; without I/O |
//! | `session` | a client with the runtime that drives it |
//! | `consumer` | the pulls of a mirror |
//! | `calls` | each call as a request |
//! | `host` | the addresses of a name |
//! | `login`, `tls` | what the client shows and trusts, and the words for a refusal |
//! | `cluster` | the URL, and a connect |

mod api;
mod calls;
mod cluster;
mod consumer;
mod host;
mod login;
mod session;
mod tls;

pub(super) use cluster::Cluster;
pub(super) use login::{KeyFile, Secret};
