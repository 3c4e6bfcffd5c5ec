//! Shared objects: one exposer is elected, and all observers read the latest state.
//!
//! <!-- In reading order:
//!
//! | file | content |
//! |---|---|
//! | `state`, `json`, `error`, `descriptor` | the values that programs pass |
//! | `time` | the clocks |
//! | `permit` | the time for which a node may have sinks, with a quorum |
//! | `lease` | the right of a contract to read or write an object |
//! | `cell`, `registry` | the state of one object; all cells by descriptor |
//! | `table` | contracts, lifetimes and elections |
//! | `arrival` | the states that have to reach an observer |
//! | `shared` | the table's lock, and its timers |
//! | `handle` | contracts, streams and sinks |
//! | `cluster` | the home, and the way of states between nodes |
//! | `exchange` | the entry point |
//! -->
//!
#![doc = include_str!(concat!(env!("OUT_DIR"), "/object.md"))]
#![cfg_attr(not(feature = "net"), expect(dead_code, reason = "the table's part in a cluster"))]

#[cfg(feature = "net")]
mod arrival;
mod cell;
#[cfg(feature = "net")]
mod cluster;
mod descriptor;
mod error;
mod exchange;
mod handle;
mod json;
mod lease;
mod permit;
#[expect(unsafe_code, reason = "readers search the registry while it changes")]
mod registry;
mod shared;
mod state;
mod table;
mod time;

#[cfg(feature = "net")]
pub use cluster::HomeOffer;
#[cfg(feature = "net")]
#[doc(hidden)] // for tests
pub use cluster::{Site, Transmit, Violation};
pub use descriptor::{ObjectDescriptor, TagDescriptor};
pub use error::{ContractError, DescriptorError, ReadError, SinkError, SinkReason};
pub use exchange::{Exchange, ExchangeBuilder};
pub use handle::contract::{
    ContractBuilder, ObjectExposeContract, ObjectObserveContract, TagExposeContract,
    TagObserveContract,
};
pub use handle::sink::{ObjectStateSink, ObjectStateSinkParams};
pub use handle::stream::ObjectStateStream;
pub use handle::till_next::{ForEachTillNextContext, ObjectStreamExt};
pub use json::{JsonDeserializeError, JsonDeserializeState, JsonSerializeState};
pub use state::{DataBytes, DataFormat, DataVersion, Freshness, ObjectState, StaleReason};
pub use table::{ExchangeSnapshot, ObjectSnapshot, StateSnapshot, TagSnapshot};
