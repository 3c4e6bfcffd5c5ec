//! Membership: what a member does with any input, and what members tell each other. Whole clusters are in
//! `tests/tools/simulator/tests/scenarios.rs`.

mod any_identity;
mod bad_input;
mod exchange;
mod from_foca;
mod promises;
mod script;
