//! What holds for a shape and a message of any bytes. The fuzzer `shape` uses this file, too.
//!
//! The decoder ends without a panic, and writes one line of JSON within its limit, or nothing.

use mainspring::journal::{Shape, ShapeError};
use serde::de::IgnoredAny;
use serde_json::{Value, json};

pub(crate) const SCALARS: [&str; 15] = [
    "bool", "u8", "u16", "u32", "u64", "u128", "i8", "i16", "i32", "i64", "i128", "f32", "f64",
    "char", "text",
];

/// Takes a shape from the front of the input. Random bytes are never JSON, so each byte chooses a part.
fn take_shape(input: &mut &[u8]) -> Value {
    let mut below = |count: usize| usize::from(*input.split_off_first().unwrap_or(&0)) % count;
    let count = 1 + below(8);
    let types = (0..count).map(|_| {
        let (kind, first, second) = (below(12), below(count), below(count + 1));
        let names = [json!([]), json!(["a"]), json!(["\"\n", "b"])];
        let members =
            (0..below(4)).map(|_| json!({"names": names[below(3)], "type": below(count)}));
        let members = Vec::from_iter(members);
        match kind {
            0 => json!("unknown"),
            1 => json!({"option": first}),
            2 => json!({"sequence": first}),
            3 => json!({"map": [first, second]}),
            4 | 5 => json!({"struct": members}),
            6 => json!({"enum": members}),
            7 => json!({"open_enum": members}),
            _ => json!({"scalar": SCALARS.get(below(16)).unwrap_or(&"u7")}),
        }
    });
    json!({"root": 0, "types": Vec::from_iter(types)})
}

/// Checks one input: a shape, and the message behind it.
pub(crate) fn check_bytes(mut input: &[u8]) -> Result<(), ShapeError> {
    Shape::from_stored(input).map(|shape| shape.to_json(input));
    let shape = Shape::from_stored(take_shape(&mut input).to_string().as_bytes()).unwrap();
    let json = shape.to_json(input)?;
    assert!(json.len() <= (64 << 10) + 256 * input.len() && !json.contains('\n'));
    serde_json::from_str::<IgnoredAny>(&json).unwrap();
    Ok(())
}

#[test]
fn any_shape_gives_json_or_a_cause() {
    let mut outcomes = std::collections::HashMap::<_, u32>::new();
    for seed in 0..3000 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut input = Vec::from_iter((0..80).map(|_| rng.u8(..)));
        let mut rest = &input[..];
        take_shape(&mut rest);
        input.truncate(input.len() - rest.len());
        input.extend((0..seed % 4).map(|_| rng.u8(..3)));
        *outcomes.entry(check_bytes(&input)).or_default() += 1;
    }
    assert!(outcomes.len() == 4 && outcomes.values().all(|count| *count > 30), "{outcomes:?}");
}

#[test]
fn a_shape_without_an_end_is_refused() {
    let doubling = (1..=60).map(|next| json!({"struct": [{"type": next}, {"type": next}]}));
    let (unit, huge) = (json!({"struct": []}), [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f]);
    for (types, message) in [
        (json!([{"struct": [{"type": 0}]}]), &[][..]),
        (json!([{"map": [0, 0]}]), &[1; 2000]),
        // Each level of keys doubles the backslashes.
        (json!([{"map": [0, 1]}, unit]), &[&[1; 60][..], &[0]].concat()),
        (json!([{"sequence": 1}, unit]), &huge),
        (doubling.chain([unit.clone()]).collect(), &[]),
    ] {
        let shape = Shape::from_stored(json!({"root": 0, "types": types}).to_string().as_bytes());
        assert_eq!(shape.unwrap().to_json(message), Err(ShapeError::TooLarge), "{types}");
    }
}
