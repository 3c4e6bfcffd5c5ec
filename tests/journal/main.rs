//! Tests of the journal. Most run on a simulated disk; `processes` kills real processes on the real one.

#![cfg(all(unix, not(loom)))]

mod crashes;
mod damage;
mod decoding;
mod disk;
mod inputs;
mod processes;
mod reading;
mod released;
mod snapshots;
mod support;
mod timers;
