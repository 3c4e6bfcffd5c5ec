//! The examples, tried: each is a module of its tests.

#[expect(dead_code, unused_imports, reason = "the tests of the engine need more of it")]
#[path = "../../../tests/engine/support/mod.rs"]
mod support;

#[cfg(feature = "websocket")]
#[path = "../../../tests/support/ports.rs"]
mod ports;

#[cfg(all(feature = "net", feature = "object", unix))]
#[path = "../../../tests/support/signals.rs"]
mod signals;

mod actor;
mod ask;
mod chat;
#[cfg(all(feature = "journal", unix))]
mod exchange;
mod hello;
mod market_data;
mod membership;
#[cfg(feature = "net")]
mod node;
#[cfg(all(feature = "net", feature = "object", unix))]
mod orders;
mod packets;
mod replay;
mod restarts;
#[cfg(feature = "websocket")]
mod tree;
mod web_service;
