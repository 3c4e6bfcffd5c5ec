//! The key of a line that is a JSON object.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::value::RawValue;

use crate::command::input::error::Excerpt;
use crate::command::input::select::Column;
use crate::command::input::warning::{Warning, Warnings};

/// The values stay text, so no number is rounded.
type Object<'a> = BTreeMap<String, &'a RawValue>;

#[derive(Debug)]
pub(crate) struct JsonKey {
    names: Vec<String>,
    /// None after the first line that is no object.
    warnings: Option<Warnings>,
}

impl JsonKey {
    pub(crate) fn new(key: &[Column], warnings: Warnings) -> Self {
        let name = |column: &Column| match column {
            Column::Number(number) => number.to_string(),
            Column::Name(name) => name.clone(),
        };
        Self { names: key.iter().map(name).collect(), warnings: Some(warnings) }
    }

    /// Returns the fields of the key: a string without its quotes and escapes, any other value as it is written.
    /// A missing field and `null` are empty.
    pub(super) fn find<'a>(&mut self, text: &'a [u8], name: &str, line: u64) -> Vec<Cow<'a, str>> {
        let object = serde_json::from_slice(text).unwrap_or_else(|_| {
            if let Some(warnings) = self.warnings.take_if(|_| !text.trim_ascii().is_empty()) {
                let (name, text) = (name.to_owned(), Excerpt::of(text));
                warnings.print(&Warning::NotJson { name, line, text });
            }
            Object::new()
        });
        let field = |name: &String| match find(&object, name).map(RawValue::get) {
            None | Some("null") => Cow::from(""),
            Some(json) => serde_json::from_str(json).map_or(Cow::Borrowed(json), Cow::Owned),
        };
        self.names.iter().map(field).collect()
    }
}

/// Finds a field by its name or path. A leading dot, as in jq, is left out unless a field has it in its name.
fn find<'a>(object: &Object<'a>, path: &str) -> Option<&'a RawValue> {
    descend(object, path)
        .or_else(|| descend(object, path.strip_prefix('.').filter(|rest| !rest.is_empty())?))
}

/// Finds a field by its name, or else by a path such as `customer.id`. Any name in the path may have dots.
///
/// The order decides the key of a line with several matches, so it must not change: the whole name, and then the
/// shortest name of an inner object first. One sequence of names leads to each object, so none is searched twice.
fn descend<'a>(object: &Object<'a>, path: &str) -> Option<&'a RawValue> {
    object.get(path).copied().or_else(|| {
        path.match_indices('.').find_map(|(dot, _)| {
            let inner = serde_json::from_str(object.get(&path[..dot])?.get()).ok()?;
            descend(&inner, &path[dot + 1..])
        })
    })
}
