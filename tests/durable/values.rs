//! An input, an output, an event and a state come back as from a topic, or an error names the cause.

use std::cell::Cell;
use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};

use mainspring::journal::durable::{CallError, Context, Error, Refusal, StateMachine, TestMachine};
use mainspring::journal::{self, Message, RECORD_BYTES_MAX};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;

use crate::bank::{assert_fails, crash};
use crate::book::{Book, Invoice, Note, Order, POOL, Side};
use crate::disk::Simulated;

#[test]
fn each_kind_of_value_comes_back_from_a_record_and_from_a_snapshot() {
    let mut disk = Simulated::default();
    for saves in [false, true, false] {
        let book = disk.folder().durable(|| Book::<false>::new(POOL(), 0)).open().unwrap();
        let mut events = book.events_after(0);
        for kind in 0..Note::KINDS {
            let receipt = (kind.into(), Some(Note::of(kind).delivered()), kind as usize + 1);
            assert_eq!(
                book.call_once(kind.to_string(), Order::Place(Note::of(kind))).unwrap(),
                receipt
            );
            assert_eq!(events.try_recv().unwrap().unwrap().1, receipt);
        }
        if saves {
            book.save().unwrap();
        }
        assert_eq!((book.stats().applied.get(), book.stats().differences), (Note::KINDS.into(), 0));
        disk = crash(book, &disk);
    }
}

#[test]
fn a_value_that_does_not_come_back_is_refused_or_names_the_cause() {
    let disk = Simulated::default();
    let book = disk.folder().durable(|| Book::<false>::new(POOL(), 0)).open().unwrap();
    let huge = Order::Place(Note::Side(Side::Huge { size: u128::MAX }));
    let deep = (0..1_000_000).fold(Note::Plain(0), |note, _| Note::Nested(Box::new(note)));
    for (order, cause) in [(huge, "u128"), (Order::Place(deep), "nested deeper")] {
        let refused = book.call(order);
        assert_fails!(refused, CallError::Refused(it @ Refusal::BadInput(_)) if it.to_string().contains(cause));
    }
    assert_eq!(book.stats().journal.records, 0);

    book.call_once("key", Order::AnswerHuge).unwrap();
    book.call(Order::Cancel(0)).unwrap();
    book.save().unwrap();
    let book =
        crash(book, &disk).folder().durable::<Book<false>>(|| unreachable!()).open().unwrap();
    assert_fails!(book.call_once("key", Order::AnswerHuge), CallError::Unreadable { cause } if cause.contains("u128"));
    let mut events = book.events_after(0);
    assert_fails!(events.recv(), Error::Unreadable { number: 1, cause } if cause.contains("u128"));
    assert_eq!(events.recv().unwrap().unwrap().0, 2);
}

/// It answers with the value of its input, or puts a sample into the place that the input names.
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
struct Echo<T: Sample>(Option<T>);

trait Sample: Message + Debug {
    fn sample() -> Self;
}

impl Sample for Invoice {
    fn sample() -> Self {
        Self { net: 7, gross: 14 }
    }
}

impl Sample for Box<RawValue> {
    fn sample() -> Self {
        RawValue::from_string("[1]".into()).unwrap()
    }
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(bound = "")]
enum Place<T: Sample> {
    Input(T),
    State,
    Output,
    Event,
}

impl<T: Sample> StateMachine for Echo<T> {
    const SCHEMA: &str = "echo/1";
    type Input = Place<T>;
    type Output = Option<T>;
    type Event = T;

    fn apply(&mut self, place: Place<T>, cx: &mut Context<Self>) -> Option<T> {
        match place {
            Place::Input(value) => return Some(value),
            Place::State => self.0 = Some(T::sample()),
            Place::Output => return Some(T::sample()),
            Place::Event => _ = cx.emit(T::sample()),
        }
        None
    }
}

/// Returns what becomes of a type's sample as an input, as a state, as a repeated output and as an event.
fn outcomes<T: Sample>() -> [String; 4] {
    [Place::Input(T::sample()), Place::State, Place::Output, Place::Event].map(|place| {
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            let mut echo = TestMachine::new(Echo::<T>(None));
            echo.call_once("key", place.clone())?;
            let repeat = echo.call_once("key", place)?;
            Ok::<_, CallError>(
                repeat.or_else(|| echo.take_events().pop()).or_else(|| echo.state().0.clone()),
            )
        }));
        match outcome {
            Ok(Ok(value)) => format!("{:?}", value.unwrap()),
            Ok(Err(error)) => error.to_string(),
            Err(panic) => *panic.downcast().unwrap(),
        }
    })
}

#[track_caller]
fn assert_all_have<const N: usize>(outcomes: [String; N], text: &str) {
    assert!(outcomes.iter().all(|it| it.contains(text)), "{outcomes:#?}");
}

#[test]
fn a_field_that_is_never_read_comes_back_as_its_default() {
    assert_all_have(outcomes::<Invoice>(), "Invoice { net: 7, gross: 0 }");
}

#[test]
fn a_type_that_writes_other_names_than_it_reads_keeps_its_value() {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    struct Quote {
        id: u8,
        best_bid: Option<u8>,
    }
    impl Sample for Quote {
        fn sample() -> Self {
            Self { id: 1, best_bid: Some(9) }
        }
    }
    assert_all_have(outcomes::<Quote>(), "Quote { id: 1, best_bid: Some(9) }");
}

#[test]
fn a_test_fails_with_the_cause_wherever_the_machine_would() {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Awkward {
        #[serde(skip_serializing_if = "Vec::is_empty")]
        fills: Vec<u8>,
    }
    impl Sample for Awkward {
        fn sample() -> Self {
            Self { fills: Vec::new() }
        }
    }
    assert_all_have(outcomes::<Awkward>(), "missing field `fills`");
    assert_all_have(outcomes::<Box<RawValue>>(), "any valid JSON value");
}

/// It answers with its input, but turns a credit of nothing into a debit.
#[derive(Serialize, Deserialize)]
struct Teller;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Booking {
    Credit { cents: u64 },
    Debit { cents: u64 },
    Many(Counted),
}

/// A list of so many long texts. It counts those that it writes.
#[derive(Clone, Debug, PartialEq, Deserialize)]
struct Counted(usize);

thread_local!(static WRITTEN: Cell<usize> = const { Cell::new(0) });

impl Serialize for Counted {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq((0..self.0).map(|_| {
            WRITTEN.set(WRITTEN.get() + 1);
            "x".repeat(1 << 20)
        }))
    }
}

impl StateMachine for Teller {
    const SCHEMA: &str = "teller/1";
    type Input = Booking;
    type Output = Booking;
    type Event = ();

    fn apply(&mut self, booking: Booking, _: &mut Context<Self>) -> Booking {
        if booking == (Booking::Credit { cents: 0 }) {
            Booking::Debit { cents: 0 }
        } else {
            booking
        }
    }
}

#[test]
#[should_panic(
    expected = "the output does not come back from its encoding: its `Deserialize` returns another value"
)]
fn a_debit_never_comes_back_as_a_credit() {
    let mut teller = TestMachine::new(Teller);
    assert_eq!(teller.call(Booking::Credit { cents: 5 }), Booking::Credit { cents: 5 });
    assert_fails!(
        teller.call_once("rent", Booking::Debit { cents: 5 }),
        CallError::Refused(Refusal::BadInput(_))
    );
    teller.call(Booking::Credit { cents: 0 });
}

#[test]
fn a_debit_within_another_value_never_comes_back_as_a_credit() {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Batch {
        first: Booking,
        rest: Vec<Booking>,
    }
    impl Sample for Batch {
        fn sample() -> Self {
            Self { first: Booking::Credit { cents: 1 }, rest: vec![Booking::Debit { cents: 2 }] }
        }
    }
    assert_all_have(outcomes::<Batch>(), "returns another value");

    let mut echo = TestMachine::new(Echo::<Batch>(None));
    let mut call = |first, key| {
        let rest = vec![Booking::Credit { cents: 2 }];
        echo.call_once(key, Place::Input(Batch { first, rest }))
    };
    call(Booking::Credit { cents: 1 }, "a").unwrap();
    assert_fails!(call(Booking::Debit { cents: 1 }, "b"), CallError::Refused(Refusal::BadInput(_)));
}

#[test]
fn an_input_above_the_limit_is_refused_when_its_encoding_reaches_that() {
    let refusal = TestMachine::new(Teller).call_once("key", Booking::Many(Counted(1000)));
    let Err(CallError::Refused(Refusal::BadInput(cause))) = refusal else { panic!("{refusal:?}") };
    assert!(matches!(*cause, journal::Error::TooLarge { .. }), "{cause}");
    assert_eq!(WRITTEN.get(), RECORD_BYTES_MAX >> 20);
}

#[test]
fn a_test_has_keys_and_a_state_that_was_loaded() {
    let mut book = TestMachine::new(Book::<false>::new(POOL(), 0));
    let mut place =
        |key, number| book.call_once(key, Order::Place(Note::of(number))).map(|(id, ..)| id);
    assert_eq!([place("a", 1), place("b", 2), place("a", 1)].map(Result::unwrap), [0, 1, 0]);
    assert_fails!(place("a", 2), CallError::KeyReused);
    assert_fails!(place("", 2), CallError::Refused(Refusal::BadKey));

    // Without the loading, the slot that became free last would be used first.
    book.call(Order::Cancel(0));
    book.call(Order::Cancel(1));
    assert_eq!((book.call(Order::Place(Note::of(0))).0, book.state().open), (0, 1));
}
