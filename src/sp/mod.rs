//! Scalability protocols: sockets that talk to nanomsg and nng.
//!
//! <!-- For maintainers. Rustdoc shows the user's page instead.
//!
//! In reading order:
//!
//! | file | content |
//! |---|---|
//! | `error`, `message`, `options`, `stats` | what users give and are told |
//! | `protocol` | which message goes to which pipe: state machines without I/O |
//! | `wire` | messages as bytes of a stream, without I/O |
//! | `wait`, `mailbox` | how a caller waits; how the I/O thread is woken |
//! | `transport` | connections that move frames |
//! | `core` | the state of a socket, which joins a protocol to its pipes |
//! | `reactor` | the I/O thread |
//! | `facade` | sessions, sockets, endpoints, devices, probes |
//! -->
//!
#![cfg_attr(doc, doc = links!(
    Bus, ConfigOption, ConfigOption::RecvPreferNew, Device, Message::seq, Pair, Pair1, Probe, Protocol, Pub, Pull, Push,
    Rep, Req, Respondent, Session, Session::create_bridge_device, SessionBuilder::engine, SessionBuilder::tls,
    Socket::close, Socket::context, Socket::wait_until, Stats::faults, Sub, Surveyor, Tls::replace, Transport,
))]
#![cfg_attr(doc, doc = include_str!("../../docs/sp.md"))]

mod core;
mod error;
mod facade;
mod mailbox;
mod message;
mod options;
pub mod protocol;
mod reactor;
mod stats;
pub mod transport;
mod wait;
#[doc(hidden)] // for tests
pub mod wire;

pub use bytes::Bytes;
pub use error::{Error, Fault};
pub use facade::{Device, Endpoint, PollReq, PollRes, Probe, Session, SessionBuilder, Socket};
pub use message::{Message, PipeId};
pub use options::{ConfigOption, Options};
pub use protocol::{
    Bus, Pair, Pair1, Protocol, Pub, Pull, Push, Rep, Req, Respondent, Sub, Surveyor,
};
pub use stats::{PipeStats, Stats, Traffic};
pub use transport::{Tls, Transport};
