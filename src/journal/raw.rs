//! The codec for messages that are bytes already.

use crate::codec::error::AnyError;
use crate::codec::named::Codec;

/// The codec named `bytes`: a `Vec<u8>` is stored as it is.
#[derive(Clone, Copy, Debug, Default)]
pub struct Raw;

impl Codec<Vec<u8>> for Raw {
    fn name(&self) -> &str {
        "bytes"
    }

    fn encode(&self, message: &Vec<u8>, out: &mut Vec<u8>) -> Result<(), AnyError> {
        out.extend_from_slice(message);
        Ok(())
    }

    fn decode(&self, bytes: &[u8]) -> Result<Vec<u8>, AnyError> {
        Ok(bytes.to_vec())
    }
}
