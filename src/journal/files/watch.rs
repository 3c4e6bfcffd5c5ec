//! How far a reader may go that has no writer in its process.
//!
//! The file `head` tells that while a writer runs. But it can be old, after a loss of power or in a copy, and an
//! archive has none. A reader cannot ask whether a writer runs, since it takes no lock. So before it reports the end at
//! a head that it has never seen move, it looks behind that head. A block there is either about to be confirmed, and
//! the head moves, or has no writer. Then the reader syncs the block itself: the next writer keeps it, too.
//!
//! A reader polls the head. A notification only shortens the pause, since a network mount misses remote writes.

use std::time::Duration;

use super::cursor::Cursor;
use super::disk::Writes;
use super::folder::{Folder, HeadFile, POLL};
use super::format::{Head, Id};
use super::segment::{Position, Segment};
use crate::journal::error::{Error, Result};

/// A reader that finds nothing new checks its history after so many looks.
const LOOKS_PER_CHECK: u32 = 32;
/// For so many polls, a reader gives a writer time to confirm a block.
const POLLS_FOR_WRITER: usize = 250;

/// The end of a journal.
#[derive(Clone)]
pub(in crate::journal) struct End {
    pub(in crate::journal) head: Head,
    /// Why the records behind it cannot be read.
    pub(in crate::journal) damage: Option<Error>,
}

impl From<Head> for End {
    fn from(head: Head) -> Self {
        Self { head, damage: None }
    }
}

/// What a reader knows of the end of its journal.
pub(in crate::journal) struct Watch {
    file: Option<HeadFile>,
    /// The notifications for that file, from the first pause on.
    writes: Option<Box<dyn Writes>>,
    /// The content of that file, as of the last look.
    stated: Option<Head>,
    pub(in crate::journal) end: End,
    /// Whether the head may be old.
    is_in_doubt: bool,
    vain_looks: u32,
}

impl Watch {
    pub(in crate::journal) fn open(cursor: &mut Cursor) -> Result<Self> {
        let (folder, id) = (cursor.folder(), cursor.id());
        let file = folder.open_head(id)?;
        let stated = file.as_ref().map(|file| file.read(folder)).transpose()?;
        if stated.is_none()
            && let error @ Error::NoJournal { .. } = cursor.without_head()?
        {
            return Err(error);
        }

        let usable = stated.filter(|head| head.last >= cursor.returned());
        let end = usable.map_or_else(|| folder.find_end(id), |head| Ok(head.into()))?;
        cursor.begin(&end.head)?;
        Ok(Self { file, writes: None, stated, end, is_in_doubt: usable.is_some(), vain_looks: 0 })
    }

    /// Reads the head again. If that has nothing new, sometimes checks that the journal is still there.
    pub(in crate::journal) fn look(&mut self, cursor: &mut Cursor) -> Result {
        self.read_head(cursor.folder())?;
        if self.end.head.last != cursor.returned() {
            return Ok(());
        }

        self.vain_looks = (self.vain_looks + 1) % LOOKS_PER_CHECK;
        let is_in_place = self.file.as_ref().map_or(Ok(false), HeadFile::is_in_place)?;
        if is_in_place && self.vain_looks > 0 {
            return Ok(());
        }
        cursor.reopen()?;
        let folder = cursor.folder();
        if let Some(file) = folder.open_head(cursor.id())? {
            self.file = Some(file);
            self.writes.take_if(|_| !is_in_place);
            self.read_head(folder)?;
            self.is_in_doubt |= !is_in_place;
        } else if folder.list()?.segments.last() > Some(&self.end.head.segment) {
            // An archive has got a further segment.
            self.end = folder.find_end(cursor.id())?;
        }
        Ok(())
    }

    /// Pauses between two looks, for this time at most.
    pub(in crate::journal) fn pause(&mut self, folder: &Folder, mut time: Duration) {
        if self.writes.is_none() && self.file.is_some() {
            self.writes = folder.watch_head();
            // The head can have been written since the last look.
            time = if self.writes.is_some() { time.min(POLL) } else { time };
        }
        if !self.writes.as_mut().is_some_and(|writes| writes.wait(time)) {
            self.writes = None;
            folder.pause(time);
        }
    }

    fn read_head(&mut self, folder: &Folder) -> Result {
        let Some(file) = &self.file else { return Ok(()) };
        let head = file.read(folder)?;
        if self.stated.replace(head) != Some(head) {
            self.is_in_doubt = head.last < self.end.head.last;
            self.end = head.into();
        }
        Ok(())
    }

    /// Looks behind a head that may be old. Returns whether it has looked.
    pub(in crate::journal) fn confirm_end(&mut self, cursor: &Cursor) -> Result<bool> {
        if self.is_in_doubt {
            self.end = cursor.folder().find_end(cursor.id())?;
        }
        Ok(std::mem::take(&mut self.is_in_doubt))
    }
}

impl Folder {
    /// Returns an end that covers each record that was confirmed before the call, and no record that can be lost.
    pub(super) fn find_end(&self, id: Id) -> Result<End> {
        let stated = self.read_head(id)?;
        let mut segment = match self.open_last_segment() {
            Err(error @ Error::Damaged { after, .. }) => {
                let head = Head { segment: after, offset: 0, last: after };
                let head = stated.filter(|it| it.last > after).unwrap_or(head);
                return Ok(End { head, damage: Some(error) });
            }
            segment => segment?,
        };
        if let Some(head) = stated.filter(|head| head.segment >= segment.header.after) {
            if head.segment > segment.header.after || segment.file().size()? <= head.offset {
                return Ok(head.into());
            }
            segment.move_to(Position { offset: head.offset, last: head.last, ..segment.position });
        }

        let start = segment.position;
        let found = read_to_end(self, &mut segment, u64::MAX, stated)?;
        let moved = || self.read_head(id).map(|head| head.filter(|_| head != stated));
        if let Some(head) = stated {
            if found.head.last <= head.last && found.damage.is_none() {
                return Ok(head.into());
            }
            for _ in 0..POLLS_FOR_WRITER {
                if let Some(head) = moved()? {
                    return Ok(head.into());
                }
                self.pause(POLL);
            }
        }

        if !segment.file().sync_for_reader()? {
            return stated.map(End::from).ok_or_else(|| self.damaged_head());
        }
        segment.move_to(start);
        let synced = read_to_end(self, &mut segment, found.head.offset, stated)?;
        Ok(moved()?.map_or(synced, End::from))
    }
}

/// Reads the last segment, up to `limit`.
fn read_to_end(
    folder: &Folder,
    segment: &mut Segment,
    limit: u64,
    stated: Option<Head>,
) -> Result<End> {
    segment.read_blocks(limit)?;
    let rest = segment.read_rest()?;
    // The segments of an archive were whole, so a part of a block is no torn tail there.
    let is_damaged = rest.has_later_block || stated.is_none() && rest.written > 0;
    let is_damaged = is_damaged && !folder.is_mirrored(&folder.list()?)?;
    let head = segment.position.head_in(&segment.header);
    Ok(End { head, damage: is_damaged.then(|| segment.damaged()) })
}
