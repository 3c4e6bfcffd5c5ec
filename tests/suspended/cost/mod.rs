//! What calls cost, counted in instructions. A failure here means that the engine has become slower, not that it is
//! wrong.
//!
//! These tests belong with those of `tests/engine/cost`. They stand here because that program also runs under
//! sanitizers, whose code cannot be stepped.

mod open_lanes;
mod peaks;
mod waiters;
