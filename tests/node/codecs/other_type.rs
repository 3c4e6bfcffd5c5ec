//! With two types, a message arrives with an equal value or is refused. It is never misread.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::{Value, json};

use super::support::{Pair, messages};

messages! {
    struct Point { x: u8, y: u8 }

    #[serde(tag = "kind")]
    enum Tagged<T> { Only { value: T } }

    struct Flat<T> { #[serde(flatten)] inner: T }
}

#[test]
fn a_type_gains_a_field_with_a_default_in_both_directions() {
    messages! {
        struct Newer { x: u8, #[serde(default)] tags: Vec<(String, u128)>, y: u8, z: Option<f64> }

        struct Empty {}

        struct First { #[serde(default)] x: u8 }
    }
    let older = Point { x: 1, y: 2 };
    let newer = Newer { x: 1, tags: vec![("a".into(), 7)], y: 2, z: Some(0.1) };
    let upgraded = Newer { x: 1, tags: Vec::new(), y: 2, z: None };

    let pair = Pair::new();
    pair.converts(vec![older.clone(); 2], vec![upgraded.clone(); 2]);
    pair.converts(vec![newer.clone(); 2], vec![older.clone(); 2]);
    pair.converts(Tagged::Only { value: older.clone() }, Tagged::Only { value: upgraded.clone() });
    pair.converts(Tagged::Only { value: newer.clone() }, Tagged::Only { value: older.clone() });
    pair.converts(Flat { inner: older.clone() }, Flat { inner: upgraded });
    pair.converts(Flat { inner: newer }, Flat { inner: older });
    pair.converts(Empty {}, First { x: 0 });
    pair.converts(First { x: 1 }, Empty {});
}

#[test]
fn fields_are_matched_by_name() {
    messages! {
        struct Reordered { y: u8, x: u8 }

        struct Renamed { #[serde(alias = "x")] left: u8, #[serde(alias = "y")] top: u8 }

        struct Size { width: u8, height: u8 }

        struct Optional { width: Option<u8>, height: Option<u8> }

        #[serde(deny_unknown_fields)]
        struct Strict { x: u8 }
    }
    let (pair, point) = (Pair::new(), || Point { x: 1, y: 2 });
    pair.converts(point(), Reordered { y: 2, x: 1 });
    pair.converts(point(), Renamed { left: 1, top: 2 });
    pair.converts(point(), json!({"x": 1, "y": 2}));
    pair.converts(json!({"y": 2, "x": 1}), point());
    pair.refuses::<Size>(point(), "missing field `width`");
    pair.refuses::<Optional>(point(), "none of the message's fields");
    pair.refuses::<Flat<Optional>>(point(), "none of the message's fields");
    pair.refuses::<Strict>(point(), "unknown field `y`");
    pair.refuses::<Point>(BTreeMap::from([(0_u8, 1_u8), (1, 2)]), "name of a field");
}

#[test]
fn variants_are_matched_by_name() {
    messages! {
        enum Older { Buy(u8), Sell(u8) }

        enum Newer { Hold, Sell(u8), Buy(u8) }
    }
    let pair = Pair::new();
    pair.converts(Older::Buy(1), Newer::Buy(1));
    let mut link = pair.link::<Newer, Older>();
    link.refuses(Newer::Hold, "unknown variant `Hold`");
    assert_eq!(link.send(Newer::Buy(2)), Ok(Older::Buy(2)));
    pair.refuses::<Newer>(0_u32, "name of a variant");
}

#[test]
fn a_number_arrives_only_with_its_value() {
    let pair = Pair::new();
    pair.converts(200_u8, 200_i128);
    pair.converts(100_i64, 100_u64);
    pair.converts(1.25_f64, 1.25_f32);
    pair.converts(0.1_f32, f64::from(0.1_f32));
    pair.converts(3_u64, 3.0_f32);
    pair.refuses::<u8>(256_u64, "256");
    pair.refuses::<u64>(-1_i64, "-1");
    pair.refuses::<u64>(1.5_f64, "1.5");
    pair.refuses::<f32>(0.1_f64, "rounded");
    pair.refuses::<f32>(1e300_f64, "rounded");
    pair.refuses::<f64>(u64::MAX, "rounded");
    pair.refuses::<f64>(u128::MAX, "rounded");
    pair.refuses::<bool>(1_u8, "boolean");
}

#[test]
fn a_number_in_serdes_buffer_arrives_only_with_its_value() {
    let pair = Pair::new();
    pair.converts(Tagged::Only { value: 1.25_f64 }, Tagged::Only { value: 1.25_f32 });
    pair.refuses::<Tagged<f32>>(Tagged::Only { value: 0.1_f64 }, "rounded");
    pair.refuses::<Tagged<f64>>(Tagged::Only { value: (1_u64 << 53) + 1 }, "rounded");
    pair.refuses::<Tagged<u8>>(Tagged::Only { value: 256_u16 }, "256");
}

#[test]
fn a_float_that_json_lacks_does_not_become_null() {
    let pair = Pair::new();
    let mut link = pair.link::<Vec<Option<f64>>, Value>();
    link.refuses(vec![Some(f64::NAN)], "null");
    link.refuses(vec![None, Some(f64::INFINITY)], "null");
    assert_eq!(link.send(vec![None, Some(0.1)]), Ok(json!([null, 0.1])));
}

#[test]
fn the_same_bytes_in_postcard_make_no_same_type() {
    let pair = Pair::new();
    pair.refuses::<Point>((1_u8, 2_u8), "sequence");
    pair.refuses::<(u8, u8)>(Point { x: 1, y: 2 }, "map");
    pair.refuses::<(u8, u8)>((1_u8, 2_u8, 3_u8), "more elements");
    pair.refuses::<(u8, u8, u8)>((1_u8, 2_u8), "length 2");
    pair.refuses::<Option<u8>>((true, 2_u8), "sequence");
    pair.refuses::<String>(vec![b'a'], "sequence");
    pair.refuses::<u8>(None::<u8>, "unit");
}

#[test]
fn an_equal_value_may_change_its_container() {
    let pair = Pair::new();
    pair.converts(7_u8, Some(7_u8));
    pair.converts([1_u8, 2], vec![1_u16, 2]);
    pair.converts((vec![1_u8, 255],), (Bytes::from_static(&[1, 255]),));
    pair.converts((Bytes::from_static(&[1, 255]),), (vec![1_u8, 255],));
}
