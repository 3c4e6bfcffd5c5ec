//! The files of each released version of the format keep opening.
//!
//! `version_1/` was written by the first release with a journal. Its writer was killed, so the last segment has zeros
//! ahead. Never write these files again.

use std::fs;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use mainspring::Seq;
use mainspring::journal::{self, Entry, Journal, Json, Postcard, Reader, Record};

use crate::support::{drain, engine_after};

fn listed<T>(entries: Vec<Entry<T>>) -> Vec<(u64, Record<T>)> {
    entries.into_iter().map(|entry| (entry.seq.get(), entry.record)).collect()
}

#[test]
fn a_journal_of_version_1_is_read_checked_and_continued() {
    let folder = tempfile::tempdir().unwrap();
    let (from, path) =
        (Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/journal/version_1"), folder.path());
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), path.join(file.file_name())).unwrap();
    }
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
