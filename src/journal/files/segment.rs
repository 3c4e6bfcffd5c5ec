//! Reads the blocks of one segment, through a buffer that holds at least one block.

use std::ops::Range;

use super::disk::LOCK;
use super::folder::{File, Folder, HEAD, Listing, PIECE_BYTES, segment_name};
use super::format::{BlockHeader, Contents, Head, Id, Seed, SegmentHeader, Time, Unreadable};
use crate::Seq;
use crate::journal::error::{Error, Result};

/// How much a read asks for. More would leave the processor's cache.
const READ_BYTES: usize = 128 << 10;
/// The first read of a header, and of the end of a segment.
const GLANCE_BYTES: usize = 256;
/// A search goes from header to header if that takes about so many reads at most.
const HOPS_MAX: u64 = 64;
/// What a search reads at an offset, to find a header there.
const PROBE_BYTES: usize = 16 << 10;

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

    /// Whether this segment goes on here. Two histories can have the same numbers, but not the same times.
    pub(super) fn leads_to(&self, next: &SegmentHeader) -> bool {
        (self.last, self.time) == (next.after, next.time)
    }

    /// Returns the head of a journal that ends here, in this segment.
    pub(super) fn head_in(&self, header: &SegmentHeader) -> Head {
        Head { segment: header.after, offset: self.offset, last: self.last }
    }
}

/// A block that was read. A file that has it at this offset has the same history up to there.
#[derive(Clone, Copy)]
pub(super) struct KnownBlock {
    offset: u64,
    header: BlockHeader,
}

impl KnownBlock {
    fn end(&self) -> Position {
        let Self { offset, header } = self;
        Position {
            offset: offset + header.block_len() as u64,
            last: header.last,
            time: header.time,
        }
    }
}

/// A segment that is open for reading.
pub(super) struct Segment {
    pub(super) header: SegmentHeader,
    /// The end of the last block that was read.
    pub(super) position: Position,
    /// The beginning of that block.
    pub(super) before: Position,
    pub(super) last_block: Option<KnownBlock>,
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
        let mut decode =
            |len| file.read(0, &mut bytes[..len]).map(|len| SegmentHeader::decode(&bytes[..len]));
        let header = match decode(GLANCE_BYTES)? {
            Err(_) => decode(SegmentHeader::BYTES_MAX)?,
            header => header,
        };
        Self::new(file, header, after, id).map(Some)
    }

    /// Opens a segment whose header is damaged. Fails unless only one byte of that is wrong.
    pub(super) fn open_corrected(folder: &Folder, after: Seq, id: Option<Id>) -> Result<Self> {
        let file = folder.open_file(&segment_name(after))?.ok_or_else(|| folder.missing(after))?;
        let mut bytes = [0; SegmentHeader::BYTES_MAX];
        let len = file.read(0, &mut bytes)?;
        Self::new(
            file,
            SegmentHeader::correct(&mut bytes[..len]).ok_or(Unreadable::Damaged),
            after,
            id,
        )
    }

    /// Opens a segment that has to exist.
    pub(super) fn expect(folder: &Folder, after: Seq, id: Option<Id>) -> Result<Self> {
        Self::open(folder, after, id)?.ok_or_else(|| folder.missing(after))
    }

    fn new(
        file: File,
        header: Result<SegmentHeader, Unreadable>,
        after: Seq,
        id: Option<Id>,
    ) -> Result<Self> {
        let header = match header {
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
        Ok(Self {
            seed: header.seed(),
            header,
            position,
            before: position,
            last_block: None,
            window: Window { file, buffer: Vec::new(), start: 0, len: 0, reads: 0 },
        })
    }

    /// Whether no block lies before the position.
    pub(super) fn is_at_start(&self) -> bool {
        self.position.last == self.header.after
    }

    /// Returns how often the buffer was filled from the file.
    pub(super) fn reads(&self) -> u64 {
        self.window.reads
    }

    /// Goes on at the beginning of a block.
    pub(super) fn move_to(&mut self, position: Position) {
        (self.position, self.before, self.last_block) = (position, position, None);
        self.window.len = 0;
    }

    /// Goes on in another file, which has the same blocks so far.
    pub(super) fn take_file_of(&mut self, other: Self) {
        (self.window.file, self.window.len) = (other.window.file, 0);
    }

    /// Whether the file has this block now. True for none.
    pub(super) fn has(&self, block: Option<KnownBlock>) -> Result<bool> {
        block.map_or(Ok(true), |it| Ok(self.header_at(it.offset)? == Some(it.header)))
    }

    fn header_at(&self, offset: u64) -> Result<Option<BlockHeader>> {
        let mut bytes = [0; BlockHeader::BYTES];
        let len = self.file().read(offset, &mut bytes)?;
        Ok(BlockHeader::decode(&bytes[..len], offset, self.seed))
    }

    pub(super) fn file(&self) -> &File {
        &self.window.file
    }

    /// Returns the error for a bad block at the position.
    pub(super) fn damaged(&self) -> Error {
        let Position { offset, last, .. } = self.position;
        Error::Damaged { file: self.file().path.clone(), offset, after: last }
    }

    /// Returns the error for a segment that has another history than the caller has read.
    pub(super) fn diverged(&self) -> Error {
        Error::Diverged { file: self.file().path.clone() }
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
        let is_whole = !self.is_at_start() && self.read_rest()?.written == 0;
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
            let block = KnownBlock { offset, header };
            (self.before, self.position) = (self.position, block.end());
            self.last_block = Some(block);
            if body.is_some() {
                return Ok(body);
            }
        }
    }

    /// Moves close to the end of the blocks that are `in_front`. It checks only the headers that it meets.
    ///
    /// Large blocks are few, so it goes from header to header. Among many small ones, it halves the distance.
    pub(super) fn leap(&mut self, limit: u64, in_front: impl Fn(&BlockHeader) -> bool) -> Result {
        let is_passed = |block: &KnownBlock| in_front(&block.header) && block.end().offset <= limit;
        let (mut end, mut small_blocks) = (limit.min(self.file().size()?), 0);
        while end.saturating_sub(self.position.offset) > READ_BYTES as u64 {
            let offset = self.position.offset;
            let next = self.header_at(offset)?.map(|header| KnownBlock { offset, header });
            let Some(block) = next.filter(is_passed) else { break };
            self.move_behind(block);

            small_blocks =
                if block.header.block_len() < PROBE_BYTES { small_blocks + 1 } else { 0 };
            if small_blocks == HOPS_MAX {
                (end, small_blocks) = (self.halve(end, is_passed)?, 0);
            }
        }
        Ok(())
    }

    /// Moves towards `end`, up to a large block or one that is not passed. Returns where the search can end by now.
    fn halve(&mut self, mut end: u64, is_passed: impl Fn(&KnownBlock) -> bool) -> Result<u64> {
        let (mut bound, mut bytes) = (end, vec![0; PROBE_BYTES]);
        while bound.saturating_sub(self.position.offset) > PROBE_BYTES as u64 {
            let middle = self.position.offset.midpoint(bound);
            let len = self.file().read(middle, &mut bytes)?;
            match blocks_in(&bytes[..len], middle, self.seed).next() {
                Some(block) if is_passed(&block) => self.move_behind(block),
                Some(block) => (bound, end) = (middle, end.min(block.offset)),
                None => bound = middle,
            }
        }
        Ok(end)
    }

    /// Moves from a bad block behind the next good header, if that is `in_front`.
    pub(super) fn leap_over_damage(
        &mut self,
        limit: u64,
        in_front: impl Fn(&BlockHeader) -> bool,
    ) -> Result<bool> {
        let found = self.find_block_behind(self.position.offset)?;
        let found = found.filter(|it| in_front(&it.header) && it.end().offset <= limit);
        if let Some(block) = found {
            self.move_behind(block);
        }
        Ok(found.is_some())
    }

    fn move_behind(&mut self, block: KnownBlock) {
        self.move_to(block.end());
        self.last_block = Some(block);
    }

    /// Reads all good blocks before `limit`.
    pub(super) fn read_blocks(&mut self, limit: u64) -> Result {
        while self.next_block(limit, Seq::ZERO)?.is_some() {}
        Ok(())
    }

    /// Writes all good blocks before `limit` into the file of a segment with this header, from `offset` on.
    pub(super) fn copy_blocks(
        &mut self,
        limit: u64,
        to: &File,
        header: &SegmentHeader,
        mut offset: u64,
    ) -> Result {
        let (mut piece, seed) = (Vec::new(), header.seed());
        while let Some(body) = self.next_block(limit, Seq::ZERO)? {
            let (body, Position { last, time, .. }) = (&self.buffer()[body], self.position);
            piece.extend(BlockHeader::encode(body, last, time, offset + piece.len() as u64, seed));
            piece.extend_from_slice(body);
            if piece.len() >= PIECE_BYTES {
                to.write(offset, &piece)?;
                offset += piece.len() as u64;
                piece.clear();
            }
        }
        to.write(offset, &piece)
    }

    /// Moves from a bad block to the next good one, if no record in between has a number above `covered`.
    pub(super) fn skip_damage(&mut self, covered: Seq) -> Result<bool> {
        let Position { mut offset, last, time } = self.position;
        while last < covered
            && let Some(block) = self.find_block_behind(offset)?
        {
            let header = block.header;
            offset = block.offset;
            let body =
                self.window.load(offset + BlockHeader::BYTES as u64, header.body_len, u64::MAX)?;
            let body = Some(&self.buffer()[body]).filter(|body| header.has_body(body, self.seed));
            match body.and_then(|body| Contents::of(body, header.last)) {
                Some(contents) if contents.after > covered => break,
                Some(contents) if contents.after > last => {
                    self.move_to(Position { offset, last: contents.after, time });
                    return Ok(true);
                }
                _ => {}
            }
        }
        self.window.len = 0;
        Ok(false)
    }

    /// Returns the first valid header of a block behind an offset.
    fn find_block_behind(&mut self, offset: u64) -> Result<Option<KnownBlock>> {
        let mut start = offset + 1;
        loop {
            let range = self.window.load(start, READ_BYTES + BlockHeader::BYTES, u64::MAX)?;
            let found = blocks_in(&self.window.buffer[range.clone()], start, self.seed).next();
            if found.is_some() || range.len() <= READ_BYTES {
                return Ok(found);
            }
            start += READ_BYTES as u64;
        }
    }

    /// Fails unless the next segment goes on where this one ends. Most often, it reads only a small part.
    pub(super) fn check_link(&mut self, folder: &Folder, next: &Self) -> Result {
        if self.glance_at_end()?.is_some_and(|end| end.leads_to(&next.header)) {
            return Ok(());
        }
        self.read_blocks(u64::MAX)?;
        match self.position {
            end if end.leads_to(&next.header) => Ok(()),
            end if end.last == next.header.after => Err(next.damaged()),
            _ => Err(self.loss(folder)?),
        }
    }

    /// Returns the end of the last block by its header alone. None if the file ends before that.
    fn glance_at_end(&self) -> Result<Option<Position>> {
        let size = self.file().size()?;
        let end_of = |block: KnownBlock| Some(block.end()).filter(|end| end.offset <= size);

        // Large blocks are few, so their headers lead to the end quickly.
        let mut offset = self.position.offset;
        while let Some(header) =
            self.header_at(offset)?.filter(|it| it.block_len() as u64 >= size / HOPS_MAX)
        {
            if offset + header.block_len() as u64 >= size {
                return Ok(end_of(KnownBlock { offset, header }));
            }
            offset += header.block_len() as u64;
        }

        // The last of many small blocks begins near the end.
        let (mut start, mut step) = (size, GLANCE_BYTES);
        while start > 0 {
            start = start.saturating_sub(step as u64);
            let mut bytes = vec![0; step + BlockHeader::BYTES];
            self.file().read(start, &mut bytes)?;
            if let Some(block) = blocks_in(&bytes, start, self.seed).next_back() {
                return Ok(end_of(block));
            }
            step = READ_BYTES.min(2 * step);
        }
        Ok(None)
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
                rest.has_later_block |=
                    blocks_in(bytes, start, self.seed).any(|it| it.offset > self.position.offset);
            }
            if bytes.len() <= READ_BYTES {
                self.window.len = 0;
                return Ok(rest);
            }
            start += READ_BYTES as u64;
        }
    }
}

/// Returns each valid header in some bytes, which a segment has from `start` on.
fn blocks_in(bytes: &[u8], start: u64, seed: Seed) -> impl DoubleEndedIterator<Item = KnownBlock> {
    bytes.windows(BlockHeader::BYTES).enumerate().filter_map(move |(index, bytes)| {
        let offset = start + index as u64;
        BlockHeader::decode(bytes, offset, seed).map(|header| KnownBlock { offset, header })
    })
}

impl Folder {
    /// Gives the head and the lock the owner of the segments. A tool may have created them as another user.
    pub(super) fn share_access(&self) -> Result {
        let last = self.open_last_segment()?;
        for name in [HEAD, LOCK] {
            self.open_file(name)?.map_or(Ok(()), |file| file.take_access_of(last.file()))?;
        }
        Ok(())
    }

    pub(super) fn open_last_segment(&self) -> Result<Segment> {
        self.open_listed(|it| it.segments.last().copied().ok_or_else(|| self.missing(Seq::ZERO)))
    }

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
    reads: u64,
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
        if self.buffer.is_empty() {
            // The allocator need not write these zeros, so a short segment touches few pages.
            self.buffer = vec![0; wanted];
        } else if self.buffer.len() < wanted {
            // In place: the page faults of a new buffer cost more than a read.
            self.buffer.reserve_exact(wanted - self.buffer.len());
            self.buffer.resize(wanted, 0);
        }
        self.reads += 1;
        self.len += self.file.read(offset + self.len as u64, &mut self.buffer[self.len..wanted])?;
        Ok(0..self.len.min(len))
    }
}
