//! Tests of the `mainspring` command: each starts it as a user would, and reads its output.

#![cfg(all(feature = "cli", not(loom), target_os = "linux"))]

mod container;
mod demo;
mod journal;
mod modes;
#[path = "../support/namespaces.rs"]
mod namespaces;
#[path = "../support/nats.rs"]
mod nats;
mod node;
#[path = "../support/ports.rs"]
mod ports;
mod process;
mod route;
#[path = "../support/signals.rs"]
mod signals;
#[path = "../support/skipped.rs"]
mod skipped;
mod standby;
mod values;
