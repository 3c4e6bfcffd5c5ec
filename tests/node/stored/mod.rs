//! Values that a program may have in its snapshots keep opening, from JSON and from postcard.
//!
//! `version_1/` has them as commit b14ede77 writes them, postcard in hexadecimal digits. Never write these files again.

mod values;

use std::fs;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use mainspring::journal::{self, Timers};
use mainspring::node::{NodeId, NodeStats};
use mainspring::{Seq, Stats};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Reads a stored value from both formats, and again from what this version writes of it.
fn read<T: Serialize + DeserializeOwned>(name: &str) -> [T; 4] {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/node/stored/version_1");
    let text = |extension| fs::read_to_string(directory.join(name).with_extension(extension));
    let from_postcard = |bytes: &[u8]| {
        let (value, rest) = postcard::take_from_bytes::<T>(bytes).unwrap();
        assert_eq!(rest, [0; 0], "bytes of {name} are left");
        value
    };

    let json: T = serde_json::from_str(&text("json").unwrap()).unwrap();
    let digits = text("postcard").unwrap();
    let byte = |digits| u8::from_str_radix(digits, 16).unwrap();
    let postcard = from_postcard(&Vec::from_iter(digits.split_whitespace().map(byte)));

    let json_again = serde_json::from_str(&serde_json::to_string(&json).unwrap()).unwrap();
    let postcard_again = from_postcard(&postcard::to_vec(&postcard).unwrap());
    [json, postcard, json_again, postcard_again]
}

/// Checks that `found` has each field of `expected`, with its value. It may have further fields.
fn assert_contains(found: &Value, expected: &Value, path: &str) {
    match (found, expected) {
        (Value::Object(_), Value::Object(fields)) => {
            for (name, field) in fields {
                assert_contains(&found[name], field, &format!("{path}.{name}"));
            }
        }
        (Value::Array(found), Value::Array(items)) if found.len() == items.len() => {
            found.iter().zip(items).for_each(|(found, item)| assert_contains(found, item, path));
        }
        _ => assert_eq!(found, expected, "{path}"),
    }
}

fn assert_opens<T: Serialize + DeserializeOwned>(name: &str, expected: &Value) {
    for value in read::<T>(name) {
        assert_contains(&serde_json::to_value(value).unwrap(), expected, name);
    }
}

#[test]
fn a_stored_sequence_number_opens() {
    assert_opens::<Seq>("seq", &values::seq());
}

#[test]
fn a_stored_node_id_opens() {
    assert_opens::<NodeId>("node_id", &values::node_id());

    // JSON has the whole of a long name, and postcard its short form.
    let [json, postcard, ..] = read::<NodeId>("long_node_id");
    assert_eq!((json.name(), json.life()), (&*"n".repeat(50), 7));
    assert_eq!(json, postcard);
}

#[test]
fn stored_timers_open() {
    let mut expected = Timers::new();
    expected.set("late".to_owned(), UNIX_EPOCH + Duration::new(1_700_000_009, 5));
    expected.set("soon".to_owned(), UNIX_EPOCH + Duration::new(1_700_000_001, 0));
    for timers in read::<Timers<String>>("timers") {
        assert_eq!(timers, expected);
    }
}

#[test]
fn stored_statistics_of_an_engine_open() {
    assert_opens::<Stats>("engine_stats", &values::engine_stats());
}

#[test]
fn stored_statistics_of_a_journal_open() {
    assert_opens::<journal::Stats>("journal_stats", &values::journal_stats());
}

#[test]
fn stored_statistics_of_a_node_open() {
    assert_opens::<NodeStats>("node_stats", &values::node_stats());
}
