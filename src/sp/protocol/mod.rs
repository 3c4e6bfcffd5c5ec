//! The protocols: state machines that decide which message goes to which pipe.
//!
//! A [`Protocol`] takes an [`Event`] and answers with [`Command`]s. It has no connection, thread or clock. The socket
//! owns the queues, reads the pipes fairly, and applies backpressure.
//!
//! In reading order:
//!
//! | file | content |
//! |---|---|
//! | `rotation`, `machine` | whose turn it is; the trait with its events and commands |
//! | `pipeline`, `pubsub`, `bus`, `pair` | the protocols without answers |
//! | `tags`, `questions` | the way back of an answer; the questions that wait for one |
//! | `request`, `survey`, `reply` | the protocols that ask, and those that answer |

mod bus;
mod machine;
mod pair;
mod pipeline;
mod pubsub;
mod questions;
mod reply;
mod request;
mod rotation;
mod survey;
mod tags;

pub use bus::Bus;
pub use machine::{Command, ContextId, Event, Kind, Protocol, Step};
pub use pair::{Pair, Pair1};
pub use pipeline::{Pull, Push};
pub use pubsub::{Pub, Sub};
pub use reply::{Rep, Replier, Respondent};
pub use request::Req;
pub use rotation::Rotation;
pub use survey::Surveyor;
