//! The codecs that a topic or a journal can name.

use super::compact::{self, Fit, Shape};
#[cfg(all(feature = "journal", unix))]
use super::compact::{Description, Findings};
use super::digest::{ReadBack, compare};
use super::error::{AnyError, Error, Result};
use super::message::Message;
use super::observed;
use super::tokens::tokenize;
use super::tuples::{AMBIGUOUS, Likeness};

pub(crate) const POSTCARD: &str = "postcard";
pub(crate) const JSON: &str = "json";

/// Turns the messages of a topic or a journal into bytes, and back. [Codecs](crate::manual::codecs) has an example.
///
/// In a topic, an error or a panic makes one message undelivered, and the next ones pass. A [journal](crate::journal)
/// records a refused message as a gap, and ends at a panic. Its readers cannot get past a record that fails to decode.
/// A codec for a recursive type must limit the depth itself.
pub trait Codec<T>: Send + Sync + 'static {
    /// Returns the name that two nodes compare, and that a journal stores. It has 1 to 255 bytes.
    fn name(&self) -> &str;

    /// Appends a message to `out`.
    ///
    /// # Errors
    ///
    /// Fails if the format cannot hold the message.
    fn encode(&self, message: &T, out: &mut Vec<u8>) -> Result<(), AnyError>;

    /// Returns the message that `bytes` hold.
    ///
    /// # Errors
    ///
    /// Fails if the bytes are not exactly one message.
    fn decode(&self, bytes: &[u8]) -> Result<T, AnyError>;

    /// Returns a codec for the same bytes that encodes faster, and takes a while to make.
    #[doc(hidden)]
    fn prepared_for_many(&self) -> Option<Box<dyn Codec<T>>> {
        None
    }

    /// Returns a description of `T` for a journal to store, if the bytes of a message have neither names nor types.
    #[cfg(all(feature = "journal", unix))]
    #[doc(hidden)]
    fn describe(&self) -> Option<Description> {
        None
    }

    /// Decodes a message, and adds what that shows of `T` to the result of `describe`.
    #[cfg(all(feature = "journal", unix))]
    #[doc(hidden)]
    fn decode_describing(
        &self,
        bytes: &[u8],
        _: &mut Description,
        _: &mut Findings,
    ) -> Result<T, AnyError> {
        self.decode(bytes)
    }

    /// Returns a codec for the readers of a journal, if those have to refuse more than this one does.
    #[cfg(all(feature = "journal", unix))]
    #[doc(hidden)]
    fn for_replay(&self) -> Option<Box<dyn Codec<T>>> {
        None
    }
}

/// The codec named `postcard`, for the [format](https://postcard.jamesmunns.com/wire-format) of that name.
///
/// It refuses a message that postcard would change, such as one with a field that `skip_serializing_if` omits. A field
/// with `#[serde(skip)]` is not refused: it comes back as its default.
#[derive(Clone, Copy, Debug, Default)]
pub struct Postcard;

impl Postcard {
    /// Appends a message. A message that does not fit the shape of its own type is read back and compared.
    pub(crate) fn write<T: Message>(message: &T, shape: &Shape, out: &mut Vec<u8>) -> Result {
        let start = out.len();
        match compact::write(message, shape, out)? {
            Fit::Exact => Ok(()),
            Fit::Partial | Fit::Sparse(_) | Fit::Unproven => {
                // Postcard takes the next bytes for a field that was omitted, so it leaves none unfilled.
                check(POSTCARD, message, &|_| Self::read(&out[start..]))
            }
            Fit::Unwritable => {
                Err(Error::new("postcard cannot hold `flatten`, or a sequence of unknown length"))
            }
        }
    }

    pub(crate) fn read<T: Message>(bytes: &[u8]) -> Result<T> {
        compact::read(bytes, |message, left_over| {
            // Nothing is lost if the type writes the same bytes, as it can with `skip_deserializing`.
            let mut again = Vec::new();
            compact::write(&message, &Shape::default(), &mut again)?;
            if again == bytes { Ok(message) } else { Err(Error::left_over(left_over)) }
        })
    }
}

impl<T: Message> Codec<T> for Postcard {
    fn name(&self) -> &str {
        POSTCARD
    }

    fn encode(&self, message: &T, out: &mut Vec<u8>) -> Result<(), AnyError> {
        Ok(Self::write(message, &Shape::default(), out)?)
    }

    fn decode(&self, bytes: &[u8]) -> Result<T, AnyError> {
        Ok(Self::read(bytes)?)
    }

    fn prepared_for_many(&self) -> Option<Box<dyn Codec<T>>> {
        Some(Box::new(ShapedPostcard(compact::trace::<T>())))
    }

    #[cfg(all(feature = "journal", unix))]
    fn describe(&self) -> Option<Description> {
        Some(Description::of::<T>())
    }

    #[cfg(all(feature = "journal", unix))]
    fn decode_describing(
        &self,
        bytes: &[u8],
        description: &mut Description,
        findings: &mut Findings,
    ) -> Result<T, AnyError> {
        // Bytes may be left over for a good reason.
        description.read(bytes, findings).or_else(|_| self.decode(bytes))
    }
}

/// [`Postcard`] with the shape of one type. It refuses the same messages, and compares most of them by their bytes.
struct ShapedPostcard(Shape);

impl ShapedPostcard {
    /// Appends a message, and returns whether it is read back equal. False can also mean that the bytes do not tell.
    fn write_and_compare<T: Message>(&self, message: &T, out: &mut Vec<u8>) -> Result<bool> {
        let start = out.len();
        if compact::write(message, &self.0, out)? != Fit::Exact {
            return Ok(false);
        }
        // A type can refuse or change a value that fits its shape. The copy stays in its result, since a move of fresh
        // bytes stalls the processor.
        let end = out.len();
        let read = compact::read::<T>(&out[start..], |_, len| Err(Error::left_over(len)));
        let Ok(copy) = &read else { return Ok(false) };
        let is_equal =
            compact::write(copy, &self.0, out)? == Fit::Exact && out[start..end] == out[end..];
        out.truncate(end);
        Ok(is_equal)
    }
}

impl<T: Message> Codec<T> for ShapedPostcard {
    fn name(&self) -> &str {
        POSTCARD
    }

    fn encode(&self, message: &T, out: &mut Vec<u8>) -> Result<(), AnyError> {
        let start = out.len();
        if let Ok(true) = self.write_and_compare(message, out) {
            return Ok(());
        }
        out.truncate(start);
        Postcard.encode(message, out)
    }

    fn decode(&self, bytes: &[u8]) -> Result<T, AnyError> {
        Postcard.decode(bytes)
    }

    #[cfg(all(feature = "journal", unix))]
    fn decode_describing(
        &self,
        bytes: &[u8],
        description: &mut Description,
        findings: &mut Findings,
    ) -> Result<T, AnyError> {
        Postcard.decode_describing(bytes, description, findings)
    }
}

/// The codec named `json`: a message is one line of JSON, as the commands `publish` and `subscribe` pass it on.
///
/// It refuses a message that JSON would change, such as one with NaN or `Some(None)`.
///
/// The reader of a journal refuses a record with a field that its type neither reads nor writes: a renamed field would
/// lose its value. Give the field an `alias`, or have the codec skip it. A topic ignores unknown fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct Json;

impl<T: Message> Codec<T> for Json {
    fn name(&self) -> &str {
        JSON
    }

    fn encode(&self, message: &T, out: &mut Vec<u8>) -> Result<(), AnyError> {
        // The tokenizer limits the depth, and serde_json's writer does not.
        tokenize(message, |_| {})?;
        let start = out.len();
        serde_json::to_writer(&mut *out, message)?;
        let checked = check("JSON", message, &|survey| {
            let mut reader = serde_json::Deserializer::from_slice(&out[start..]);
            let copy = observed::read(&mut reader, survey).map_err(Error::new)?;
            reader.end().map(|()| copy).map_err(Error::new)
        });
        // JSON writes each of these as null, which the reason may name.
        let has_null = || out[start..].windows(4).any(|it| it == b"null");
        let hint = || if has_null() { " (as with NaN, an infinity or `Some(None)`)" } else { "" };
        Ok(checked.map_err(|error| Error::new(format_args!("{error}{}", hint())))?)
    }

    fn decode(&self, bytes: &[u8]) -> Result<T, AnyError> {
        Ok(serde_json::from_slice(bytes)?)
    }

    #[cfg(all(feature = "journal", unix))]
    fn for_replay(&self) -> Option<Box<dyn Codec<T>>> {
        Some(Box::new(self.skipping::<&str>([])))
    }
}

/// Fails unless the copy that is read back is equal to the original.
fn check<T: Message>(format: &str, original: &T, read: ReadBack<'_, T>) -> Result {
    match compare(original, read) {
        Ok(Likeness::Equal) => Ok(()),
        Ok(Likeness::Ambiguous) => Err(Error::new(AMBIGUOUS)),
        Ok(Likeness::Changed) => Err(Error::new(format_args!("{format} would change the value"))),
        Err(error) => Err(Error::new(format_args!("{format} cannot hold the value: {error}"))),
    }
}
