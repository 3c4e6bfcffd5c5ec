//! The self-describing format: CBOR, with a mapping of serde's types that loses nothing.
//!
//! The serde layers of the CBOR libraries write `Some(None)` as `None`, and round numbers to the reader's type. So
//! `cbor` uses ciborium for the items only. `read` gives them to a type, and `audit` checks what serde converts itself.
//! `tests` feeds damaged bytes to the reader.

mod audit;
mod cbor;
mod read;
#[cfg(test)]
mod tests;

pub(super) use cbor::write;
pub(super) use read::{read, read_back};
