//! Tests of the `mainspring` command: each starts it as a user would, and reads its output.

#![cfg(all(feature = "cli", not(loom), target_os = "linux"))]

mod demo;
mod node;
#[path = "../ports/mod.rs"]
mod ports;
mod process;
mod route;
#[path = "../signals/mod.rs"]
mod signals;
#[path = "../skipped/mod.rs"]
mod skipped;
mod values;
