//! A value that a state machine stores. It comes back as it would from a topic, or an error names the cause.
//!
//! The first byte tells the form. No value in CBOR begins with one of the two marks.
//!
//! | form | when |
//! |---|---|
//! | CBOR | the type reads it back. It is read strictly by name, so a later type can have further fields |
//! | [`POSTCARD`], a fingerprint of the shape, postcard | only postcard keeps it, as with `rename(serialize = …)` |
//! | [`FAILURE`], a text | neither keeps it, and the text says why |

use std::cell::RefCell;
use std::hash::Hasher;
use std::marker::PhantomData;
use std::sync::LazyLock;

use fnv::FnvHasher;

use super::compact::{self, Fit, Shape};
use super::described::{self, Value};
use super::digest::{ReadBack, compare_copy};
use super::error::{Error, Result, catching};
use super::survey::{Survey, TypeNames};
use super::tokens::Token;
use super::tuples::{AMBIGUOUS, Likeness};

const POSTCARD: u8 = 0xff;
const FAILURE: u8 = 0xfe;

/// A long encoding asks whether it may go on, after each so many bytes.
const BYTES_PER_QUESTION: usize = 64 << 10;

const CHANGED: &str = "its `Deserialize` returns another value than `Serialize` was given, as with an untagged enum \
     whose variants look alike, or a field that is left out although it is not its default";

/// Writes and reads the stored values of one type.
pub(crate) struct Encoding<T> {
    /// A trace runs the type's `Deserialize` on samples, so it waits until it is needed.
    shape: LazyLock<Shape>,
    /// The last value in postcard.
    compact: Vec<u8>,
    of: PhantomData<fn() -> T>,
}

/// A value that was read.
pub(crate) struct Decoded<T> {
    pub(crate) value: T,
    /// The Rust types that have written or read its sequences and maps.
    pub(crate) collections: TypeNames,
}

impl<T: Value + 'static> Encoding<T> {
    pub(crate) fn new() -> Self {
        Self { shape: LazyLock::new(compact::trace::<T>), compact: Vec::new(), of: PhantomData }
    }

    /// Replaces `out` with a value, or with the reason why it cannot be stored.
    ///
    /// Only a value that does not fit the shape of its type is read back. Most values fit.
    pub(crate) fn write(&mut self, value: &T, out: &mut Vec<u8>) {
        out.clear();
        if let Err(cause) = catching(|| self.try_write(value, out)) {
            *out = failure(&cause);
        }
    }

    fn try_write(&mut self, value: &T, out: &mut Vec<u8>) -> Result {
        described::write(value, out)?;
        if self.write_compact(value).is_ok_and(|fit| fit <= Fit::Partial) {
            return Ok(());
        }
        self.read_back(value, out, |_| {}).map(drop)
    }

    /// Writes a value of any size, and returns its bytes with the copy that they give. `finish` completes that copy.
    ///
    /// Returns none if the bytes would be more than `bytes_max`, or as soon as `goes_on` returns false.
    pub(crate) fn write_and_read(
        &mut self,
        value: &T,
        bytes_max: usize,
        goes_on: &dyn Fn() -> bool,
        finish: fn(&mut T),
    ) -> Result<Option<(Vec<u8>, Decoded<T>)>> {
        let mut collections = TypeNames::default();
        let Some(mut bytes) = write_within(value, bytes_max, goes_on, &mut collections)? else {
            return Ok(None);
        };
        let mut copy = self.read_back(value, &mut bytes, finish)?;
        copy.collections.0.extend(collections.0);
        Ok(Some((bytes, copy)))
    }

    /// Returns the copy that the CBOR of a value gives. If only postcard keeps the value, that replaces the CBOR.
    fn read_back(
        &mut self,
        value: &T,
        bytes: &mut Vec<u8>,
        finish: fn(&mut T),
    ) -> Result<Decoded<T>> {
        let cause = match self.read_equal(value, bytes, finish) {
            Ok(copy) => return Ok(copy),
            Err(cause) => cause,
        };
        if !self.shape.is_complete() || self.write_compact(value).is_err() {
            return Err(cause);
        }
        *bytes = [&[POSTCARD][..], &self.fingerprint(), &self.compact].concat();
        self.read_equal(value, bytes, finish).map_err(|_| cause)
    }

    fn read_equal(&self, value: &T, bytes: &[u8], finish: fn(&mut T)) -> Result<Decoded<T>> {
        read_equal(value, &|survey| {
            let mut copy = self.read_noting(bytes, survey)?;
            finish(&mut copy);
            Ok(copy)
        })
    }

    fn write_compact(&mut self, value: &T) -> Result<Fit> {
        self.compact.clear();
        compact::write(value, &self.shape, &mut self.compact)
    }

    fn fingerprint(&self) -> [u8; 8] {
        let mut hasher = FnvHasher::default();
        hasher.write(&postcard::to_vec(&*self.shape).expect("all lengths of a shape are known"));
        hasher.finish().to_le_bytes()
    }

    pub(crate) fn read(&self, bytes: &[u8]) -> Result<T> {
        catching(|| self.read_noting(bytes, &mut Survey::default()))
    }

    /// Reads a value, and notes the types of its collections.
    pub(crate) fn read_with_types(&self, bytes: &[u8]) -> Result<Decoded<T>> {
        let mut survey = survey_of_collections();
        let value = catching(|| self.read_noting(bytes, &mut survey))?;
        Ok(Decoded { value, collections: survey.collections.unwrap_or_default().into_inner() })
    }

    fn read_noting(&self, bytes: &[u8], survey: &mut Survey) -> Result<T> {
        match bytes {
            [FAILURE, cause @ ..] => Err(Error::new(String::from_utf8_lossy(cause))),
            [POSTCARD, rest @ ..] => {
                let compact = rest.strip_prefix(&self.fingerprint()).ok_or_else(|| {
                    Error::new("its type has changed, and does not read the names that it writes")
                })?;
                compact::read(compact, |_, len| Err(Error::left_over(len)))
            }
            _ => described::read_whole(bytes, survey),
        }
    }
}

/// Returns the stored form of the reason why a value cannot be stored.
pub(crate) fn failure(cause: &Error) -> Vec<u8> {
    [&[FAILURE], cause.to_string().as_bytes()].concat()
}

/// Returns a stored value as one line of JSON, without its type.
pub(crate) fn to_json(bytes: &[u8]) -> Result<String> {
    if bytes.first() == Some(&POSTCARD) {
        return Err(Error::new("it is in postcard, which only its type can read"));
    }
    described::to_json(bytes)
}

/// Returns a value in CBOR. Returns none if that would be more than `bytes_max`, or as soon as `goes_on` returns false.
pub(crate) fn write_within<T: Value>(
    value: &T,
    bytes_max: usize,
    goes_on: &dyn Fn() -> bool,
    collections: &mut TypeNames,
) -> Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    let mut next_question = BYTES_PER_QUESTION.min(bytes_max);
    let mut has_stopped = false;
    let written = described::write_checking(value, &mut bytes, |token, len| {
        if let Token::Sequence(name) | Token::Entries(name) = token {
            collections.insert(name);
        }
        if len > next_question {
            next_question = len.saturating_add(BYTES_PER_QUESTION).min(bytes_max);
            has_stopped |= len > bytes_max || !goes_on();
        }
        if has_stopped { Err(Error::new("the encoding has stopped")) } else { Ok(()) }
    });
    if has_stopped { Ok(None) } else { written.map(|()| Some(bytes)) }
}

/// Returns the copy that `read` makes of a value, or why it is not equal.
pub(crate) fn read_equal<T: Value>(value: &T, read: ReadBack<'_, T>) -> Result<Decoded<T>> {
    let mut survey = survey_of_collections();
    let copy = catching(|| read(&mut survey))?;
    let collections = survey.collections.take().unwrap_or_default().into_inner();
    match compare_copy(value, &copy, survey, read)? {
        Likeness::Equal => Ok(Decoded { value: copy, collections }),
        Likeness::Ambiguous => Err(Error::new(AMBIGUOUS)),
        Likeness::Changed => Err(Error::new(CHANGED)),
    }
}

fn survey_of_collections() -> Survey {
    let mut survey = Survey::default();
    survey.collections = Some(RefCell::default());
    survey
}

impl TypeNames {
    /// Whether one of the names has a type of this crate in it.
    pub(crate) fn has_crate(&self, name: &str) -> bool {
        let is_separator = |it: char| !it.is_alphanumeric() && !"_:".contains(it);
        let mut paths = self.0.values().flat_map(|it| it.split(is_separator));
        paths.any(|path| path.split_once("::").is_some_and(|(first, _)| first == name))
    }
}
