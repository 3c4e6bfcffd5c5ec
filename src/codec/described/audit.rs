//! Finds what serde has changed out of the reader's sight.
//!
//! For `flatten` and for tagged and untagged enums, serde reads into a buffer, and converts from there. So the reader
//! notes what could go wrong, and the audit compares that with the tokens of the value that came out.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::Serialize;

use super::cbor::Input;
use crate::codec::error::{Error, Result};
use crate::codec::tokens::{Number, Token, tokenize};

impl Number {
    fn nearest_f64(self) -> f64 {
        match self {
            Self::Unsigned(value) => value as f64,
            Self::Negative(value) => value as f64,
            Self::Float(bits) => f64::from_bits(bits),
        }
    }

    fn nearest_f32(self) -> f32 {
        match self {
            Self::Unsigned(value) => value as f32,
            Self::Negative(value) => value as f32,
            Self::Float(bits) => f64::from_bits(bits) as f32,
        }
    }

    pub(super) fn exact_f64(self) -> Option<f64> {
        let nearest = self.nearest_f64();
        let is_exact = match self {
            // The cast back saturates, which hides the rounding of the largest value.
            Self::Unsigned(value) => nearest as u128 == value && value != u128::MAX,
            Self::Negative(value) => nearest as i128 == value,
            Self::Float(_) => true,
        };
        is_exact.then_some(nearest)
    }

    pub(super) fn exact_f32(self) -> Option<f32> {
        let nearest = self.nearest_f32();
        (nearest.is_nan() || self.exact_f64()? == f64::from(nearest)).then_some(nearest)
    }

    /// Returns one form for an integer and the float of the same value.
    fn normalized(self) -> Self {
        self.exact_f64().map_or(self, Self::from)
    }

    fn roundings(self) -> [Self; 2] {
        [self.nearest_f64().into(), f64::from(self.nearest_f32()).into()]
    }

    pub(super) fn rounding_error(self) -> Error {
        let number = match self {
            Self::Unsigned(value) => value.to_string(),
            Self::Negative(value) => value.to_string(),
            Self::Float(bits) => format!("{:?}", f64::from_bits(bits)),
        };
        Error::new(format_args!("the number {number} would be rounded"))
    }
}

pub(super) fn no_known_field(example: &str) -> Error {
    Error::new(format_args!("the type has none of the message's fields, such as `{example}`"))
}

fn dropped_field(name: &str) -> Error {
    Error::new(format_args!("the type would drop the field `{name}`"))
}

/// A struct or a variant with named fields, as its `Deserialize` states it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Stated<'de> {
    pub(super) name: &'de str,
    pub(super) fields: &'static [&'static str],
}

#[derive(Default)]
pub(super) struct Audit<'de> {
    /// The numbers that the type has taken without saying what it expects, and that not every type can hold.
    pub(super) precise: Vec<Number>,
    /// The fields that were given to each struct with `flatten`. No list is empty.
    pub(super) flattened: BTreeSet<Vec<&'de str>>,
    /// The fields that the type may have dropped, although it must not.
    pub(super) doubtful: BTreeSet<&'de str>,
    /// The fields that a struct was given, and has not stated.
    pub(super) unread: BTreeSet<(Stated<'de>, &'de str)>,
}

impl Audit<'_> {
    /// Fails if a number of `bytes` is missing in the value, and its rounded form or a null has appeared instead.
    pub(super) fn check_numbers<T: Serialize>(&self, bytes: &[u8], value: &T) -> Result {
        if self.precise.is_empty() {
            return Ok(());
        }

        let mut gained = HashMap::<Number, isize>::new();
        let mut gained_nulls = 0;
        compare_tokens(bytes, value, |token, change| match token {
            Token::Number(number) => *gained.entry(number.normalized()).or_default() += change,
            Token::Null => gained_nulls += change,
            _ => {}
        })?;

        let gained = |number| gained.get(&number).copied().unwrap_or(0);
        for &number in self.precise.iter().filter(|number| gained(number.normalized()) < 0) {
            if number.roundings().into_iter().any(|it| gained(it) > 0) {
                return Err(number.rounding_error());
            }
            // `serde_json::Value` does that.
            if gained_nulls > 0 && !number.nearest_f64().is_finite() {
                return Err(Error::new("a number that is not finite would become null"));
            }
        }
        Ok(())
    }

    /// Fails if the value has none of the fields that one of its structs was given.
    pub(super) fn check_fields<T: Serialize>(&self, value: &T) -> Result {
        if self.flattened.is_empty() {
            return Ok(());
        }

        let mut lost: BTreeSet<&str> = self.flattened.iter().flatten().copied().collect();
        tokenize(value, |token| {
            if let Token::Text(name) | Token::Name(name) = token {
                lost.remove(name);
            }
        })?;
        let foreign = self.flattened.iter().find(|all| all.iter().all(|name| lost.contains(name)));
        foreign.map_or(Ok(()), |fields| Err(no_known_field(fields[0])))
    }

    /// Fails unless each struct writes the fields that it has not read, as one with `skip_deserializing` does.
    ///
    /// The struct also has to write each field that it states. Otherwise it may write that field under another name.
    pub(super) fn check_unread<T: Serialize>(&self, value: &T) -> Result {
        if self.unread.is_empty() {
            return Ok(());
        }

        // For each unread field, whether all such structs write it. None until the first one.
        let mut are_written = vec![None; self.unread.len()];
        // The open arrays and maps, each with the name in front of it, and with where its names begin.
        let (mut open, mut names) = (Vec::new(), Vec::new());
        let mut last_name = "";
        tokenize(value, |token| match token {
            Token::Type(name) => last_name = name,
            Token::Name(name) => {
                last_name = name;
                names.push(name);
            }
            Token::Array | Token::Map => open.push((last_name, names.len())),
            Token::End => {
                let (name, start) = open.pop().unwrap_or_default();
                let written = &names[start..];
                for ((stated, field), is_written) in self.unread.iter().zip(&mut are_written) {
                    if stated.name == name && stated.fields.iter().all(|it| written.contains(it)) {
                        *is_written.get_or_insert(true) &= written.contains(field);
                    }
                }
                names.truncate(start);
            }
            _ => {}
        })?;
        let dropped = self.unread.iter().zip(are_written).find(|(_, it)| *it != Some(true));
        dropped.map_or(Ok(()), |((_, field), _)| Err(dropped_field(field)))
    }

    /// Fails if the value has a doubtful field less often than `bytes`.
    pub(super) fn check_doubtful<T: Serialize>(&self, bytes: &[u8], value: &T) -> Result {
        if self.doubtful.is_empty() {
            return Ok(());
        }

        let mut gained: BTreeMap<&str, isize> =
            self.doubtful.iter().map(|name| (*name, 0)).collect();
        compare_tokens(bytes, value, |token, change| {
            if let Token::Text(name) | Token::Name(name) = token
                && let Some(gained) = gained.get_mut(name)
            {
                *gained += change;
            }
        })?;
        gained
            .into_iter()
            .find(|(_, gained)| *gained < 0)
            .map_or(Ok(()), |(name, _)| Err(dropped_field(name)))
    }
}

/// Passes each token of the value with 1, and each token of the bytes with -1.
fn compare_tokens<T: Serialize>(
    bytes: &[u8],
    value: &T,
    mut count: impl FnMut(Token<'_>, isize),
) -> Result {
    tokenize(value, |token| count(token, 1))?;
    let mut input = Input::new(bytes);
    while !input.is_empty() {
        count(input.next()?, -1);
    }
    Ok(())
}
