//! How one end of a link encodes and decodes its messages.

use std::any::Any;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use super::compact::{self, Fit, Shape};
use super::described;
use super::error::{EncodeError, Error, Result, catching};
use super::message::Message;
use super::named::{Codec, Postcard};
use super::tokens::is_equal;

/// The first byte of an automatic message in postcard.
const COMPACT: u8 = 0;
/// The first byte of an automatic message in CBOR.
const DESCRIBED: u8 = 1;

/// The limit of a topic applies to a message's size in postcard. In CBOR it may be so many times the limit.
const DESCRIBED_FACTOR: usize = 16;
/// What CBOR may take beyond that, for the names of fields and variants.
const NAMES_BYTES: usize = 64 << 10;
/// A larger buffer is not kept for the next message.
const SCRATCH_BYTES_MAX: usize = 1 << 20;

/// What the two ends of a link have agreed on.
pub(super) enum Method<T> {
    /// `T` is `Bytes`, which stay as they are.
    Raw,
    /// The other end has `Bytes`. Only a text or bytes can be equal to them.
    String,
    Postcard,
    /// Postcard for a message that fits a shape that both ends have, and CBOR otherwise.
    Automatic {
        is_same_shape: bool,
    },
    Named(Arc<dyn Codec<T>>),
}

/// Encodes or decodes the messages of one link. It catches the panics of the user's code.
pub(in crate::node) struct Format<T> {
    method: Method<T>,
    shape: Arc<Shape>,
    /// Empty between two calls.
    scratch: Vec<u8>,
}

impl<T: Message> Format<T> {
    pub(super) fn new(method: Method<T>, shape: Arc<Shape>) -> Self {
        Self { method, shape, scratch: Vec::new() }
    }

    /// Appends a message to `out`.
    #[inline]
    pub(in crate::node) fn encode(
        &mut self,
        message: &T,
        message_max: usize,
        out: &mut BytesMut,
    ) -> Result<(), EncodeError> {
        if let Some(bytes) = (message as &dyn Any).downcast_ref::<Bytes>()
            && self.is_verbatim()
        {
            return limit(bytes.len(), message_max).map(|()| out.extend_from_slice(bytes));
        }

        let written = catching(|| match self.method {
            Method::Automatic { is_same_shape } => {
                self.write_automatic(message, message_max, is_same_shape)
            }
            _ => self.write_plain(message, message_max),
        });
        if written.is_ok() {
            out.extend_from_slice(&self.scratch);
        }
        self.reset_scratch();
        written
    }

    /// Returns the message that `bytes` hold, or the reason why the type refuses them.
    #[inline]
    pub(in crate::node) fn decode(&mut self, bytes: &[u8]) -> Result<T, String> {
        let mut raw = None::<T>;
        if let Some(raw) = (&mut raw as &mut dyn Any).downcast_mut::<Option<Bytes>>()
            && self.is_verbatim()
        {
            // A copy, so that a message that is kept does not keep what came with it.
            *raw = Some(Bytes::copy_from_slice(bytes));
        }
        if let Some(message) = raw {
            return Ok(message);
        }

        catching(|| match (&self.method, bytes) {
            (Method::Automatic { is_same_shape: true }, [COMPACT, rest @ ..]) => read_compact(rest),
            _ => self.read_other(bytes),
        })
        .map_err(|error| error.to_string())
    }

    /// Returns the most bytes that `encode` appends for this limit.
    pub(in crate::node) fn wire_max(&self, message_max: usize) -> usize {
        match self.method {
            Method::Automatic { .. } => {
                message_max.saturating_mul(DESCRIBED_FACTOR).saturating_add(NAMES_BYTES)
            }
            _ => message_max,
        }
    }

    /// Returns whether `decode` surely gives back what `encode` was given.
    #[inline]
    pub(in crate::node) fn is_verbatim(&self) -> bool {
        matches!(self.method, Method::Raw)
    }

    #[inline]
    fn write_automatic(
        &mut self,
        message: &T,
        message_max: usize,
        is_same_shape: bool,
    ) -> Result<(), EncodeError> {
        self.scratch.push(COMPACT);
        let fit = compact::write(message, &self.shape, &mut self.scratch)?;
        limit(self.scratch.len() - 1, message_max)?;
        if is_same_shape && fit == Fit::Exact {
            return Ok(());
        }

        self.write_described(message, is_same_shape, fit)?;
        limit(self.scratch.len(), self.wire_max(message_max))
    }

    /// Replaces the postcard in `scratch` with CBOR, unless only postcard keeps the value.
    #[inline(never)]
    fn write_described(&mut self, message: &T, is_same_shape: bool, fit: Fit) -> Result {
        let compact_len = self.scratch.len();
        self.scratch.push(DESCRIBED);
        described::write(message, &mut self.scratch)?;

        // The type does not read what it writes, or its shape does not show that. So the message is read back.
        if fit >= Fit::Unproven {
            let (compact, described) = self.scratch.split_at(compact_len);
            let is_kept = catching(|| is_equal(message, &described::read(&described[1..])?));

            // A subscriber with the same complete shape reads postcard as this type does.
            if !matches!(is_kept, Ok(true))
                && is_same_shape
                && self.shape.is_complete()
                && catching(|| is_equal(message, &read_compact(&compact[1..])?)).unwrap_or(false)
            {
                self.scratch.truncate(compact_len);
                return Ok(());
            }

            // A failure to read is left to the subscriber, whose type may be another.
            if matches!(is_kept, Ok(false)) {
                return Err(Error::new(
                    "the type reads this message as another value, as an ambiguous untagged enum does",
                ));
            }
        }
        self.scratch.drain(..compact_len);
        Ok(())
    }

    #[inline(never)]
    fn write_plain(&mut self, message: &T, message_max: usize) -> Result<(), EncodeError> {
        let Self { method, shape, scratch, .. } = self;
        match method {
            Method::Named(codec) => codec.encode(message, scratch).map_err(Error::new)?,
            Method::Postcard => Postcard::write(message, shape, scratch)?,
            _ => {
                if !shape.is_string() || compact::write(message, shape, scratch)? != Fit::Exact {
                    return Err(needs_codec().into());
                }
                let len: usize = postcard::from_bytes(scratch).map_err(Error::new)?;
                scratch.drain(..scratch.len() - len);
            }
        }
        limit(scratch.len(), message_max)
    }

    #[inline(never)]
    fn read_other(&mut self, bytes: &[u8]) -> Result<T> {
        match (&self.method, bytes) {
            (Method::Automatic { .. }, [DESCRIBED, rest @ ..]) => described::read(rest),
            (Method::Automatic { .. }, _) => Err(Error::new("the message has an unknown format")),
            (Method::Named(codec), _) => codec.decode(bytes).map_err(Error::new),
            (Method::Postcard, _) => Postcard::read(bytes),
            _ if self.shape.is_string() => {
                let scratch = std::mem::take(&mut self.scratch);
                let mut string = postcard::to_extend(&bytes.len(), scratch).map_err(Error::new)?;
                string.extend_from_slice(bytes);
                let message = Postcard::read(&string);
                self.scratch = string;
                self.reset_scratch();
                message
            }
            _ => Err(needs_codec()),
        }
    }

    #[inline]
    fn reset_scratch(&mut self) {
        self.scratch.clear();
        self.scratch.shrink_to(SCRATCH_BYTES_MAX);
    }
}

#[inline]
fn read_compact<T: Message>(bytes: &[u8]) -> Result<T> {
    compact::read(bytes, |_, len| Err(Error::left_over(len)))
}

#[inline]
fn limit(len: usize, max: usize) -> Result<(), EncodeError> {
    if len > max { Err(EncodeError::TooLarge { len }) } else { Ok(()) }
}

fn needs_codec() -> Error {
    Error::new(
        "one end of the topic has plain bytes, and the other has a type: \
         open the typed end with a codec, such as `open_with(name, Json)`",
    )
}
