//! Messages as bytes. A message arrives with an equal value, or it is refused with a reason.
//!
//! The two ends of a link exchange offers, and each derives its format from both. Without a named codec, a message is
//! in postcard if it fits a shape that both ends have, and in CBOR otherwise. `docs/internals/wire.md` has the
//! bytes.
//! Postcard, CBOR, JSON and the shapes are in `src/codec`.
//!
//! | File | Subject |
//! |---|---|
//! | `format`, `agreement` | one end of a link; how the ends choose |
//! | `decoding` | what a test and the fuzzer check for any bytes |

mod agreement;
#[cfg(test)]
mod decoding;
mod format;

pub(super) use agreement::{Agreed, AnyEncoding, Encoding, Offer};
pub(super) use format::{EncodeError, Format, size_of_message};

pub use crate::codec::depth::DEPTH_MAX;
pub use crate::codec::message::Message;
pub use crate::codec::named::{Codec, Json, Postcard};
