//! Shared objects: one exposer is elected, and all observers read the latest state.
//!
//! <!-- For maintainers. Rustdoc shows the user's page instead.
//!
//! In reading order:
//!
//! | file | content |
//! |---|---|
//! | `state`, `error`, `descriptor` | the values that programs pass |
//! | `time` | the clocks |
//! | `permit` | the time for which a node may have sinks, with a quorum |
//! | `lease` | the right of a contract to read or write an object |
//! | `cell`, `registry` | the state of one object; all cells by descriptor |
//! | `table` | contracts, lifetimes and elections |
//! | `arrival` | the states that have to reach an observer |
//! | `shared` | the table's lock, and its timers |
//! | `handle` | contracts, streams and sinks |
//! | `link` | the way of contracts and states between two exchanges |
//! | `cluster` | links between nodes, and their home |
//! | `exchange` | the entry point |
//! | `tree` | links between listeners and their clients, over WebSocket |
//! -->
//!
#![cfg_attr(doc, doc = links!(
    ContractError, DataVersion, DescriptorError, Exchange::on, Exchange::read, Exchange::read_async, Exchange::state_at,
    ExchangeBuilder::linger, ExchangeBuilder::state_max, Freshness, JsonDeserializeState::try_json_deserialize,
    ObjectDescriptor, ObjectExposeContract, ObjectExposeContract::set_capacity, ObjectObserveContract,
    ObjectState::json, ObjectStateSink, ObjectStateSink::wait_ended, ObjectStateStream, ObjectStateStream::has_new_home,
    ObjectStateStream::is_repeat, SinkError, TagExposeContract, TagObserveContract, TagObserveContract::missed,
    mainspring::Engine::cut,
))]
#![cfg_attr(all(doc, any(not(doctest), feature = "net")), doc = include_str!("../../docs/object.md"))]
#![cfg_attr(
    not(all(feature = "net", feature = "websocket")),
    allow(
        dead_code,
        unused_imports,
        unreachable_pub,
        unnameable_types,
        reason = "the parts that only a cluster or a listener uses"
    )
)]

mod arrival;
mod cell;
#[cfg(feature = "net")]
#[clippy::msrv = "1.100"]
mod cluster;
mod descriptor;
mod error;
mod exchange;
mod handle;
mod lease;
mod link;
mod permit;
#[expect(unsafe_code, reason = "readers search the registry while it changes")]
mod registry;
mod shared;
mod state;
mod table;
mod time;
mod tree;

#[cfg(feature = "net")]
#[doc(hidden)] // for tests
pub use cluster::{Site, Transmit};
pub use descriptor::{ObjectDescriptor, TagDescriptor};
#[cfg(feature = "net")]
pub use error::SettingsError;
pub use error::{ContractError, Denial, DescriptorError, ReadError, SinkError, SinkReason};
pub use exchange::{Exchange, ExchangeBuilder};
pub use handle::contract::{
    ContractBuilder, ObjectExposeContract, ObjectObserveContract, TagExposeContract,
    TagObserveContract,
};
pub use handle::sink::{ObjectStateSink, ObjectStateSinkParams};
pub use handle::stream::ObjectStateStream;
pub use handle::till_next::{ForEachTillNextContext, ObjectStreamExt};
#[cfg(feature = "net")]
pub use link::wire::HomeOffer;
#[cfg(feature = "net")]
#[doc(hidden)] // for tests
pub use link::wire::Violation;
pub use state::{DataBytes, DataFormat, DataVersion, Freshness, ObjectState, StaleReason};
pub use state::{JsonDeserializeError, JsonDeserializeState, JsonSerializeState};
pub use table::{ExchangeSnapshot, ObjectSnapshot, StateSnapshot, TagSnapshot};
#[cfg(feature = "websocket")]
#[cfg_attr(docsrs, doc(cfg(feature = "websocket")))]
pub use tree::websocket::{
    ClientSnapshot, ConnectorBuilder, ListenerBuilder, ListenerLimit, Token, TokenError, Tokens,
    TokensError, UpstreamError, UpstreamStatus, WebsocketConnector, WebsocketError,
    WebsocketListener,
};
#[doc(hidden)] // for the browser client, and for tests
pub use tree::{ClientLink, Hello, ListenerLink};
pub use tree::{CloseReason, Rights};

#[cfg(any(feature = "net", feature = "websocket"))]
pub use crate::sync::Waiting;
