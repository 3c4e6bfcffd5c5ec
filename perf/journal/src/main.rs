//! `cargo perf journal`: the journal beside other durable logs. The argument is how many rounds, 15 by default.
//!
//! The files are in `target`, or in the folder `PERF_DISK`. That has to be a real disk: in memory, a sync is free.
//! The contenders take turns, each with a new folder, and each round passes over all rows. Those of [`jetstream`] need
//! a server.

mod jetstream;
mod logs;
#[path = "../../../tests/support/nats.rs"]
mod nats;
mod peers;
#[path = "../../../tests/support/ports.rs"]
mod ports;

use std::error::Error;
use std::fs::{self, File};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::time::Duration;

use gauge::{Better, Measure, Sample, Tally};
use mainspring::Sender;

use logs::{Log, Ours, OursTyped, Payload, index_of, start, stream_through};
use peers::{Bare, Okaywal, RaftEngine};

type Result<T = ()> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const LOCK: &str = include_str!("../../Cargo.lock");

const METHOD: &str = "Each contender syncs each batch to the same disk. Our messages are arrays, unless a row names \
    another type; the struct has six fields, and stands beside 64 bytes. In a stream, ours is timed from `send` to a \
    reader's `recv`, with the default capacity; a peer writes 1,024 records at a time, and reads nothing. A bare \
    log's file is filled with zeros before. One record is timed from `send_stamped` until `wait_for` returns, as a \
    median of 300. Reading opens the log for writing, and reads 16 or 32 MiB from the page cache; a peer has an entry \
    for each record. JetStream is three servers on loopback, which share the cores and the disk, and sync always. Its \
    records have 64 bytes; as separate messages, 1,024 are in flight. A mirror fills an empty folder, and the bare \
    consumer stores nothing.";

/// The bytes of the records of one stream. They fit into the first file of each log.
const STREAM_BYTES: usize = 32 << 20;
const SINGLE_RECORDS: usize = 300;

type Peers = &'static [(&'static str, &'static dyn Log)];

const STREAMS: Peers = &[("write and fdatasync", &Bare), ("raft-engine", &RaftEngine)];
const BARE: Peers = &[STREAMS[0]];
const SINGLES: Peers = &[("okaywal", &Okaywal)];
const READS: Peers = &[("okaywal", &Okaywal), ("raft-engine", &RaftEngine)];

const SMALL: &dyn Log = &Ours::<[u8; 64]>(PhantomData);
const LARGE: &dyn Log = &Ours::<[u8; 1024]>(PhantomData);
const VECTORS: &dyn Log = &Ours::<Vec<u8>>(PhantomData);

/// The journal, whose sender waits for the sequence number of each message, as a gateway does.
struct OursStamped;

impl Log for OursStamped {
    fn stream(&self, folder: &Path, size: usize, count: usize) -> Result<Duration> {
        let send = move |tx: &mut Sender<[u8; 64]>, index| {
            tx.send_stamped(Payload::new(index, size)).is_ok()
        };
        stream_through(start(folder, <[u8; 64]>::codec())?, count, send, |it| index_of(it))
    }
}

#[derive(Clone, Copy)]
enum Kind {
    Stream,
    Single,
    Read,
}

struct Trial {
    what: &'static str,
    kind: Kind,
    /// The bytes of a record.
    size: usize,
    ours: &'static dyn Log,
    peers: Peers,
}

const TRIALS: &[Trial] = &[
    Trial::new("stream of 64 bytes, records/s", Kind::Stream, 64, SMALL, STREAMS),
    Trial::new("stream of 64 bytes by `send_stamped`", Kind::Stream, 64, &OursStamped, BARE),
    Trial::new("stream of 1 KiB, records/s", Kind::Stream, 1024, LARGE, STREAMS),
    Trial::new("stream of a `Vec` of 64 bytes in `Raw`", Kind::Stream, 64, VECTORS, BARE),
    Trial::new("stream of a struct in `Postcard`", Kind::Stream, 64, &OursTyped, BARE),
    Trial::new("one record of 64 bytes, µs", Kind::Single, 64, SMALL, SINGLES),
    Trial::new("one record of 1 KiB, µs", Kind::Single, 1024, LARGE, SINGLES),
    Trial::new("open and read 64 bytes, records/s", Kind::Read, 64, SMALL, READS),
    Trial::new("open and read 1 KiB, records/s", Kind::Read, 1024, LARGE, READS),
];

impl Trial {
    const fn new(
        what: &'static str,
        kind: Kind,
        size: usize,
        ours: &'static dyn Log,
        peers: Peers,
    ) -> Self {
        Self { what, kind, size, ours, peers }
    }

    fn row(&self) -> Row<'_> {
        let better = if matches!(self.kind, Kind::Single) { Better::Less } else { Better::More };
        let row = Row::new(self.what, better, |folder| self.run(self.ours, folder));
        self.peers
            .iter()
            .fold(row, |row, (name, log)| row.beside(name, |folder| self.run(*log, folder)))
    }

    fn run(&self, log: &dyn Log, folder: &Path) -> Result<f64> {
        let count = STREAM_BYTES / self.size.max(128);
        let rate = |time| rate(count, time);
        match self.kind {
            Kind::Stream => log.stream(folder, self.size, count).map(rate),
            Kind::Single => log.one_by_one(folder, self.size, SINGLE_RECORDS).map(median_micros),
            Kind::Read => {
                log.stream(folder, self.size, count)?;
                log.read(folder, count).map(rate)
            }
        }
    }
}

fn rate(count: usize, time: Duration) -> f64 {
    count as f64 / time.as_secs_f64()
}

fn median_micros(times: Vec<Duration>) -> f64 {
    gauge::median(times.into_iter().map(|time| time.as_secs_f64() * 1e6))
}

/// One run in an empty folder.
type Run<'a> = Box<dyn Fn(&Path) -> Result<f64> + 'a>;

/// A measure with its contenders.
struct Row<'a> {
    measure: Measure<'static>,
    contenders: Vec<(&'static str, Run<'a>)>,
}

impl<'a> Row<'a> {
    fn new(what: &'static str, better: Better, ours: impl Fn(&Path) -> Result<f64> + 'a) -> Self {
        Self { measure: Measure { what, better }, contenders: Vec::new() }
            .beside("mainspring", ours)
    }

    fn beside(mut self, name: &'static str, run: impl Fn(&Path) -> Result<f64> + 'a) -> Self {
        self.contenders.push((name, Box::new(run)));
        self
    }
}

fn main() -> Result {
    let rounds = match std::env::args().nth(1).map(|it| it.parse()) {
        None => 15,
        Some(Ok(rounds @ 1..=1000)) => rounds,
        _ => return Err("usage: journal [ROUNDS]".into()),
    };
    let disk = std::env::var_os("PERF_DISK").map_or_else(|| "target".into(), PathBuf::from);
    fs::create_dir_all(&disk)?;

    let servers = nats::program().map(|_| jetstream::Servers::start(&disk)).transpose()?;
    let mut rows = Vec::from_iter(TRIALS.iter().map(Trial::row));
    match &servers {
        Some(servers) => rows.extend(servers.rows()?),
        None => eprintln!("SKIPPED: the rows of JetStream ({})", nats::LACK),
    }

    let mut tally = Tally::new("journal", METHOD.into())?;
    for peer in ["okaywal", "raft-engine"] {
        tally.version(peer, gauge::locked_version(LOCK, peer));
    }
    if let Some(servers) = &servers {
        tally.version("nats-server", Some(servers.version()?));
    }
    while let Some(round) = tally.next_round(rounds) {
        for Row { measure, contenders } in &rows {
            for index in gauge::in_turn(round, contenders.len()) {
                let (name, run) = &contenders[index];
                let folder = tempfile::tempdir_in(&disk)?;
                // A run waits for the disk, and the cores move meanwhile. So every round counts.
                tally.add(*measure, name, Sample { value: run(folder.path())?, line_ns: None });

                // The next contender must not pay for the deletion.
                folder.close()?;
                File::open(&disk)?.sync_all()?;
            }
        }
    }
    Ok(tally.finish(&mut std::io::stdout())?)
}
