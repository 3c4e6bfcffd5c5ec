//! Supervision, by its public interface. No test sleeps: supervisors run on the executor of `stage`, in virtual time.
//!
//! Tests that begin with `d1` to `d15` each exclude a defect of async-backplane (`d2` and `d13` are in
//! `tests/allocation`). Tests that begin with `s1` to `s14` each keep a rule of supervisors.

#![cfg(not(loom))]

#[expect(dead_code, unused_imports, reason = "the tests of the engine need more of it")]
#[path = "../engine/support/mod.rs"]
mod support;

mod bad_input;
mod devices;
mod from_backplane;
mod kept;
mod model;
mod order;
mod rules;
mod seeing;
mod stage;
