//! Messages as bytes. A message arrives with an equal value, or it is refused with a reason.
//!
//! The two ends of a link exchange offers, and each derives its format from both. Without a named codec, a message is
//! in postcard if it fits a shape that both ends have, and in CBOR otherwise. `docs/wire.md` has the bytes.
//!
//! | File | Subject |
//! |---|---|
//! | `message`, `error`, `depth` | what a topic carries; why a message is refused; the limit of nesting |
//! | `compact/` | postcard, and the shapes of types |
//! | `tokens`, `described/` | a value as tokens; those tokens in CBOR |
//! | `tuples`, `observed` | whether a tuple with omitted fields keeps its value; what JSON leaves unfilled |
//! | `named` | the trait for codecs, postcard and JSON |
//! | `format`, `agreement` | one end of a link; how the ends choose |
//! | `decoding` | what a test and the fuzzer check for any bytes |

mod agreement;
mod compact;
#[cfg(test)]
mod decoding;
mod depth;
mod described;
mod error;
mod format;
mod message;
mod named;
mod observed;
mod tokens;
mod tuples;

pub(super) use agreement::{Agreed, AnyEncoding, Encoding, Mismatch, Offer};
pub use depth::DEPTH_MAX;
pub(super) use error::EncodeError;
pub(super) use format::{Format, size_of_message};
pub use message::Message;
pub use named::{Codec, Json, Postcard};
