//! The service that `faults` runs as real processes. Each process is this test program again, with a *life* of its own.
//!
//! Its state is the list of all orders, so a snapshot has each record that it covers. It reports on standard output,
//! and closes when its input ends.

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use mainspring::Seq;
use mainspring::journal::{self, Entry, Error, Mirror, Raw, Reader, Record, Stream};
use serde::{Deserialize, Serialize};

use crate::support::{SCHEMA, engine_after};

pub(super) const SNAPSHOT_EVERY: u64 = 20;
const LEASE: Duration = Duration::from_secs(3);
/// The time between two orders. It awaits nothing: it limits the load, so that the servers get the cores.
const PACE: Duration = Duration::from_millis(30);
/// Some orders and snapshots have so many further bytes, and so need two pieces.
const LARGE: usize = 600 << 10;

/// The sequence number of an order, the life of its writer, and its number within that life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Order {
    pub(super) seq: u64,
    pub(super) life: u64,
    pub(super) count: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Event {
    StandsBy,
    /// With the last number at the claim.
    Claimed(u64),
    Confirmed(Order),
    Read(Order),
    /// With its error, unless that is one of those after which a service just starts again.
    Ended(Option<String>),
}

fn report(event: &Event) {
    // One write, past the capture of the test harness.
    io::stdout()
        .write_all(format!("\n{}\n", serde_json::to_string(event).unwrap()).as_bytes())
        .unwrap();
}

/// Encodes a value, and makes each tenth one large.
fn encode(value: &impl Serialize, count: u64) -> Vec<u8> {
    let filler = vec![1; if count % 10 == 9 { LARGE } else { 0 }];
    [postcard::to_vec(value).unwrap(), filler].concat()
}

pub(super) fn order_in(entry: Entry<Vec<u8>>) -> Order {
    let Record::Message(bytes) = entry.record else { panic!("{entry:?} is no order") };
    let (life, count) = postcard::from_bytes(&bytes).unwrap();
    Order { seq: entry.seq.get(), life, count }
}

pub(super) fn load(folder: &Path) -> Result<(Seq, Vec<Order>), Error> {
    let snapshot = journal::latest_snapshot(folder)?;
    Ok(snapshot.map(|(seq, it)| (seq, postcard::from_bytes(&it).unwrap())).unwrap_or_default())
}

/// Returns false at the reader's end.
fn apply_next(reader: &mut Reader<Vec<u8>>, book: &mut Vec<Order>) -> Result<bool, Error> {
    let order = reader.recv()?.map(order_in);
    order.iter().for_each(|order| report(&Event::Read(*order)));
    book.extend(order);
    Ok(order.is_some())
}

pub(super) fn run(life: u64, url: &str, folder: &Path) {
    let error = serve(life, url, folder)
        .err()
        .filter(|it| !matches!(it, Error::Fenced | Error::Pruned { .. } | Error::InUse { .. }));
    report(&Event::Ended(error.map(|it| it.to_string())));
}

fn serve(life: u64, url: &str, folder: &Path) -> Result<(), Error> {
    let mirror = Mirror::open(folder, &Stream::at(url)?.lease(LEASE))?;
    let (mut saved, mut book) = load(folder)?;
    let mut reader = mirror.read_after(SCHEMA, Raw, saved)?;
    mirror.stand_by(&life.to_string());
    report(&Event::StandsBy);
    while apply_next(&mut reader, &mut book)? {}

    let builder = mirror.into_journal(SCHEMA, Raw)?.segment_bytes(400);
    report(&Event::Claimed(builder.last().get()));
    let engine = engine_after(builder.last());
    let (mut sender, input) = engine.channel();
    let journal = Arc::new(builder.input(input, |it| it).start(&engine)?);
    let (closing, confirming) = (journal.clone(), journal.clone());
    thread::spawn(move || {
        io::copy(&mut io::stdin(), &mut io::sink()).ok();
        closing.close()
    });
    thread::spawn(move || {
        for count in 0_u64.. {
            let Ok(seq) = sender.send_stamped(encode(&(life, count), count)) else { return };
            let Ok(_) = confirming.wait_for(seq) else { return };
            report(&Event::Confirmed(Order { seq: seq.get(), life, count }));
            thread::sleep(PACE);
        }
    });

    let mut reader = journal.read_after(reader.position())?;
    while apply_next(&mut reader, &mut book)? {
        let seq = reader.position();
        if seq.get() >= saved.get() + SNAPSHOT_EVERY {
            journal.save(seq, &encode(&book, seq.get() / SNAPSHOT_EVERY))?;
            journal.prune(std::mem::replace(&mut saved, seq))?;
        }
    }
    journal.close().map(drop)
}
