//! Tests of durable state machines. Most run on a simulated disk. `tests/standby` has those with a stream, and the
//! tests of the example `exchange` kill real processes.

#![cfg(all(unix, not(loom)))]

#[expect(dead_code, reason = "the tests of the plain journal need more of it")]
#[path = "../journal/disk.rs"]
mod disk;
#[path = "../support/effort.rs"]
mod effort;

mod bank;
mod book;
mod calls;
mod events;
mod failures;
mod followers;
mod history;
mod inputs;
mod keys;
mod model;
mod released;
mod reloads;
mod snapshots;
mod timers;
mod unsaved;
mod upgraded;
mod values;
mod versions;
