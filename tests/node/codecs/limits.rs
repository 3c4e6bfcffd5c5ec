//! A message that is too deep or too large, or whose type fails, is undelivered alone.

use mainspring::node::{DEPTH_MAX, Message, Node, Topic, TopicError, Undeliverable};
use serde::{Deserialize, Deserializer, Serializer};
use serde_json::{Value, json};

use super::support::{Ends, Pair, messages};

fn nest<T>(levels: usize, innermost: T, wrap: impl Fn(Box<T>) -> T) -> T {
    (0..levels).fold(innermost, |inner, _| wrap(Box::new(inner)))
}

#[test]
fn a_message_may_nest_up_to_the_limit() {
    messages! {
        enum Chain { End, Link(Box<Self>) }

        /// Its other shape makes the messages travel in CBOR.
        enum Reordered { Link(Box<Self>), End }
    }
    let chain = |levels| nest(levels, Chain::End, Chain::Link);
    let pair = Pair::new();

    let mut link = pair.link::<Chain, Chain>();
    link.refuses(chain(DEPTH_MAX + 1), "deeper than 512 levels");
    assert_eq!(link.send(chain(DEPTH_MAX)), Ok(chain(DEPTH_MAX)));

    let mut link = pair.link::<Chain, Reordered>();
    link.refuses(chain(DEPTH_MAX + 1), "deeper than 512 levels");
    assert_eq!(link.send(chain(DEPTH_MAX)), Ok(nest(DEPTH_MAX, Reordered::End, Reordered::Link)));
}

#[test]
fn a_json_value_may_nest_half_as_deep() {
    let value = |levels| nest(levels, json!(1), |inner| Value::Array(vec![*inner]));
    let pair = Pair::new();
    let mut link = pair.link::<Value, Value>();
    link.refuses(value(DEPTH_MAX / 2 + 1), "deeper than 512 levels");
    assert_eq!(link.send(value(DEPTH_MAX / 2)), Ok(value(DEPTH_MAX / 2)));
}

/// Each level of the recursion holds a large value on the stack.
fn with_large_frame<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    input: D,
) -> Result<T, D::Error> {
    let frame = [0_u8; 32 << 10];
    let value = T::deserialize(input);
    std::hint::black_box(&frame);
    value
}

#[test]
fn a_type_with_large_frames_does_not_overflow_the_stack() {
    messages! {
        enum Plain { End, Link(#[serde(deserialize_with = "with_large_frame")] Box<Self>) }

        #[serde(tag = "kind")]
        enum Tagged { End, Link { #[serde(deserialize_with = "with_large_frame")] next: Box<Self> } }
    }
    let pair = Pair::new();
    pair.refuses::<Plain>(nest(DEPTH_MAX, Plain::End, Plain::Link), "stack");

    // serde recurses through its buffer here, where no level can be refused.
    let tagged = |levels| nest(levels, Tagged::End, |next| Tagged::Link { next });
    let mut link = pair.link::<Tagged, Tagged>();
    link.refuses(tagged(DEPTH_MAX / 2), "deeper than 512 levels");
    assert_eq!(link.send(tagged(DEPTH_MAX / 2 - 1)), Ok(tagged(DEPTH_MAX / 2 - 1)));
}

const SMALL: usize = 100_000;

fn small<T: Message>(node: &Node, name: &str) -> Result<Topic<T>, TopicError> {
    node.topic_options().message_max(SMALL).open(name)
}

#[test]
fn the_size_of_a_message_is_its_size_in_postcard() {
    // The length takes three bytes. In CBOR, each of these elements takes two.
    let bytes = |len| vec![255_u8; len - 3];
    let too_large = Some(Undeliverable::TooLarge { len: SMALL + 1 });
    let pair = Pair::new();

    let mut link = pair.link_with(small::<Vec<u8>>, small::<Vec<u8>>);
    assert_eq!(link.send(bytes(SMALL + 1)).err(), too_large);
    assert!(link.send(bytes(SMALL)) == Ok(bytes(SMALL)));

    let mut link = pair.link_with(Node::topic::<Vec<u8>>, small::<Vec<u16>>);
    assert_eq!(link.send(bytes(SMALL + 1)).err(), too_large);
    assert!(link.send(bytes(SMALL)) == Ok(vec![255; SMALL - 3]));
}

#[test]
fn cbor_has_a_limit_of_its_own() {
    let tiny = |node: &Node, name: &str| node.topic_options().message_max(10).open(name);
    let pair = Pair::new();
    let mut link = pair.link_with(tiny, Node::topic::<Vec<Option<u8>>>);

    // A unit takes a byte in CBOR. The format, and the two ends of the list, take one each.
    let max = 16 * 10 + (64 << 10);
    assert_eq!(link.send(vec![(); max - 2]).err(), Some(Undeliverable::TooLarge { len: max + 1 }));
    assert_eq!(link.send(vec![(); max - 3]).map(|units| units.len()), Ok(max - 3));
}

#[test]
fn an_error_or_a_panic_of_the_type_costs_one_message() {
    fn write<S: Serializer>(number: &u8, output: S) -> Result<S::Ok, S::Error> {
        match number {
            10 => Err(serde::ser::Error::custom("ten is not written")),
            11 => panic!("eleven is not written"),
            _ => output.serialize_u8(*number),
        }
    }
    fn read<'de, D: Deserializer<'de>>(input: D) -> Result<u8, D::Error> {
        match u8::deserialize(input)? {
            // The sample, when the topic is opened.
            1 => panic!("one is not read"),
            12 => Err(serde::de::Error::custom("twelve is not read")),
            number => Ok(number),
        }
    }
    messages! {
        struct Fussy(#[serde(serialize_with = "write", deserialize_with = "read")] u8);
    }

    let pair = Pair::new();
    let mut link = pair.link::<(Option<Value>, Fussy), (Option<Value>, Fussy)>();
    for beside in [None, Some(Value::Null), Some(nest(20, json!(1), |inner| json!([inner])))] {
        let message = |number| (beside.clone(), Fussy(number));
        link.refuses(message(10), "be serialized: ten is not written");
        link.refuses(message(11), "be serialized: panicked: eleven is not written");
        link.refuses(message(12), "be deserialized: twelve is not read");
        link.refuses(message(1), "be deserialized: panicked: one is not read");
        assert_eq!(link.send(message(2)), Ok(message(2)));
    }
}

#[test]
fn a_reason_does_not_repeat_a_large_message() {
    let reason = Pair::new().link::<String, u32>().send("\u{20ac}".repeat(SMALL)).unwrap_err();
    assert!(matches!(&reason, Undeliverable::NotDecodable(text) if text.len() <= 500), "{reason}");
}
