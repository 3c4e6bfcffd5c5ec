//! Finds a field of a record in JSON that its type neither reads nor writes.
//!
//! serde drops an unknown field of a flattened struct or a tagged enum where no deserializer can see it. So this goes
//! by the result. A field is known if the decoded message writes it again. Otherwise it is known if another value in
//! its place changes the message, as with an alias or with `skip_serializing_if`.

use std::collections::HashSet;

use serde_json::{Map, Value, json};

use super::message::Message;
use super::named::{AnyError, Codec, JSON, Json};
use super::observed;
use super::survey::Survey;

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
fn outcome_of<T: Message>(record: &Value) -> Option<Vec<u8>> {
    let message: T = serde_json::from_slice(&serde_json::to_vec(record).ok()?).ok()?;
    let mut bytes = serde_json::to_vec(&message).unwrap_or_default();
    bytes.sort_unstable();
    Some(bytes)
}

fn refuse_unknown_field(
    stored: &[u8],
    written: &[u8],
    skipped: &HashSet<String>,
    outcome_of: fn(&Value) -> Option<Vec<u8>>,
) -> Result<(), AnyError> {
    let record: Value = serde_json::from_slice(stored)?;
    let written = serde_json::from_slice(written).unwrap_or_default();
    let mut search =
        Search { record: &record, skipped, outcome_of, path: Vec::new(), read: HashSet::new() };
    if !search.finds_unknown(&record, &written) {
        return Ok(());
    }
    let names = Vec::from_iter(search.path.iter().filter_map(Step::name));
    Err(format!(
        "the type neither reads nor writes the field {:?}; if that was renamed, give it an `alias`, and if it is \
         no longer needed, name it in `Json.skipping`",
        format!("{:.200}", names.join("."))
    )
    .into())
}

#[derive(Clone, Copy)]
enum Step<'a> {
    Field(&'a str),
    Element(usize),
}

impl<'a> Step<'a> {
    fn name(&self) -> Option<&'a str> {
        if let Self::Field(name) = self { Some(name) } else { None }
    }
}

struct Search<'a> {
    record: &'a Value,
    skipped: &'a HashSet<String>,
    outcome_of: fn(&Value) -> Option<Vec<u8>>,
    /// Where the search is, or where it has found an unknown field.
    path: Vec<Step<'a>>,
    /// The fields that the type is known to read: each with its depth, and the names beside it.
    read: HashSet<(usize, &'a str, Vec<&'a String>)>,
}

impl<'a> Search<'a> {
    /// Compares a part of the record with what the message writes there.
    fn finds_unknown(&mut self, stored: &'a Value, written: &Value) -> bool {
        match stored {
            _ if stored == written => false,
            Value::Array(elements) => elements.iter().enumerate().any(|(index, element)| {
                self.descend(Step::Element(index), |it| it.finds_unknown(element, &written[index]))
            }),
            Value::Object(fields) => fields.keys().any(|name| {
                self.descend(Step::Field(name), |it| it.finds_at_field(fields, name, written))
            }),
            _ => false,
        }
    }

    fn descend(&mut self, step: Step<'a>, finds: impl FnOnce(&mut Self) -> bool) -> bool {
        self.path.push(step);
        let has_found = finds(self);
        if !has_found {
            self.path.pop();
        }
        has_found
    }

    fn finds_at_field(
        &mut self,
        fields: &'a Map<String, Value>,
        name: &'a str,
        written: &Value,
    ) -> bool {
        let value = &fields[name];
        if let Some(counterpart) = written.get(name) {
            return self.finds_unknown(value, counterpart);
        }
        let field = (self.path.len(), name, fields.keys().collect());
        if !self.read.contains(&field) && !self.is_read() {
            return !self.skipped.contains(name);
        }
        self.read.insert(field);

        // An alias is written under another name. Without a counterpart, each field within gets its own trial.
        let others = written.as_object().into_iter().flatten();
        let others = others.filter(|(name, _)| !fields.contains_key(*name)).map(|(_, it)| it);
        let counterpart =
            others.max_by_key(|it| (*it == value, it.is_object() == value.is_object()));
        self.finds_unknown(value, counterpart.unwrap_or(&Value::Null))
    }

    /// Whether the message depends on the value at the path. No type takes both of the other values for the same.
    fn is_read(&self) -> bool {
        let original = (self.outcome_of)(self.record);
        [json!(true), json!("\0")].into_iter().any(|other| {
            let mut record = self.record.clone();
            *self.path.iter().fold(&mut record, |value, step| match *step {
                Step::Field(name) => &mut value[name],
                Step::Element(index) => &mut value[index],
            }) = other;
            (self.outcome_of)(&record) != original
        })
    }
}
