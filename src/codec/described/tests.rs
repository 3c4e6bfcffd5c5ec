//! Damaged CBOR, which no node sends. The tests of whole nodes have the messages that nodes do send.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{read, write};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Sample {
    Unit,
    Wide(u128, i128, f32),
    Blob(Bytes, Option<Option<()>>),
    Map(BTreeMap<(u8, char), Self>),
    List(Vec<Self>),
    Sparse {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        absent: Option<u8>,
        value: Value,
    },
    Tagged(Tagged),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    Flat {
        share: f64,
        #[serde(flatten)]
        rest: BTreeMap<String, Sample>,
    },
}

/// Returns the CBOR of a message with each kind of item.
fn intact() -> Vec<u8> {
    let rest = BTreeMap::from([("unit".to_owned(), Sample::Unit)]);
    let message = Sample::List(vec![
        Sample::Wide(u128::MAX, i128::MIN, 0.1),
        Sample::Blob(Bytes::from_static(b"blob"), Some(None)),
        Sample::Map(BTreeMap::from([((1, 'a'), Sample::Unit)])),
        Sample::Sparse { absent: None, value: json!({"list": [-1, 0.1, true, null]}) },
        Sample::Tagged(Tagged::Flat { share: 0.1, rest }),
    ]);
    let mut bytes = Vec::new();
    write(&message, &mut bytes).unwrap();
    assert_eq!(read::<Sample>(&bytes).unwrap(), message);
    bytes
}

#[test]
fn a_message_that_is_cut_or_extended_is_refused() {
    let bytes = intact();
    for len in 0..bytes.len() {
        assert!(read::<Sample>(&bytes[..len]).is_err(), "{len} bytes");
    }
    assert!(read::<Sample>(&[&bytes[..], &[0]].concat()).is_err());
}

#[test]
fn damaged_bytes_cause_no_panic() {
    let intact = intact();
    let mut outcomes = [0; 2];
    for seed in 0..10_000 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut bytes = intact.clone();
        for _ in 0..1 << rng.u32(..8) {
            let at = rng.usize(..bytes.len());
            match rng.u8(..3) {
                0 => bytes[at] = rng.u8(..),
                1 => bytes.insert(at, intact[rng.usize(..intact.len())]),
                _ => _ = bytes.remove(at),
            }
        }
        outcomes[usize::from(read::<Sample>(&bytes).is_ok())] += 1;
        outcomes[usize::from(read::<Value>(&bytes).is_ok())] += 1;
    }
    assert!(outcomes.iter().all(|count| *count > 100), "{outcomes:?}");
}

#[test]
fn a_claimed_length_allocates_nothing() {
    // Bytes, a text, an array and a map, each of the greatest length.
    for header in [0x5b, 0x7b, 0x9b, 0xbb] {
        let bytes = [&[header][..], &[0xff; 8]].concat();
        assert_eq!(read::<Value>(&bytes).unwrap_err().to_string(), "the message is malformed");
    }
}

#[test]
fn endless_nesting_is_refused() {
    // An array, a map, and a `Some`.
    for opening in [&[0x9f][..], &[0xbf, 0x60], &[0xc6]] {
        let error = read::<Value>(&opening.repeat(100_000)).unwrap_err();
        assert!(error.to_string().contains("deeper"), "{error}");
    }
}
