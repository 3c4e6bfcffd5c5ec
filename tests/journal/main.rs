//! Tests of the journal. Most run on a simulated disk; `processes` kills real processes on the real one.

#![cfg(all(unix, not(loom)))]

mod copies;
mod crashes;
mod damage;
mod decoding;
mod disk;
mod handled;
mod inputs;
mod meddling;
mod processes;
mod reading;
mod released;
mod repairs;
mod restores;
mod shapes;
mod snapshots;
mod support;
mod tasks;
mod timers;
