//! With two types, a message arrives with an equal value or is refused. It is never misread.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::{Value, json};

use super::support::{DryRun, Ends, messages};

/// Sends each case to a subscriber of another type, which gets a value or refuses it with these words.
///
/// The cases are the variants of one topic, so that they share one pair of types.
macro_rules! cases {
    ($($name:ident: $from:ty => $to:ty, $sent:expr => $expected:expr;)*) => {{
        messages! {
            enum Sent { $($name($from)),* }

            enum Read { $($name($to)),* }
        }
        let mut link = DryRun.link::<Sent, Read>();
        $(
            let expected: Result<$to, &str> = $expected;
            match expected {
                Ok(read) => assert_eq!(link.send(Sent::$name($sent)), Ok(Read::$name(read))),
                Err(words) => link.refuses(Sent::$name($sent), words),
            }
        )*
    }};
}

messages! {
    struct Point { x: u8, y: u8 }

    #[serde(tag = "kind")]
    enum Tagged<T> { Only { value: T } }

    struct Flat<T> { #[serde(flatten)] inner: T }
}

const POINT: Point = Point { x: 1, y: 2 };

fn tagged<T>(value: T) -> Tagged<T> {
    Tagged::Only { value }
}

#[test]
fn a_type_gains_a_field_with_a_default_in_both_directions() {
    messages! {
        struct Newer { x: u8, #[serde(default)] tags: Vec<(String, u64)>, y: u8, z: Option<f64> }

        struct Empty {}

        struct First { #[serde(default)] x: u8 }
    }
    fn everywhere<T: Clone>(value: T) -> (Vec<T>, Tagged<T>, Flat<T>) {
        (vec![value.clone(); 2], tagged(value.clone()), Flat { inner: value })
    }
    let older = (everywhere(POINT), Empty {});
    let newer = Newer { x: 1, tags: vec![("a".into(), 7)], y: 2, z: Some(0.1) };
    let upgraded = Newer { x: 1, tags: Vec::new(), y: 2, z: None };

    DryRun.converts(older.clone(), (everywhere(upgraded), First { x: 0 }));
    DryRun.converts((everywhere(newer), First { x: 1 }), older);
}

/// In postcard, each subscriber here would read the bytes without an error.
#[test]
fn the_same_layout_makes_no_same_type() {
    messages! {
        struct Reordered { y: u8, x: u8 }

        struct Size { width: u8, height: u8 }
    }
    DryRun.converts(POINT, Reordered { y: 2, x: 1 });
    DryRun.refuses::<Size>(POINT, "missing field `width`");
    DryRun.refuses::<Point>((1_u8, 2_u8), "sequence");
    DryRun.refuses::<(u8, u8)>(POINT, "map");
    DryRun.converts(100_i32, 100_u32);
}

#[test]
fn variants_are_matched_by_name() {
    messages! {
        enum Older { Buy(u8), Sell(u8), Wait }

        enum Newer { Sell(u8), Buy(u8), Hold }
    }
    DryRun.converts(Older::Buy(1), Newer::Buy(1));
    let mut link = DryRun.link::<Newer, Older>();
    link.refuses(Newer::Hold, "unknown variant `Hold`");
    assert_eq!(link.send(Newer::Buy(2)), Ok(Older::Buy(2)));
    DryRun.refuses::<Newer>(0_u32, "name of a variant");
}

#[test]
fn fields_are_matched_by_name_and_elements_by_place() {
    messages! {
        struct Renamed { #[serde(alias = "x")] left: u8, #[serde(alias = "y")] top: u8 }

        struct Optional { width: Option<u8>, height: Option<u8> }

        #[serde(deny_unknown_fields)]
        struct Strict { x: u8 }
    }
    cases! {
        Alias: Point => Renamed, POINT => Ok(Renamed { left: 1, top: 2 });
        ToJson: Point => Value, POINT => Ok(json!({"x": 1, "y": 2}));
        FromJson: Value => Point, json!({"y": 2, "x": 1}) => Ok(POINT);
        Foreign: Point => Optional, POINT => Err("none of the message's fields");
        Flattened: Point => Flat<Optional>, POINT => Err("none of the message's fields");
        Denied: Point => Strict, POINT => Err("unknown field `y`");
        Indices: BTreeMap<u8, u8> => Point, [(0, 1), (1, 2)].into() => Err("name of a field");
        Longer: [u8; 3] => [u8; 2], [1, 2, 3] => Err("more elements");
        Shorter: [u8; 2] => [u8; 3], [1, 2] => Err("length 2");
        List: [u8; 2] => Vec<u16>, [1, 2] => Ok(vec![1, 2]);
        ToBytes: Vec<u8> => Bytes, vec![1, 255] => Ok(vec![1, 255].into());
        FromBytes: Bytes => Vec<u8>, vec![1, 255].into() => Ok(vec![1, 255]);
        Text: Vec<u8> => String, vec![b'a'] => Err("sequence");
        Present: u8 => Option<u8>, 7 => Ok(Some(7));
        Absent: Option<u8> => u8, None => Err("unit");
    }
}

#[test]
fn a_number_arrives_only_with_its_value() {
    cases! {
        Wider: u8 => i128, 200 => Ok(200);
        Narrower: u64 => u8, 255 => Ok(255);
        Large: u64 => u8, 256 => Err("256");
        Negative: i64 => u64, -1 => Err("-1");
        Truth: u8 => bool, 1 => Err("boolean");
        Fraction: f64 => u64, 1.5 => Err("1.5");
        Whole: u64 => f32, 3 => Ok(3.0);
        Double: f32 => f64, 0.1 => Ok(0.1_f32.into());
        Single: f64 => f32, 1.25 => Ok(1.25);
        Precise: f64 => f32, 0.1 => Err("rounded");
        Huge: f64 => f32, 1e300 => Err("rounded");
        Long: u64 => f64, u64::MAX => Err("rounded");
        Longest: u128 => f64, u128::MAX => Err("rounded");
        TaggedSingle: Tagged<f64> => Tagged<f32>, tagged(1.25) => Ok(tagged(1.25));
        TaggedPrecise: Tagged<f64> => Tagged<f32>, tagged(0.1) => Err("rounded");
        TaggedLong: Tagged<u64> => Tagged<f64>, tagged((1 << 53) + 1) => Err("rounded");
        TaggedLarge: Tagged<u16> => Tagged<u8>, tagged(256) => Err("256");
        Json: [Option<f64>; 2] => Value, [None, Some(0.1)] => Ok(json!([null, 0.1]));
        JsonNan: f64 => Value, f64::NAN => Err("null");
        JsonInfinite: [Option<f64>; 2] => Value, [None, Some(f64::INFINITY)] => Err("null");
    }
}
