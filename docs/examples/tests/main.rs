//! The examples, tried: each is a module of its tests.

#[expect(dead_code, unused_imports, reason = "the tests of the engine need more of it")]
#[path = "../../../tests/engine/support/mod.rs"]
mod support;

#[cfg(all(feature = "jetstream", unix))]
#[path = "../../../tests/support/nats.rs"]
mod nats;
#[cfg(all(feature = "jetstream", unix))]
#[path = "../../../tests/support/skipped.rs"]
mod skipped;

#[cfg(any(feature = "websocket", feature = "jetstream"))]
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
#[cfg(all(feature = "journal", unix))]
mod seats;
#[cfg(feature = "websocket")]
mod tree;
mod web_service;

/// Returns the program of an example. `cargo test` builds it, unless it is told to run a single file.
fn example(name: &str) -> std::process::Command {
    let tests = std::env::current_exe().unwrap();
    let examples = tests.ancestors().map(|it| it.join("examples")).find(|it| it.is_dir());
    std::process::Command::new(examples.unwrap().join(name))
}
