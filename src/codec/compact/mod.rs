//! Postcard, and the proof that a reader takes its bytes for what the writer meant.
//!
//! Postcard has neither names nor types. So `shape` records what a type's `Deserialize` asks for, as `trace` finds it.
//! `write` compares each call of a message's `Serialize` with that shape. `read` limits depth and lengths.

mod read;
mod shape;
mod trace;
mod write;

pub(crate) use read::{read, read_into};
pub(crate) use shape::Shape;
pub(crate) use trace::trace;
pub(crate) use write::{Fit, write};
