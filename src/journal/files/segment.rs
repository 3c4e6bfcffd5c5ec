//! Reads the blocks of one segment, through a buffer that holds at least one block.

use std::ops::Range;

use super::folder::{File, Folder, Listing, segment_name};
use super::format::{BlockHeader, Id, Seed, SegmentHeader, Time, Unreadable};
use crate::Seq;
use crate::journal::error::{Error, Result};

/// How much a read asks for. More would leave the processor's cache.
const READ_BYTES: usize = 128 << 10;

/// The end of a block, or of a segment's header.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub(super) offset: u64,
    /// The number and the time of the last record before the offset.
    pub(super) last: Seq,
    pub(super) time: Time,
}

impl Position {
    /// Returns the position of a segment's first block.
    pub(super) fn first_of(header: &SegmentHeader) -> Self {
        Self { offset: header.len() as u64, last: header.after, time: header.time }
    }
}

/// A segment that is open for reading.
pub(super) struct Segment {
    pub(super) header: SegmentHeader,
    /// The end of the last block that was read.
    pub(super) position: Position,
    /// The beginning of that block.
    pub(super) before: Position,
    seed: Seed,
    window: Window,
}

impl Segment {
    /// Opens a segment, and reads only its header. None if it does not exist.
    ///
    /// With an id, a segment of another journal is refused.
    pub(super) fn open(folder: &Folder, after: Seq, id: Option<Id>) -> Result<Option<Self>> {
        let Some(file) = folder.open_file(&segment_name(after))? else { return Ok(None) };
        let mut bytes = [0; SegmentHeader::BYTES_MAX];
        let len = file.read(0, &mut bytes)?;
        let header = match SegmentHeader::decode(&bytes[..len]) {
            Ok(header) if id.is_some_and(|id| id != header.id) => {
                return Err(Error::OtherJournal { file: file.path });
            }
            Ok(header) if header.after == after => header,
            Err(Unreadable::Version(version)) => {
                return Err(Error::Version { file: file.path, version });
            }
            _ => return Err(Error::Damaged { file: file.path, offset: 0, after }),
        };

        let position = Position::first_of(&header);
        Ok(Some(Self {
            seed: header.seed(),
            header,
            position,
            before: position,
            window: Window { file, buffer: Vec::new(), start: 0, len: 0 },
        }))
    }

    pub(super) fn file(&self) -> &File {
        &self.window.file
    }

    /// Returns the error for a bad block at the position.
    pub(super) fn damaged(&self) -> Error {
        let Position { offset, last, .. } = self.position;
        Error::Damaged { file: self.file().path.clone(), offset, after: last }
    }

    /// Returns the error for a journal whose head was not found. A new journal gets its head after its first segment.
    pub(super) fn without_head(&self, folder: &Folder) -> Result<Error> {
        let is_new = self.header.after == Seq::ZERO && folder.list()?.segments.len() == 1;
        let is_new = is_new && self.file().size()? == self.header.len() as u64;
        Ok(if is_new { folder.no_journal() } else { folder.damaged_head() })
    }

    /// Returns the error for a journal that has to go on behind the position, and has neither a block nor a segment
    /// there.
    pub(super) fn loss(&mut self, folder: &Folder) -> Result<Error> {
        let is_whole = self.position.last > self.header.after && self.read_rest()?.written == 0;
        Ok(if is_whole { folder.missing(self.position.last) } else { self.damaged() })
    }

    /// Reads the next block, and returns where its body lies in [`buffer`](Self::buffer). None if no valid block
    /// follows.
    ///
    /// The call reads nothing beyond `limit`. It passes over blocks that end at or before the number `skipped`, and
    /// checks only their headers.
    pub(super) fn next_block(&mut self, limit: u64, skipped: Seq) -> Result<Option<Range<usize>>> {
        loop {
            let Position { offset, last, time } = self.position;
            let bytes = self.window.load(offset, BlockHeader::BYTES, limit)?;
            let header = BlockHeader::decode(&self.window.buffer[bytes], offset, self.seed);
            let Some(header) = header.filter(|it| it.last > last && it.time >= time) else {
                // A later call has to look at the file again.
                self.window.len = 0;
                return Ok(None);
            };

            let mut body = None;
            if header.last > skipped {
                let start = offset + BlockHeader::BYTES as u64;
                let bytes = self.window.load(start, header.body_len, limit)?;
                if !header.has_body(&self.window.buffer[bytes.clone()], self.seed) {
                    self.window.len = 0;
                    return Ok(None);
                }
                body = Some(bytes);
            }
            let end = offset + header.block_len() as u64;
            self.before = self.position;
            self.position = Position { offset: end, last: header.last, time: header.time };
            if body.is_some() {
                return Ok(body);
            }
        }
    }

    /// Whether these bytes are the last block that was read. They are empty if there was none.
    pub(super) fn is_last_block(&self, bytes: &[u8]) -> bool {
        let header = BlockHeader::decode(bytes, self.before.offset, self.seed);
        bytes.is_empty()
            || header.is_some_and(|it| it.has_body(&bytes[BlockHeader::BYTES..], self.seed))
    }

    #[inline]
    pub(super) fn buffer(&self) -> &[u8] {
        &self.window.buffer
    }

    /// Looks at all bytes behind the position, where a call has found no valid block.
    pub(super) fn read_rest(&mut self) -> Result<Rest> {
        let mut rest = Rest::default();
        let mut start = self.position.offset;
        loop {
            let range = self.window.load(start, READ_BYTES + BlockHeader::BYTES, u64::MAX)?;
            let bytes = &self.window.buffer[range];
            // Most often, these are the zeros that the writer has put ahead.
            if let Some(end) = bytes.iter().rposition(|byte| *byte != 0) {
                rest.written = start + end as u64 + 1 - self.position.offset;
                rest.has_later_block |= (0..=end).any(|index| {
                    let offset = start + index as u64;
                    offset > self.position.offset
                        && BlockHeader::decode(&bytes[index..], offset, self.seed).is_some()
                });
            }
            if bytes.len() <= READ_BYTES {
                return Ok(rest);
            }
            start += READ_BYTES as u64;
        }
    }
}

impl Folder {
    /// Opens the segment that `choose` finds in the listing. Lists again if the writer has pruned it meanwhile.
    pub(super) fn open_listed(&self, choose: impl Fn(&Listing) -> Result<Seq>) -> Result<Segment> {
        let mut tried = None;
        loop {
            let after = choose(&self.list()?)?;
            if let Some(segment) = Segment::open(self, after, None)? {
                return Ok(segment);
            }
            // A name that stays without a file is a broken link.
            if tried.replace(after) == Some(after) {
                return Err(self.missing(after));
            }
        }
    }
}

/// What follows the last good block of a segment.
#[derive(Default)]
pub(super) struct Rest {
    /// The bytes up to the last one that is not zero.
    pub(super) written: u64,
    /// Whether the valid header of a later block is among them.
    pub(super) has_later_block: bool,
}

/// A part of a file in memory.
struct Window {
    file: File,
    buffer: Vec<u8>,
    /// The first `len` bytes of the buffer are those of the file from `start` on.
    start: u64,
    len: usize,
}

impl Window {
    /// Returns where the buffer has `len` bytes from `offset` on: fewer if the file ends, or `limit` comes before.
    fn load(&mut self, offset: u64, len: usize, limit: u64) -> Result<Range<usize>> {
        let end = self.start + self.len as u64;
        let is_within = (self.start..=end).contains(&offset);
        let from = if is_within { (offset - self.start) as usize } else { self.len };
        if self.len - from >= len {
            return Ok(from..from + len);
        }

        self.buffer.copy_within(from..self.len, 0);
        (self.start, self.len) = (offset, self.len - from);
        // A large block is followed by the header of the next one, which then needs no read of its own.
        let wanted = (len + BlockHeader::BYTES).max(READ_BYTES) as u64;
        let wanted = (wanted.min(limit.saturating_sub(offset)) as usize).max(self.len);
        if self.buffer.len() < wanted {
            let mut larger = vec![0; wanted];
            larger[..self.len].copy_from_slice(&self.buffer[..self.len]);
            self.buffer = larger;
        }
        self.len += self.file.read(offset + self.len as u64, &mut self.buffer[self.len..wanted])?;
        Ok(0..self.len.min(len))
    }
}
