//! The messages of a stream, version 1. `docs/internals/wire.md` lists their bytes. All numbers are little-endian.
//!
//! Blocks and snapshots travel in pieces, and count with the last one. Other messages may pass between the pieces of a
//! snapshot. A message of another run drops what is unfinished.

const VERSION: u8 = 1;
/// The bytes of a message beside its piece.
const FRAME_BYTES: usize = 54;
/// The most bytes of one change of blocks: the largest block, behind the small ones that an upload has gathered.
pub(crate) const BLOCKS_BYTES_MAX: u64 = 21 << 20;
/// The lease of an upload, which no standby may interrupt.
pub(crate) const ENDLESS: u32 = u32::MAX;

/// What a change is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// It changes nothing. Its bytes are the writer's name.
    Mark = 0,
    Segment = 1,
    Blocks = 2,
    Snapshot = 3,
    /// It has the writer's name, too, since its purge may remove the last mark.
    Prune = 4,
}

/// A change, or a part of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Piece<'a> {
    pub(crate) kind: Kind,
    /// The N of the segment, also for its blocks; the number of the snapshot or of the prune.
    pub(crate) number: u64,
    pub(crate) offset: u64,
    /// The bytes of the whole change.
    pub(crate) size: u64,
    pub(crate) bytes: &'a [u8],
}

impl<'a> Piece<'a> {
    pub(crate) fn whole(kind: Kind, number: u64, bytes: &'a [u8]) -> Self {
        Self { kind, number, offset: 0, size: bytes.len() as u64, bytes }
    }

    pub(crate) fn is_last(&self) -> bool {
        self.offset + self.bytes.len() as u64 == self.size
    }

    fn is_valid(&self) -> bool {
        let len = self.bytes.len() as u64;
        let size_max = match self.kind {
            Kind::Snapshot => u64::MAX,
            Kind::Blocks => BLOCKS_BYTES_MAX,
            Kind::Mark | Kind::Segment | Kind::Prune => len,
        };
        self.offset.checked_add(len).is_some_and(|end| (end..=size_max).contains(&self.size))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StreamMessage<'a> {
    /// Its sequence number in the stream.
    pub(crate) index: u64,
    /// The random number of its writer's claim. So no two writers make the same bytes.
    pub(crate) run: u64,
    pub(crate) lease_ms: u32,
    pub(crate) sum_before: u32,
    pub(crate) piece: Piece<'a>,
}

/// Why some bytes are no message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Invalid {
    Damaged,
    Version(u8),
}

impl<'a> StreamMessage<'a> {
    /// Returns the bytes, and the sum with which they end.
    pub(crate) fn encode(&self) -> (Vec<u8>, u32) {
        let Piece { kind, number, offset, size, bytes } = self.piece;
        let mut out = Vec::with_capacity(FRAME_BYTES + bytes.len());
        out.extend([VERSION, kind as u8]);
        out.extend([self.index, self.run].map(u64::to_le_bytes).as_flattened());
        out.extend([self.lease_ms, self.sum_before].map(u32::to_le_bytes).as_flattened());
        out.extend([number, offset, size].map(u64::to_le_bytes).as_flattened());
        out.extend_from_slice(bytes);
        let sum = crc32fast::hash(&out);
        out.extend(sum.to_le_bytes());
        (out, sum)
    }

    /// Returns the message and its sum. Each version begins with its number, and ends with such a sum.
    pub(crate) fn decode(bytes: &'a [u8]) -> Result<(Self, u32), Invalid> {
        let (bytes, sum) = bytes.split_last_chunk().ok_or(Invalid::Damaged)?;
        let sum = u32::from_le_bytes(*sum);
        match bytes.split_first().filter(|_| crc32fast::hash(bytes) == sum) {
            Some((&VERSION, fields)) => {
                Ok((Self::decode_fields(fields).ok_or(Invalid::Damaged)?, sum))
            }
            Some((&version, _)) => Err(Invalid::Version(version)),
            None => Err(Invalid::Damaged),
        }
    }

    fn decode_fields(mut bytes: &'a [u8]) -> Option<Self> {
        fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
            bytes.split_off(..N)?.try_into().ok()
        }

        let [kind] = take(&mut bytes)?;
        let kinds = [Kind::Mark, Kind::Segment, Kind::Blocks, Kind::Snapshot, Kind::Prune];
        let message = Self {
            index: u64::from_le_bytes(take(&mut bytes)?),
            run: u64::from_le_bytes(take(&mut bytes)?),
            lease_ms: u32::from_le_bytes(take(&mut bytes)?),
            sum_before: u32::from_le_bytes(take(&mut bytes)?),
            piece: Piece {
                kind: *kinds.get(usize::from(kind))?,
                number: u64::from_le_bytes(take(&mut bytes)?),
                offset: u64::from_le_bytes(take(&mut bytes)?),
                size: u64::from_le_bytes(take(&mut bytes)?),
                bytes,
            },
        };
        message.piece.is_valid().then_some(message)
    }
}

/// The changes that have begun, and are not finished.
#[derive(Default)]
pub(crate) struct Assembly {
    run: u64,
    /// For each of the two kinds, the next piece without its bytes.
    next_of_blocks: Option<Piece<'static>>,
    next_of_snapshot: Option<Piece<'static>>,
    blocks: Vec<u8>,
}

impl Assembly {
    /// Takes the next message. Returns a whole change, or the next piece of a snapshot, which may not fit in memory.
    ///
    /// It drops a piece whose beginning it has not seen. A purge leaves such pieces.
    pub(crate) fn add<'a>(&'a mut self, message: &StreamMessage<'a>) -> Option<Piece<'a>> {
        if message.run != self.run {
            *self = Self { run: message.run, ..Self::default() };
        }
        let piece = message.piece;
        let next = match piece.kind {
            Kind::Blocks => &mut self.next_of_blocks,
            Kind::Snapshot => &mut self.next_of_snapshot,
            Kind::Mark | Kind::Segment | Kind::Prune => return Some(piece),
        };

        let Piece { kind, number, offset, size, bytes } = piece;
        let at = |offset| Piece { kind, number, offset, size, bytes: &[] };
        if next.take() != Some(at(offset)) && offset > 0 {
            return None;
        }
        *next = (!piece.is_last()).then(|| at(offset + bytes.len() as u64));
        if kind == Kind::Snapshot || offset == 0 && piece.is_last() {
            return Some(piece);
        }

        self.blocks.truncate(offset as usize);
        self.blocks.extend_from_slice(bytes);
        piece.is_last().then(|| Piece::whole(kind, number, &self.blocks))
    }

    /// Whether no change is unfinished.
    pub(crate) fn is_empty(&self) -> bool {
        self.next_of_blocks.is_none() && self.next_of_snapshot.is_none()
    }
}
