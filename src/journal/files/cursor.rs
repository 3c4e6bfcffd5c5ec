//! Reads the records of a journal in order, from segment to segment, and never beyond the head.
//!
//! The name of a segment is the last number before it. So the cursor finds the next segment by its own last number, and
//! notices each one that is missing. After an error it stays where it was.
//!
//! A restore or a cut can give the same numbers to other records. So after each read of its file, the cursor checks
//! that the file still has the block before.

use std::ops::Range;
use std::time::SystemTime;

use super::folder::{Folder, Presence};
use super::format::{Head, Id, take_record};
use super::message_type::MessageType;
use super::segment::Segment;
use crate::Seq;
use crate::codec::named::Codec;
use crate::journal::entry::{Entry, Record, Schema};
use crate::journal::error::{Error, Result};

/// The place of a reader.
pub(in crate::journal) struct Cursor {
    folder: Folder,
    segment: Segment,
    /// The type that each segment has to fit, if any.
    expected: Option<MessageType>,
    /// Whether a writer can still replace the segment or its shape, as it may while the segment is empty.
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
        Ok(Self { expected, ..Self::new(folder, segment, after) })
    }

    /// Opens a cursor for any type, in the segment of this name, which has the records after that number.
    pub(super) fn in_segment(folder: Folder, name: Seq, after: Seq) -> Result<Self> {
        match Segment::open(&folder, name, None)? {
            Some(segment) => Ok(Self::new(folder, segment, after)),
            // A listing tells what has become of it.
            None => Self::open(folder, None, after),
        }
    }

    fn new(folder: Folder, segment: Segment, after: Seq) -> Self {
        let (passed, time) = (segment.position.last, segment.position.time.into());
        Self {
            folder,
            segment,
            expected: None,
            is_replaceable: true,
            is_unchecked: false,
            returned: after,
            passed,
            records: 0..0,
            time,
        }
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

    /// Prepares a cursor whose type is that of this process's writer. Only a larger shape replaces its segment.
    pub(in crate::journal) fn follow_writer(&mut self, head: &Head) -> Result {
        self.is_replaceable = !self.is_type_settled() && self.segment.header.after >= head.last;
        self.compare_shape(head)
    }

    /// Compares the reader's type with the shape of its first records.
    fn compare_shape(&mut self, head: &Head) -> Result {
        let start = self.segment.header.after;
        let Some(expected) = self.expected.as_mut().filter(|it| it.has_shapes()) else {
            return Ok(());
        };
        expected.forget_shape();
        let shapes = self.folder.list()?.shapes;
        let name = shapes.into_iter().rfind(|it| *it <= start && *it < head.last);
        enter_shape(expected, &self.folder, name, &self.segment)
    }

    /// Compares the reader's type with that of its first records, and reads up to them. From then on, the cursor
    /// notices it if the history before them changes.
    pub(super) fn begin(&mut self, head: &Head) -> Result {
        self.compare_shape(head)?;
        if self.returned > self.segment.header.after {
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

    /// Whether a message that the codec decodes needs no further check.
    #[inline]
    pub(in crate::journal) fn is_type_settled(&self) -> bool {
        self.expected.as_ref().is_none_or(MessageType::is_settled)
    }

    /// Decodes the message that was found, and compares its type with the shape.
    #[inline(never)]
    pub(in crate::journal) fn decode_checked<T: 'static>(
        &mut self,
        codec: &dyn Codec<T>,
        seq: Seq,
        message: Range<usize>,
    ) -> Result<T> {
        let bytes = &self.segment.buffer()[message];
        match &mut self.expected {
            Some(expected) => expected.decode(codec, seq, bytes),
            None => codec.decode(bytes).map_err(|it| Error::Codec { seq, source: it.into() }),
        }
    }

    /// Moves behind the record that was found. Returns its bytes.
    #[inline]
    pub(in crate::journal) fn pass(&mut self, found: &Found) -> usize {
        (self.returned, self.passed) = (found.entry.seq, found.entry.seq);
        found.rest - std::mem::replace(&mut self.records.start, found.rest)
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
        if let Some(expected) = self.expected.as_mut().filter(|it| it.has_shapes()) {
            enter_shape(expected, &self.folder, Some(after), &segment)?;
        }
        self.segment = segment;
        Ok(())
    }
}

/// Has a type go on with the shape of this name, if there is one. Fails if it may have been pruned with the segment.
fn enter_shape(
    expected: &mut MessageType,
    folder: &Folder,
    name: Option<Seq>,
    segment: &Segment,
) -> Result {
    let is_found =
        name.map_or(Ok(false), |name| expected.enter_shape(folder, segment.header.id, name))?;
    if !is_found
        && matches!(segment.file().presence()?, Presence::Deleted)
        && let Some(&first) = folder.list()?.segments.first()
    {
        return Err(Error::Pruned { first });
    }
    Ok(())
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
