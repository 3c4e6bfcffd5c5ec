//! The calls of the servers, on async-nats. They use only its requests and subscriptions: its layer for JetStream
//! retries by rules of its own.
//!
//! | file | content |
//! |---|---|
//! | `api` | the subjects, settings and answers of JetStream; without I/O |
//! | `session` | a client with the runtime that drives it |
//! | `calls` | each call as a request; the consumer |
//! | `cluster` | the URL, the login and TLS |

mod api;
mod calls;
mod cluster;
mod session;

pub(super) use cluster::Cluster;
