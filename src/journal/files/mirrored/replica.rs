//! Applies the changes of a stream to a folder.
//!
//! Each segment and each block says where it belongs. So a mirror can read the stream from any earlier point:
//!
//! | the change lies | the replica |
//! |---|---|
//! | before the folder's end | compares it, and changes nothing |
//! | at the folder's end: the two are *level* | applies it |
//! | beyond the folder's end | replaces all files if the stream was purged up to there, and fails otherwise |

use std::sync::Arc;

use super::bookmark::{Bookmark, Place, Tip};
use crate::Seq;
use crate::engine::now;
use crate::journal::entry::Schema;
use crate::journal::error::{Error, Result};
use crate::journal::files::appender::{Appender, create_segment};
use crate::journal::files::folder::{File, Folder, Lock, segment_name, shape_name, snapshot_name};
use crate::journal::files::format::{BlockHeader, Contents, Head, Id, Seed, SegmentHeader, Time};
use crate::journal::files::framed::Framed;
use crate::journal::files::recovery::Recovered;
use crate::journal::files::segment::{Position, Segment};
use crate::journal::files::shapes::Shape;
use crate::journal::files::upstream::Upstream;
use crate::journal::stats::{SlowSyncs, Stats, Synced};

/// A locked folder that follows a stream.
pub(in crate::journal) struct Replica {
    pub(super) folder: Folder,
    /// None until the folder has a usable journal.
    pub(super) appender: Option<Appender>,
    /// The token of the stream.
    token: u64,
    /// What the file `stream` has. It may name an earlier stream.
    bookmark: Option<Bookmark>,
    /// Where the stream's changes have led. None in front of its first segment.
    reached: Option<Place>,
    /// The last segment that a folder may begin with, since the stream has all that a recovery needs from there on.
    last_beginning: Option<Seq>,
    /// The blocks that wait for the next sync, and where they end.
    unsynced: Vec<u8>,
    unsynced_end: Option<Position>,
    /// The segment that blocks are compared with. None if the folder has pruned it.
    compared: Option<Segment>,
    /// The snapshot whose pieces are arriving.
    snapshot: Option<Unfinished>,
    pub(in crate::journal) stats: Stats,
    slow_syncs: SlowSyncs,
    /// The count of the records that were added since the caller has taken this, and the time of the first one.
    pub(in crate::journal) added: (u64, Time),
    lock: Lock,
}

/// A temporary file, which a drop removes.
struct Unfinished {
    folder: Folder,
    file: File,
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        self.folder.discard(&self.file.name);
    }
}

impl Replica {
    /// Locks a folder, and recovers its journal if it has one.
    pub(in crate::journal) fn open(folder: Folder) -> Result<Self> {
        folder.make()?;
        let lock = folder.lock_alone()?;
        folder.sync_parents()?;
        let listing = folder.list()?;
        let bookmark = Bookmark::read(&folder)?;
        let is_usable = !listing.is_empty() && bookmark.is_none_or(|it| it.place.is_some());
        let appender = if is_usable { Some(folder.reopen(&listing)?.0) } else { None };
        folder.remove_temporary(&listing)?;
        Ok(Self {
            folder,
            appender,
            token: 0,
            bookmark,
            reached: None,
            last_beginning: None,
            unsynced: Vec::new(),
            unsynced_end: None,
            compared: None,
            snapshot: None,
            stats: Stats::default(),
            slow_syncs: SlowSyncs::default(),
            added: Default::default(),
            lock,
        })
    }

    /// Returns how far the folder is synced.
    pub(in crate::journal) fn head(&self) -> Option<Head> {
        self.appender.as_ref().map(Appender::head)
    }

    /// Returns the name of the last segment, and the end of its last block, whether that is synced or not.
    fn end(&self) -> Option<(Seq, Position)> {
        let appender = self.appender.as_ref()?;
        let Head { segment, offset, last } = appender.head();
        let synced = Position { offset, last, time: appender.time() };
        Some((segment, self.unsynced_end.unwrap_or(synced)))
    }

    fn place(&self) -> Option<Place> {
        self.end().map(|(segment, end)| Place { segment, last: end.last })
    }

    /// Whether the changes so far lead exactly to the folder's end.
    pub(in crate::journal) fn is_level(&self) -> bool {
        self.reached.is_some() && self.reached == self.place()
    }

    /// Whether the folder is known to be a copy of this stream.
    fn is_adopted(&self) -> bool {
        self.bookmark.is_some_and(|it| it.token == self.token)
    }

    /// Names the stream. Returns the message behind which its changes go on, if the folder knows one.
    pub(in crate::journal) fn resume(&mut self, token: u64) -> Option<Tip> {
        self.token = token;
        let Bookmark { tip, place, .. } = self.bookmark.filter(|_| self.is_adopted())?;
        self.reached = place.filter(|_| tip.index > 0 && place <= self.place());
        self.reached.and(Some(tip))
    }

    /// Prepares for the stream's first change.
    pub(in crate::journal) fn rewind(&mut self, last_beginning: Option<Seq>) {
        (self.reached, self.last_beginning) = (None, last_beginning);
        self.drop_snapshot();
    }

    /// Notes that all messages up to `tip` are applied and synced. Does nothing unless the folder is level.
    pub(in crate::journal) fn set_bookmark(&mut self, tip: Tip) -> Result {
        if self.is_level() { self.write_bookmark(tip, self.reached) } else { Ok(()) }
    }

    fn write_bookmark(&mut self, tip: Tip, place: Option<Place>) -> Result {
        let bookmark = Bookmark { token: self.token, tip, place };
        if self.bookmark != Some(bookmark) {
            bookmark.write(&self.folder)?;
            self.bookmark = Some(bookmark);
        }
        Ok(())
    }

    /// Moves behind a change. A folder that has agreed with the stream up to its own end is a copy from then on.
    fn reach(&mut self, place: Place) -> Result {
        if !self.is_adopted() && self.place() == Some(place) {
            self.write_bookmark(Tip::default(), Some(place))?;
        }
        self.reached = Some(place);
        Ok(())
    }

    fn require(&self, agrees: bool) -> Result {
        if agrees { Ok(()) } else { Err(self.folder.contradicts_stream()) }
    }

    /// Applies the header of a segment, with the shape behind it.
    pub(in crate::journal) fn add_segment(&mut self, bytes: &[u8]) -> Result {
        let header = SegmentHeader::decode(bytes).map_err(|_| self.folder.contradicts_stream())?;
        let shape = bytes[header.len()..].split_first_chunk().map(|(after, content)| Shape {
            after: u64::from_le_bytes(*after).into(),
            content: content.into(),
        });
        if self.id()?.is_some_and(|id| id != header.id) {
            return Err(Error::OtherJournal { file: self.folder.path().into() });
        }
        self.sync()?;

        let (after, folder) = (header.after, self.folder.clone());
        let write_shapes = || write_shapes(&folder, &header, shape.as_ref());
        match self.end() {
            // The schema may differ, since a later change can have replaced this segment while it was empty.
            Some((_, end)) if after < end.last => {
                self.open_compared(after)?;
                self.require(
                    self.compared.as_ref().is_none_or(|it| it.header.time == header.time),
                )?;
            }
            Some((segment, end)) if after == end.last => {
                self.require(end.leads_to(&header))?;
                self.reach(Place { segment, last: after })?;
                let appender = self.appender.as_mut().expect("the folder has an end");
                appender.begin_segment(header.schema.clone(), write_shapes)?;
            }
            end => {
                self.require(self.reached.is_none() && Some(after) <= self.last_beginning)?;
                // Nothing shows that this folder has the stream's history, so it is not ours to delete.
                if end.is_some() && !self.is_adopted() {
                    return Err(Error::Pruned { first: after });
                }
                self.replace_all(&header, write_shapes)?;
            }
        }
        self.reach(Place { segment: after, last: after })
    }

    /// Whether the folder has records, and this header is that of another journal which was created without any.
    pub(in crate::journal) fn meets_empty_journal(&self, header: &[u8]) -> bool {
        let (Ok(header), Some(appender)) = (SegmentHeader::decode(header), &self.appender) else {
            return false;
        };
        header.schema == Schema::UNSET
            && header.id != appender.id()
            && appender.head().last > Seq::ZERO
    }

    /// Returns the id of the folder's journal, also if its replacement was interrupted.
    fn id(&self) -> Result<Option<Id>> {
        match &self.appender {
            Some(appender) => Ok(Some(appender.id())),
            None if self.folder.list()?.segments.is_empty() => Ok(None),
            None => Ok(Some(self.folder.open_last_segment()?.header.id)),
        }
    }

    /// Makes this segment the only one. In this order, a reader of the old files gets `Pruned`.
    fn replace_all(&mut self, header: &SegmentHeader, write_shapes: impl Fn() -> Result) -> Result {
        self.write_bookmark(Tip::default(), None)?;
        let listing = self.folder.list()?;
        write_shapes()?;
        let file = create_segment(&self.folder, header)?;

        let segments = listing.segments.into_iter().filter(|after| *after != header.after);
        let snapshots = listing.snapshots.into_iter().map(snapshot_name);
        self.folder
            .remove_in_order(&Vec::from_iter(snapshots.chain(segments.map(segment_name))))?;

        let end = Position::first_of(header);
        let appender = Appender::new(self.folder.clone(), header.clone(), file, end)?;
        self.write_bookmark(Tip::default(), Some(appender.head().into()))?;
        self.appender = Some(appender);
        Ok(())
    }

    /// Applies adjacent blocks of a segment. The new ones wait for [`sync`](Self::sync).
    pub(in crate::journal) fn add_blocks(&mut self, segment: Seq, mut bytes: &[u8]) -> Result {
        // A purge that is not finished leaves the rest of a segment in front of the first header.
        let (Some(_), Some(appender)) = (self.reached, &self.appender) else { return Ok(()) };
        let seed = Seed::of_segment(appender.id(), segment);
        while !bytes.is_empty() {
            let (block, behind) =
                take_block(&mut bytes, seed).ok_or_else(|| self.folder.contradicts_stream())?;
            let offset = behind.offset - block.len() as u64;
            if let Some((last_segment, end)) = self.end().filter(|_| self.is_level()) {
                self.require((segment, offset) == (last_segment, end.offset))?;
                self.require(behind.last > end.last && behind.time >= end.time)?;
                self.unsynced.extend_from_slice(block);
                self.unsynced_end = Some(behind);
                self.count_added(block, behind);
            } else {
                self.compare(segment, offset, block)?;
            }
            self.reach(Place { segment, last: behind.last })?;
        }
        Ok(())
    }

    fn count_added(&mut self, block: &[u8], behind: Position) {
        let (records, since) = &mut self.added;
        if *records == 0 {
            *since = behind.time;
        }
        let contents = Contents::of(&block[BlockHeader::BYTES..], behind.last);
        *records += contents.map_or(0, |it| it.records);
    }

    /// Fails unless the folder has this block, or has pruned it.
    fn compare(&mut self, segment: Seq, offset: u64, block: &[u8]) -> Result {
        if self.compared.as_ref().is_none_or(|it| it.header.after != segment) {
            self.open_compared(segment)?;
        }
        let Some(file) = self.compared.as_ref().map(Segment::file) else { return Ok(()) };
        let mut found = vec![0; block.len()];
        file.read(offset, &mut found)?;
        self.require(found[..BlockHeader::BYTES] == block[..BlockHeader::BYTES])?;
        // Equal headers have equal sums, so another body is no other history.
        if found != block {
            let after = self.reached.unwrap_or_default().last;
            return Err(Error::Damaged { file: file.path.clone(), offset, after });
        }
        Ok(())
    }

    fn open_compared(&mut self, after: Seq) -> Result {
        self.compared = Segment::open(&self.folder, after, None)?;
        self.require(self.compared.is_some() || self.is_pruned(after)?)
    }

    fn is_pruned(&self, after: Seq) -> Result<bool> {
        Ok(self.folder.list()?.segments.first() > Some(&after))
    }

    /// Writes the blocks that have arrived, with one sync.
    pub(in crate::journal) fn sync(&mut self) -> Result {
        // An open file would keep its space after a prune.
        self.compared = None;
        let (Some(end), Some(appender)) = (self.unsynced_end.take(), &mut self.appender) else {
            return Ok(());
        };
        let (began, after) = (now(), appender.head().last);
        appender.write(&self.unsynced, end, 0, || {})?;
        let ended = now();
        let synced =
            Synced { after, last: end.last, bytes: self.unsynced.len(), took: ended - began };
        self.stats.count_sync(synced);
        self.slow_syncs.note(synced, ended);
        self.unsynced.clear();
        Ok(())
    }

    /// Writes the next piece of a snapshot's file.
    pub(in crate::journal) fn add_to_snapshot(
        &mut self,
        seq: Seq,
        offset: u64,
        bytes: &[u8],
    ) -> Result {
        if offset == 0 {
            self.drop_snapshot();
            let file = self.folder.create_temporary(&snapshot_name(seq))?;
            self.snapshot = Some(Unfinished { folder: self.folder.clone(), file });
        }
        self.snapshot.as_ref().map_or(Ok(()), |it| it.file.write(offset, bytes))
    }

    /// Publishes the snapshot, unless the folder has gone beyond this change before.
    pub(in crate::journal) fn finish_snapshot(&mut self, seq: Seq) -> Result {
        // Recovery takes a snapshot as proof that its records were synced.
        self.sync()?;
        let is_wanted = self.is_level() && !self.is_pruned(seq)?;
        let (Some(snapshot), Some(appender)) =
            (self.snapshot.take().filter(|_| is_wanted), &self.appender)
        else {
            return Ok(());
        };
        self.require(seq <= appender.head().last)?;
        Framed::Snapshot(seq).scan(&snapshot.file, appender.id(), |_| {})?;
        snapshot.file.sync()?;
        self.folder.publish(&snapshot.file.name)
    }

    pub(in crate::journal) fn drop_snapshot(&mut self) {
        self.snapshot = None;
    }

    pub(in crate::journal) fn prune(&self, up_to: Seq) -> Result {
        let Some(appender) = self.appender.as_ref().filter(|_| self.is_level()) else {
            return Ok(());
        };
        match self.folder.prune(appender.id(), up_to, appender.head(), None) {
            // The stream has purged that snapshot, so a later prune follows.
            Err(Error::Unsaved { .. }) => Ok(()),
            result => result,
        }
    }

    /// Syncs the head, and releases the folder.
    pub(in crate::journal) fn close(self) -> Result {
        self.appender.map_or(Ok(()), Appender::finish)
    }

    /// Keeps the lock for the writer that this process has become.
    pub(in crate::journal) fn hand_over(self, upstream: Arc<dyn Upstream>) -> Handover {
        let end = self.appender.map(|it| (it.id(), it.head()));
        Handover { upstream, end, lock: self.lock }
    }
}

/// Takes a valid block from the front of some bytes. Returns it with the position behind it.
fn take_block<'a>(bytes: &mut &'a [u8], seed: Seed) -> Option<(&'a [u8], Position)> {
    let offset = u64::from(u32::from_le_bytes(*bytes.first_chunk()?));
    let header = BlockHeader::decode(bytes, offset, seed)?;
    let block = bytes.split_off(..header.block_len())?;
    let behind =
        Position { offset: offset + block.len() as u64, last: header.last, time: header.time };
    header.has_body(&block[BlockHeader::BYTES..], seed).then_some((block, behind))
}

/// Gives the folder the shape of a new segment, in place of one that an earlier writer has not used.
fn write_shapes(folder: &Folder, header: &SegmentHeader, shape: Option<&Shape>) -> Result {
    if folder.open_file(&shape_name(header.after))?.is_some() {
        folder.remove_in_order(&[shape_name(header.after)])?;
    }
    match shape {
        Some(shape)
            if Framed::Shape(shape.after).read(folder, header.id)?.as_ref()
                != Some(&shape.content) =>
        {
            shape.write(folder, header.id)
        }
        _ => Ok(()),
    }
}

/// A folder whose standby has claimed the stream.
pub(in crate::journal) struct Handover {
    /// It is dropped before the lock, since it writes to the folder.
    upstream: Arc<dyn Upstream>,
    end: Option<(Id, Head)>,
    lock: Lock,
}

impl Handover {
    /// Opens the folder for writing. Fails unless it still ends where the stream does.
    pub(in crate::journal) fn recover(self, folder: &Folder, schema: &Schema) -> Result<Recovered> {
        // After an error, the release of the claim still needs the lock.
        let lock = Arc::new(self.lock);
        let upstream = self.upstream;
        folder.list_journal()?;
        let mut recovered = folder.recover_locked(Box::new(lock.clone()), schema)?;
        let appender = &mut recovered.appender;
        appender.upstream = Some(upstream);
        if self.end == Some((appender.id(), appender.head())) {
            Ok(recovered)
        } else {
            Err(folder.contradicts_stream())
        }
    }
}
