//! Writes blocks to the last segment, and begins new segments.
//!
//! After an error, the caller drops the appender. A sync that has failed must not be tried again: the system may have
//! marked the pages as clean, and the second sync would succeed without them.

use super::folder::{File, Folder, HeadFile, segment_name};
use super::format::{BlockBuffer, Head, Id, SegmentHeader, Time};
use super::segment::Position;
use crate::journal::entry::Schema;
use crate::journal::error::{Error, Result};

/// A sync of a file that grows also has to write its size. So zeros are written ahead of blocks below this size. For a
/// larger block, writing each byte twice would cost more.
const SMALL_BLOCK_BYTES: usize = 32 << 10;
const ZEROS_AHEAD: u64 = 256 << 10;
/// The zeros are written page by page. A large write can get a large page of the cache, which each sync would write
/// whole.
static ZEROS: [u8; 4096] = [0; _];

/// The end of a journal, open for writing.
pub(in crate::journal) struct Appender {
    folder: Folder,
    header: SegmentHeader,
    file: File,
    /// Everything before it is synced.
    end: Position,
    /// The size of the file, with the zeros ahead.
    size: u64,
    head_file: HeadFile,
}

impl Appender {
    /// Takes over a segment that is synced, and ends at `end`. Writes the head.
    pub(super) fn new(
        folder: Folder,
        header: SegmentHeader,
        file: File,
        end: Position,
    ) -> Result<Self> {
        let head_file = folder.reset_head(header.id, head_at(&header, end))?;
        Ok(Self { folder, header, file, end, size: end.offset, head_file })
    }

    pub(in crate::journal) fn id(&self) -> Id {
        self.header.id
    }

    pub(in crate::journal) fn schema(&self) -> &Schema {
        &self.header.schema
    }

    pub(in crate::journal) fn head(&self) -> Head {
        head_at(&self.header, self.end)
    }

    /// Returns the time of the last record.
    pub(in crate::journal) fn time(&self) -> Time {
        self.end.time
    }

    /// Writes a block, and syncs it. Begins a new segment first if this one has reached `segment_bytes`.
    pub(in crate::journal) fn append(
        &mut self,
        block: &mut BlockBuffer,
        segment_bytes: u64,
    ) -> Result {
        if self.end.offset >= segment_bytes && self.end.last > self.header.after {
            self.begin_segment(self.header.schema.clone())?;
        }

        let time = self.end.time.max(self.folder.now().into());
        let offset = self.end.offset;
        let end = Position { offset: offset + block.len() as u64, last: block.last(), time };
        self.file.write(offset, block.seal(offset, time, self.header.seed()))?;
        if end.offset > self.size {
            self.size = end.offset;
            if block.len() < SMALL_BLOCK_BYTES {
                self.write_zeros(segment_bytes.min(end.offset + ZEROS_AHEAD))?;
            }
        }
        self.file.sync()?;

        self.end = end;
        self.head_file.write(self.head())
    }

    fn write_zeros(&mut self, end: u64) -> Result {
        let page = ZEROS.len() as u64;
        while self.size < end {
            let len = (page - self.size % page).min(end - self.size);
            match self.file.write(self.size, &ZEROS[..len as usize]) {
                // The block itself has found space.
                Err(Error::Full { .. }) => break,
                written => written?,
            }
            self.size += len;
        }
        Ok(())
    }

    /// Begins a segment after the last record. It replaces the current one if that has no record.
    pub(in crate::journal) fn begin_segment(&mut self, schema: Schema) -> Result {
        let Position { last, time, .. } = self.end;
        let header = SegmentHeader { id: self.header.id, after: last, time, schema };
        self.file = create_segment(&self.folder, &header)?;
        self.end = Position::first_of(&header);
        (self.header, self.size) = (header, self.end.offset);

        // After a loss of power, the head must not name a segment that was pruned.
        self.head_file.write(self.head())?;
        self.head_file.sync()
    }

    /// Removes the zeros ahead, and syncs the head. So any later loss of a block is known to be damage.
    ///
    /// Fails if the segment was deleted meanwhile, which no write or sync reports.
    pub(in crate::journal) fn finish(self) -> Result {
        let after = self.header.after;
        self.folder.open_file(&segment_name(after))?.ok_or_else(|| self.folder.missing(after))?;
        self.file.truncate(self.end.offset)?;
        self.head_file.sync()
    }
}

pub(super) fn create_segment(folder: &Folder, header: &SegmentHeader) -> Result<File> {
    folder.create(&segment_name(header.after), |file| file.write(0, &header.encode()))
}

fn head_at(header: &SegmentHeader, end: Position) -> Head {
    Head { segment: header.after, offset: end.offset, last: end.last }
}
