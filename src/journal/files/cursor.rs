//! Reads the records of a journal in order, from segment to segment, and never beyond the head.
//!
//! The name of a segment is the last number before it. So the cursor finds the next segment by its own last number, and
//! notices each one that is missing. After an error it stays where it was.
//!
//! A restore or a cut can give the same numbers to other records. So after each read of its file, the cursor checks
//! that the file still has the block before.

use std::ops::Range;
use std::time::SystemTime;

use super::folder::Folder;
use super::format::{Head, Id, take_record};
use super::segment::Segment;
use super::shapes::MessageType;
use crate::Seq;
use crate::journal::entry::{Entry, Record, Schema};
use crate::journal::error::{Error, Result};

/// The place of a reader.
pub(in crate::journal) struct Cursor {
    folder: Folder,
    segment: Segment,
    /// The type that each segment has to fit, if any.
    expected: Option<MessageType>,
    /// Whether a writer can still replace the segment, as one with another schema does while that is empty.
    is_replaceable: bool,
    /// Whether the comparison with the expected type waits for the next record.
    is_unchecked: bool,
    /// The number of the last record that was returned, or the one after which the reader has begun.
    returned: Seq,
    /// The number of the last record that was returned or passed over.
    passed: Seq,
    /// Where the segment's buffer has the further records of the current block.
    records: Range<usize>,
    /// The time of the current block.
    time: SystemTime,
}

/// The next record.
pub(in crate::journal) struct Found {
    /// A message is given by its place in the segment's buffer.
    pub(in crate::journal) entry: Entry<Range<usize>>,
    /// Where the record ends.
    rest: usize,
}

impl Cursor {
    /// Opens the segment that has the records after this number.
    pub(in crate::journal) fn open(
        folder: Folder,
        expected: Option<MessageType>,
        after: Seq,
    ) -> Result<Self> {
        let segment = folder.open_listed(|listing| {
            let first = *listing.segments.first().ok_or_else(|| folder.no_journal())?;
            let found = listing.segments.iter().rfind(|start| **start <= after);
            found.copied().ok_or(Error::Pruned { first })
        })?;
        check_schema(&segment, expected.as_ref(), after)?;
        let (passed, time) = (segment.position.last, segment.position.time.into());
        Ok(Self {
            folder,
            segment,
            expected,
            is_replaceable: true,
            is_unchecked: false,
            returned: after,
            passed,
            records: 0..0,
            time,
        })
    }

    /// Opens the folder of a mirror. At the head, any type will do until a record comes: the next writer may have it.
    #[cfg(feature = "jetstream")]
    pub(in crate::journal) fn open_mirrored(
        folder: Folder,
        expected: MessageType,
        after: Seq,
        head: &Head,
    ) -> Result<Self> {
        let mut cursor = Self {
            expected: Some(expected),
            is_unchecked: true,
            ..Self::open(folder, None, after)?
        };
        if after < head.last {
            cursor.check(head)?;
        }
        Ok(cursor)
    }

    /// Opens the cursor again, and compares the expected type with that of the next record.
    fn check(&mut self, head: &Head) -> Result {
        let mut checked = Self::open(self.folder.clone(), self.expected.clone(), self.returned)?;
        checked.begin(head)?;
        *self = checked;
        Ok(())
    }

    /// The writer of this process has begun its segment, and replaces none.
    pub(in crate::journal) fn trust_segment(&mut self) {
        self.is_replaceable = false;
    }

    /// Compares the reader's type with that of its first records, and reads up to them. From then on, the cursor
    /// notices it if the history before them changes.
    pub(super) fn begin(&mut self, head: &Head) -> Result {
        let start = self.segment.header.after;
        if let Some(expected) = self.expected.as_ref().filter(|it| it.shape.is_some())
            && let Some(after) =
                self.folder.list()?.shapes.into_iter().rfind(|it| *it <= start && *it < head.last)
        {
            expected.compare(&self.folder, self.id(), after)?;
        }
        if self.returned > start {
            self.read_in_segment(head)?;
        }
        Ok(())
    }

    pub(in crate::journal) fn folder(&self) -> &Folder {
        &self.folder
    }

    pub(in crate::journal) fn folder_mut(&mut self) -> &mut Folder {
        &mut self.folder
    }

    pub(super) fn id(&self) -> Id {
        self.segment.header.id
    }

    /// Returns the error for a head that was not found.
    pub(super) fn without_head(&self) -> Result<Error> {
        self.segment.without_head(&self.folder)
    }

    pub(in crate::journal) fn returned(&self) -> Seq {
        self.returned
    }

    pub(in crate::journal) fn schema(&self) -> &Schema {
        &self.segment.header.schema
    }

    /// Returns the time of the current block.
    pub(in crate::journal) fn time(&self) -> SystemTime {
        self.time
    }

    /// Returns the head that the journal would have if it ended with the last record that was returned.
    pub(super) fn place(&self) -> Head {
        let offset = self.segment.position.offset - self.records.len() as u64;
        Head { segment: self.segment.header.after, offset, last: self.returned }
    }

    /// Whether the current block has a record to return.
    #[inline]
    pub(in crate::journal) fn has_block(&self) -> bool {
        !self.records.is_empty()
    }

    /// Finds the next record of the current block, and stays in front of it.
    #[inline(always)]
    pub(in crate::journal) fn find(&mut self) -> Result<Found> {
        loop {
            let mut body = &self.segment.buffer()[self.records.clone()];
            let last = self.segment.position.last;
            // Only a faulty writer can have given a valid sum to other bytes.
            let record = take_record(&mut body, self.passed)
                .filter(|(seq, _)| if body.is_empty() { *seq == last } else { *seq < last });
            let Some((seq, record)) = record else { return Err(self.malformed()) };
            let rest = self.records.end - body.len();
            if seq <= self.returned {
                (self.passed, self.records.start) = (seq, rest);
                continue;
            }

            let record = match record {
                Record::Message(bytes) => Record::Message(rest - bytes.len()..rest),
                Record::Tick => Record::Tick,
                Record::Gap(missed) => Record::Gap(missed),
            };
            return Ok(Found { entry: Entry { seq, time: self.time, record }, rest });
        }
    }

    /// Returns the bytes of the message that was found.
    #[inline]
    pub(in crate::journal) fn bytes(&self, message: Range<usize>) -> &[u8] {
        &self.segment.buffer()[message]
    }

    /// Moves behind the record that was found.
    #[inline]
    pub(in crate::journal) fn pass(&mut self, found: &Found) {
        (self.returned, self.passed) = (found.entry.seq, found.entry.seq);
        self.records.start = found.rest;
    }

    /// Returns the next entry up to a head, and moves behind it.
    pub(super) fn skim(&mut self, head: &Head) -> Result<Option<Entry<Range<usize>>>> {
        if self.returned >= head.last {
            return Ok(None);
        }
        if !self.has_block() {
            self.read_block(head)?;
        }
        let found = self.find()?;
        self.pass(&found);
        Ok(Some(found.entry))
    }

    #[cold]
    fn malformed(&self) -> Error {
        let file = self.segment.file().path.clone();
        Error::Damaged { file, offset: self.segment.before.offset, after: self.passed }
    }

    /// Reads the next block that has records to return. The head lies beyond what was returned.
    pub(in crate::journal) fn read_block(&mut self, head: &Head) -> Result {
        if self.is_unchecked {
            self.check(head)?;
            if self.has_block() {
                return Ok(());
            }
        }
        if self.is_replaceable && self.segment.is_at_start() {
            self.open_segment(self.segment.header.after)?;
        }
        match self.read_on(head) {
            // A restore may have replaced the file.
            Err(error) if error.is_damage() => self.reopen().and_then(|()| self.read_on(head)),
            result => result,
        }
    }

    /// Reads all blocks up to the head, only for their sums.
    pub(super) fn check_up_to(mut self, head: &Head) -> Result {
        while self.returned < head.last {
            self.read_on(head)?;
            self.returned = self.segment.position.last;
        }
        Ok(())
    }

    fn read_on(&mut self, head: &Head) -> Result {
        while !self.read_in_segment(head)? {
            if self.segment.header.after >= head.segment || self.segment.is_at_start() {
                return Err(self.segment.damaged());
            }
            self.open_segment(self.segment.position.last)?;
        }
        Ok(())
    }

    /// Returns false if the segment has no further good block. Damage in front of the reader's start does not count.
    fn read_in_segment(&mut self, head: &Head) -> Result<bool> {
        let segment = &mut self.segment;
        let limit = head.limit_in(segment.header.after);
        if segment.is_at_start() && segment.position.last < self.returned {
            segment.leap(limit, |block| block.last <= self.returned)?;
        }
        let (position, known, reads) = (segment.position, segment.last_block, segment.reads());
        let mut records = segment.next_block(limit, self.returned)?;
        while records.is_none() && segment.skip_damage(self.returned)? {
            records = segment.next_block(limit, self.returned)?;
        }

        if segment.reads() != reads {
            let is_same = segment.has(known);
            if !matches!(is_same, Ok(true)) {
                segment.move_to(position);
                segment.last_block = known;
                return is_same.and_then(|_| Err(segment.diverged()));
            }
        }
        let Some(records) = records else { return Ok(false) };
        self.passed = segment.before.last;
        (self.records, self.time) = (records, segment.position.time.into());
        Ok(true)
    }

    /// Opens the segment again by its name. Fails unless the folder still has the history that was read.
    pub(super) fn reopen(&mut self) -> Result {
        let name = self.segment.header.after;
        let Some(found) = Segment::open(&self.folder, name, Some(self.id()))? else {
            return match self.folder.list()?.segments.first() {
                Some(&first) if first > name => Ok(()),
                Some(_) => Err(self.folder.missing(name)),
                None => Err(self.folder.no_journal()),
            };
        };
        if found.header.time != self.segment.header.time || !found.has(self.segment.last_block)? {
            return Err(found.diverged());
        }
        if found.header == self.segment.header {
            self.segment.take_file_of(found);
        }
        Ok(())
    }

    /// Goes on in the segment of this name.
    fn open_segment(&mut self, after: Seq) -> Result {
        let Some(segment) = Segment::open(&self.folder, after, Some(self.id()))? else {
            return Err(match self.folder.list()?.segments.first() {
                Some(&first) if first > after => Error::Pruned { first },
                _ => self.segment.loss(&self.folder)?,
            });
        };
        if !self.segment.position.leads_to(&segment.header) {
            return Err(segment.diverged());
        }
        check_schema(&segment, self.expected.as_ref(), after)?;
        if let Some(expected) = &self.expected {
            expected.compare(&self.folder, self.id(), after)?;
        }
        self.segment = segment;
        Ok(())
    }
}

fn check_schema(segment: &Segment, expected: Option<&MessageType>, after: Seq) -> Result {
    let found = &segment.header.schema;
    match expected.map(|it| &it.schema) {
        Some(expected) if expected != found && *found != Schema::UNSET => Err(Error::OtherSchema {
            expected: expected.clone().into(),
            found: found.clone().into(),
            after,
        }),
        _ => Ok(()),
    }
}
