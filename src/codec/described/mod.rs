//! The self-describing format: CBOR, with a mapping of serde's types that loses nothing.
//!
//! The serde layers of the CBOR libraries write `Some(None)` as `None`, and round numbers to the reader's type. So
//! `cbor` uses ciborium for the items only. `read` gives them to a type, and `audit` checks what serde converts itself.
//! `json` shows the items without a type. `tests` feeds damaged bytes to the reader.

mod audit;
mod cbor;
#[cfg(all(feature = "journal", unix))]
mod json;
mod read;
#[cfg(test)]
mod tests;

pub(crate) use cbor::write;
#[cfg(all(feature = "journal", unix))]
pub(crate) use cbor::write_checking;
#[cfg(all(feature = "journal", unix))]
pub(crate) use json::to_json;
#[cfg(all(feature = "journal", unix))]
pub(crate) use read::{Value, read_whole};
pub(crate) use read::{read, read_back};
