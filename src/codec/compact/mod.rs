//! Postcard, and the proof that a reader takes its bytes for what the writer meant.
//!
//! Postcard has neither names nor types. So `shape` records what a type's `Deserialize` asks for, as `trace` finds it.
//! `write` compares each call of a message's `Serialize` with that shape. `read` limits depth and lengths.
//!
//! A journal stores the `layout` of its type. That comes from a `description`, which `describe` begins with a trace,
//! and which grows with real messages. `conflict` compares a stored layout with that of a later reader, and `tests` has
//! pairs of such types. `json` decodes messages by a layout.

#[cfg(all(feature = "journal", unix))]
mod conflict;
#[cfg(all(feature = "journal", unix))]
mod describe;
#[cfg(all(feature = "journal", unix))]
mod description;
#[cfg(all(feature = "journal", unix))]
pub(crate) mod json;
#[cfg(all(feature = "journal", unix))]
mod layout;
mod read;
mod shape;
#[cfg(all(test, feature = "journal", unix))]
mod tests;
mod trace;
mod write;

#[cfg(all(feature = "journal", unix))]
pub(crate) use conflict::{Comparison, compare};
#[cfg(all(feature = "journal", unix))]
pub(crate) use description::{Description, Findings};
#[cfg(all(feature = "journal", unix))]
pub(crate) use layout::Layout;
pub(crate) use read::{read, read_into};
pub(crate) use shape::Shape;
pub(crate) use trace::trace;
#[cfg(all(feature = "journal", unix))]
pub(crate) use write::write_within;
pub(crate) use write::{Fit, write};
