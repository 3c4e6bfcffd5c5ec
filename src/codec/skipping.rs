//! Finds a field of a record in JSON that its type neither reads nor writes.
//!
//! serde drops an unknown field of a flattened struct or a tagged enum where no deserializer can see it. So this goes
//! by the result. A field is known if the decoded message writes it again. Otherwise it is known if another value in
//! its place changes the message, as with an alias or with `skip_serializing_if`.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::iter::repeat;

use serde_json::value::RawValue;

use super::error::AnyError;
use super::message::Message;
use super::named::{Codec, JSON, Json};
use super::observed;
use super::survey::Survey;

/// `serde_json` reads no deeper, though it skips values of any depth.
const LEVELS_MAX: usize = 128;

type Names = VecDeque<String>;

/// [`Json`] for a journal whose records have fields that the program no longer needs.
///
/// ```
/// use mainspring::journal::{Codec, Json};
///
/// #[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
/// struct Order {
///     size: u32,
/// }
///
/// let codec = Json.skipping(["note"]);
/// assert!(Codec::<Order>::decode(&codec, br#"{"size":5,"note":"urgent"}"#).is_ok());
/// assert!(Codec::<Order>::decode(&codec, br#"{"size":5,"limit":100}"#).is_err());
/// ```
#[derive(Clone, Debug)]
pub struct SkippingJson {
    /// None if all unknown fields are skipped.
    fields: Option<HashSet<String>>,
}

impl Json {
    /// Returns a codec whose readers skip the unknown fields with these names, at any depth, and refuse the others.
    pub fn skipping<S: Into<String>>(self, fields: impl IntoIterator<Item = S>) -> SkippingJson {
        SkippingJson { fields: Some(fields.into_iter().map(Into::into).collect()) }
    }

    /// Returns a codec whose readers skip all unknown fields, for a program that needs only a part of each record.
    pub fn skipping_unknown(self) -> SkippingJson {
        SkippingJson { fields: None }
    }
}

impl<T: Message> Codec<T> for SkippingJson {
    fn name(&self) -> &str {
        JSON
    }

    fn encode(&self, message: &T, out: &mut Vec<u8>) -> Result<(), AnyError> {
        Json.encode(message, out)
    }

    fn decode(&self, bytes: &[u8]) -> Result<T, AnyError> {
        let Some(skipped) = &self.fields else { return Json.decode(bytes) };
        let (mut reader, survey) = (serde_json::Deserializer::from_slice(bytes), Survey::default());
        let message: T = observed::read(&mut reader, &survey)?;
        reader.end()?;
        if survey.may_have_ignored.get() {
            // A type that cannot write the message writes none of its fields.
            let written = serde_json::to_vec(&message).unwrap_or_default();
            if written != bytes {
                refuse_unknown_field(bytes, &written, skipped, outcome_of::<T>)?;
            }
        }
        Ok(message)
    }
}

/// Returns what stands for the message of a record: its bytes, sorted, since a hash map has no order.
fn outcome_of<T: Message>(record: &[u8]) -> Option<Vec<u8>> {
    let message: T = serde_json::from_slice(record).ok()?;
    let mut bytes = serde_json::to_vec(&message).unwrap_or_default();
    bytes.sort_unstable();
    Some(bytes)
}

fn refuse_unknown_field(
    stored: &[u8],
    written: &[u8],
    skipped: &HashSet<String>,
    outcome_of: fn(&[u8]) -> Option<Vec<u8>>,
) -> Result<(), AnyError> {
    let (record, written) = (str::from_utf8(stored)?, str::from_utf8(written)?);
    let mut search = Search { record, skipped, outcome_of, read: HashSet::new() };
    let Some(names) = search.find_unknown(record.trim_start(), written, 0) else { return Ok(()) };
    Err(format!(
        "the type neither reads nor writes the field {:?}; if that was renamed, give it an `alias`, and if it is \
         no longer needed, name it in `Json.skipping`",
        format!("{:.200}", Vec::from(names).join("."))
    )
    .into())
}

/// The fields of an object, with the texts of their values.
type Fields<'a> = BTreeMap<String, &'a str>;

/// Other values have no fields.
fn fields_of(value: &str) -> Fields<'_> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(value).unwrap_or_default();
    fields.into_iter().map(|(name, value)| (name, value.get())).collect()
}

/// Other values than an array have no elements.
fn elements_of(value: &str) -> impl Iterator<Item = &str> {
    let elements: Vec<&RawValue> = serde_json::from_str(value).unwrap_or_default();
    elements.into_iter().map(RawValue::get)
}

/// Returns the fields that `others` lacks.
fn without<'a>(fields: &Fields<'a>, others: &Fields<'_>) -> Fields<'a> {
    let mut fields = fields.clone();
    fields.retain(|name, _| !others.contains_key(name));
    fields
}

/// What a trial has shown holds for each field with the same traits, so that a long array needs few trials.
#[derive(PartialEq, Eq, Hash)]
struct Traits<'a> {
    depth: usize,
    name: String,
    /// The names beside it that are written, and not stored.
    new_names: Vec<String>,
    /// A scalar value that is not written under one of those.
    unwritten: Option<&'a str>,
}

struct Search<'a> {
    record: &'a str,
    skipped: &'a HashSet<String>,
    outcome_of: fn(&[u8]) -> Option<Vec<u8>>,
    /// The fields that the type is known to read.
    read: HashSet<Traits<'a>>,
}

impl<'a> Search<'a> {
    /// Compares a part of the record with what the message writes there. Returns the names that lead to the field.
    fn find_unknown(&mut self, stored: &'a str, written: &str, depth: usize) -> Option<Names> {
        match stored.as_bytes().first() {
            _ if stored == written || depth == LEVELS_MAX => None,
            Some(b'[') => elements_of(stored)
                .zip(elements_of(written).chain(repeat("")))
                .find_map(|(stored, written)| self.find_unknown(stored, written, depth + 1)),
            Some(b'{') => self.find_in_object(&fields_of(stored), &fields_of(written), depth + 1),
            _ => None,
        }
    }

    fn find_in_object(
        &mut self,
        stored: &Fields<'a>,
        written: &Fields<'_>,
        depth: usize,
    ) -> Option<Names> {
        let (mut missing, new) = (without(stored, written), without(written, stored));
        missing.retain(|name, _| !self.skipped.contains(name));
        stored.iter().find_map(|(name, &value)| {
            let mut names = if let Some(counterpart) = written.get(name) {
                self.find_unknown(value, counterpart, depth)?
            } else if self.skipped.contains(name) {
                return None;
            } else {
                // An alias is written under another name.
                let count_in =
                    |fields: &Fields<'_>| fields.values().filter(|it| **it == value).count();
                let is_written = count_in(&new) >= count_in(&missing);
                let traits = Traits {
                    depth,
                    name: name.clone(),
                    new_names: new.keys().cloned().collect(),
                    unwritten: (!is_written && !value.starts_with(['[', '{'])).then_some(value),
                };
                if self.read.contains(&traits) || self.is_read(value) {
                    self.read.insert(traits);
                    // Without a sure counterpart, each field within gets its own trial.
                    let sole = new.values().next().filter(|_| new.len() == 1 && missing.len() == 1);
                    let counterpart = if is_written { value } else { sole.copied().unwrap_or("") };
                    self.find_unknown(value, counterpart, depth)?
                } else {
                    Names::new()
                }
            };
            names.push_front(name.clone());
            Some(names)
        })
    }

    /// Whether the message depends on this part of the record. No type takes both of the other values for the same.
    fn is_read(&self, value: &'a str) -> bool {
        let range = self.record.substr_range(value).expect("the value is a part of the record");
        let (before, after) = (&self.record[..range.start], &self.record[range.end..]);
        let outcome_with = |value| (self.outcome_of)([before, value, after].concat().as_bytes());
        let original = outcome_with(value);
        // A default such as the current time changes each outcome. Then only a refusal tells.
        let is_steady = || (0..3).all(|_| outcome_with(value) == original);
        ["true", r#""\u0000""#]
            .into_iter()
            .map(outcome_with)
            .any(|outcome| outcome.is_none() || outcome != original && is_steady())
    }
}
