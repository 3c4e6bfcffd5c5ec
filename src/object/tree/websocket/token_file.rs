//! Tokens as a text, which is the file of a router: JSON objects, one after the other or in an array.
//!
//! No message repeats a value of the file, because a token may stand in the wrong place.

use std::str::FromStr;

use serde_json::{Deserializer, Value};

use super::token::Tokens;
use crate::object::descriptor::TagDescriptor;
use crate::object::tree::rights::Rights;

const FIELDS: [&str; 4] = ["name", "token", "observe", "expose"];

/// Why a text has no [`Tokens`]. The message repeats no token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TokensError(String);

/// Reads the [file of a router](crate::manual::trees#rights).
impl FromStr for Tokens {
    type Err = TokensError;

    fn from_str(text: &str) -> Result<Self, TokensError> {
        parse(text.trim_start_matches('\u{feff}')).map_err(TokensError)
    }
}

fn parse(text: &str) -> Result<Tokens, String> {
    let mut entries = Vec::new();
    for value in Deserializer::from_str(text).into_iter::<Value>() {
        match value.map_err(|error| format!("the tokens are no JSON: {error}"))? {
            Value::Array(values) => entries.extend(values),
            value => entries.push(value),
        }
    }

    let mut tokens = Tokens::new();
    for (entry, number) in entries.iter().zip(1..) {
        add(&mut tokens, entry, number).map_err(|fault| format!("entry {number}: {fault}"))?;
    }
    Ok(tokens)
}

fn add(tokens: &mut Tokens, entry: &Value, number: usize) -> Result<(), String> {
    let is_known = |field: &String| FIELDS.contains(&field.as_str());
    if !entry.as_object().is_some_and(|fields| fields.keys().all(is_known)) {
        return Err(format!("give a JSON object with no other fields than {}", FIELDS.join(", ")));
    }
    let token = entry["token"].as_str().ok_or("give the field token, as a text")?;
    let token = token.parse().map_err(|error| format!("{error}"))?;
    let name = match &entry["name"] {
        Value::Null => format!("token {number}"),
        name => name.as_str().ok_or("give the name as a text")?.to_owned(),
    };

    let rights = grant(Rights::none(), entry, "observe", (Rights::observe_all, Rights::observe))?;
    let rights = grant(rights, entry, "expose", (Rights::expose_all, Rights::expose))?;
    if rights == Rights::none() {
        return Err("the token has no right: give observe or expose".to_owned());
    }
    tokens
        .insert(&name, &token, rights)
        .then_some(())
        .ok_or_else(|| "an earlier entry has the same token".into())
}

/// Adds the rights of one field.
fn grant(
    rights: Rights,
    entry: &Value,
    field: &str,
    (for_all, for_tag): (impl Fn(Rights) -> Rights, impl Fn(Rights, TagDescriptor) -> Rights),
) -> Result<Rights, String> {
    match &entry[field] {
        Value::Null | Value::Bool(false) => Ok(rights),
        Value::Bool(true) => Ok(for_all(rights)),
        Value::Array(tags) => tags.iter().try_fold(rights, |rights, tag| {
            let tag =
                TagDescriptor::new(tag.clone()).map_err(|error| format!("{field}: {error}"))?;
            Ok(for_tag(rights, tag))
        }),
        _ => Err(format!(r#"give {field} as true, or as a list of tags such as ["room"]"#)),
    }
}

#[cfg(test)]
mod tests {
    use super::parse;

    const TOKEN: &str = "a-token-of-enough-length";

    #[test]
    fn entries_may_stand_in_lines_or_in_an_array() {
        let one = format!(r#"{{"name": "a", "token": "{TOKEN}", "observe": true}}"#);
        let other =
            format!("{{\r\n  \"token\": \"{TOKEN}2\",\r\n  \"expose\": [\"room\", 7]\r\n}}");
        for text in [format!("{one}\n\n{other}\n"), format!("[{one},\n{other}]")] {
            let shown = format!("{:?}", parse(&text).unwrap());
            assert!(shown.contains(r#""a""#) && shown.contains("token 2"), "{shown}");
            assert!(shown.contains(r#"Tags({"room", 7})"#) && !shown.contains(TOKEN), "{shown}");
        }
    }

    #[test]
    fn a_fault_is_named_without_the_token() {
        let good = r#"{"token": "@", "observe": true}"#;
        for (text, fault) in [
            ("@", "are no JSON"),
            (r#""@""#, "entry 1: give a JSON object"),
            (r#"{"@": true}"#, "no other fields"),
            (r#"{"token": "@ @", "observe": true}"#, "visible ASCII"),
            (r#"{"token": "@", "observe": "@"}"#, "give observe as true"),
            (r#"{"token": "@", "expose": []}"#, "no right"),
            (&good.repeat(2), "entry 2: an earlier entry"),
        ] {
            let told = parse(&text.replace('@', TOKEN)).unwrap_err();
            assert!(told.contains(fault) && !told.contains(TOKEN), "{told}");
        }
    }
}
