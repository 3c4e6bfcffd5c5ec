//! A digest of a value's tokens, to compare values that have no `PartialEq`.
//!
//! It ignores the order within collections, because two equal `HashSet`s differ in it. Journals store digests, so
//! `docs/internals/wire.md` fixes the hash.

use std::mem::{discriminant, take};

use serde::Serialize;
use smallvec::SmallVec;

use super::error::{Result, catching};
use super::survey::{Survey, Trial};
#[cfg(all(feature = "journal", unix))]
use super::tokens::tokenize;
use super::tokens::{Number, Token, tokenize_with_variants};
use super::tuples::{self, Form, Last, Likeness, note};

/// Returns a hash with one more word in it. The first hash is 0. This is a step of SplitMix64.
#[inline]
pub(crate) fn mix(hash: u64, word: u64) -> u64 {
    let mut bits = (hash ^ word).wrapping_add(0x9e37_79b9_7f4a_7c15);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

/// The digest of the tokens so far.
#[derive(Default)]
struct Digester {
    level: Level,
    outer: SmallVec<[Level; 4]>,
}

/// The whole value, or an array or map in it.
#[derive(Default)]
struct Level {
    hash: u64,
    /// The sum of the hashes of a collection's elements that have ended.
    sum: u64,
    /// Whether the order of the elements counts.
    is_ordered: bool,
}

impl Digester {
    fn add(&mut self, token: Token<'_>) {
        match token {
            Token::Null => self.words([1]),
            Token::Some => self.words([2]),
            Token::Bool(value) => self.words([3, value.into()]),
            Token::Number(Number::Unsigned(value)) => self.integer(4, value),
            Token::Number(Number::Negative(value)) => self.integer(5, value as u128),
            Token::Number(Number::Float(bits)) => self.words([6, bits]),
            Token::Text(text) => self.string(7, text.as_bytes()),
            Token::Bytes(bytes) => self.string(8, bytes),
            Token::Name(name) => self.string(9, name.as_bytes()),
            Token::Skipped => self.words([10]),
            Token::Array => self.open(11),
            Token::Map => self.open(12),
            Token::Type(name) => self.string(13, name.as_bytes()),
            Token::Variant(variant) => self.words([14, variant]),
            Token::Separator if self.level.is_ordered => {}
            Token::Separator => {
                self.level.sum = self.level.sum.wrapping_add(take(&mut self.level.hash));
            }
            Token::End => {
                let outer = self.outer.pop().unwrap_or_default();
                let inner = std::mem::replace(&mut self.level, outer);
                self.words([inner.sum, inner.hash]);
            }
            Token::Sequence(_) | Token::Entries(_) | Token::Last(_) => {}
        }
    }

    fn words(&mut self, words: impl IntoIterator<Item = u64>) {
        self.level.hash = words.into_iter().fold(self.level.hash, mix);
    }

    fn integer(&mut self, kind: u64, value: u128) {
        self.words([kind, value as u64, (value >> 64) as u64]);
    }

    fn string(&mut self, kind: u64, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks();
        self.words([kind, bytes.len() as u64]);
        self.words(words.iter().copied().map(u64::from_le_bytes));
        self.words([rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte))]);
    }

    fn open(&mut self, kind: u64) {
        self.words([kind]);
        self.outer.push(take(&mut self.level));
    }
}

/// What counts for a digest, beside the data.
#[cfg(all(feature = "journal", unix))]
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Counting {
    OnlyData,
    /// The order within a `Vec`, a `VecDeque` or a slice.
    OrderOfLists,
}

/// Returns the digest of a value. All NaNs are equal for it.
#[cfg(all(feature = "journal", unix))]
pub(crate) fn digest<T: Serialize>(value: &T, counting: Counting) -> Result<u64> {
    const NAN: Number = Number::Float(0x7ff8 << 48);

    let mut digester = Digester::default();
    tokenize(value, |token| match token {
        Token::Type(_) => {}
        Token::Sequence(of) if counting == Counting::OrderOfLists => {
            digester.level.is_ordered = is_list(of);
        }
        Token::Number(Number::Float(bits)) if f64::from_bits(bits).is_nan() => {
            digester.add(Token::Number(NAN));
        }
        token => digester.add(token),
    })?;
    Ok(digester.level.hash)
}

/// Whether a type is a list of the standard library, perhaps behind pointers. serde shows a set as a sequence, too.
#[cfg(all(feature = "journal", unix))]
fn is_list(type_name: &str) -> bool {
    let paths =
        type_name.split('<').map(|path| path.trim_start_matches(['&', '\'', '_', ',', ' ']));
    let mut names = paths.map(|path| {
        if path.starts_with('[') { "slice" } else { path.rsplit(':').next().unwrap_or(path) }
    });
    matches!(
        names.find(|name| !["Box", "Arc", "Rc", "Cow"].contains(name)),
        Some("Vec" | "VecDeque" | "slice")
    )
}

/// Reads a message back, as often as it is called.
pub(crate) type ReadBack<'a, T> = &'a dyn Fn(&mut Survey) -> Result<T>;

/// Compares a value with a copy that is read back, as far as their `Serialize` shows them.
pub(crate) fn compare<T: Serialize>(original: &T, read: ReadBack<'_, T>) -> Result<Likeness> {
    let mut survey = Survey::default();
    let copy = read(&mut survey)?;
    compare_copy(original, &copy, &survey, read)
}

/// Compares a value with a copy that `read` has made for this survey.
pub(crate) fn compare_copy<T: Serialize>(
    original: &T,
    copy: &T,
    survey: &Survey,
    read: ReadBack<'_, T>,
) -> Result<Likeness> {
    // Two variants of an untagged enum can have the same tokens.
    if discriminant(original) != discriminant(copy) {
        return Ok(Likeness::Changed);
    }
    let summary_of = |value: &T| Summary::of(value, survey);
    let (original, copy) = (summary_of(original)?, summary_of(copy)?);
    if original.digest != copy.digest {
        return Ok(Likeness::Changed);
    }

    let read = |survey: &mut Survey| catching(|| summary_of(&read(survey)?));
    let is_needed = |last: &Last, tuple| needs_filled_fields(last, tuple, &read);
    Ok(tuples::compare(&original.tuples, &copy.tuples, &survey.unfilled.borrow(), &is_needed))
}

/// Runs the two [trials](super::survey) for a tuple that has written `last`.
fn needs_filled_fields(last: &Last, tuple: Form, read: ReadBack<'_, Summary>) -> bool {
    let mut shortened = Survey::with_trial(tuple, Trial::Shorten(tuple.len - 1));
    read(&mut shortened).ok();
    if !shortened.has_refused.get() {
        return false;
    }

    // If the type refuses blank elements, the first trial has to do.
    let blank = read(&mut Survey::with_trial(tuple, Trial::Blank(last.element))).ok();
    blank.is_none_or(|blank| blank.tuples.iter().any(|it| last.may_be(it)))
}

/// What [`compare`] knows of a value.
struct Summary {
    digest: u64,
    tuples: Vec<Last>,
}

impl Summary {
    /// The values of the fields that the survey has found unread do not count.
    fn of<T: Serialize>(value: &T, survey: &Survey) -> Result<Self> {
        let (unread, variants) = (survey.unread.borrow(), survey.variants.borrow());
        let mut digester = Digester::default();
        let mut tuples = Vec::new();
        // Within the value of such a field: how many of its arrays and maps are open.
        let mut ignored_levels = None::<usize>;
        let mut add = |token: Token<'_>| match (token, ignored_levels) {
            (Token::Last(last), None) => note(&mut tuples, *last),
            // After the name of a variant without data, the container can end.
            (_, None) | (Token::End, Some(0)) => {
                let is_unread = matches!(token, Token::Name(name) if unread.contains(name));
                ignored_levels = is_unread.then_some(0);
                digester.add(token);
            }
            (Token::Array | Token::Map, Some(levels)) => ignored_levels = Some(levels + 1),
            (Token::End, Some(levels)) => ignored_levels = Some(levels - 1).filter(|it| *it > 0),
            (Token::Type(_) | Token::Some | Token::Variant(_), _) | (_, Some(1..)) => {}
            (_, Some(0)) => ignored_levels = None,
        };
        tokenize_with_variants(value, variants.as_ref(), &mut |token| {
            add(token);
            survey.stop.step()
        })?;
        Ok(Self { digest: digester.level.hash, tuples })
    }
}
