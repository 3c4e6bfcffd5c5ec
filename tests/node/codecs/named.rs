//! A topic can name its codec, and an end with plain bytes sees what that codec writes.

use std::error::Error;

use bytes::Bytes;
use mainspring::node::{Codec, Event, Json, Message, Node, Postcard, Refusal, Topic, TopicError};
use serde_json::{Value, json};

use super::support::{Ends, Pair, messages};
use crate::support::wait_for;

messages! {
    struct Stock {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        shelf: Option<u8>,
        count: u16,
    }
}

const STOCK: Stock = Stock { shelf: Some(3), count: 300 };

/// Writes a number in two bytes, the higher one first. It fails at 0, and panics at 1.
struct Wide(&'static str);

impl Codec<u16> for Wide {
    fn name(&self) -> &str {
        self.0
    }

    fn encode(&self, number: &u16, out: &mut Vec<u8>) -> Result<(), Box<dyn Error + Send + Sync>> {
        out.extend(number.to_be_bytes());
        assert_ne!(*number, 1, "one is unlucky");
        if *number == 0 { Err("zero is no count".into()) } else { Ok(()) }
    }

    fn decode(&self, bytes: &[u8]) -> Result<u16, Box<dyn Error + Send + Sync>> {
        assert!(!bytes.is_empty(), "nothing to read");
        Ok(u16::from_be_bytes(bytes.try_into()?))
    }
}

pub(super) fn with<T: Message>(
    codec: impl Codec<T>,
) -> impl FnOnce(&Node, &str) -> Result<Topic<T>, TopicError> {
    |node, name| node.topic_options().open_with(name, codec)
}

#[test]
fn json_is_one_line_for_an_end_with_bytes() {
    let line = Bytes::from(r#"{"shelf":3,"count":300}"#);
    let pair = Pair::new();
    assert_eq!(pair.link_with(with(Json), Node::topic).send(STOCK), Ok(line.clone()));

    let mut link = pair.link_with(Node::topic, with(Json));
    link.refuses(Bytes::from(r#"{"shelf":3}"#), "missing field `count`");
    link.refuses(Bytes::from(r#"{"count":1} 2"#), "trailing characters");
    assert_eq!(link.send(line), Ok(STOCK));
}

#[test]
fn json_refuses_what_it_would_change() {
    let pair = Pair::new();
    let mut link = pair.link_with(with(Json), with::<Option<Option<f64>>>(Json));
    link.refuses(Some(None), "JSON would change");
    link.refuses(Some(Some(f64::NAN)), "JSON would change");
    assert_eq!(link.send(Some(Some(0.1))), Ok(Some(Some(0.1))));

    let nested = |levels| (0..levels).fold(json!(1), |inner, _| Value::Array(vec![inner]));
    let mut link = pair.link_with(with(Json), with(Json));
    link.refuses(nested(128), "recursion limit");
    assert_eq!(link.send(nested(127)), Ok(nested(127)));
}

#[test]
fn postcard_is_plain_postcard_for_an_end_with_bytes() {
    let bytes = Bytes::from(postcard::to_vec(&STOCK).unwrap());
    let pair = Pair::new();

    let mut link = pair.link_with(with(Postcard), Node::topic);
    link.refuses(Stock { shelf: None, count: 1 }, "postcard");
    assert_eq!(link.send(STOCK), Ok(bytes.clone()));

    let mut link = pair.link_with(Node::topic, with(Postcard));
    link.refuses([&bytes[..], &[0]].concat().into(), "left over");
    assert_eq!(link.send(bytes), Ok(STOCK));

    let mut link = pair.link_with(with(Postcard), with::<Value>(Postcard));
    link.refuses(json!(1), "self-describing");
}

#[test]
fn postcard_does_not_misread_another_type() {
    let pair = Pair::new();
    assert_eq!(pair.link_with(with(Postcard), with(Postcard)).send(5_i32), Ok(5_u32));
}

#[test]
fn an_end_without_a_codec_follows_json_and_postcard() {
    let pair = Pair::new();
    assert_eq!(pair.link_with(with(Json), Node::topic).send(STOCK), Ok(STOCK));
    assert_eq!(pair.link_with(Node::topic, with(Json)).send(STOCK), Ok(STOCK));
    assert_eq!(pair.link_with(with(Postcard), Node::topic).send(STOCK), Ok(STOCK));
    assert_eq!(pair.link_with(Node::topic, with(Postcard)).send(STOCK), Ok(STOCK));
}

#[test]
fn a_users_codec_fails_for_one_message_at_a_time() {
    let pair = Pair::new();
    let mut link = pair.link_with(with(Wide("wide")), with(Wide("wide")));
    link.refuses(0, "zero is no count");
    link.refuses(1, "one is unlucky");
    assert_eq!(link.send(258), Ok(258));

    let mut link = pair.link_with(Node::topic, with(Wide("wide")));
    link.refuses(Bytes::from_static(&[1]), "slice");
    link.refuses(Bytes::new(), "nothing to read");
    assert_eq!(link.send(Bytes::from_static(&[1, 2])), Ok(258));
}

#[test]
fn different_codecs_refuse_each_other_at_both_ends() {
    let Pair { here, there, .. } = Pair::new();
    let mut events = [here.events(), there.events()];
    for (topic, expected) in [
        (with(Json)(&here, "a"), "json"),
        (with(Wide("other"))(&here, "b"), "other"),
        (here.topic("c"), "automatic"),
    ] {
        let topic = topic.unwrap();
        let _receiver = with(Wide("wide"))(&there, topic.name()).unwrap().subscribe().unwrap();
        let refusal = Refusal::OtherCodec {
            topic: topic.name().to_owned(),
            expected: expected.to_owned(),
            found: "wide".to_owned(),
        };
        for events in &mut events {
            wait_for(
                events,
                |it| matches!(it, Event::Refused { reason, .. } if *reason == refusal),
            );
        }
        assert!(topic.subscribers().is_empty());
    }
    assert_eq!(with(Wide(""))(&here, "d").err(), Some(TopicError::Name));
}

#[test]
fn without_a_codec_bytes_meet_only_texts_and_bytes() {
    let pair = Pair::new();
    pair.converts(Bytes::from("\u{3}abc"), "\u{3}abc".to_owned());
    pair.converts("abc".to_owned(), Bytes::from("abc"));
    pair.converts(Bytes::from(vec![255; 200]), vec![255_u8; 200]);
    pair.converts(vec![255_u8; 200], Bytes::from(vec![255; 200]));
    pair.keeps([Bytes::new(), Bytes::from_static(&[0, 1])]);
    pair.refuses::<String>(Bytes::from_static(&[255]), "not UTF-8");
    pair.refuses::<u32>(Bytes::from_static(&[1]), "with a codec");
    pair.refuses::<Bytes>(STOCK, "with a codec");
}
