//! Journals in the working directory. Most runs are those of `cargo perf journal`, which check each record.

use std::marker::PhantomData;
use std::path::Path;
use std::time::Duration;

use mainspring::Engine;
use mainspring::journal::{Journal, Postcard};

use crate::load::{SHORT, flood, reader};
use crate::logs::{Log, Ours, OursTyped};

const RECORDS: usize = 1 << 18;
const RECORD_BYTES: usize = 64;
const PLAIN: Ours<[u8; RECORD_BYTES]> = Ours(PhantomData);

fn folder() -> &'static Path {
    Path::new("journal")
}

fn ns_each(time: Duration) -> f64 {
    time.as_nanos() as f64 / RECORDS as f64
}

pub(crate) fn stream() -> f64 {
    ns_each(PLAIN.stream(folder(), RECORD_BYTES, RECORDS).unwrap())
}

pub(crate) fn typed_stream() -> f64 {
    ns_each(OursTyped.stream(folder(), RECORD_BYTES, RECORDS).unwrap())
}

/// Opens a journal, and reads all of it.
pub(crate) fn replay() -> f64 {
    stream();
    ns_each(PLAIN.read(folder(), RECORDS).unwrap())
}

/// The median time until one record is on the disk.
pub(crate) fn single_record() -> f64 {
    let times = PLAIN.one_by_one(folder(), RECORD_BYTES, 100).unwrap();
    gauge::median(times.iter().map(|time| time.as_nanos() as f64))
}

/// A stream of broadcasts to one member. A journal records them by a second member, which skips.
pub(crate) fn skipping_input() -> f64 {
    let engine = Engine::new();
    let group = engine.group::<u64>();
    let journal = Journal::open(folder(), "records", Postcard).unwrap();
    let journal = journal.input(group.subscribe_skipping(), |it| it).start(&engine).unwrap();
    let member = group.subscribe();
    let mut sender = group.broadcaster();
    drop(group);

    let cost = flood(SHORT, [move |number| sender.send(number).unwrap()], [reader(member)], 1);
    journal.close().unwrap();
    cost
}
