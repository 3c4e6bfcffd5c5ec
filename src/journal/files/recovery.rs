//! Opens a journal for writing, after a close or a crash.
//!
//! 1. Lock. Check the header of each segment, and scan only the last segment.
//! 2. Stop at its first bad block. That is *damage* if anything shows that the block was synced: the head or a snapshot
//!    lies beyond it, or a later block follows. Then change nothing.
//! 3. Otherwise it is a *torn tail*. Cut it.
//! 4. Unless the head covers the last good block, write that again, and sync it. After a failed sync, it may exist only
//!    in the page cache, marked as clean. Sync the names, which may be unsynced too. Then write the head.

use std::hash::{BuildHasher, RandomState};
use std::io;

use super::appender::{Appender, create_segment};
use super::folder::{Folder, Listing, Lock, segment_name};
use super::format::{Head, Id, SegmentHeader, Time};
use super::segment::{Position, Rest, Segment};
use crate::Seq;
use crate::base::log;
use crate::journal::entry::Schema;
use crate::journal::error::{Error, Result};

/// A journal that is ready for its next block.
pub(in crate::journal) struct Recovered {
    pub(in crate::journal) lock: Lock,
    pub(in crate::journal) appender: Appender,
    /// The schema of the last record. A start that has recorded nothing does not count.
    pub(in crate::journal) schema: Schema,
    pub(in crate::journal) newest_snapshot: Option<Seq>,
}

impl Folder {
    /// Opens the journal for writing. If there is none, creates one with this schema.
    pub(in crate::journal) fn recover(&self, schema: &Schema) -> Result<Recovered> {
        self.make()?;
        let lock = self.lock()?;
        let listing = self.list()?;
        let (appender, schema) = if listing.is_empty() {
            (self.create_journal(schema)?, schema.clone())
        } else {
            self.reopen(&listing)?
        };
        listing.temporary.iter().try_for_each(|name| self.remove(name))?;
        Ok(Recovered { lock, appender, schema, newest_snapshot: listing.snapshots.last().copied() })
    }

    fn create_journal(&self, schema: &Schema) -> Result<Appender> {
        self.sync_parents()?;
        // The keys of the standard library's hasher are random numbers from the system.
        let id = Id(RandomState::new().hash_one(()));
        let header =
            SegmentHeader { id, after: Seq::ZERO, time: Time::default(), schema: schema.clone() };
        let (file, end) = (create_segment(self, &header)?, Position::first_of(&header));
        Appender::new(self.clone(), header, file, end)
    }

    /// Also returns the schema of the last record.
    fn reopen(&self, listing: &Listing) -> Result<(Appender, Schema)> {
        let (mut before, mut last) = (None::<SegmentHeader>, None::<Segment>);
        for &after in &listing.segments {
            before = last.map(|segment| segment.header);
            let segment = Segment::open(self, after, before.as_ref().map(|header| header.id))?;
            last = Some(segment.ok_or_else(|| self.missing(after))?);
        }
        let mut segment = last.ok_or_else(|| self.missing(Seq::ZERO))?;
        while segment.next_block(u64::MAX, Seq::ZERO)?.is_some() {}

        // An unreadable head proves nothing.
        let head = self.open_head(segment.header.id)?.map_or(Ok(None), |file| file.read_once())?;
        let rest = self.judge_end(&mut segment, head, listing)?;
        if rest.written > 0 {
            log!(WARN, file = segment.file().path.display(), bytes = rest.written; "a torn tail is cut");
        }
        if head.is_none_or(|head| head.last < segment.position.last) {
            self.write_last_block_again(&segment)?;
        }
        let before = before.filter(|_| segment.position.last == segment.header.after);
        let schema = before.as_ref().unwrap_or(&segment.header).schema.clone();
        Ok((self.resume(segment)?, schema))
    }

    /// Returns what follows the last good block of the last segment, unless that is damage.
    pub(super) fn judge_end(
        &self,
        segment: &mut Segment,
        head: Option<Head>,
        listing: &Listing,
    ) -> Result<Rest> {
        let last = segment.position.last;
        if head.is_some_and(|head| head.segment > segment.header.after) {
            return Err(segment.loss(self)?);
        }
        let synced = head.map(|head| head.last).max(listing.snapshots.last().copied());
        let rest = segment.read_rest()?;
        if synced > Some(last) || rest.has_later_block { Err(segment.damaged()) } else { Ok(rest) }
    }

    pub(super) fn write_last_block_again(&self, segment: &Segment) -> Result {
        let file = self.open_to_write(&segment_name(segment.header.after))?;
        let start = segment.before.offset;
        let mut block = vec![0; (segment.position.offset - start) as usize];
        file.read(start, &mut block)?;
        if !segment.is_last_block(&block) {
            // The cache has dropped pages that never reached the disk. The next attempt finds a torn tail.
            let changed = io::Error::other("its last block has changed meanwhile");
            return Err(Error::of_call("recover", file.path, changed));
        }
        file.write(start, &block)?;
        file.sync()
    }

    /// Makes the position of a segment the durable end of the journal. Its blocks are synced.
    pub(super) fn resume(&self, segment: Segment) -> Result<Appender> {
        let file = self.open_to_write(&segment_name(segment.header.after))?;
        if file.size()? > segment.position.offset {
            file.truncate(segment.position.offset)?;
        }
        // An earlier writer may have cut the file, too.
        file.sync()?;
        self.sync_names()?;
        Appender::new(self.clone(), segment.header, file, segment.position)
    }
}
