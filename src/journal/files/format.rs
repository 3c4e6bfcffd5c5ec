//! The bytes of a journal, version 1. `docs/internals/wire.md` lists them. All numbers are little-endian.
//!
//! Each sum is a CRC-32. It begins with the journal's id, and for a block also with the number of its segment. A block
//! has its own offset. So a block that the file system has left over from elsewhere is never valid.

use std::time::{Duration, SystemTime};

use crate::Seq;
use crate::base::varint;
use crate::journal::entry::{RECORD_BYTES_MAX, Record, Schema};

const SEGMENT_MAGIC: [u8; 8] = *b"MSPR-LOG";
pub(super) const SNAPSHOT_MAGIC: [u8; 8] = *b"MSPR-SNP";
pub(super) const SHAPE_MAGIC: [u8; 8] = *b"MSPR-SHP";
pub(super) const STREAM_MAGIC: [u8; 8] = *b"MSPR-STR";
pub(super) const VERSION: u32 = 1;
pub(super) const SUM_BYTES: usize = 4;

/// The kinds of records, in the two lowest bits of a length.
const MESSAGE: u64 = 0;
const TICK: u64 = 1;
const GAP: u64 = 2;

/// A block takes no further record when its body has so many bytes.
const BODY_BYTES_FULL: usize = 4 << 20;
/// The largest body: one that is nearly full, and the largest record with its two varints.
const BODY_BYTES_MAX: usize = BODY_BYTES_FULL + RECORD_BYTES_MAX + 20;

/// The random number of a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::journal) struct Id(pub(super) u64);

/// The state with which a sum begins.
#[derive(Clone, Copy)]
pub(super) struct Seed(u32);

impl Seed {
    pub(super) const NONE: Self = Self(0);

    fn of(id: Id) -> Self {
        Self(Self::NONE.sum(&id.0.to_le_bytes()))
    }

    /// Returns the seed for the blocks of a segment.
    pub(super) fn of_segment(id: Id, after: Seq) -> Self {
        Self(Self::of(id).sum(&after.get().to_le_bytes()))
    }

    fn sum(self, bytes: &[u8]) -> u32 {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.0);
        hasher.update(bytes);
        hasher.finalize()
    }

    /// Appends the sum of the bytes to them.
    pub(super) fn seal(self, mut bytes: Vec<u8>) -> Vec<u8> {
        bytes.extend(self.sum(&bytes).to_le_bytes());
        bytes
    }

    /// Returns the bytes before their sum, if that is right.
    pub(super) fn unseal(self, bytes: &[u8]) -> Option<&[u8]> {
        let (bytes, sum) = bytes.split_last_chunk()?;
        (self.sum(bytes) == u32::from_le_bytes(*sum)).then_some(bytes)
    }
}

/// Nanoseconds since 1970, which last until the year 2554.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::journal) struct Time(u64);

impl Time {
    pub(super) fn second(self) -> u64 {
        Duration::from_nanos(self.0).as_secs()
    }
}

impl From<u64> for Time {
    fn from(nanos: u64) -> Self {
        Self(nanos)
    }
}

impl From<Time> for u64 {
    fn from(time: Time) -> Self {
        time.0
    }
}

impl From<SystemTime> for Time {
    fn from(time: SystemTime) -> Self {
        let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Self(since.as_nanos().try_into().unwrap_or(u64::MAX))
    }
}

impl From<Time> for SystemTime {
    fn from(time: Time) -> Self {
        Self::UNIX_EPOCH + Duration::from_nanos(time.0)
    }
}

/// Takes fields from the front of some bytes.
pub(super) struct Fields<'a>(pub(super) &'a [u8]);

impl Fields<'_> {
    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    pub(super) fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_le_bytes)
    }

    pub(super) fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_le_bytes)
    }

    fn name(&mut self) -> Option<String> {
        let [len] = self.array()?;
        str::from_utf8(self.0.split_off(..len.into())?).ok().map(str::to_owned)
    }

    /// Takes the beginning of a file.
    pub(super) fn magic(&mut self, magic: [u8; 8]) -> Result<(), Unreadable> {
        match (self.array(), self.u32()) {
            (Some(found), Some(VERSION)) if found == magic => Ok(()),
            (Some(found), Some(version)) if found == magic => Err(Unreadable::Version(version)),
            _ => Err(Unreadable::Damaged),
        }
    }
}

/// Why the beginning of a file is refused.
pub(super) enum Unreadable {
    Damaged,
    Version(u32),
}

/// The beginning of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    pub(super) id: Id,
    /// The last number before this segment, which is also its name.
    pub(super) after: Seq,
    /// The time of that record. No block of the segment is earlier.
    pub(super) time: Time,
    pub(super) schema: Schema,
}

impl SegmentHeader {
    /// The bytes of a header beside its two names.
    const FIXED_BYTES: usize = 38 + SUM_BYTES;
    pub(super) const BYTES_MAX: usize = Self::FIXED_BYTES + 2 * u8::MAX as usize;

    pub(super) fn len(&self) -> usize {
        Self::FIXED_BYTES + self.schema.name.len() + self.schema.codec.len()
    }

    pub(super) fn seed(&self) -> Seed {
        Seed::of_segment(self.id, self.after)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = [&SEGMENT_MAGIC[..], &VERSION.to_le_bytes()].concat();
        for number in [self.id.0, self.after.get(), self.time.0] {
            bytes.extend(number.to_le_bytes());
        }
        for name in [&self.schema.name, &self.schema.codec] {
            bytes.push(name.len().try_into().expect("opening has checked the names"));
            bytes.extend(name.as_bytes());
        }
        Seed::NONE.seal(bytes)
    }

    /// Reads a header from the first bytes of a file.
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, Unreadable> {
        let mut fields = Fields(bytes);
        fields.magic(SEGMENT_MAGIC)?;
        let mut decode_rest = || {
            let header = Self {
                id: Id(fields.u64()?),
                after: Seq::new(fields.u64()?),
                time: Time(fields.u64()?),
                schema: Schema { name: fields.name()?, codec: fields.name()? },
            };
            Seed::NONE.unseal(bytes.get(..header.len())?).and(Some(header))
        };
        decode_rest().ok_or(Unreadable::Damaged)
    }

    /// Reads a header of which one byte is wrong. Its sum tells the right value.
    pub(super) fn correct(bytes: &mut [u8]) -> Option<Self> {
        for index in 0..bytes.len() {
            // After all values, the byte is as it was.
            for _ in 0..=u8::MAX {
                bytes[index] = bytes[index].wrapping_add(1);
                if let Ok(header) = Self::decode(bytes) {
                    return Some(header);
                }
            }
        }
        None
    }
}

/// The beginning of a block.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct BlockHeader {
    pub(super) body_len: usize,
    /// The number of its last record.
    pub(super) last: Seq,
    pub(super) time: Time,
    body_sum: u32,
}

impl BlockHeader {
    pub(super) const BYTES: usize = 32;

    /// Returns the header for a body at this offset of its segment.
    pub(super) fn encode(
        body: &[u8],
        last: Seq,
        time: Time,
        offset: u64,
        seed: Seed,
    ) -> [u8; Self::BYTES] {
        let offset = u32::try_from(offset).expect("a block begins below 4 GiB");
        let mut header = [0; Self::BYTES];
        header[..4].copy_from_slice(&offset.to_le_bytes());
        header[4..8].copy_from_slice(&(body.len() as u32).to_le_bytes());
        header[8..16].copy_from_slice(&last.get().to_le_bytes());
        header[16..24].copy_from_slice(&time.0.to_le_bytes());
        header[24..28].copy_from_slice(&seed.sum(body).to_le_bytes());
        let sum = seed.sum(&header[..28]);
        header[28..].copy_from_slice(&sum.to_le_bytes());
        header
    }

    /// Reads the header that is at this offset of its segment. None unless it is valid there.
    #[inline]
    pub(super) fn decode(bytes: &[u8], offset: u64, seed: Seed) -> Option<Self> {
        let bytes = bytes.get(..Self::BYTES)?;
        let mut fields = Fields(bytes);
        // The offset comes first: recovery tries each offset behind a bad block.
        if u64::from(fields.u32()?) != offset || seed.unseal(bytes).is_none() {
            return None;
        }
        let header = Self {
            body_len: fields.u32()? as usize,
            last: Seq::new(fields.u64()?),
            time: Time(fields.u64()?),
            body_sum: fields.u32()?,
        };
        (1..=BODY_BYTES_MAX).contains(&header.body_len).then_some(header)
    }

    /// Returns the bytes of the whole block.
    pub(super) fn block_len(&self) -> usize {
        Self::BYTES + self.body_len
    }

    pub(super) fn has_body(&self, body: &[u8], seed: Seed) -> bool {
        body.len() == self.body_len && seed.sum(body) == self.body_sum
    }
}

/// The block that the writer fills.
pub(in crate::journal) struct BlockBuffer {
    /// Space for the header, then the records.
    bytes: Vec<u8>,
    /// The number of the last record, also if that is in an earlier block.
    last: Seq,
}

impl BlockBuffer {
    pub(in crate::journal) fn after(last: Seq) -> Self {
        Self { bytes: vec![0; BlockHeader::BYTES], last }
    }

    pub(in crate::journal) fn last(&self) -> Seq {
        self.last
    }

    pub(in crate::journal) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(in crate::journal) fn has_records(&self) -> bool {
        self.len() > BlockHeader::BYTES
    }

    pub(in crate::journal) fn is_full(&self) -> bool {
        self.len() >= BlockHeader::BYTES + BODY_BYTES_FULL
    }

    /// Adds a record. Its number is above the last one, and a message is within its limit.
    #[inline]
    pub(in crate::journal) fn push(&mut self, seq: Seq, record: Record<&[u8]>) {
        let count;
        let (kind, payload) = match record {
            Record::Message(bytes) => (MESSAGE, bytes),
            Record::Tick => (TICK, &[][..]),
            Record::Gap(missed) => {
                count = missed.to_le_bytes();
                (GAP, &count[..])
            }
        };
        varint::put(&mut self.bytes, seq.get() - self.last.get());
        varint::put(&mut self.bytes, (payload.len() as u64) << 2 | kind);
        self.bytes.extend_from_slice(payload);
        self.last = seq;
    }

    /// Writes the header, and returns the whole block.
    pub(super) fn seal(&mut self, offset: u64, time: Time, seed: Seed) -> &[u8] {
        let (header, body) = self.bytes.split_at_mut(BlockHeader::BYTES);
        header.copy_from_slice(&BlockHeader::encode(body, self.last, time, offset, seed));
        &self.bytes
    }

    pub(in crate::journal) fn clear(&mut self) {
        self.bytes.truncate(BlockHeader::BYTES);
    }
}

/// Takes the record that follows number `before` from the front of a block's body. None if the bytes are no record.
#[inline(always)]
pub(super) fn take_record<'a>(body: &mut &'a [u8], before: Seq) -> Option<(Seq, Record<&'a [u8]>)> {
    let step = varint::take(body).ok()?.filter(|step| *step > 0)?;
    let kind_and_len = match *body {
        // Most messages have 32 to 4,095 bytes. The next record waits for this length, so it gets a short path.
        [low @ 0x80..=0xff, high @ ..0x80, rest @ ..] => {
            *body = rest;
            u64::from(low & 0x7f) | u64::from(*high) << 7
        }
        _ => varint::take(body).ok()??,
    };
    let payload = body.split_off(..usize::try_from(kind_and_len >> 2).ok()?)?;
    let record = match kind_and_len & 3 {
        MESSAGE => Record::Message(payload),
        TICK if payload.is_empty() => Record::Tick,
        GAP => Record::Gap(u64::from_le_bytes(payload.try_into().ok()?)),
        _ => return None,
    };
    Some((Seq::new(before.get().checked_add(step)?), record))
}

/// What the body of a block holds.
pub(super) struct Contents {
    /// The last number before the block.
    pub(super) after: Seq,
    pub(super) records: u64,
    pub(super) gaps: u64,
}

impl Contents {
    /// Reads a body whose last record has this number. None if the bytes are no records.
    pub(super) fn of(mut body: &[u8], last: Seq) -> Option<Self> {
        let (mut steps, mut records, mut gaps) = (Seq::ZERO, 0, 0);
        while !body.is_empty() {
            let record;
            (steps, record) = take_record(&mut body, steps)?;
            records += 1;
            gaps += u64::from(matches!(record, Record::Gap(_)));
        }
        Some(Self { after: Seq::new(last.get().checked_sub(steps.get())?), records, gaps })
    }
}

/// How far a journal is synced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::journal) struct Head {
    /// The name of the last segment.
    pub(in crate::journal) segment: Seq,
    /// Where its last synced block ends.
    pub(super) offset: u64,
    pub(in crate::journal) last: Seq,
}

impl Head {
    pub(super) const BYTES: usize = 24 + SUM_BYTES;

    /// Returns up to which offset the segment of this name may be read.
    pub(super) fn limit_in(&self, segment: Seq) -> u64 {
        if segment == self.segment { self.offset } else { u64::MAX }
    }

    /// Returns the bytes of this head's segment that an earlier head lacks.
    pub(in crate::journal) fn bytes_since(&self, earlier: &Self) -> u64 {
        let known = if earlier.segment == self.segment { earlier.offset } else { 0 };
        self.offset.saturating_sub(known)
    }

    pub(super) fn encode(&self, id: Id) -> [u8; Self::BYTES] {
        let numbers = [self.segment.get(), self.offset, self.last.get()].map(u64::to_le_bytes);
        let mut bytes = [0; Self::BYTES];
        let (fields, sum) = bytes.split_at_mut(Self::BYTES - SUM_BYTES);
        fields.copy_from_slice(numbers.as_flattened());
        sum.copy_from_slice(&Seed::of(id).sum(fields).to_le_bytes());
        bytes
    }

    pub(super) fn decode(bytes: &[u8], id: Id) -> Option<Self> {
        let mut fields = Fields(Seed::of(id).unseal(bytes)?);
        Some(Self {
            segment: Seq::new(fields.u64()?),
            offset: fields.u64()?,
            last: Seq::new(fields.u64()?),
        })
    }
}

/// What stands in front of the content of a snapshot or a shape. A [sum](Sum) stands behind it.
#[derive(Clone, Copy)]
pub(super) struct Frame {
    pub(super) magic: [u8; 8],
    pub(super) seq: Seq,
}

impl Frame {
    pub(super) const BYTES: usize = 20;

    pub(super) fn encode(&self) -> Vec<u8> {
        [&self.magic[..], &VERSION.to_le_bytes(), &self.seq.get().to_le_bytes()].concat()
    }

    /// Fails unless a file begins with this frame.
    pub(super) fn check(&self, bytes: &[u8]) -> Result<(), Unreadable> {
        let mut fields = Fields(bytes);
        fields.magic(self.magic)?;
        if fields.u64() == Some(self.seq.get()) { Ok(()) } else { Err(Unreadable::Damaged) }
    }
}

/// The sum of a file that is read or written in pieces.
pub(super) struct Sum(Seed);

impl Sum {
    pub(super) fn new(id: Id) -> Self {
        Self(Seed::of(id))
    }

    pub(super) fn add(&mut self, piece: &[u8]) {
        self.0 = Seed(self.0.sum(piece));
    }

    pub(super) fn encode(&self) -> [u8; SUM_BYTES] {
        self.0.0.to_le_bytes()
    }
}
