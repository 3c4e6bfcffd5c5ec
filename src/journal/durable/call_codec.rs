//! A call as the journal records it. `docs/internals/wire.md` has the bytes.
//!
//! An input is in postcard if that brings it back, and otherwise in CBOR, which is read strictly by name. An input that
//! neither brings back is refused. The journal stores the shape of the whole message, and so notices a changed type.

use std::mem::discriminant;
use std::sync::LazyLock;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::call::{Call, Key};
use crate::codec::compact::{self, Description, Findings, Fit, Shape};
use crate::codec::described;
use crate::codec::error::{AnyError, Error, Oversize, Result, catching};
use crate::codec::message::Message;
use crate::codec::named::{Codec, POSTCARD, Postcard};
use crate::codec::stop::Stop;
use crate::codec::stored::{read_equal, write_within};
use crate::codec::survey::{Survey, TypeNames};
use crate::journal::entry::{MachineFormat, RECORD_BYTES_MAX, Record};

/// The input comes last, so that a trace reaches the other fields of a type that refuses its samples.
#[derive(Clone, Serialize, Deserialize)]
#[serde(bound(serialize = "I: Serialize", deserialize = "I: Deserialize<'de>"))]
struct Stored<I> {
    digest: Option<u64>,
    reloads: u32,
    key: Option<Key>,
    input: Content<I>,
}

/// [`Shape::to_json`](crate::journal::Shape::to_json) knows the first two names, and shows only the input.
#[derive(Clone, Serialize, Deserialize)]
#[serde(bound(serialize = "I: Serialize", deserialize = "I: Deserialize<'de>"))]
enum Content<I> {
    #[serde(rename = "(postcard)")]
    Postcard(#[serde(with = "without_panic")] I),
    #[serde(rename = "(cbor)")]
    Cbor(Vec<u8>),
    #[serde(rename = "(tick)")]
    Tick,
    #[serde(rename = "(gap)")]
    Gap(u64),
}

/// A message of the first format.
#[derive(Clone, Serialize, Deserialize)]
#[serde(bound = "I: Message")]
struct FirstStored<I> {
    digest: Option<u64>,
    key: Option<Key>,
    #[serde(with = "without_panic")]
    input: I,
}

/// Reads the calls of one format, and writes those of the newest.
pub(super) struct CallCodec {
    format: MachineFormat,
    shape: LazyLock<Shape>,
    /// Finds an input whose type asks for different things at one place. No stored shape can describe that.
    description: LazyLock<Mutex<Description>>,
}

impl CallCodec {
    pub(super) fn new<I: Message>(format: MachineFormat) -> Self {
        Self {
            format,
            shape: LazyLock::new(compact::trace::<Stored<I>>),
            description: LazyLock::new(|| Mutex::new(Description::of::<Stored<I>>())),
        }
    }

    /// Returns an input as the machine gets it.
    pub(super) fn pass<I: Message>(&self, input: &I) -> Result<I, AnyError> {
        let stored =
            Stored { digest: None, reloads: 0, key: None, input: Content::Postcard(input) };
        let copy: Call<I, ()> = self.write_carrying(stored, &mut Vec::new())?.try_into()?;
        let Record::Message(input) = copy.record else { unreachable!("an input was encoded") };
        Ok(input)
    }

    /// Replaces `out` with a call. Returns that call as a replay decodes it.
    pub(super) fn encode_and_copy<I: Message, O>(
        &self,
        call: &Call<I, O>,
        out: &mut Vec<u8>,
    ) -> Result<Call<I, O>, AnyError> {
        let input = match &call.record {
            Record::Message(input) => Content::Postcard(input),
            Record::Tick => Content::Tick,
            Record::Gap(missed) => Content::Gap(*missed),
        };
        let stored =
            Stored { digest: call.digest, reloads: call.reloads, key: call.key.clone(), input };
        self.write_carrying(stored, out)?.try_into()
    }

    fn write<I: Serialize>(&self, stored: &Stored<I>, out: &mut Vec<u8>) -> Result<Fit, AnyError> {
        out.clear();
        compact::write_within(stored, &self.shape, out, RECORD_BYTES_MAX)
    }

    /// Writes a message, and reads it back. Its input is in CBOR unless postcard brings it back.
    fn write_carrying<I: Message>(
        &self,
        mut stored: Stored<&I>,
        out: &mut Vec<u8>,
    ) -> Result<Stored<I>, AnyError> {
        catching(|| {
            let fit = self.write(&stored, out)?;
            if let Content::Postcard(input) = stored.input {
                if fit == Fit::Exact
                    && let Some(copy) = self.copy_with_same_bytes(input, out)
                {
                    return Ok(copy);
                }
                if fit == Fit::Unwritable || !self.brings_back(input, out) {
                    stored.input = Content::Cbor(to_cbor(input)?);
                    self.write(&stored, out)?;
                }
            }
            Ok(Postcard::read(out)?)
        })
    }

    /// The quick proof that postcard keeps an input. A hash map fails it, by its order.
    fn copy_with_same_bytes<I: Message>(&self, input: &I, out: &mut Vec<u8>) -> Option<Stored<I>> {
        let end = out.len();
        let copy: Stored<I> = compact::read(out, |_, len| Err(Error::left_over(len))).ok()?;
        let is_same_variant =
            matches!(&copy.input, Content::Postcard(it) if discriminant(it) == discriminant(input));
        let is_same = is_same_variant
            && compact::write(&copy, &self.shape, out).is_ok_and(|fit| fit == Fit::Exact)
            && out[..end] == out[end..];
        out.truncate(end);
        is_same.then_some(copy)
    }

    /// Whether a message in postcard brings its input back, and a stored shape can describe it.
    fn brings_back<I: Message>(&self, input: &I, bytes: &[u8]) -> bool {
        let read = |_: &mut Survey| match Postcard::read::<Stored<I>>(bytes)?.input {
            Content::Postcard(copy) => Ok(copy),
            _ => Err(Error::new("it is no input")),
        };
        if read_equal(input, &Stop::default(), &read).is_err() {
            return false;
        }
        let mut findings = Findings::default();
        self.description.lock().read::<Stored<I>>(bytes, &mut findings).ok();
        !findings.has_varied
    }
}

impl<I: Message, O> Codec<Call<I, O>> for CallCodec {
    fn name(&self) -> &str {
        POSTCARD
    }

    /// The journal passes an empty buffer.
    fn encode(&self, call: &Call<I, O>, out: &mut Vec<u8>) -> Result<(), AnyError> {
        self.encode_and_copy(call, out).map(drop)
    }

    fn decode(&self, bytes: &[u8]) -> Result<Call<I, O>, AnyError> {
        match self.format {
            MachineFormat::First => Ok(Postcard::read::<FirstStored<I>>(bytes)?.into()),
            MachineFormat::Second => Postcard::read::<Stored<I>>(bytes)?.try_into(),
        }
    }

    fn describe(&self) -> Option<Description> {
        Some(match self.format {
            MachineFormat::First => Description::of::<FirstStored<I>>(),
            MachineFormat::Second => Description::of::<Stored<I>>(),
        })
    }

    fn decode_describing(
        &self,
        bytes: &[u8],
        description: &mut Description,
        findings: &mut Findings,
    ) -> Result<Call<I, O>, AnyError> {
        match self.format {
            MachineFormat::First => {
                let stored: FirstStored<I> =
                    Postcard.decode_describing(bytes, description, findings)?;
                Ok(stored.into())
            }
            MachineFormat::Second => {
                let stored: Stored<I> = Postcard.decode_describing(bytes, description, findings)?;
                stored.try_into()
            }
        }
    }
}

/// Fails unless the bytes bring the input back.
fn to_cbor<I: Message>(input: &I) -> Result<Vec<u8>, AnyError> {
    let stop = Stop::default();
    let bytes = write_within(input, RECORD_BYTES_MAX, &stop, &mut TypeNames::default())?;
    let bytes = bytes.ok_or(Oversize(RECORD_BYTES_MAX + 1))?;
    read_equal(input, &stop, &|survey| described::read_whole(&bytes, survey))
        .map_err(|cause| format!("the input would not come back from the disk: {cause}"))?;
    Ok(bytes)
}

impl<I: Message, O> TryFrom<Stored<I>> for Call<I, O> {
    type Error = AnyError;

    fn try_from(Stored { digest, reloads, key, input }: Stored<I>) -> Result<Self, AnyError> {
        let record = match input {
            Content::Postcard(input) => Record::Message(input),
            Content::Cbor(bytes) => {
                Record::Message(catching(|| described::read_whole(&bytes, &mut Survey::default()))?)
            }
            Content::Tick => Record::Tick,
            Content::Gap(missed) => Record::Gap(missed),
        };
        Ok(Self { digest, reloads, key, ..Self::of(record) })
    }
}

impl<I, O> From<FirstStored<I>> for Call<I, O> {
    fn from(FirstStored { digest, key, input }: FirstStored<I>) -> Self {
        Self { digest, key, ..Self::of(Record::Message(input)) }
    }
}

/// Turns a panic of the input's type into an error, so that it ends neither a trace nor the journal.
mod without_panic {
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

    use crate::codec::error::{Error, catching};

    pub(super) fn serialize<T: Serialize, S: Serializer>(
        input: &T,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        catching::<_, Error>(|| Ok(input.serialize(to))).map_err(ser::Error::custom)?
    }

    pub(super) fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
        from: D,
    ) -> Result<T, D::Error> {
        catching::<_, Error>(|| Ok(T::deserialize(from))).map_err(de::Error::custom)?
    }
}
