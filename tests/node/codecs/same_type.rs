//! With the same type at both ends, every ordinary serde type arrives equal.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ffi::CString;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU8;
use std::ops::Bound;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use super::support::{DryRun, Ends, messages};

messages! {
    struct Point { x: i32, y: i32 }

    struct Marker;

    /// Puts a value into serde's buffer.
    #[serde(tag = "kind")]
    enum Buffered<T> { Only { value: T } }
}

/// A value in postcard, in CBOR, and in serde's buffer. A `Value` beside it keeps a message out of postcard.
#[track_caller]
fn keeps_everywhere<T>(value: T)
where
    T: mainspring::node::Message + std::fmt::Debug + PartialEq,
{
    DryRun.keeps([
        (value.clone(), None, None),
        (value.clone(), Some(Value::Null), Some(Buffered::Only { value })),
    ]);
}

#[test]
fn json_values_arrive_equal() {
    DryRun.keeps([
        Value::Null,
        json!([]),
        json!({}),
        json!([1, 1.0, -1, 0.1, 1e300, u64::MAX, i64::MIN]),
        json!({"": null, "text": "gr\u{fc}n\n", "nested": {"list": [true, {"a": []}]}}),
    ]);
}

#[test]
fn enums_arrive_equal_with_any_tagging() {
    macro_rules! check {
        ($(#[$tagging:meta])? $(, $tuple:ident)?) => {{
            messages! {
                $(#[$tagging])?
                enum Shape { Empty, Dot(Point), Circle { radius: f32 }, $($tuple(u8, String))? }
            }
            let dot = Shape::Dot(Point { x: -1, y: 2 });
            DryRun.keeps([
                Shape::Empty,
                dot,
                Shape::Circle { radius: 0.1 },
                $(Shape::$tuple(1, "a".into()))?
            ]);
        }};
    }
    check!(, Label);
    check!(#[serde(tag = "kind")]);
    check!(#[serde(tag = "kind", content = "data")], Label);
    check!(#[serde(untagged)], Label);
}

#[test]
fn an_ambiguous_untagged_variant_is_refused() {
    messages! {
        #[serde(untagged)]
        enum Amount { Small(u8), Large(u64), Name(String), Unit(String) }
    }
    let mut link = DryRun.link::<Amount, Amount>();
    link.refuses(Amount::Large(3), "another value");
    link.refuses(Amount::Unit("kg".into()), "another value");
    assert_eq!(link.send(Amount::Large(300)), Ok(Amount::Large(300)));
    DryRun.refuses::<Vec<Amount>>(vec![Amount::Large(3)], "another value");
}

#[test]
fn flattened_fields_arrive_equal() {
    messages! {
        struct Entry {
            id: u64,
            #[serde(flatten)]
            place: Point,
            #[serde(flatten)]
            rest: HashMap<String, Value>,
        }
    }
    let entry = |rest| Entry { id: u64::MAX, place: Point { x: 1, y: -1 }, rest };
    let rest = (0..20).map(|index| (format!("key {index}"), json!([index]))).collect();
    DryRun.keeps([entry(HashMap::new()), entry(rest)]);
}

#[test]
fn a_skipped_field_does_not_shift_the_others() {
    messages! {
        struct Reading {
            #[serde(default, skip_serializing_if = "Option::is_none")]
            offset: Option<Option<u8>>,
            sensor: u8,
            #[serde(default, skip_serializing_if = "Vec::is_empty")]
            samples: Vec<u8>,
            level: u8,
        }
    }
    let readings = [None, Some(None), Some(Some(1))].into_iter().flat_map(|offset| {
        [vec![], vec![1, 0]].map(|samples| Reading { offset, sensor: 1, samples, level: 0 })
    });
    DryRun.keeps(readings);
}

#[test]
fn a_field_that_never_travels_arrives_as_its_default() {
    messages! {
        struct Job {
            #[serde(skip)]
            cache: u8,
            #[serde(skip_deserializing)]
            shown: Vec<u8>,
            id: u8,
        }

        struct Login {
            #[serde(default, skip_serializing)]
            password: u8,
            id: u8,
        }

        enum Step { #[serde(skip)] Local, First(u8), Second(u8) }
    }
    DryRun
        .converts(Job { cache: 1, shown: vec![2], id: 3 }, Job { cache: 0, shown: vec![], id: 3 });
    DryRun.converts(Login { password: 1, id: 2 }, Login { password: 0, id: 2 });
    DryRun.keeps([Step::First(1), Step::Second(2)]);
    DryRun.refuses::<Step>(Step::Local, "Step::Local");
}

#[test]
fn renamed_fields_and_aliases_arrive_equal() {
    messages! {
        #[serde(rename_all = "camelCase")]
        struct User {
            #[serde(alias = "a", alias = "z")]
            user_id: u8,
            #[serde(rename = "years")]
            age: i8,
        }

        enum Level { #[serde(alias = "Least")] Low(u8), High(i8) }
    }
    DryRun.keeps([User { user_id: 200, age: -3 }]);
    DryRun.keeps([Level::Low(200), Level::High(-3)]);
}

/// Postcard has no names, so these types work in it.
#[test]
fn a_type_that_reads_other_names_than_it_writes_arrives_equal() {
    messages! {
        #[serde(rename_all(serialize = "camelCase"))]
        struct Account {
            id: u8,
            credit_limit: Option<u32>,
            #[serde(default, skip_serializing_if = "Option::is_none")]
            note: Option<u8>,
        }

        #[serde(rename_all(serialize = "UPPERCASE"))]
        struct Required { id: u8 }

        #[serde(rename_all(serialize = "lowercase"))]
        enum State { Open, #[serde(other)] Unknown }
    }
    let account = |note| Account { id: 1, credit_limit: Some(500), note };
    DryRun.keeps([account(Some(1))]);
    DryRun.keeps([Required { id: 1 }]);
    DryRun.keeps([State::Open, State::Unknown]);

    // Postcard cannot skip the note, and CBOR would lose the limit.
    DryRun.refuses::<Account>(account(None), "another value");
}

#[test]
fn a_type_that_reads_another_form_than_it_writes_arrives_equal() {
    messages! {
        #[serde(into = "(i32, i32)")]
        struct Size { width: i32, height: i32 }
    }
    impl From<Size> for (i32, i32) {
        fn from(size: Size) -> Self {
            (size.width, size.height)
        }
    }
    DryRun.keeps([Size { width: 3, height: -4 }]);
}

#[test]
fn a_type_that_refuses_the_samples_arrives_equal() {
    fn even<'de, D: Deserializer<'de>>(input: D) -> Result<u8, D::Error> {
        let number = u8::deserialize(input)?;
        if number % 2 == 0 { Ok(number) } else { Err(serde::de::Error::custom("odd")) }
    }
    messages! {
        struct Even(#[serde(deserialize_with = "even")] u8);
    }
    DryRun.keeps([(Even(2), -7_i32)]);

    // The samples reach neither second element, so the two shapes are the same.
    DryRun.converts((Even(2), 7_i32), (Even(2), 7_u32));
}

#[test]
fn nested_options_and_units_stay_apart() {
    keeps_everywhere([None, Some(None), Some(Some(None)), Some(Some(Some(0_u8)))]);
    keeps_everywhere((Some(()), None::<()>, Some(Marker), vec![(); 3]));
    DryRun.keeps([None, Some(Value::Null)]);
    DryRun.keeps([()]);
}

#[test]
fn the_widest_integers_arrive_equal() {
    let edge = i128::from(u64::MAX);
    let numbers =
        ([0, u128::MAX], [i128::MIN, -edge - 2, -edge - 1, -1, edge, edge + 1, i128::MAX]);
    DryRun.keeps([(numbers, None), (numbers, Some(Value::Null))]);
    DryRun.refuses::<Buffered<u128>>(Buffered::Only { value: u128::MAX }, "u128");
}

#[test]
fn floats_keep_their_bits() {
    type Floats = (f32, f64);
    let mut link = DryRun.link::<_, (Floats, Option<Buffered<Floats>>)>();
    let bits = |(narrow, wide): Floats| (narrow.to_bits(), wide.to_bits());
    for floats in [
        (f32::NAN, f64::NAN),
        (-f32::NAN, f64::from_bits(f64::NAN.to_bits() + 1)),
        (-0.0, -0.0),
        (f32::INFINITY, f64::NEG_INFINITY),
        (f32::from_bits(1), f64::from_bits(1)),
        (f32::MAX, f64::MAX),
        (0.1, 0.1),
    ] {
        assert_eq!(bits(link.send((floats, None)).unwrap().0), bits(floats));
        let (plain, buffered) =
            link.send((floats, Some(Buffered::Only { value: floats }))).unwrap();
        let Buffered::Only { value } = buffered.unwrap();
        assert_eq!([bits(plain), bits(value)], [bits(floats); 2]);
    }
}

#[test]
fn a_map_may_have_any_key() {
    messages! {
        #[derive(Eq, Hash)]
        enum Key { Any, Id(i64), Range { from: u8, to: u8 } }
    }
    let keys = [Key::Any, Key::Id(-1), Key::Range { from: 1, to: 2 }];
    keeps_everywhere(HashMap::from(keys.map(|key| (key, ()))));
    let keys = [(None, vec![true], 'a'), (Some(None::<u8>), vec![], '\u{1f600}')];
    keeps_everywhere(BTreeMap::from(keys.map(|key| (key, HashSet::from([1, 2, 3])))));
}

#[test]
fn types_with_a_form_for_humans_arrive_equal() {
    messages! {
        struct Peer { ip: IpAddr, addresses: [SocketAddr; 2] }

        struct Flat { #[serde(flatten)] peer: Peer }
    }
    let addresses = ["127.0.0.1:80", "[::1]:443"].map(|text| text.parse::<SocketAddr>().unwrap());
    let peer = Peer { ip: addresses[1].ip(), addresses };
    keeps_everywhere(peer.clone());
    DryRun.keeps([Flat { peer }]);
}

#[test]
fn types_of_the_standard_library_arrive_equal() {
    let times = (Duration::MAX, SystemTime::UNIX_EPOCH + Duration::new(1 << 31, 7));
    let texts = (PathBuf::from("a/b"), CString::from(c"text"), Bytes::from_static(&[0, 255]));
    let others = (NonZeroU8::MAX, 1..4_u8, Bound::Excluded(1_u8), Err::<u8, _>(-1_i8));
    keeps_everywhere((times, texts, others));
}
