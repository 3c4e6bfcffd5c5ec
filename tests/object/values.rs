//! Descriptors and formats.

use mainspring::object::*;
use serde_json::{Value, json};

fn parse(text: &str) -> Result<ObjectDescriptor, DescriptorError> {
    ObjectDescriptor::from_json_strings(None::<&str>, text)
}

#[test]
fn descriptors_are_equal_by_value() {
    for (one, other) in [
        ("1", " 1.0"),
        ("-0.0", "0"),
        ("1e3", "1000"),
        (r#"{"a":1,"b":"\u00e9"}"#, r#"{"b":"é","a":1}"#),
    ] {
        assert_eq!(parse(one).unwrap(), parse(other).unwrap());
    }
    for (one, other) in [("1", "\"1\""), ("1.25", "1.5"), ("[1,2]", "[2,1]"), ("[]", "{}")] {
        assert_ne!(parse(one).unwrap(), parse(other).unwrap());
    }
    let tagged = |tags: &[&str]| ObjectDescriptor::new(tags.iter().copied(), "x").unwrap();
    assert_eq!(tagged(&["a", "b"]), tagged(&["b", "a", "b"]));
    assert_ne!(tagged(&["a", "b"]), tagged(&["a\"\n\"b"]));
}

#[test]
fn a_descriptor_is_the_same_after_its_way_to_another_node() {
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..2000 {
        let value = json!({rng.char(..): [rng.f64() * 10_f64.powi(rng.i32(-300..9)), "\n", null]});
        let sent = ObjectDescriptor::new([value.clone()], value.clone()).unwrap();
        let arrived: ObjectDescriptor =
            postcard::from_bytes(&postcard::to_vec(&sent).unwrap()).unwrap();
        assert_eq!((arrived.json(), arrived), (value, sent));
    }
}

#[test]
fn a_descriptor_of_hostile_shape_is_refused_with_its_cause() {
    use DescriptorError::*;
    for text in ["", "word", "1 2", "NaN", "1e999", r#""\ud800""#] {
        assert!(matches!(parse(text), Err(NotJson(_))), "{text}");
    }
    for text in ["9007199254740993", "-9007199254740993", "123456789012345678901234567890"] {
        assert_eq!(parse(text), Err(InexactNumber));
    }
    let nested = |depth| parse(&("[".repeat(depth) + &"]".repeat(depth)));
    assert!(nested(32).is_ok() && parse("9007199254740991").is_ok());
    assert_eq!([nested(33), nested(100_000)], [Err(TooDeep), Err(TooDeep)]);
    assert_eq!(parse(r#"{"a":1,"a":2}"#), Err(RepeatedKey("\"a\"".to_owned())));
    assert_eq!(ObjectDescriptor::new(0..65, 1), Err(TooManyTags));
    assert_eq!(ObjectDescriptor::new(["x".repeat(3000)], "x".repeat(3000)), Err(TooLarge));
    let refused = Exchange::new().tag_observe_contract(vec![Value::Null; 1000]).try_build();
    assert_eq!(refused.unwrap_err(), ContractError::Descriptor(TooLarge));
}

#[test]
fn errors_keep_their_sources() {
    use std::error::Error;

    let exchange = Exchange::new();
    let error = exchange.read(("x".repeat(5000),), std::time::Duration::ZERO).unwrap_err();
    let contract = error.source().unwrap();
    assert!(contract.is::<ContractError>());
    assert_eq!(contract.source().unwrap().downcast_ref(), Some(&DescriptorError::TooLarge));

    let error = ObjectState::new("text").json_serialize().json::<u8>().unwrap_err();
    assert!(error.source().unwrap().is::<serde_json::Error>());
}

#[test]
fn a_format_is_a_stack() {
    let mut state = ObjectState::new([1, 2]).with_format(["pair"]).json_serialize();
    state.format.push("gzip");
    assert_eq!(*state.format, ["pair", "JSON", "gzip"]);
    let wrong = state.clone().try_json_deserialize::<Value>();
    assert!(matches!(wrong, Err(JsonDeserializeError::WrongFormat(_))));
    assert!(!state.format.pop("JSON") && state.format.pop("gzip"));
    assert!(matches!(
        state.clone().try_json_deserialize::<u8>(),
        Err(JsonDeserializeError::Json(_))
    ));
    assert_eq!(state.json_deserialize(), ObjectState::new([1, 2]).with_format(["pair"]));
}
