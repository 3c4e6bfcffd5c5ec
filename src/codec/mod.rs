//! Values as bytes, for nodes and journals. A value is read back equal, or it is refused with a reason.
//!
//! | File | Subject |
//! |---|---|
//! | `message`, `error`, `depth` | which types there are; why a value is refused; the limit of nesting |
//! | `stop` | ending the work on a large value early |
//! | `compact/` | postcard, and the shapes of types |
//! | `tokens`, `digest` | a value as tokens; their digest, by which two values are compared |
//! | `tuples` | whether a tuple with omitted fields keeps its value |
//! | `variants` | which variant an untagged enum has, within a stored value |
//! | `survey`, `observed` | what a reader notes of tuples; how the reader of JSON does that |
//! | `described/` | a value in CBOR |
//! | `named` | the trait for codecs, postcard and JSON |
//! | `stored` | a value that a state machine stores: CBOR, unless only postcard keeps it |
//! | `skipping` | the fields of a journal's JSON that its type does not know |

pub(crate) mod compact;
pub(crate) mod depth;
pub(crate) mod described;
pub(crate) mod digest;
pub(crate) mod error;
pub(crate) mod message;
pub(crate) mod named;
mod observed;
#[cfg(all(feature = "journal", unix))]
pub(crate) mod skipping;
pub(crate) mod stop;
#[cfg(all(feature = "journal", unix))]
pub(crate) mod stored;
pub(crate) mod survey;
pub(crate) mod tokens;
pub(crate) mod tuples;
mod variants;
