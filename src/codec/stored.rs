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
use super::stop::Stop;
use super::survey::{Survey, TypeNames};
use super::tokens::Token;
use super::tuples::{AMBIGUOUS, Likeness};

const POSTCARD: u8 = 0xff;
const FAILURE: u8 = 0xfe;

pub(crate) const CHANGED: &str = "its `Deserialize` returns another value than `Serialize` was given, as with an \
     untagged enum whose variants look alike, or a field that is left out although it is not its default";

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
        self.read_back(value, out, &Stop::default(), |_| {}).map(drop)
    }

    /// Writes a value of any size, and returns its bytes with the copy that they give. `finish` completes that copy.
    ///
    /// Returns none if the bytes would be more than `bytes_max`, or if the work was stopped.
    pub(crate) fn write_and_read(
        &mut self,
        value: &T,
        bytes_max: usize,
        stop: &Stop,
        finish: fn(&mut T),
    ) -> Result<Option<(Vec<u8>, Decoded<T>)>> {
        let mut round_trip = || {
            let mut collections = TypeNames::default();
            let Some(mut bytes) = write_within(value, bytes_max, stop, &mut collections)? else {
                return Ok(None);
            };
            let mut copy = self.read_back(value, &mut bytes, stop, finish)?;
            copy.collections.0.extend(collections.0);
            Ok(Some((bytes, copy)))
        };
        round_trip().or_else(|error| if stop.is_wanted() { Ok(None) } else { Err(error) })
    }

    /// Returns the copy that the CBOR of a value gives. If only postcard keeps the value, that replaces the CBOR.
    fn read_back(
        &mut self,
        value: &T,
        bytes: &mut Vec<u8>,
        stop: &Stop,
        finish: fn(&mut T),
    ) -> Result<Decoded<T>> {
        let read_equal = |encoding: &Self, bytes: &[u8]| {
            read_equal(value, stop, &|survey| {
                let mut copy = encoding.read_noting(bytes, survey)?;
                finish(&mut copy);
                Ok(copy)
            })
        };
        let cause = match read_equal(self, bytes) {
            Ok(copy) => return Ok(copy),
            Err(cause) => cause,
        };
        if stop.is_wanted() || !self.shape.is_complete() || self.write_compact(value).is_err() {
            return Err(cause);
        }
        *bytes = [&[POSTCARD][..], &self.fingerprint(), &self.compact].concat();
        read_equal(self, bytes).map_err(|_| cause)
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

/// Returns a value in CBOR, or none if that would be more than `bytes_max`.
pub(crate) fn write_within<T: Value>(
    value: &T,
    bytes_max: usize,
    stop: &Stop,
    collections: &mut TypeNames,
) -> Result<Option<Vec<u8>>> {
    let (mut bytes, mut is_too_large) = (Vec::new(), false);
    let written = described::write_checking(value, &mut bytes, |token, len| {
        if let Token::Sequence(name) | Token::Entries(name) = token {
            collections.insert(name);
        }
        is_too_large |= len > bytes_max;
        if is_too_large { Err(Error::new("the value is too large")) } else { stop.step() }
    });
    if is_too_large { Ok(None) } else { written.map(|()| Some(bytes)) }
}

/// Returns the copy that `read` makes of a value, or why it is not equal.
pub(crate) fn read_equal<T: Value>(
    value: &T,
    stop: &Stop,
    read: ReadBack<'_, T>,
) -> Result<Decoded<T>> {
    let mut survey = survey_of_collections();
    survey.stop = stop.clone();
    let copy = catching(|| read(&mut survey))?;
    match compare_copy(value, &copy, &survey, read)? {
        Likeness::Equal => Ok(Decoded {
            value: copy,
            collections: survey.collections.unwrap_or_default().into_inner(),
        }),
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use parking_lot::Mutex;

    use super::*;

    #[test]
    fn a_stop_ends_the_writing_the_reading_and_the_comparison() {
        let value = vec![0_u8; 20_000];
        let questions_until = |last: usize| {
            let questions = Arc::new(Mutex::new(0));
            let counted = questions.clone();
            let stop = Stop::when(move || {
                *counted.lock() += 1;
                *counted.lock() >= last
            });
            let encoded =
                Encoding::new().write_and_read(&value, usize::MAX, &stop, |_| {}).unwrap();
            let questions = *questions.lock();
            encoded.map(|_| questions)
        };

        // An element has three tokens, which are written once and compared twice, and it is read once.
        let all = questions_until(usize::MAX).unwrap();
        assert!(all >= 20_000 * 10 / 4096 - 2, "{all}");
        assert!((1..=all).step_by(3).all(|last| questions_until(last).is_none()));
    }
}
