//! The other durable logs.

use std::fs::{self, File};
use std::io::{self, Seek, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use okaywal::{Configuration, EntryId, LogManager, SegmentReader, WriteAheadLog};
use protobuf::well_known_types::BytesValue;
use raft_engine::{LogBatch, MessageExt, ReadableSize};

use crate::Result;
use crate::logs::{Log, check, index_of, record, set_index, timed};

/// The records that a peer writes with one sync. It is the default capacity of a lane.
pub(crate) const BATCH: usize = 1024;

/// Creates a bare log, and fills so many bytes with zeros. A sync takes longer in a file that grows.
pub(crate) fn zeroed_log(folder: &Path, bytes: usize) -> Result<File> {
    const PAGE: [u8; 4096] = [0; _];

    let mut file = File::create(folder.join("log"))?;
    (0..bytes.div_ceil(PAGE.len())).try_for_each(|_| file.write_all(&PAGE))?;
    file.sync_all()?;
    File::open(folder)?.sync_all()?;
    file.rewind()?;
    Ok(file)
}

/// A loop of `write` and `fdatasync`, without frames or sums.
pub(crate) struct Bare;

impl Log for Bare {
    fn stream(&self, folder: &Path, size: usize, count: usize) -> Result<Duration> {
        let mut file = zeroed_log(folder, size * count)?;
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
