//! How one end of a link encodes and decodes its messages.

use std::any::Any;
use std::sync::Arc;

use bytes::Bytes;

use crate::base::varint;
use crate::codec::compact::{self, Fit, Shape};
use crate::codec::described;
use crate::codec::digest::compare;
use crate::codec::error::{Error, Result, catching};
use crate::codec::message::Message;
use crate::codec::named::{Codec, Postcard};
use crate::codec::tuples::{AMBIGUOUS, Likeness};

/// The first byte of an automatic message in postcard.
const COMPACT: u8 = 0;
/// The first byte of an automatic message in CBOR.
const DESCRIBED: u8 = 1;

/// The limit of a topic applies to a message's size in postcard. In CBOR it may be so many times the limit.
const DESCRIBED_FACTOR: usize = 16;
/// What CBOR may take beyond that, for the names of fields and variants.
const NAMES_BYTES: usize = 64 << 10;
/// The capacity that a named codec finds in its buffer. Most messages need no more.
const NAMED_BYTES: usize = 256;

const CHANGED: &str = "the type reads this message as another value, as an ambiguous untagged enum does, \
     or a tuple that omits a field before another one";

/// Why a message is not sent.
#[derive(Debug, PartialEq)]
pub(in crate::node) enum EncodeError {
    TooLarge { len: usize },
    Failed(String),
}

impl From<Error> for Box<EncodeError> {
    fn from(error: Error) -> Self {
        Self::new(EncodeError::Failed(error.to_string()))
    }
}

/// The error is boxed, so that the result of each message stays in a register.
type Encoded = Result<(), Box<EncodeError>>;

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
}

impl<T: Message> Format<T> {
    pub(super) fn new(method: Method<T>, shape: Arc<Shape>) -> Self {
        Self { method, shape }
    }

    /// Appends a message to `out`. After an error, the caller removes what was appended.
    #[inline]
    pub(crate) fn encode(&self, message: &T, message_max: usize, out: &mut Vec<u8>) -> Encoded {
        if let Some(bytes) = (message as &dyn Any).downcast_ref::<Bytes>()
            && self.is_verbatim()
        {
            return limit(bytes.len(), message_max).map(|()| out.extend_from_slice(bytes));
        }

        catching(|| match self.method {
            Method::Automatic { is_same_shape } => {
                self.write_automatic(message, message_max, is_same_shape, out)
            }
            _ => self.write_plain(message, message_max, out),
        })
    }

    /// Returns the message that `bytes` hold. If the type refuses them, `refuse` gets the reason.
    pub(in crate::node) fn decode(&self, bytes: &[u8], refuse: impl FnOnce(String)) -> Option<T> {
        self.decode_with(bytes, Bytes::copy_from_slice, refuse)
    }

    /// [Decodes](Self::decode) a message. If that is plain `Bytes`, `copy` provides its memory.
    ///
    /// A `Result` through `catching` would move each message several times.
    #[inline]
    pub(in crate::node) fn decode_with(
        &self,
        bytes: &[u8],
        copy: impl FnOnce(&[u8]) -> Bytes,
        refuse: impl FnOnce(String),
    ) -> Option<T> {
        let mut message = None::<T>;
        if let Some(raw) = (&mut message as &mut dyn Any).downcast_mut::<Option<Bytes>>()
            && self.is_verbatim()
        {
            *raw = Some(copy(bytes));
            return message;
        }

        let read = catching::<(), Error>(|| match (&self.method, bytes) {
            (Method::Automatic { is_same_shape: true }, [COMPACT, rest @ ..]) => {
                compact::read_into(rest, &mut message)
            }
            _ => self.read_other_into(bytes, &mut message),
        });
        if let Err(error) = read {
            refuse(error.to_string());
        }
        message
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
        &self,
        message: &T,
        message_max: usize,
        is_same_shape: bool,
        out: &mut Vec<u8>,
    ) -> Encoded {
        let start = out.len();
        out.push(COMPACT);
        let fit = compact::write(message, &self.shape, out)?;
        limit(out.len() - start - 1, message_max)?;
        if is_same_shape && fit == Fit::Exact {
            return Ok(());
        }

        self.write_described(message, is_same_shape, fit, out, start)?;
        limit(out.len() - start, self.wire_max(message_max))
    }

    /// Replaces the postcard that `out` has from `start` on with CBOR, unless only postcard keeps the value.
    #[inline(never)]
    fn write_described(
        &self,
        message: &T,
        is_same_shape: bool,
        fit: Fit,
        out: &mut Vec<u8>,
        start: usize,
    ) -> Result {
        let compact_end = out.len();
        out.push(DESCRIBED);
        described::write(message, out)?;

        // A default that the type does not leave out again is not the value that it has left out.
        if let Fit::Sparse(_) = fit
            && let Ok(again) = catching(|| described::read::<T>(&out[compact_end + 1..]))
            && compact::write(&again, &self.shape, &mut Vec::new())? != fit
        {
            return Err(Error::new("the type reads a field that it has skipped as another value"));
        }

        // The type does not read what it writes, or its shape does not show that. So the message is read back.
        if fit >= Fit::Unproven {
            let (compact, described) = (&out[start..compact_end], &out[compact_end..]);
            let likeness = catching(|| {
                compare(message, &|survey| described::read_back(&described[1..], survey))
            });

            // A subscriber with the same complete shape reads postcard as this type does.
            if !matches!(likeness, Ok(Likeness::Equal | Likeness::Ambiguous))
                && is_same_shape
                && self.shape.is_complete()
                && catching(|| compare(message, &|_| read_compact(&compact[1..])))
                    .is_ok_and(|it| it == Likeness::Equal)
            {
                out.truncate(compact_end);
                return Ok(());
            }

            match likeness {
                Ok(Likeness::Changed) => return Err(Error::new(CHANGED)),
                Ok(Likeness::Ambiguous) => return Err(Error::new(AMBIGUOUS)),
                // A failure to read is left to the subscriber, whose type may be another.
                Ok(Likeness::Equal) | Err(_) => {}
            }
        }
        out.drain(start..compact_end);
        Ok(())
    }

    #[inline(never)]
    fn write_plain(&self, message: &T, message_max: usize, out: &mut Vec<u8>) -> Encoded {
        let (shape, start) = (&self.shape, out.len());
        match &self.method {
            Method::Named(codec) => {
                // A user's codec must not reach the messages before this one.
                let mut bytes = Vec::with_capacity(NAMED_BYTES);
                codec.encode(message, &mut bytes).map_err(Error::new)?;
                out.extend_from_slice(&bytes);
            }
            Method::Postcard => Postcard::write(message, shape, out)?,
            _ => {
                if !shape.is_string() || compact::write(message, shape, out)? != Fit::Exact {
                    return Err(needs_codec().into());
                }
                let len: usize = postcard::from_bytes(&out[start..]).map_err(Error::new)?;
                out.drain(start..out.len() - len);
            }
        }
        limit(out.len() - start, message_max)
    }

    #[inline(never)]
    fn read_other_into(&self, bytes: &[u8], place: &mut Option<T>) -> Result {
        *place = Some(self.read_other(bytes)?);
        Ok(())
    }

    fn read_other(&self, bytes: &[u8]) -> Result<T> {
        match (&self.method, bytes) {
            (Method::Automatic { .. }, [DESCRIBED, rest @ ..]) => described::read(rest),
            (Method::Automatic { .. }, _) => Err(Error::new("the message has an unknown format")),
            (Method::Named(codec), _) => codec.decode(bytes).map_err(Error::new),
            (Method::Postcard, _) => Postcard::read(bytes),
            _ if self.shape.is_string() => {
                let mut string = Vec::with_capacity(bytes.len() + size_of::<usize>());
                varint::put(&mut string, bytes.len() as u64);
                string.extend_from_slice(bytes);
                Postcard::read(&string)
            }
            _ => Err(needs_codec()),
        }
    }
}

/// Returns the size of a message in postcard, as far as it can be written.
pub(in crate::node) fn size_of_message<T: Message>(message: &T) -> usize {
    if let Some(bytes) = (message as &dyn Any).downcast_ref::<Bytes>() {
        return bytes.len();
    }
    let mut bytes = Vec::new();
    catching::<_, Error>(|| compact::write(message, &Shape::default(), &mut bytes)).ok();
    bytes.len()
}

#[inline]
fn read_compact<T: Message>(bytes: &[u8]) -> Result<T> {
    compact::read(bytes, |_, len| Err(Error::left_over(len)))
}

#[inline]
fn limit(len: usize, max: usize) -> Encoded {
    if len > max { Err(Box::new(EncodeError::TooLarge { len })) } else { Ok(()) }
}

fn needs_codec() -> Error {
    Error::new(
        "one end of the topic has plain bytes, and the other has a type: \
         open the typed end with a codec, such as `open_with(name, Json)`",
    )
}
