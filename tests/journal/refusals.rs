//! A message that cannot be stored fails alone, and no call reports success for it. A reader of JSON refuses a field
//! that its type would drop.

use std::collections::{BTreeMap, HashSet};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::SystemTime;

use mainspring::journal::{Codec, Error, Journal, Json, Message, Raw, Record};
use mainspring::{Engine, Receiver, Sender, Seq};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::disk::Simulated;
use crate::support::{LONG, Running, SCHEMA, assert_fails, drain, messages_of};

fn readings(engine: &Engine, input: Receiver<f64>) -> Journal<f64> {
    let builder = Simulated::default().folder().open(SCHEMA, Json).unwrap();
    builder.input(input, |it| it).start(engine).unwrap()
}

fn send_all<const N: usize>(sender: &mut Sender<f64>, values: [f64; N]) -> [Seq; N] {
    values.map(|value| sender.send_stamped(value).unwrap())
}

#[test]
fn the_messages_around_a_refused_one_are_stored_and_each_wait_tells_the_truth() {
    let engine = Engine::new();
    let (mut sender, input) = engine.channel();
    let journal = readings(&engine, input);
    let [first, bad, worse, last] = send_all(&mut sender, [1.0, f64::NAN, f64::INFINITY, 4.0]);

    assert_eq!(journal.wait_for_range(last..=last).unwrap(), last);
    journal.wait_for(first).unwrap();
    assert_fails!(journal.wait_for(bad), Error::Codec { seq, .. } if seq == bad);
    assert_fails!(journal.close(), Error::Codec { seq, .. } if seq == worse);
    assert_fails!(journal.wait_for_range(first..=last), Error::Codec { seq, .. } if seq == bad);
    assert_eq!(journal.close().unwrap(), last);

    let mut reader = journal.read_after(Seq::ZERO).unwrap();
    let records = std::iter::from_fn(|| reader.recv().unwrap()).map(|entry| entry.record);
    assert!(records.eq([
        Record::Message(1.0),
        Record::Gap(1),
        Record::Gap(1),
        Record::Message(4.0)
    ]));
    let stats = journal.stats();
    assert_eq!((stats.refused, stats.gaps, stats.has_failed), (2, 2, false));
}

#[test]
fn a_wait_for_a_progress_reports_a_refusal_too() {
    let engine = Engine::new();
    let (mut sender, mut input) = engine.channel();
    let stored = input.progress();
    let journal = readings(&engine, input);
    let mut entries = journal.read_after(Seq::ZERO).unwrap().into_async().unwrap();
    let applied = entries.progress();
    let [bad, worse, good] = send_all(&mut sender, [f64::NAN, f64::NAN, 3.0]);

    (0..3).for_each(|_| _ = smol::block_on(entries.recv()).unwrap());
    stored.wait_handled_timeout(good, LONG).unwrap();
    assert!(stored.wait_handled(bad).is_err());
    assert_fails!(journal.close(), Error::Codec { seq, .. } if seq == worse);
    assert!(applied.wait_handled(worse).is_err());
    journal.close().unwrap();
}

#[test]
fn no_receiver_behind_the_input_gets_a_refused_broadcast() {
    let engine = Engine::new();
    let group = engine.group();
    let (mut input, mut desk, mut feed) =
        (group.subscribe(), group.subscribe(), group.broadcaster());
    desk.behind(&[input.progress()]).unwrap();
    let journal = readings(&engine, input);
    feed.send_batch([1.0, f64::NAN, 3.0]).unwrap();
    assert_eq!([(); 2].map(|()| desk.recv_timeout(LONG).unwrap().1), [1.0, 3.0]);
    assert_fails!(journal.close(), Error::Codec { .. });
}

#[test]
fn a_refusal_whose_cause_is_forgotten_still_fails_its_wait_and_the_close() {
    let engine = Engine::new();
    let (mut sender, input) = engine.channel();
    let journal = readings(&engine, input);
    sender.send_batch([f64::NAN; 5000]).unwrap();
    assert_fails!(journal.wait_for_range(2.into()..=5000.into()), Error::NotStored { .. });
    assert_fails!(journal.close(), Error::Codec { seq, .. } if seq.get() == 1);
}

/// Stores a record as another version has written it. Returns the error of a reader.
fn refusal_of<T: Message>(codec: impl Codec<T>, record: &Value) -> Option<String> {
    struct AnyJson;
    impl Codec<Vec<u8>> for AnyJson {
        fn name(&self) -> &str {
            "json"
        }
        fn encode(
            &self,
            bytes: &Vec<u8>,
            out: &mut Vec<u8>,
        ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
            Raw.encode(bytes, out)
        }
        fn decode(
            &self,
            bytes: &[u8],
        ) -> Result<Vec<u8>, Box<dyn std::error::Error + Send + Sync>> {
            Raw.decode(bytes)
        }
    }

    let disk = Simulated::default();
    let mut running = Running::start(disk.folder().open(SCHEMA, AnyJson).unwrap()).unwrap();
    running.store(record.to_string().into_bytes()).unwrap();
    let (entries, end) = drain(&mut disk.folder().reader(SCHEMA, codec, Seq::ZERO).unwrap());
    assert_eq!(messages_of(&entries).len(), usize::from(end.is_ok()));
    end.err().map(|error| error.to_string())
}

#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
struct Order {
    #[serde(alias = "qty")]
    size: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    limit: Option<u32>,
    #[serde(skip_deserializing)]
    checked: bool,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Request {
    Place(Order),
    Many {
        #[serde(alias = "all")]
        orders: HashSet<Order>,
    },
    Flat {
        #[serde(flatten)]
        order: Order,
    },
    Open(BTreeMap<String, Value>),
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "type")]
struct Tagged {
    size: u32,
}

#[test]
fn a_reader_of_json_names_a_field_that_its_type_neither_reads_nor_writes() {
    let orders = Vec::from_iter((0..20).map(|size| json!({"qty": size, "limit": null})));
    let mut odd = orders.clone();
    odd[13]["price"] = 100.into();
    for (record, unknown) in [
        (json!({"kind": "Place", "qty": 5, "limit": null, "checked": false}), None),
        (json!({"kind": "Place", "size": 5, "price": null}), Some("price")),
        (json!({"kind": "Many", "all": orders}), None),
        (json!({"kind": "Many", "all": odd}), Some("all.price")),
        (json!({"kind": "Flat", "size": 5, "limit": 100}), None),
        (json!({"kind": "Flat", "size": 5, "price": {"a": 1}}), Some("price")),
        (json!({"kind": "Open", "price": {"a": [1]}}), None),
    ] {
        let refusal = refusal_of::<Request>(Json, &record);
        let named = refusal.as_ref().and_then(|it| it.split('"').nth(1));
        assert_eq!(
            (named, refusal.is_some()),
            (unknown, unknown.is_some()),
            "{record}: {refusal:?}"
        );
        assert_eq!(refusal_of::<Request>(Json.skipping(["note"]), &record), refusal);
        assert_eq!(refusal_of::<Request>(Json.skipping(["price"]), &record), None);
        assert_eq!(refusal_of::<Request>(Json.skipping_unknown(), &record), None);
        assert!(
            Codec::<Request>::decode(&Json, record.to_string().as_bytes()).is_ok(),
            "as in a topic"
        );
    }
    assert!(refusal_of::<Order>(Json, &json!({"size": 5, "price": 100})).is_some());
    assert_eq!(refusal_of::<Tagged>(Json, &json!({"type": "Tagged", "size": 5})), None);
}

/// Returns the field that a reader names.
fn unknown_field<T: Message>(record: &str) -> Option<String> {
    let refusal = Codec::<T>::decode(&Json.skipping(["note"]), record.as_bytes()).err()?;
    Some(refusal.to_string().split('"').nth(1).unwrap().into())
}

#[test]
fn an_alias_counts_only_where_it_is_read() {
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(tag = "side")]
    enum Sided {
        Buy {
            #[serde(alias = "limit")]
            price: Option<u32>,
        },
        Sell {
            price: Option<u32>,
        },
    }

    #[derive(Clone, Serialize, Deserialize)]
    struct Pair {
        #[serde(alias = "a")]
        first: Renamed,
        #[serde(alias = "b")]
        second: BTreeMap<String, u32>,
    }

    let sides = r#"[{"side":"Buy","limit":5},{"side":"Sell","limit":5}]"#;
    assert_eq!(unknown_field::<Vec<Sided>>(sides).unwrap(), "limit");
    assert_eq!(unknown_field::<Pair>(r#"{"a":{"limit":7},"b":{"limit":7}}"#).unwrap(), "a.limit");
    assert_eq!(unknown_field::<Pair>(r#"{"a":{"price":7},"b":{"limit":7}}"#), None);
}

#[derive(Clone, Serialize, Deserialize)]
struct Renamed {
    price: Option<u32>,
}

#[test]
fn neither_a_default_that_varies_nor_a_large_number_misleads_a_reader() {
    #[derive(Clone, Serialize, Deserialize)]
    struct Payment {
        #[serde(alias = "wei")]
        amount: u128,
        #[serde(default = "SystemTime::now")]
        seen: SystemTime,
    }

    assert_eq!(unknown_field::<Payment>(r#"{"wei":20000000000000000000,"note":1}"#), None);
    assert_eq!(unknown_field::<Payment>(r#"{"amount":2,"limit":7}"#).unwrap(), "limit");
}

#[test]
fn a_long_record_with_old_fields_is_decoded_only_a_few_times() {
    static DECODED: AtomicUsize = AtomicUsize::new(0);

    #[derive(Clone, Serialize, Deserialize)]
    #[serde(from = "BTreeMap<u32, Order>")]
    struct Book(BTreeMap<u32, Order>);

    impl From<BTreeMap<u32, Order>> for Book {
        fn from(orders: BTreeMap<u32, Order>) -> Self {
            DECODED.fetch_add(1, Relaxed);
            Self(orders)
        }
    }

    let orders = (0..1000).map(|id| (id, json!({"qty": id, "limit": null, "note": id})));
    let record = serde_json::to_string(&BTreeMap::from_iter(orders)).unwrap();
    assert_eq!(unknown_field::<Book>(&record), None);
    assert!(DECODED.load(Relaxed) < 20, "{DECODED:?}");
}

#[test]
fn the_progress_of_a_reader_apart_from_the_writer_fails_for_a_refused_message() {
    let (disk, engine) = (Simulated::default(), Engine::new());
    let (mut sender, input) = engine.channel();
    let builder = disk.folder().open(SCHEMA, Json).unwrap();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    let [bad, good, last] = send_all(&mut sender, [f64::NAN, 2.0, 3.0]);
    journal.wait_for(last).unwrap();

    let reader = disk.folder().reader::<f64>(SCHEMA, Json, Seq::ZERO).unwrap();
    let mut entries = reader.into_async().unwrap();
    let applied = entries.progress();
    (0..3).for_each(|_| _ = smol::block_on(entries.recv()).unwrap());
    applied.wait_handled_timeout(good, LONG).unwrap();
    assert!(applied.wait_handled(bad).is_err());
}
