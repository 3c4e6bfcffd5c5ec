//! The files of each released version of the format keep opening.
//!
//! `version_1/` is a journal without shapes. Its writer was killed, so the last segment has zeros ahead.
//! `version_1_shapes/` was written by commit f014628c. Commit b14ede77 wrote `version_1_partial_shapes/`, and with
//! `panic = "abort"` `version_1_aborting/`. Never write these files again.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use mainspring::Seq;
use mainspring::journal::{self, Entry, Error, Journal, Json, Postcard, Reader, Record};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use crate::shapes::{Hidden, Tagged, fill, positions};
use crate::support::{assert_fails, drain, engine_after, messages_of};

fn listed<T>(entries: Vec<Entry<T>>) -> Vec<(u64, Record<T>)> {
    entries.into_iter().map(|entry| (entry.seq.get(), entry.record)).collect()
}

fn copy_of(released: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let from = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/journal").join(released);
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), folder.path().join(file.file_name())).unwrap();
    }
    folder
}

#[test]
fn a_journal_of_version_1_is_read_checked_and_continued() {
    let folder = copy_of("version_1");
    let path = folder.path();
    let report = journal::check(path, |_, _| {}).unwrap();
    assert_eq!((report.segments.len(), report.damage.len(), report.torn_bytes), (3, 0, 0));

    let (entries, _) = drain(&mut Reader::open(path, "quotes/1", Postcard, Seq::ZERO).unwrap());
    assert_eq!(entries[0].time, UNIX_EPOCH + Duration::from_nanos(1_798_708_501_131_430_072));
    let quote = |price: u32| Record::Message(("ABC".to_owned(), price));
    assert_eq!(
        listed(entries),
        [(1, Record::Gap(3)), (4, quote(4)), (5, quote(5)), (7, Record::Tick), (8, quote(300))]
    );
    assert_eq!(
        journal::latest_snapshot(path).unwrap(),
        Some((8.into(), b"the state at 8".to_vec()))
    );

    let builder = Journal::open(path, "quotes/2", Json).unwrap();
    let engine = engine_after(builder.last());
    let (mut sender, input) = engine.channel();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    journal.wait_for(sender.send_stamped(vec![3]).unwrap()).unwrap();
    let (entries, _) = drain(&mut journal.read_after(8.into()).unwrap());
    assert_eq!(listed(entries), [(9, Record::Message(vec![1, 2])), (10, Record::Message(vec![3]))]);
}

/// The type of `version_1_shapes/`, with each kind of shape that postcard can hold. The first record was written
/// before it had the variant `Cancel`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Order<Price, Id> {
    Place {
        #[serde(alias = "ticker")]
        symbol: String,
        limit: Option<Price>,
        fills: Vec<(u8, f64)>,
        flags: BTreeMap<char, bool>,
        venue: Venue,
    },
    Cancel(Id),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Venue {
    Lit,
    #[serde(other)]
    Other,
}

fn orders() -> [Order<i64, u32>; 2] {
    let place = Order::Place {
        symbol: "ABC".into(),
        limit: Some(-5),
        fills: vec![(1, 0.5)],
        flags: [('x', true)].into(),
        venue: Venue::Lit,
    };
    [place, Order::Cancel(7)]
}

#[test]
fn the_shapes_of_version_1_admit_their_type_and_refuse_others() {
    let folder = copy_of("version_1_shapes");
    let path = folder.path();
    assert!(journal::check(path, |_, _| {}).unwrap().damage.is_empty());
    assert_fails!(
        Reader::<Order<u64, u32>>::open(path, "orders/1", Postcard, Seq::ZERO),
        Error::OtherType { .. }
    );
    // Only the second shape has this variant.
    assert_fails!(
        Journal::<Order<i64, i32>>::open(path, "orders/1", Postcard),
        Error::OtherType { .. }
    );

    let builder = Journal::open(path, "orders/1", Postcard).unwrap();
    let engine = engine_after(builder.last());
    let (mut sender, input) = engine.channel();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    journal.wait_for(sender.send_stamped(Order::Cancel(8)).unwrap()).unwrap();
    let (entries, _) = drain(&mut journal.read_after(Seq::ZERO).unwrap());
    assert_eq!(messages_of(&entries), [&orders()[..], &[Order::Cancel(8)]].concat());
}

/// Each folder has a record of another schema, and no snapshot. No shape can cover both of its `Tagged`.
#[test]
fn a_journal_with_partial_shapes_or_none_opens_under_its_last_schema_and_learns_the_rest() {
    for released in ["version_1_partial_shapes", "version_1_aborting"] {
        let folder = copy_of(released);
        let stored = [(fill(7_u64), Tagged(1, 7)), (positions(7_u64), Tagged(0, -7))];
        let builder = Journal::open(&folder, "accounts/1", Postcard).unwrap();
        let engine = engine_after(builder.last());
        let (mut sender, input) = engine.channel();
        let journal = builder.input(input, |it| it).start(&engine).unwrap();
        let new = (positions(8), Tagged(1, 8));
        sender.send(new.clone()).unwrap();
        journal.close().unwrap();

        let (entries, end) = drain(&mut journal.read_after(1.into()).unwrap());
        assert_eq!((messages_of(&entries), end.is_ok()), ([&stored[..], &[new]].concat(), true));
        assert_fails!(
            Journal::<(Hidden<u64, i64>, Tagged)>::open(&folder, "accounts/1", Postcard),
            Error::OtherType { .. }
        );
    }
}
