//! Reads the records of a journal in order, from segment to segment, and never beyond the head.
//!
//! The name of a segment is the last number before it. So the cursor finds the next segment by its own last number, and
//! notices each one that is missing. After an error it stays where it was.

use std::ops::Range;
use std::time::SystemTime;

use super::folder::{Folder, HeadFile};
use super::format::{Head, Id, take_record};
use super::segment::Segment;
use crate::Seq;
use crate::journal::entry::{Entry, Record, Schema};
use crate::journal::error::{Error, Result};

/// The place of a reader.
pub(in crate::journal) struct Cursor {
    folder: Folder,
    segment: Segment,
    /// The schema that each segment has to have, if any.
    expected: Option<Schema>,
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
        expected: Option<Schema>,
        after: Seq,
    ) -> Result<Self> {
        let segment = folder.open_listed(|listing| {
            let first = *listing.segments.first().ok_or_else(|| folder.no_journal())?;
            let found = listing.segments.iter().rfind(|start| **start <= after);
            found.copied().ok_or(Error::Pruned { first })
        })?;
        check_schema(&segment, expected.as_ref(), after)?;
        let (passed, time) = (segment.position.last, segment.position.time.into());
        Ok(Self { folder, segment, expected, returned: after, passed, records: 0..0, time })
    }

    pub(in crate::journal) fn folder(&self) -> &Folder {
        &self.folder
    }

    fn id(&self) -> Id {
        self.segment.header.id
    }

    pub(in crate::journal) fn open_head(&self) -> Result<HeadFile> {
        if let Some(file) = self.folder.open_head(self.id())? {
            return Ok(file);
        }
        // The writer may have created the head since, and may have written a block.
        let error = self.segment.without_head(&self.folder)?;
        self.folder.open_head(self.id())?.ok_or(error)
    }

    pub(in crate::journal) fn returned(&self) -> Seq {
        self.returned
    }

    pub(in crate::journal) fn schema(&self) -> &Schema {
        &self.segment.header.schema
    }

    /// Finds the next record, and stays in front of it. The head lies beyond what was returned.
    #[inline(always)]
    pub(in crate::journal) fn find(&mut self, head: &Head) -> Result<Found> {
        loop {
            if self.records.is_empty() {
                self.read_block(head)?;
            }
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

    #[cold]
    fn malformed(&self) -> Error {
        let file = self.segment.file().path.clone();
        Error::Damaged { file, offset: self.segment.before.offset, after: self.passed }
    }

    /// Reads the next block that has records to return.
    fn read_block(&mut self, head: &Head) -> Result {
        // A writer with another schema replaces a segment as long as that is empty.
        if self.segment.position.last == self.segment.header.after {
            self.open_segment(self.segment.header.after)?;
        }

        loop {
            let start = self.segment.header.after;
            let limit = if start == head.segment { head.offset } else { u64::MAX };
            if let Some(records) = self.segment.next_block(limit, self.returned)? {
                self.passed = self.segment.before.last;
                (self.records, self.time) = (records, self.segment.position.time.into());
                return Ok(());
            }

            let last = self.segment.position.last;
            if start >= head.segment || last == start {
                return Err(self.segment.damaged());
            }
            self.open_segment(last)?;
        }
    }

    /// Goes on in the segment of this name.
    fn open_segment(&mut self, after: Seq) -> Result {
        let Some(segment) = Segment::open(&self.folder, after, Some(self.id()))? else {
            return Err(match self.folder.list()?.segments.first() {
                Some(&first) if first > after => Error::Pruned { first },
                _ => self.segment.loss(&self.folder)?,
            });
        };
        check_schema(&segment, self.expected.as_ref(), after)?;
        self.segment = segment;
        Ok(())
    }
}

fn check_schema(segment: &Segment, expected: Option<&Schema>, after: Seq) -> Result {
    let found = &segment.header.schema;
    match expected {
        Some(expected) if expected != found => Err(Error::OtherSchema {
            expected: expected.clone().into(),
            found: found.clone().into(),
            after,
        }),
        _ => Ok(()),
    }
}
