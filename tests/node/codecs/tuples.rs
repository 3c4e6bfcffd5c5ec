//! A tuple with omitted fields arrives equal, or is undelivered.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::fmt::Debug;

use bytes::Bytes;
use mainspring::node::{Codec, Json, Message, Postcard, dry_run};

use super::support::{DryRun, Ends, Pair, messages};
use crate::support::{LONG, done, pair};

messages! {
    #[derive(Eq, Hash)]
    struct Price(
        #[serde(default, skip_serializing_if = "Option::is_none")] Option<u32>,
        #[serde(default, skip_serializing_if = "Option::is_none")] Option<u32>,
    );
    enum Filter {
        Price(
            #[serde(default, skip_serializing_if = "Option::is_none")] Option<u32>,
            #[serde(default, skip_serializing_if = "Option::is_none")] Option<u32>,
        ),
    }
}

const LOWER: Price = Price(Some(9), None);
const UPPER: Price = Price(None, Some(9));
const BOTH: Price = Price(Some(1), Some(9));
const NEITHER: Price = Price(None, None);

/// Asserts that the automatic format and JSON keep the value.
#[track_caller]
fn kept<T: Message + Debug + PartialEq>(message: T) {
    let mut bytes = Vec::new();
    Json.encode(&message, &mut bytes).unwrap();
    assert_eq!(Codec::<T>::decode(&Json, &bytes).unwrap(), message);
    DryRun.keeps([message]);
}

/// Asserts that each built-in codec refuses the value.
#[track_caller]
fn refused<T: Message + Debug>(message: T) {
    dry_run::<T, T>(&message).unwrap_err();
    Json.encode(&message, &mut Vec::new()).unwrap_err();
    Postcard.encode(&message, &mut Vec::new()).unwrap_err();
}

#[test]
fn an_element_does_not_arrive_in_an_earlier_field() {
    messages! {
        struct Query { price: Option<Price>, pair: (u8, Price) }
        struct Required(
            #[serde(skip_serializing_if = "Option::is_none")] Option<u32>,
            #[serde(default, skip_serializing_if = "Option::is_none")] Option<u32>,
        );
    }
    [LOWER, BOTH, NEITHER].into_iter().for_each(kept);
    refused(UPPER);
    kept(Filter::Price(Some(9), None));
    refused(Filter::Price(None, Some(9)));
    kept(Query { price: Some(LOWER), pair: (1, LOWER) });
    refused(Query { price: Some(UPPER), pair: (1, LOWER) });
    refused(Query { price: Some(LOWER), pair: (1, UPPER) });
    refused(Required(None, Some(9)));
    refused(vec![Required(None, Some(9))]);
}

#[test]
fn an_element_does_not_move_within_serdes_buffer() {
    messages! {
        #[serde(untagged)]
        enum Untagged {
            Price(
                #[serde(default, skip_serializing_if = "Option::is_none")] Option<u32>,
                #[serde(default, skip_serializing_if = "Option::is_none")] Option<u32>,
            ),
        }
        #[serde(tag = "kind")]
        enum Tagged { Query { price: Price } }
    }
    kept(Untagged::Price(Some(9), None));
    refused(Untagged::Price(None, Some(9)));
    kept(Tagged::Query { price: LOWER });
    refused(Tagged::Query { price: UPPER });
}

#[test]
fn a_tuple_without_an_address_is_refused_if_a_later_field_has_the_type_of_its_last_element() {
    messages! {
        #[serde(tag = "kind", content = "data")]
        enum Adjacent {
            Price(
                #[serde(default, skip_serializing_if = "Option::is_none")] Option<u32>,
                #[serde(default, skip_serializing_if = "Option::is_none")] Option<u32>,
            ),
        }
    }
    kept(vec![BOTH, NEITHER]);
    refused(vec![BOTH, UPPER]);
    refused(Box::new(UPPER));
    refused(BTreeMap::from([(1, Filter::Price(None, Some(9)))]));
    refused(Adjacent::Price(None, Some(9)));
    DryRun.refuses::<Vec<Price>>(vec![LOWER], "a tuple omits a field");
}

#[test]
fn a_tuple_that_needs_all_of_its_written_fields_arrives_from_any_place() {
    fn is_zero(height: &i32) -> bool {
        *height == 0
    }
    messages! {
        struct Point(i32, i32, #[serde(default, skip_serializing_if = "is_zero")] i32);
        enum Shape {
            Dot(Option<u32>, #[serde(default, skip_serializing_if = "Option::is_none")] Option<u32>),
        }
    }
    kept(vec![Point(1, 2, 3), Point(4, 5, 0), Point(0, 0, 0)]);
    kept(Box::new(Point(4, 5, 0)));
    kept(vec![Shape::Dot(None, None), Shape::Dot(Some(1), None), Shape::Dot(None, Some(2))]);
    refused((vec![Shape::Dot(Some(1), None)], vec![Filter::Price(None, Some(9))]));
}

#[test]
fn a_field_that_is_omitted_without_a_default_hides_no_move() {
    messages! {
        struct Blobs(
            #[serde(skip_serializing_if = "Bytes::is_empty")] Bytes,
            #[serde(default, skip_serializing_if = "Bytes::is_empty")] Bytes,
        );
        struct Names(
            #[serde(skip_serializing_if = "String::is_empty")] String,
            String,
            #[serde(default, skip_serializing_if = "String::is_empty")] String,
        );
    }
    let names = |first: &str| Names(first.into(), "b".into(), "c".into());
    kept(vec![names("a")]);
    refused(vec![names("a"), names("")]);
    refused(vec![Blobs(Bytes::new(), "b".into())]);
}

#[test]
fn types_tell_the_fields_of_a_tuple_without_an_address_apart() {
    messages! {
        struct Tags(
            #[serde(default, skip_serializing_if = "Option::is_none")] Option<String>,
            #[serde(default, skip_serializing_if = "String::is_empty")] String,
        );
    }
    kept(vec![Tags(Some("new".into()), String::new())]);
    refused(vec![Tags(None, "new".into())]);
}

#[test]
fn the_omitted_field_of_one_struct_refuses_no_other_struct() {
    messages! {
        struct Span(Option<u32>, Option<u32>);
        struct Item(u8, u8, #[serde(default, skip_serializing_if = "Option::is_none")] Option<u32>);
    }
    kept((Item(1, 2, None), vec![Span(None, Some(3))]));
}

#[test]
fn a_function_that_reads_or_writes_a_field_hides_no_move() {
    mod plain {
        use serde::{Deserialize, Deserializer, Serialize, Serializer};

        pub(super) fn serialize<S: Serializer>(
            it: &impl Serialize,
            to: S,
        ) -> Result<S::Ok, S::Error> {
            it.serialize(to)
        }

        pub(super) fn deserialize<'de, D: Deserializer<'de>>(
            from: D,
        ) -> Result<Option<u32>, D::Error> {
            Option::deserialize(from)
        }
    }
    messages! {
        struct Read(
            #[serde(default, skip_serializing_if = "Option::is_none")] Option<u32>,
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "plain::deserialize")]
            Option<u32>,
        );
        struct Both(
            #[serde(default, skip_serializing_if = "Option::is_none", with = "plain")] Option<u32>,
            #[serde(default, skip_serializing_if = "Option::is_none", with = "plain")] Option<u32>,
        );
    }
    refused(vec![Read(None, Some(9))]);
    kept(vec![Both(Some(9), None)]);
    refused(vec![Both(None, Some(9))]);
}

#[test]
fn the_place_in_memory_and_the_order_of_whole_tuples_do_not_matter() {
    kept((LOWER, Cow::<'static, Price>::Borrowed(&BOTH)));
    kept((LOWER, vec![(Some(1_u32),)]));
    kept((LOWER, (0..20).map(|low| Price(Some(low), Some(99))).collect::<HashSet<_>>()));
}

#[test]
fn a_message_whose_element_would_move_is_undelivered() {
    let pair = Pair::new();
    let mut link = pair.link::<Filter, Filter>();
    link.refuses(Filter::Price(None, Some(9)), "another value");
    assert_eq!(link.send(Filter::Price(Some(9), None)), Ok(Filter::Price(Some(9), None)));
}

#[test]
fn a_request_or_an_answer_whose_element_would_move_is_an_error() {
    let (here, there) = pair();
    let mut server = there.service::<Price, Price>("swap").unwrap().serve().unwrap();
    std::thread::spawn(move || {
        for (_, (Price(low, high), reply)) in server.messages() {
            reply.send(Price(high, low)).ok();
        }
    });
    let service = here.service::<Price, Price>("swap").unwrap();
    done(service.wait_for_servers(1)).unwrap();

    let ask = |price| service.ask(price).within(LONG).wait();
    for price in [UPPER, LOWER] {
        let error = ask(price).unwrap_err().to_string();
        assert!(error.contains("another value"), "{error}");
    }
    ask(BOTH).unwrap();
}
