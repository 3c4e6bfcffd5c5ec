//! Trees of exchanges: listeners and connectors on the loopback interface.

#![cfg(not(loom))]

mod connections;
mod decoding;
#[path = "../support/descriptors.rs"]
mod descriptors;
mod http;
mod levels;
mod memory;
mod page;
mod rights;
mod strangers;
mod support;
