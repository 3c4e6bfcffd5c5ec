//! Descriptors: the names of objects and tags.
//!
//! A descriptor is kept as canonical JSON: no spaces, sorted keys, and one spelling for each number. So equal values
//! are equal texts. The text of an object has its value in the first line, and a tag in each further line, sorted.

use std::borrow::Borrow;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use super::error::{DEPTH_MAX, DESCRIPTOR_MAX, DescriptorError, TAGS_MAX};

/// Names an object: any JSON value, and a set of tags.
///
/// Two descriptors are equal if their values and their sets of tags are. The order of keys and of tags does not matter,
/// and `1` equals `1.0`.
///
/// ```
/// use mainspring::object::ObjectDescriptor;
/// use serde_json::json;
///
/// let built = ObjectDescriptor::new(["sensor"], json!({"room": 1, "kind": "heat"}))?;
/// let parsed = ObjectDescriptor::from_json_strings(["\"sensor\""], r#"{"kind": "heat", "room": 1.0}"#)?;
/// assert_eq!(built, parsed);
/// assert_eq!(parsed.json()["room"], 1);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ObjectDescriptor(Arc<str>);

/// Names a tag: any JSON value. A contract for a tag covers all objects that have an equal tag.
///
/// ```
/// use mainspring::object::{ObjectDescriptor, TagDescriptor};
///
/// let floor = TagDescriptor::new(serde_json::json!({"floor": 2}))?;
/// assert_eq!(floor, TagDescriptor::from_json_string(r#"{ "floor": 2.0 }"#)?);
///
/// let lamp = ObjectDescriptor::new([floor], "lamp")?;
/// assert_eq!(lamp.to_string(), r#""lamp" #{"floor":2}"#);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TagDescriptor(Arc<str>);

impl ObjectDescriptor {
    /// Creates a descriptor from values.
    ///
    /// # Errors
    ///
    /// If the descriptor is beyond a limit: see [`DescriptorError`].
    pub fn new(
        tags: impl IntoIterator<Item: Into<Value>>,
        json: impl Into<Value>,
    ) -> Result<Self, DescriptorError> {
        Self::join(canonical(json.into())?, tags.into_iter().map(|tag| canonical(tag.into())))
    }

    /// Creates a descriptor from JSON texts.
    ///
    /// ```
    /// # use mainspring::object::*;
    /// let lamp = ObjectDescriptor::from_json_strings(["2", "1"], r#"{"room": 7, "kind": "lamp"}"#)?;
    /// assert_eq!(lamp.json_to_string(), r#"{"kind":"lamp","room":7}"#);
    /// assert_eq!(lamp.tags_to_strings(), ["1", "2"]);
    ///
    /// let unquoted = ObjectDescriptor::from_json_strings(["1"], "lamp");
    /// std::assert_matches!(unquoted, Err(DescriptorError::NotJson(_)));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If a text is no JSON, or the descriptor is beyond a limit: see [`DescriptorError`].
    pub fn from_json_strings(
        tags: impl IntoIterator<Item: AsRef<str>>,
        json: impl AsRef<str>,
    ) -> Result<Self, DescriptorError> {
        Self::join(parse(json.as_ref())?, tags.into_iter().map(|tag| parse(tag.as_ref())))
    }

    fn join(
        mut text: String,
        tags: impl Iterator<Item = Result<String, DescriptorError>>,
    ) -> Result<Self, DescriptorError> {
        let mut sorted = BTreeSet::new();
        for tag in tags {
            sorted.insert(tag?);
            if sorted.len() > TAGS_MAX {
                return Err(DescriptorError::TooManyTags);
            }
        }
        text.extend(sorted.iter().flat_map(|tag| ["\n", tag]));
        if text.len() > DESCRIPTOR_MAX {
            return Err(DescriptorError::TooLarge);
        }
        Ok(Self(text.into()))
    }

    /// Returns the value.
    pub fn json(&self) -> Value {
        value_of(self.json_text())
    }

    /// Returns the tags.
    pub fn tags(&self) -> impl Iterator<Item = TagDescriptor> {
        self.tag_texts().map(|tag| TagDescriptor(tag.into()))
    }

    /// Returns the value as canonical JSON.
    pub fn json_to_string(&self) -> String {
        self.json_text().to_owned()
    }

    /// Returns the tags as canonical JSON, sorted.
    pub fn tags_to_strings(&self) -> Vec<String> {
        self.tag_texts().map(str::to_owned).collect()
    }

    /// The bytes of the value and the tags together.
    pub(super) fn text_len(&self) -> usize {
        self.0.len()
    }

    fn json_text(&self) -> &str {
        self.0.split_once('\n').map_or(&self.0, |(json, _)| json)
    }

    pub(super) fn tag_texts(&self) -> impl Iterator<Item = &str> {
        self.0.split('\n').skip(1)
    }
}

impl TagDescriptor {
    /// Creates a tag from a value.
    ///
    /// # Errors
    ///
    /// If the value is beyond a limit: see [`DescriptorError`].
    pub fn new(json: impl Into<Value>) -> Result<Self, DescriptorError> {
        canonical(json.into()).map(|text| Self(text.into()))
    }

    /// Creates a tag from a JSON text.
    ///
    /// # Errors
    ///
    /// If the text is no JSON, or beyond a limit: see [`DescriptorError`].
    pub fn from_json_string(json: impl AsRef<str>) -> Result<Self, DescriptorError> {
        parse(json.as_ref()).map(|text| Self(text.into()))
    }

    /// Returns the value.
    pub fn json(&self) -> Value {
        value_of(&self.0)
    }

    /// Returns the value as canonical JSON.
    pub fn json_to_string(&self) -> String {
        self.0.to_string()
    }
}

/// Tags and a value.
impl<S: IntoIterator<Item: Into<Value>>, T: Into<Value>> TryFrom<(S, T)> for ObjectDescriptor {
    type Error = DescriptorError;

    fn try_from((tags, json): (S, T)) -> Result<Self, Self::Error> {
        Self::new(tags, json)
    }
}

/// A value without tags.
impl<T: Into<Value>> TryFrom<(T,)> for ObjectDescriptor {
    type Error = DescriptorError;

    fn try_from((json,): (T,)) -> Result<Self, Self::Error> {
        Self::new(None::<Value>, json)
    }
}

/// A value without tags.
impl TryFrom<Value> for ObjectDescriptor {
    type Error = DescriptorError;

    fn try_from(json: Value) -> Result<Self, Self::Error> {
        (json,).try_into()
    }
}

impl From<&Self> for ObjectDescriptor {
    fn from(descriptor: &Self) -> Self {
        descriptor.clone()
    }
}

impl From<TagDescriptor> for Value {
    fn from(tag: TagDescriptor) -> Self {
        tag.json()
    }
}

/// The value as canonical JSON.
impl Borrow<str> for TagDescriptor {
    fn borrow(&self) -> &str {
        &self.0
    }
}

/// Shows the value, and each tag after a `#`.
impl fmt::Display for ObjectDescriptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0.replace('\n', " #"))
    }
}

impl fmt::Debug for ObjectDescriptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for TagDescriptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for TagDescriptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// One text: the value in the first line, and a tag in each further line.
impl Serialize for ObjectDescriptor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for ObjectDescriptor {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let unchecked = Self(String::deserialize(deserializer)?.into());
        Self::from_json_strings(unchecked.tag_texts(), unchecked.json_text())
            .map_err(de::Error::custom)
    }
}

/// The value as a JSON text.
impl Serialize for TagDescriptor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for TagDescriptor {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_json_string(String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

// ── canonical JSON ─────────────────────────────────────────────────────────────────────────────────────────

fn value_of(canonical: &str) -> Value {
    serde_json::from_str(canonical).expect("a descriptor is JSON")
}

fn parse(text: &str) -> Result<String, DescriptorError> {
    let mut parser = serde_json::Deserializer::from_str(text);
    let text = canonical(&mut parser)?;
    parser.end().map_err(|error| DescriptorError::NotJson(error.to_string()))?;
    Ok(text)
}

fn canonical<'de, D: Deserializer<'de>>(json: D) -> Result<String, DescriptorError> {
    let cause = Cell::new(None);
    let text = Canonical { depth: 0, cause: &cause }.deserialize(json);
    text.map_err(|error| {
        cause.take().unwrap_or_else(|| DescriptorError::NotJson(error.to_string()))
    })
}

/// Writes a value as canonical JSON, and stops at the first limit.
#[derive(Clone, Copy)]
struct Canonical<'a> {
    depth: usize,
    /// Carries the typed error past the parser, which keeps only a text.
    cause: &'a Cell<Option<DescriptorError>>,
}

impl Canonical<'_> {
    fn require<E: de::Error>(
        self,
        holds: bool,
        cause: impl FnOnce() -> DescriptorError,
    ) -> Result<(), E> {
        if holds {
            return Ok(());
        }
        self.cause.set(Some(cause()));
        Err(E::custom("refused"))
    }

    fn fits<E: de::Error>(self, len: usize) -> Result<(), E> {
        self.require(len <= DESCRIPTOR_MAX, || DescriptorError::TooLarge)
    }

    fn deeper<E: de::Error>(self) -> Result<Self, E> {
        self.require(self.depth < DEPTH_MAX, || DescriptorError::TooDeep)?;
        Ok(Self { depth: self.depth + 1, ..self })
    }
}

impl<'de> DeserializeSeed<'de> for Canonical<'_> {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<String, D::Error> {
        let text = json.deserialize_any(self)?;
        self.fits(text.len()).map(|()| text)
    }
}

impl<'de> Visitor<'de> for Canonical<'_> {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<String, E> {
        Ok("null".to_owned())
    }

    fn visit_bool<E>(self, value: bool) -> Result<String, E> {
        Ok(value.to_string())
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<String, E> {
        self.visit_f64(number as f64)
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<String, E> {
        self.visit_f64(number as f64)
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<String, E> {
        self.require(number.abs() < (1_u64 << 53) as f64, || DescriptorError::InexactNumber)?;
        Ok((number + 0.0).to_string()) // the sum turns -0 into 0
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<String, E> {
        self.fits(text.len())?;
        serde_json::to_string(text).map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<String, A::Error> {
        let mut text = String::new();
        while let Some(item) = array.next_element_seed(self.deeper()?)? {
            text.extend([if text.is_empty() { "" } else { "," }, &item]);
            self.fits(text.len())?;
        }
        Ok(format!("[{text}]"))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<String, A::Error> {
        let (mut fields, mut len) = (BTreeMap::new(), 0);
        while let Some((key, value)) = map.next_entry_seed(self, self.deeper()?)? {
            len += key.len() + value.len();
            self.fits(len)?;
            self.require(!fields.contains_key(&key), || DescriptorError::RepeatedKey(key.clone()))?;
            fields.insert(key, value);
        }
        let fields: Vec<_> = fields.iter().map(|(key, value)| format!("{key}:{value}")).collect();
        Ok(format!("{{{}}}", fields.join(",")))
    }
}
