//! Tests of the journal. Most run on a simulated disk; `processes` kills real processes on the real one.

#![cfg(all(unix, not(loom)))]

mod any_shape;
mod backlogs;
mod backups;
mod copies;
mod crashes;
mod damage;
mod decoding;
mod disk;
#[path = "../support/effort.rs"]
mod effort;
mod handled;
mod inputs;
mod json;
mod meddling;
mod operating;
mod pairs;
mod processes;
mod reading;
mod refusals;
mod released;
mod repairs;
mod restores;
mod searches;
mod shapes;
mod snapshots;
mod support;
mod tasks;
mod timers;
