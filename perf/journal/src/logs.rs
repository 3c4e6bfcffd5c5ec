//! The contenders. Each record begins with its index, and each reader checks the indices.

use std::fs::{self, File};
use std::io::{self, Write};
use std::marker::PhantomData;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use mainspring::journal::{Codec, Journal, Postcard, Raw, Reader, Record};
use mainspring::{Engine, Sender, Seq};
use okaywal::{Configuration, EntryId, LogManager, SegmentReader, WriteAheadLog};
use protobuf::well_known_types::BytesValue;
use raft_engine::{LogBatch, MessageExt, ReadableSize};
use serde::{Deserialize, Serialize};

use crate::Result;

/// The records that a peer writes with one sync. It is the default capacity of a lane.
const BATCH: usize = 1024;
/// The bytes of a record behind its index.
const FILLER: u8 = 0x5a;

/// A durable log. Each call gets an empty folder, except `read`.
pub(crate) trait Log {
    /// Stores `count` records as fast as it can. Returns the time without the set-up.
    fn stream(&self, folder: &Path, size: usize, count: usize) -> Result<Duration>;

    /// Stores each record by itself. Returns the time of each.
    fn one_by_one(&self, _folder: &Path, _size: usize, _count: usize) -> Result<Vec<Duration>> {
        Err("this contender stores no single records".into())
    }

    /// Opens what `stream` has stored, and reads it. Returns the time of both.
    fn read(&self, _folder: &Path, _count: usize) -> Result<Duration> {
        Err("this contender does not read".into())
    }
}

fn record(index: usize, size: usize) -> Vec<u8> {
    let mut record = vec![FILLER; size];
    set_index(&mut record, index);
    record
}

fn set_index(record: &mut [u8], index: usize) {
    record[..8].copy_from_slice(&(index as u64).to_le_bytes());
}

fn index_of(record: &[u8]) -> usize {
    record.first_chunk().map_or(usize::MAX, |bytes| u64::from_le_bytes(*bytes) as usize)
}

fn check(expected: usize, found: usize) -> Result {
    if expected == found { Ok(()) } else { Err(format!("{found} in place of {expected}").into()) }
}

fn timed(work: impl FnOnce() -> Result) -> Result<Duration> {
    let began = Instant::now();
    work().map(|()| began.elapsed())
}

fn start<T: Send + 'static>(
    folder: &Path,
    codec: impl Codec<T>,
) -> Result<(Journal<T>, Sender<T>)> {
    let builder = Journal::open(folder, "records", codec)?;
    let engine = Engine::builder().start_after(builder.last()).build()?;
    let (sender, input) = engine.channel();
    Ok((builder.input(input, |it| it).start(&engine)?, sender))
}

fn read_all<T: 'static>(
    reader: &mut Reader<T>,
    count: usize,
    index: impl Fn(&T) -> usize,
) -> Result {
    (0..count).try_for_each(|expected| match reader.recv()?.map(|entry| entry.record) {
        Some(Record::Message(message)) => check(expected, index(&message)),
        _ => Err("a record is missing".into()),
    })
}

fn stream_through<T: Send + 'static>(
    (journal, mut sender): (Journal<T>, Sender<T>),
    count: usize,
    make: impl Fn(usize) -> T + Send + 'static,
    index: impl Fn(&T) -> usize,
) -> Result<Duration> {
    let mut reader = journal.read_after(Seq::ZERO)?;
    let time = timed(|| {
        thread::spawn(move || (0..count).try_for_each(|index| sender.send(make(index))));
        read_all(&mut reader, count, index)
    })?;
    journal.close()?;
    Ok(time)
}

/// A message of so many bytes, and its codec.
pub(crate) trait Payload: AsRef<[u8]> + Send + Sized + 'static {
    fn new(index: usize, size: usize) -> Self;
    fn codec() -> impl Codec<Self>;
}

impl Payload for Vec<u8> {
    fn new(index: usize, size: usize) -> Self {
        record(index, size)
    }

    fn codec() -> impl Codec<Self> {
        Raw
    }
}

impl<const N: usize> Payload for [u8; N] {
    fn new(index: usize, _size: usize) -> Self {
        let mut record = [FILLER; N];
        set_index(&mut record, index);
        record
    }

    fn codec() -> impl Codec<Self> {
        Array
    }
}

struct Array;

impl<const N: usize> Codec<[u8; N]> for Array {
    fn name(&self) -> &str {
        "array"
    }

    fn encode(&self, message: &[u8; N], out: &mut Vec<u8>) -> Result {
        out.extend_from_slice(message);
        Ok(())
    }

    fn decode(&self, bytes: &[u8]) -> Result<[u8; N]> {
        Ok(bytes.try_into()?)
    }
}

/// The journal, with messages of the type `P`.
pub(crate) struct Ours<P>(pub(crate) PhantomData<P>);

impl<P: Payload> Log for Ours<P> {
    fn stream(&self, folder: &Path, size: usize, count: usize) -> Result<Duration> {
        let make = move |index| P::new(index, size);
        stream_through(start(folder, P::codec())?, count, make, |it| index_of(it.as_ref()))
    }

    fn one_by_one(&self, folder: &Path, size: usize, count: usize) -> Result<Vec<Duration>> {
        let (journal, mut sender) = start(folder, P::codec())?;
        let mut store = |index| {
            let seq = sender.send_stamped(P::new(index, size)).map_err(|it| it.to_string())?;
            Ok(journal.wait_for(seq).map(drop)?)
        };
        (0..count).map(|index| timed(|| store(index))).collect()
    }

    fn read(&self, folder: &Path, count: usize) -> Result<Duration> {
        let began = Instant::now();
        let (journal, _sender) = start(folder, P::codec())?;
        read_all(&mut journal.read_after(Seq::ZERO)?, count, |it| index_of(it.as_ref()))?;
        Ok(began.elapsed())
    }
}

/// The journal with a codec that reads each message back before it stores it.
pub(crate) struct OursTyped;

#[derive(Clone, Serialize, Deserialize)]
struct Order {
    id: usize,
    account: u32,
    symbol: [u8; 4],
    is_buy: bool,
    price: u64,
    size: u32,
}

impl Log for OursTyped {
    fn stream(&self, folder: &Path, _size: usize, count: usize) -> Result<Duration> {
        let order =
            |id| Order { id, account: 7, symbol: *b"ABCD", is_buy: true, price: 1250, size: 10 };
        stream_through(start(folder, Postcard)?, count, order, |order| order.id)
    }
}

/// A loop of `write` and `fdatasync`, without frames or sums.
pub(crate) struct Bare;

impl Log for Bare {
    fn stream(&self, folder: &Path, size: usize, count: usize) -> Result<Duration> {
        let mut file = File::create(folder.join("log"))?;
        File::open(folder)?.sync_all()?;
        let mut batch = record(0, size).repeat(BATCH);
        timed(|| {
            for first in (0..count).step_by(BATCH) {
                batch.chunks_mut(size).zip(first..).for_each(|(it, index)| set_index(it, index));
                file.write_all(&batch)?;
                file.sync_data()?;
            }
            Ok(())
        })
    }
}

/// One of its entries is a batch, with a chunk for each record.
pub(crate) struct Okaywal;

/// Counts the records that okaywal recovers.
#[derive(Debug, Default)]
struct Recovery(Arc<AtomicUsize>);

impl LogManager for Recovery {
    fn recover(&mut self, entry: &mut okaywal::Entry<'_>) -> io::Result<()> {
        let chunks = entry.read_all_chunks()?.unwrap_or_default();
        // Relaxed: only the thread that opens the log counts.
        let first = self.0.fetch_add(chunks.len(), Relaxed);
        let mut records = (first..).zip(&chunks);
        records.try_for_each(|(index, it)| check(index, index_of(it))).map_err(io::Error::other)
    }

    fn checkpoint_to(
        &mut self,
        _: EntryId,
        _: &mut SegmentReader,
        _: &WriteAheadLog,
    ) -> io::Result<()> {
        Ok(())
    }
}

impl Okaywal {
    fn open(folder: &Path, recovery: Recovery) -> Result<WriteAheadLog> {
        let sizes =
            Configuration::default_for(folder).preallocate_bytes(64 << 20).buffer_bytes(2 << 20);
        Ok(sizes.checkpoint_after_bytes(u64::MAX).open(recovery)?)
    }

    /// Stores the records, so many with each commit. Returns the time of each commit.
    fn store(folder: &Path, size: usize, count: usize, batch: usize) -> Result<Vec<Duration>> {
        let log = Self::open(folder, Recovery::default())?;
        // Otherwise the first commit would sync the zeros of the new file.
        fs::read_dir(folder)?.try_for_each(|file| File::open(file?.path())?.sync_all())?;
        let mut record = record(0, size);
        let mut commit = |first| {
            let mut entry = log.begin_entry()?;
            for index in first..first + batch {
                set_index(&mut record, index);
                entry.write_chunk(&record)?;
            }
            Ok(entry.commit().map(drop)?)
        };
        let times = (0..count).step_by(batch).map(|first| timed(|| commit(first))).collect();
        log.shutdown()?;
        times
    }
}

impl Log for Okaywal {
    fn stream(&self, folder: &Path, size: usize, count: usize) -> Result<Duration> {
        Ok(Self::store(folder, size, count, BATCH)?.iter().sum())
    }

    fn one_by_one(&self, folder: &Path, size: usize, count: usize) -> Result<Vec<Duration>> {
        Self::store(folder, size, count, 1)
    }

    fn read(&self, folder: &Path, count: usize) -> Result<Duration> {
        let (recovered, began) = (Arc::<AtomicUsize>::default(), Instant::now());
        let log = Self::open(folder, Recovery(recovered.clone()))?;
        let time = began.elapsed();
        log.shutdown()?;
        check(count, recovered.load(Relaxed)).map(|()| time)
    }
}

/// Without compression, which the others lack.
pub(crate) struct RaftEngine;

/// The Raft group of all entries.
const GROUP: u64 = 1;

impl MessageExt for RaftEngine {
    type Entry = BytesValue;

    fn index(entry: &BytesValue) -> u64 {
        index_of(&entry.value) as u64 + 1
    }
}

impl RaftEngine {
    fn open(folder: &Path) -> Result<raft_engine::Engine> {
        Ok(raft_engine::Engine::open(raft_engine::Config {
            dir: folder.to_str().ok_or("raft-engine needs a path in UTF-8")?.into(),
            batch_compression_threshold: ReadableSize(0),
            ..raft_engine::Config::default()
        })?)
    }
}

impl Log for RaftEngine {
    fn stream(&self, folder: &Path, size: usize, count: usize) -> Result<Duration> {
        let (engine, mut batch) = (Self::open(folder)?, LogBatch::default());
        let mut entries = vec![BytesValue { value: record(0, size), ..BytesValue::new() }; BATCH];
        timed(|| {
            for first in (0..count).step_by(BATCH) {
                entries
                    .iter_mut()
                    .zip(first..)
                    .for_each(|(it, index)| set_index(&mut it.value, index));
                batch.add_entries::<Self>(GROUP, &entries)?;
                engine.write(&mut batch, true)?;
            }
            Ok(())
        })
    }

    fn read(&self, folder: &Path, count: usize) -> Result<Duration> {
        let began = Instant::now();
        let (engine, mut entries) = (Self::open(folder)?, Vec::new());
        for first in (0..count).step_by(BATCH) {
            let start = first as u64 + 1;
            engine.fetch_entries_to::<Self>(
                GROUP,
                start,
                start + BATCH as u64,
                None,
                &mut entries,
            )?;
            check(BATCH, entries.len())?;
            (first..)
                .zip(entries.drain(..))
                .try_for_each(|(index, it)| check(index, index_of(&it.value)))?;
        }
        Ok(began.elapsed())
    }
}
