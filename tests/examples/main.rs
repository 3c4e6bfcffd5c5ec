//! The examples, tried: each is a module of its tests.

#![cfg(not(loom))]

#[expect(dead_code, unused_imports, reason = "the tests of the engine need more of it")]
#[path = "../engine/support/mod.rs"]
mod support;

mod tests {
    mod actor;
    mod ask;
    mod hello;
    mod market_data;
    mod membership;
    #[cfg(feature = "net")]
    mod node;
    mod replay;
    mod restarts;
    mod web_service;
}
