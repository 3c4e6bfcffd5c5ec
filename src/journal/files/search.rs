//! Finds a place in a journal by its time or by a count of messages, and counts records.
//!
//! Numbers and times never fall, and each header of a segment or a block has both. So no search needs an index.

use std::path::Path;
use std::time::SystemTime;

use super::cursor::Cursor;
use super::folder::{Folder, segment_name};
use super::format::{BlockHeader, Head, Time};
use super::segment::Segment;
use super::watch::End;
use crate::Seq;
use crate::journal::entry::Record;
use crate::journal::error::{Error, Result};

/// An estimate of records takes up to so many samples. Each has so many records, or so many bytes of messages.
const SAMPLES: u64 = 4;
const SAMPLE_RECORDS: u64 = 2048;
const SAMPLE_BYTES: usize = 64 << 10;
/// A search from the end begins with a stretch of at least so many numbers, and doubles it.
const FIRST_STRETCH: u64 = 1024;

/// Returns the number of the last record that is earlier than `time`, or 0. The records from that time on follow it.
///
/// Pass the number to [`snapshot_at`](super::snapshot_at), or to a call that makes a reader. For a time beyond the last
/// record, it is the number of that record. The call takes no lock, so another process can make it.
///
/// # Blocking
///
/// Reads the headers of a few segments, and a small part of one segment. Looks for records behind an old head, as
/// [`Reader::try_recv`](super::super::Reader::try_recv) does.
///
/// # Errors
///
/// [`NoJournal`](Error::NoJournal), or [`Pruned`](Error::Pruned) if a record of that time or a later one is deleted.
/// Damage, if it may hide the place. An error of the disk.
pub fn seq_before(folder: impl AsRef<Path>, time: SystemTime) -> Result<Seq> {
    Folder::at(folder.as_ref())?.seq_before(time)
}

/// Returns the number after which the last `count` messages follow, of those with numbers up to `up_to`.
///
/// Ticks and gaps do not count. If the journal has fewer messages, the call returns the number at which it begins.
/// The call takes no lock, so another process can make it.
///
/// # Blocking
///
/// Reads these messages twice, and no segment in front of them. Looks for records behind an old head, as
/// [`Reader::try_recv`](super::super::Reader::try_recv) does.
///
/// # Errors
///
/// [`NoJournal`](Error::NoJournal), damage, or an error of the disk. [`Pruned`](Error::Pruned) if a segment is deleted
/// during the call.
pub fn seq_before_last(folder: impl AsRef<Path>, count: u64, up_to: Seq) -> Result<Seq> {
    Folder::at(folder.as_ref())?.seq_before_last(count, up_to)
}

/// A count of records, if all have the size of a sample, and if all have its distance between numbers.
struct Estimate {
    by_bytes: u64,
    by_seqs: u64,
}

impl Folder {
    /// See [`seq_before`].
    pub fn seq_before(&self, time: SystemTime) -> Result<Seq> {
        let time = Time::from(time);
        let names = self.list()?.segments;
        let first = *names.first().ok_or_else(|| self.no_journal())?;
        let last = names.last().copied();
        let Some(mut segment) = self.last_segment_before(names, time)? else {
            return if first == Seq::ZERO { Ok(first) } else { Err(Error::Pruned { first }) };
        };

        // Only the last segment can have a block that is not synced.
        let is_last = Some(segment.header.after) == last;
        let end = is_last.then(|| self.find_end(segment.header.id)).transpose()?;
        let limit = end.as_ref().map_or(u64::MAX, |end| end.head.limit_in(segment.header.after));

        let is_earlier = |block: &BlockHeader| block.time < time;
        segment.leap(limit, is_earlier)?;
        while segment.position.offset < limit
            && (segment.next_block(limit, Seq::ZERO)?.is_some()
                || segment.leap_over_damage(limit, is_earlier)?)
        {
            if segment.position.time >= time {
                return Ok(segment.before.last);
            }
        }

        let reached = segment.position.last;
        match end {
            Some(end) if reached >= end.head.last => end.damage.map_or(Ok(reached), Err),
            // The writer has begun that segment since the listing.
            _ if !segment.is_at_start() && Segment::open(self, reached, None)?.is_some() => {
                Ok(reached)
            }
            _ => Err(segment.loss(self)?),
        }
    }

    /// Returns the number of the last record, or 0.
    pub(in crate::journal) fn last_record(&self) -> Result<Seq> {
        self.seq_before(Time::from(u64::MAX).into())
    }

    /// Opens the last segment that follows a record before this time. Passes over segments without a good header.
    fn last_segment_before(&self, mut names: Vec<Seq>, time: Time) -> Result<Option<Segment>> {
        let (mut found, mut damage) = (None, None);
        while !names.is_empty() {
            let middle = names.len() / 2;
            match Segment::open(self, names[middle], None) {
                Ok(Some(segment)) if segment.header.time < time => {
                    names.drain(..=middle);
                    found = Some(segment);
                }
                Ok(Some(_)) => {
                    names.truncate(middle);
                    damage = None;
                }
                Ok(None) => _ = names.remove(middle),
                Err(error) if error.is_damage() => {
                    names.remove(middle);
                    damage = Some(error);
                }
                Err(error) => return Err(error),
            }
        }
        damage.filter(|_| found.is_none()).map_or(Ok(found), Err)
    }

    /// See [`seq_before_last`].
    pub fn seq_before_last(&self, mut count: u64, up_to: Seq) -> Result<Seq> {
        let names = self.list()?.segments;
        if names.is_empty() {
            return Err(self.no_journal());
        }
        let End { head, damage } = self.find_end(self.open_last_segment()?.header.id)?;
        damage.filter(|_| up_to > head.last).map_or(Ok(()), Err)?;

        let (mut end, mut stretch) = (up_to.min(head.last), count.max(FIRST_STRETCH));
        for &start in names.iter().rev() {
            while count > 0 && end > start {
                let after = Seq::new(end.get().saturating_sub(stretch)).max(start);
                let cursor = || Cursor::in_segment(self.clone(), start, after);
                let (found, _) = pass_messages(cursor()?, end, u64::MAX, &head)?;
                if found >= count {
                    return Ok(pass_messages(cursor()?, end, found - count, &head)?.1);
                }
                (count, end, stretch) = (count - found, after, stretch.saturating_mul(2));
            }
        }
        Ok(end)
    }

    /// Counts the records between two numbers. Also returns the time of the record behind them.
    pub(in crate::journal) fn count_records(
        &self,
        after: Seq,
        up_to: Seq,
        head: &Head,
    ) -> Result<(u64, Option<SystemTime>)> {
        let mut cursor = Cursor::open(self.clone(), None, after)?;
        let mut count = 0;
        loop {
            match cursor.skim(head)? {
                Some(entry) if entry.seq <= up_to => count += 1,
                next => return Ok((count, next.map(|it| it.time))),
            }
        }
    }

    /// Estimates the records from a number to a later head, by samples. Also returns the time of the first one.
    pub(in crate::journal) fn estimate_records(
        &self,
        after: Seq,
        head: &Head,
    ) -> Result<(u64, Option<SystemTime>)> {
        let names = self.list()?.segments;
        let mut front = Cursor::open(self.clone(), None, after)?;
        let time = front.skim(head)?.map(|first| first.time);

        // If the sizes and the numbers give about the same count, the further records are most likely like the first.
        let whole = self.estimate_stretch(front, head, head, &names)?;
        if whole.by_bytes.abs_diff(whole.by_seqs) <= whole.by_bytes / 4 {
            return Ok((1 + whole.by_bytes, time));
        }

        // From the last stretch to the first. Each begins behind a record, and ends with the first one of the next.
        let step = (head.last.get() - after.get()).div_ceil(SAMPLES);
        let (mut records, mut end) = (1, *head);
        for start in (0..SAMPLES).rev().map(|index| after.get().saturating_add(index * step)) {
            let mut cursor = Cursor::open(self.clone(), None, Seq::new(start))?;
            if cursor.skim(head)?.is_some() {
                let first = cursor.place();
                records += self.estimate_stretch(cursor, &end, head, &names)?.by_bytes;
                end = first;
            }
        }
        Ok((records, time))
    }

    /// Estimates the records from a cursor to `end`, by the first ones.
    fn estimate_stretch(
        &self,
        mut cursor: Cursor,
        end: &Head,
        head: &Head,
        names: &[Seq],
    ) -> Result<Estimate> {
        let (start, mut records, mut message_bytes) = (cursor.place(), 0, 0);
        while records < SAMPLE_RECORDS && message_bytes < SAMPLE_BYTES {
            if cursor.returned() >= end.last {
                return Ok(Estimate { by_bytes: records, by_seqs: records });
            }
            records += 1;
            if let Some(Record::Message(bytes)) = cursor.skim(head)?.map(|entry| entry.record) {
                message_bytes += bytes.len();
            }
        }

        let reached = cursor.place();
        let seqs_left = end.last.get() - reached.last.get();
        let extend = |sampled: u64, left: u64| {
            let rest = u128::from(left) * u128::from(records) / u128::from(sampled.max(1));
            records + rest.min(seqs_left.into()) as u64
        };
        let sampled_bytes = self.bytes_between(&start, &reached, names)?;
        Ok(Estimate {
            by_bytes: extend(sampled_bytes, self.bytes_between(&reached, end, names)?),
            by_seqs: extend(reached.last.get() - start.last.get(), seqs_left),
        })
    }

    fn bytes_between(&self, start: &Head, end: &Head, names: &[Seq]) -> Result<u64> {
        let mut bytes = end.offset;
        for &name in names.iter().filter(|name| (start.segment..end.segment).contains(name)) {
            bytes += self.open_file(&segment_name(name))?.map_or(Ok(0), |file| file.size())?;
        }
        Ok(bytes.saturating_sub(start.offset))
    }
}

/// Passes up to `max` messages up to a number. Returns their count, and the number in front of the next one.
fn pass_messages(mut cursor: Cursor, up_to: Seq, max: u64, head: &Head) -> Result<(u64, Seq)> {
    let (mut count, mut passed) = (0, cursor.returned());
    while passed < up_to
        && let Some(entry) = cursor.skim(head)?.filter(|it| it.seq <= up_to)
    {
        if matches!(entry.record, Record::Message(_)) {
            if count == max {
                break;
            }
            count += 1;
        }
        passed = entry.seq;
    }
    Ok((count, passed))
}
