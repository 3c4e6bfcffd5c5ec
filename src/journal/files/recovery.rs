//! Opens a journal for writing, after a close or a crash.
//!
//! 1. Lock. Check that each segment goes on where the one before it ends, and scan only the last segment. Pass over
//!    damage that the newest snapshot covers. Sync all files, which a restore may have left in the page cache.
//! 2. Stop at its first bad block. That is *damage* if anything shows that the block was synced: the head or a snapshot
//!    lies beyond it, or a later block follows. Then change nothing.
//! 3. Otherwise it is a *torn tail*. Cut it.
//! 4. Unless the head covers the last good block, write that again, and sync it. After a failed sync, it may exist only
//!    in the page cache, marked as clean. Sync the names, which may be unsynced too. Then write the head.
//!
//! In the copy of a stream, all blocks beyond the head can be unsynced. So a later block proves nothing there, and step
//! 4 writes all of them again.

use std::hash::{BuildHasher, RandomState};
use std::io;

use super::appender::{Appender, create_segment};
use super::folder::{File, Folder, Listing, Lock, segment_name, shape_name, snapshot_name};
use super::format::{Head, Id, SegmentHeader, Time};
use super::framed::Framed;
use super::message_type::MessageType;
use super::segment::{Position, Rest, Segment};
use super::shapes::Shape;
use super::trial::Trial;
use crate::Seq;
use crate::base::log;
use crate::codec::named::Codec;
use crate::journal::entry::Schema;
use crate::journal::error::{Error, Result, damage_apart};

/// Returns a number that no other process draws. The keys of the standard library's hasher come from the system.
pub(in crate::journal) fn random() -> u64 {
    RandomState::new().hash_one(())
}

/// A journal that is ready for its next block.
pub(in crate::journal) struct Recovered {
    /// It is dropped before the lock, since its upstream writes to the folder.
    pub(in crate::journal) appender: Appender,
    pub(in crate::journal) lock: Lock,
    /// The schema of the last record. A start that has recorded nothing does not count.
    pub(in crate::journal) schema: Schema,
    listing: Listing,
}

impl Recovered {
    pub(in crate::journal) fn newest_snapshot(&self) -> Option<Seq> {
        self.listing.snapshots.last().copied()
    }

    /// Fails if a type would misread a record. Otherwise returns why it cannot read one behind the newest snapshot.
    pub(in crate::journal) fn try_type<T: 'static>(
        &self,
        folder: &Folder,
        messages: &mut MessageType,
        codec: &dyn Codec<T>,
    ) -> Result<Option<Error>> {
        let (id, head) = (self.appender.id(), self.appender.head());
        Trial { folder, id, listing: &self.listing, head, messages, codec }.run()
    }

    /// Makes this process the writer, and stores a snapshot.
    pub(in crate::journal) fn save(&mut self, folder: &Folder, seq: Seq, state: &[u8]) -> Result {
        self.appender.claim()?;
        folder.save(self.appender.id(), seq, state, self.appender.upstream.as_deref())?;
        self.listing.snapshots.push(seq);
        self.listing.snapshots.sort();
        Ok(())
    }

    /// Makes this process the writer, for records of the type that was [tried](Self::try_type).
    pub(in crate::journal) fn begin(
        &mut self,
        folder: &Folder,
        messages: &mut MessageType,
    ) -> Result {
        let appender = &mut self.appender;
        appender.claim()?;
        let (id, last) = (appender.id(), appender.head().last);
        let new_shape = messages.grow_shape()?.map(|content| Shape { after: last, content });
        let write_shapes = || {
            folder.remove_unused_shapes(&self.listing, last)?;
            new_shape.as_ref().map_or(Ok(()), |shape| shape.write(folder, id))
        };

        let mut needs_segment =
            *appender.schema() != messages.schema || new_shape.is_some() && appender.has_records();
        if appender.upstream.is_some() {
            // Mirrors learn of shapes only with a segment.
            needs_segment |= new_shape.is_some() || self.listing.shapes.last() >= Some(&last);
            let stored = folder.shape_of(id, &self.listing, last)?;
            appender.shape = new_shape.clone().or(stored);
        }
        if needs_segment {
            appender.begin_segment(messages.schema.clone(), write_shapes)
        } else {
            write_shapes()
        }
    }
}

/// The segments of a folder, as their headers and their ends show them.
pub(super) struct Chain {
    last: Segment,
    before_last: Option<SegmentHeader>,
    /// The last place where records are missing: the name of the segment behind it, and the error.
    pub(super) hole: Option<(Seq, Error)>,
}

impl Folder {
    /// Opens the journal for writing. If there is none, creates one with this schema.
    pub(in crate::journal) fn recover(&self, own: &Schema) -> Result<Recovered> {
        self.make()?;
        let lock = self.lock();
        let lock = self.refuse_mirrored().and(lock)?;
        self.sync_parents()?;
        self.recover_locked(lock, own)
    }

    pub(super) fn recover_locked(&self, lock: Lock, own: &Schema) -> Result<Recovered> {
        let listing = self.list()?;
        let (appender, schema) = if listing.is_empty() {
            (self.create_journal(own)?, own.clone())
        } else {
            self.reopen(&listing)?
        };
        let schema = if schema == Schema::UNSET { own.clone() } else { schema };
        self.remove_temporary(&listing)?;
        Ok(Recovered { lock, appender, schema, listing })
    }

    pub(super) fn create_journal(&self, schema: &Schema) -> Result<Appender> {
        let id = Id(random());
        let header =
            SegmentHeader { id, after: Seq::ZERO, time: Time::default(), schema: schema.clone() };
        let (file, end) = (create_segment(self, &header)?, Position::first_of(&header));
        Appender::new(self.clone(), header, file, end)
    }

    /// Also returns the schema of the last record.
    pub(super) fn reopen(&self, listing: &Listing) -> Result<(Appender, Schema)> {
        let Chain { last: mut segment, before_last, hole } = self.follow_chain(listing)?;
        segment.read_blocks(u64::MAX)?;
        self.pass_covered_damage(&mut segment, hole, listing)?;

        // An unreadable head proves nothing.
        let head = self.open_head(segment.header.id)?.map_or(Ok(None), |file| file.read_once())?;
        let rest = self.judge_end(&mut segment, head, listing)?;
        if rest.written > 0 {
            log!(WARN, file = segment.file().path.display(), bytes = rest.written; "a torn tail is cut");
        }
        if head.is_none_or(|head| head.last < segment.position.last) {
            if self.is_mirrored(listing)? {
                self.write_blocks_again(&mut segment, head)?;
            } else {
                self.write_last_block_again(&segment)?;
            }
        }
        self.sync_older_files(listing)?;
        let before = before_last.filter(|_| segment.is_at_start());
        let schema = before.as_ref().unwrap_or(&segment.header).schema.clone();
        Ok((self.resume(segment)?, schema))
    }

    pub(super) fn follow_chain(&self, listing: &Listing) -> Result<Chain> {
        let (mut id, mut before_last, mut hole) = (None, None, None);
        let mut last = None::<Result<Segment>>;
        for &after in &listing.segments {
            let next = damage_apart(Segment::expect(self, after, id))?;
            id = next.as_ref().map_or(id, |next| Some(next.header.id));
            before_last = None;
            if let (Some(before), Ok(next)) = (last, &next) {
                let link = before.and_then(|mut it| it.check_link(self, next).map(|()| it.header));
                match damage_apart(link)? {
                    Ok(header) => before_last = Some(header),
                    Err(error) => hole = Some((after, error)),
                }
            }
            last = Some(next);
        }
        Ok(Chain { last: last.ok_or_else(|| self.missing(Seq::ZERO))??, before_last, hole })
    }

    /// Fails for a hole, unless the newest snapshot covers it. Reads on behind the bad blocks that this covers.
    fn pass_covered_damage(
        &self,
        segment: &mut Segment,
        hole: Option<(Seq, Error)>,
        listing: &Listing,
    ) -> Result {
        let newest = listing.snapshots.last().copied().unwrap_or_default();
        if !listing.snapshots.is_empty() && Some(&newest) < listing.segments.first() {
            return Err(self.missing(newest));
        }
        let damage = match hole {
            Some((behind, error)) if behind > newest => return Err(error),
            Some((_, error)) => error,
            None if segment.position.last < newest => segment.damaged(),
            None => return Ok(()),
        };
        if !matches!(
            damage_apart(Framed::Snapshot(newest).check(self, segment.header.id))?,
            Ok(Some(_))
        ) {
            return Err(damage);
        }
        log!(WARN, cause = damage; "the journal has damage in front of its snapshot");
        while segment.skip_damage(newest)? {
            segment.read_blocks(u64::MAX)?;
        }
        Ok(())
    }

    /// Syncs all but the last segment and the head.
    fn sync_older_files(&self, listing: &Listing) -> Result {
        let segments = listing.segments.iter().rev().skip(1).copied().map(segment_name);
        let snapshots = listing.snapshots.iter().copied().map(snapshot_name);
        for name in segments.chain(snapshots).chain(listing.shapes.iter().copied().map(shape_name))
        {
            self.open_file(&name)?.map_or(Ok(()), |file| file.sync_found())?;
        }
        Ok(())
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
        let is_followed = rest.has_later_block && !self.is_mirrored(listing)?;
        if synced > Some(last) || is_followed { Err(segment.damaged()) } else { Ok(rest) }
    }

    pub(super) fn write_last_block_again(&self, segment: &Segment) -> Result {
        let file = self.open_to_write(&segment_name(segment.header.after))?;
        let start = segment.before.offset;
        let mut block = vec![0; (segment.position.offset - start) as usize];
        file.read(start, &mut block)?;
        if !segment.is_last_block(&block) {
            return Err(changed_meanwhile(file));
        }
        file.write(start, &block)?;
        file.sync()
    }

    /// Writes all good blocks beyond the head again.
    fn write_blocks_again(&self, segment: &mut Segment, head: Option<Head>) -> Result {
        let (header, end) = (segment.header.clone(), segment.position.offset);
        let mut start = Position::first_of(&header);
        if let Some(head) = head.filter(|head| head.last > header.after) {
            (start.offset, start.last) = (head.offset, head.last);
        }
        let file = self.open_to_write(&segment_name(header.after))?;
        segment.move_to(start);
        segment.copy_blocks(end, &file, &header, start.offset)?;
        if segment.position.offset == end { file.sync() } else { Err(changed_meanwhile(file)) }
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

/// The cache has dropped pages that never reached the disk. The next attempt finds a torn tail.
fn changed_meanwhile(file: File) -> Error {
    Error::of_call("recover", file.path, io::Error::other("its last block has changed meanwhile"))
}
