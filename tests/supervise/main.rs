//! Supervision, by its public interface. Supervisors run on the executor of `stage`, in virtual time. Only the tests
//! of threads and of real executors use real time.
//!
//! Tests that begin with `d1` to `d15` each exclude a defect of async-backplane (`d2` and `d13` are in
//! `tests/allocation`). Tests that begin with `s1` to `s14` each keep a rule of supervisors.

#![cfg(not(loom))]

#[expect(dead_code, unused_imports, reason = "the tests of the engine need more of it")]
#[path = "../engine/support/mod.rs"]
mod support;

mod bad_input;
mod devices;
mod failures;
mod from_backplane;
mod kept;
mod lives;
mod model;
mod once;
mod order;
mod rules;
mod seeing;
mod stage;
mod stops;
