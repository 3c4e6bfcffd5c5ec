//! Writes blocks to the last segment, and begins new segments.
//!
//! After an error, the caller drops the appender. A sync that has failed must not be tried again: the system may have
//! marked the pages as clean, and the second sync would succeed without them.
//!
//! No write or sync reports that the file was deleted, replaced or truncated. So the appender checks that after each
//! sync: by the file's name, and by the last bytes of this block and of the one before.
//!
//! `zeros` chooses what is written ahead of the blocks.

mod zeros;

use std::sync::Arc;

use super::folder::{File, Folder, HeadFile, POLL, Presence, segment_name};
use super::format::{BlockBuffer, Head, Id, SegmentHeader, Time};
use super::framed::Framed;
use super::segment::Position;
use super::shapes::Shape;
use super::upstream::{Change, Upstream, commit};
use crate::journal::entry::Schema;
use crate::journal::error::{Error, Result};
use zeros::ZerosAhead;

const WITNESS_BYTES: usize = 32;
/// The header of a block, and the bytes of a record beside its message, are less than this.
const FRAME_BYTES_MAX: usize = 64;

/// The end of a journal, open for writing.
pub(in crate::journal) struct Appender {
    folder: Folder,
    header: SegmentHeader,
    file: File,
    /// Everything before it is synced.
    end: Position,
    /// The size of the file, with the zeros ahead.
    size: u64,
    /// The process's limit on that size.
    size_max: u64,
    zeros: ZerosAhead,
    /// The last bytes before the end.
    witness: Witness,
    head_file: HeadFile,
    pub(super) upstream: Option<Arc<dyn Upstream>>,
    /// What the upstream gets with each segment.
    pub(super) shape: Option<Shape>,
}

impl Appender {
    /// Takes over a segment that is synced, and ends at `end`. Writes the head.
    pub(super) fn new(
        folder: Folder,
        header: SegmentHeader,
        file: File,
        end: Position,
    ) -> Result<Self> {
        let witness = Witness::read(&file, end.offset)?;
        let head_file = folder.reset_head(header.id, end.head_in(&header))?;
        Ok(Self {
            size_max: folder.file_bytes_max(),
            folder,
            header,
            file,
            end,
            size: end.offset,
            zeros: ZerosAhead::default(),
            witness,
            head_file,
            upstream: None,
            shape: None,
        })
    }

    /// Takes the lock for this process alone. Fails if the other process of a fork writes, or has written.
    pub(super) fn claim(&self) -> Result {
        self.folder.claim_lock()?;
        if self.head_file.read_once()? == Some(self.head()) {
            Ok(())
        } else {
            Err(self.folder.in_use())
        }
    }

    pub(in crate::journal) fn id(&self) -> Id {
        self.header.id
    }

    pub(in crate::journal) fn upstream(&self) -> Option<Arc<dyn Upstream>> {
        self.upstream.clone()
    }

    pub(super) fn schema(&self) -> &Schema {
        &self.header.schema
    }

    pub(in crate::journal) fn head(&self) -> Head {
        self.end.head_in(&self.header)
    }

    /// Whether the segment has a record.
    pub(super) fn has_records(&self) -> bool {
        self.end.last > self.header.after
    }

    /// Returns the time of the last record.
    pub(in crate::journal) fn time(&self) -> Time {
        self.end.time
    }

    /// Returns up to how many bytes a block may get by a further message, so that it fits into an empty segment.
    pub(in crate::journal) fn block_bytes_max(&self) -> usize {
        let size_max = usize::try_from(self.size_max).unwrap_or(usize::MAX);
        size_max.saturating_sub(self.header.len() + FRAME_BYTES_MAX)
    }

    /// Returns how many bytes a shape may have, so that it fits into a file, and into one message of the upstream.
    pub(in crate::journal) fn shape_bytes_max(&self) -> usize {
        let piece = self.upstream.as_deref().map_or(usize::MAX, Upstream::piece_bytes);
        self.block_bytes_max().min(piece.saturating_sub(self.header.len() + FRAME_BYTES_MAX))
    }

    /// Writes a block, and syncs it. Begins a new segment first if this one has reached `segment_bytes`, if the block
    /// would pass the process's limit on the size of files, or if the upstream wants one.
    ///
    /// `synced` is called before the last checks, so the call can still fail after it.
    pub(in crate::journal) fn append(
        &mut self,
        block: &mut BlockBuffer,
        time: Time,
        segment_bytes: u64,
        synced: impl Fn(),
    ) -> Result {
        if self.has_records()
            && (self.end.offset >= segment_bytes
                || self.end.offset + block.len() as u64 > self.size_max
                || self.upstream.as_deref().map_or(Ok(false), Upstream::wants_segment)?)
        {
            self.roll()?;
        }

        let offset = self.end.offset;
        let end = Position { offset: offset + block.len() as u64, last: block.last(), time };
        let bytes = block.seal(offset, time, self.header.seed());
        let change = Change::Blocks(end.head_in(&self.header), bytes);
        commit(self.upstream().as_deref(), change, || {
            self.write(bytes, end, segment_bytes, &synced)
        })
    }

    /// Writes sealed blocks that lead to `end`, and syncs them. It writes no zeros ahead beyond `zeros_end`.
    pub(super) fn write(
        &mut self,
        bytes: &[u8],
        end: Position,
        zeros_end: u64,
        synced: impl Fn(),
    ) -> Result {
        let offset = self.end.offset;
        let witness = Witness::of(offset, bytes);
        self.file.write(offset, bytes)?;
        self.zeros.note_block(bytes.len());
        if end.offset > self.size {
            self.size = end.offset;
            self.write_zeros(zeros_end)?;
        }
        self.file.sync()?;
        synced();

        self.check_segment(end.offset, [self.witness, witness])?;
        let is_new_second = end.time.second() != self.end.time.second();
        (self.end, self.witness) = (end, witness);
        self.head_file.write(self.head())?;
        // No record depends on the head, so it is not worth a call for each block.
        if is_new_second { self.restore_head() } else { Ok(()) }
    }

    /// Fails unless the name of the segment still leads to a file with all bytes up to `end`.
    fn check_segment(&self, end: u64, witnesses: [Witness; 2]) -> Result {
        let is_whole = match self.file.presence()? {
            Presence::InPlace { size } => size >= end && Witness::are_in(witnesses, &self.file)?,
            Presence::Replaced => false,
            Presence::Deleted => return Err(self.folder.missing(self.header.after)),
        };
        if is_whole { Ok(()) } else { Err(Error::Replaced { file: self.file.path.clone() }) }
    }

    /// Writes the head again if it was deleted or replaced.
    fn restore_head(&mut self) -> Result {
        if !self.head_file.is_in_place()? {
            match self.folder.reset_head(self.id(), self.head()) {
                Err(error) if error.lacks_descriptors() => {}
                file => self.head_file = file?,
            }
        }
        Ok(())
    }

    /// Begins the next segment. Without a free descriptor, this one grows for as long as its offsets last.
    fn roll(&mut self) -> Result {
        loop {
            match self.begin_segment(self.header.schema.clone(), || Ok(())) {
                Err(error) if error.lacks_descriptors() => {}
                result => return result,
            }
            if u32::try_from(self.end.offset).is_ok() {
                return Ok(());
            }
            self.folder.pause(POLL);
        }
    }

    /// Stores the content of a shape for the records that follow. Waits for the descriptors that this takes.
    pub(in crate::journal) fn begin_shape(&mut self, content: Vec<u8>) -> Result {
        let shape = Shape { after: self.end.last, content };
        self.shape = Some(shape.clone());
        loop {
            match self.try_begin_shape(&shape) {
                Err(error) if error.lacks_descriptors() => self.folder.pause(POLL),
                result => return result,
            }
        }
    }

    fn try_begin_shape(&mut self, shape: &Shape) -> Result {
        let (folder, file) = (self.folder.clone(), Framed::Shape(shape.after));
        file.prepare(&folder, self.id(), &shape.content)?;
        let publish = || folder.publish(&file.name());
        // Mirrors learn of shapes only with a segment.
        if self.has_records() || self.upstream.is_some() {
            self.begin_segment(self.header.schema.clone(), publish)
        } else {
            publish()
        }
    }

    fn write_zeros(&mut self, limit: u64) -> Result {
        let start = self.size;
        for piece in self.zeros.pieces(start..limit.min(self.folder.file_bytes_max())) {
            match self.file.write(self.size, piece) {
                // The block itself has found space. A snapshot may need the rest, before the program can prune.
                Err(Error::Full { .. }) => {
                    self.zeros.note_full_disk();
                    self.size = start;
                    return self.file.truncate(start);
                }
                written => written?,
            }
            self.size += piece.len() as u64;
        }
        Ok(())
    }

    /// Begins a segment after the last record. It replaces the current one if that has no record.
    ///
    /// `write_shapes` runs after the upstream has the segment, and before a reader can find it.
    pub(super) fn begin_segment(
        &mut self,
        schema: Schema,
        write_shapes: impl Fn() -> Result,
    ) -> Result {
        self.check_segment(self.end.offset, [self.witness; 2])?;
        if self.size > self.end.offset {
            // Only the last segment may end in zeros.
            self.file.truncate(self.end.offset)?;
            self.file.sync()?;
            self.size = self.end.offset;
        }

        let Position { last, time, .. } = self.end;
        let header = SegmentHeader { id: self.header.id, after: last, time, schema };
        let file = prepare_segment(&self.folder, &header)?;
        let end = Position::first_of(&header);
        let bytes = Shape::behind(&header, self.shape.as_ref());
        let change = Change::Segment(end.head_in(&header), &bytes);
        self.folder.commit_file(self.upstream.as_deref(), change, &file, write_shapes)?;

        (self.file, self.end) = (file, end);
        self.witness = Witness::of(0, &header.encode());
        (self.header, self.size) = (header, self.end.offset);

        // After a loss of power, the head must not name a segment that was pruned.
        self.head_file.write(self.head())?;
        self.head_file.sync()
    }

    /// Removes the zeros ahead, and syncs the head. So any later loss of a block is known to be damage.
    pub(in crate::journal) fn finish(mut self) -> Result {
        self.check_segment(self.end.offset, [self.witness; 2])?;
        self.restore_head()?;
        self.file.truncate(self.end.offset)?;
        self.head_file.sync()
    }
}

fn prepare_segment(folder: &Folder, header: &SegmentHeader) -> Result<File> {
    folder.prepare(&segment_name(header.after), |file| file.write(0, &header.encode()))
}

pub(super) fn create_segment(folder: &Folder, header: &SegmentHeader) -> Result<File> {
    let file = prepare_segment(folder, header)?;
    folder.publish(&file.name).map(|()| file)
}

/// Some bytes of a segment, among them the last one that is not zero.
///
/// A write behind a truncation restores the file's size, and fills the hole with zeros. These bytes reveal that.
#[derive(Clone, Copy)]
struct Witness {
    offset: u64,
    bytes: [u8; WITNESS_BYTES],
    len: usize,
}

impl Witness {
    /// Takes the witness of bytes that the file has at this offset.
    fn of(offset: u64, written: &[u8]) -> Self {
        // Whole chunks of zeros are passed over quickly.
        let zeros =
            written.rchunks_exact(WITNESS_BYTES).take_while(|it| **it == [0; WITNESS_BYTES]);
        let end = written.len() - zeros.count() * WITNESS_BYTES;
        let len = end.min(WITNESS_BYTES);
        let mut bytes = [0; WITNESS_BYTES];
        bytes[..len].copy_from_slice(&written[end - len..end]);
        Self { offset: offset + (end - len) as u64, bytes, len }
    }

    /// Takes the witness of all bytes before `end`.
    fn read(file: &File, mut end: u64) -> Result<Self> {
        let mut bytes = [0; 8 * WITNESS_BYTES];
        loop {
            let start = end.saturating_sub(bytes.len() as u64);
            let len = file.read(start, &mut bytes[..(end - start) as usize])?;
            let witness = Self::of(start, &bytes[..len]);
            if witness.len > 0 || start == 0 {
                return Ok(witness);
            }
            end = start;
        }
    }

    /// Whether the file has both witnesses. Those of a small block take one read.
    fn are_in([first, second]: [Self; 2], file: &File) -> Result<bool> {
        let mut buffer = [0; 2048];
        let distance = (second.offset - first.offset) as usize;
        let Some(found) = buffer.get_mut(..distance + second.len) else {
            return Ok(Self::are_in([first; 2], file)? && Self::are_in([second; 2], file)?);
        };
        file.read(first.offset, found)?;
        Ok(found.starts_with(&first.bytes[..first.len])
            && found.ends_with(&second.bytes[..second.len]))
    }
}
