//! Tests of journals in a stream. Most run on a simulated stream and simulated disks; `real` needs nats-server.

#![cfg(all(unix, not(loom)))]
#![expect(clippy::print_stdout, reason = "a test that fails shows the faults that it has tried")]

#[expect(dead_code, reason = "the tests without a stream need more of it")]
#[path = "../durable/bank.rs"]
mod bank;
#[expect(dead_code, reason = "the tests without a stream need more of it")]
#[path = "../durable/book.rs"]
mod book;
#[expect(dead_code, reason = "the tests of the plain journal need more of it")]
#[path = "../journal/disk.rs"]
mod disk;
#[path = "../support/effort.rs"]
mod effort;
#[path = "../support/namespaces.rs"]
mod namespaces;
#[path = "../support/nats.rs"]
mod nats;
#[path = "../support/ports.rs"]
mod ports;
#[path = "../support/signals.rs"]
mod signals;
#[path = "../support/skipped.rs"]
mod skipped;
#[expect(dead_code, reason = "the tests of the plain journal need more of it")]
#[path = "../journal/support.rs"]
mod support;
#[path = "../durable/upgraded.rs"]
mod upgraded;

mod backups;
mod crashes;
mod decoding;
mod durable;
mod histories;
mod machine;
mod mirrors;
mod real;
mod released;
mod simulation;
mod snapshots;
mod takeovers;
