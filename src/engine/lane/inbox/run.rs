//! `Run`: one entry of an inbox, as the dispatcher and the receiver pass it around. `Queued`: one of its overflow
//! queue.

/// Adjacent messages of one lane that were handed out together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Run {
    /// The receiver's key for the lane, or for its membership of the lane's group.
    pub(crate) key: u32,
    pub(crate) len: u32,
    /// The sequence number of the first message, if the mask is 0 or has its lowest bit.
    pub(crate) first_seq: u64,
    /// Of broadcasts: the address of their first slot. Otherwise the [mask](Self::mask).
    pub(crate) detail: u64,
    pub(crate) is_broadcast: bool,
    /// Whether the lane or the membership ends after this run.
    pub(crate) last: bool,
}

impl Run {
    /// Makes a run of broadcasts in adjacent slots. Its key is still missing.
    #[inline]
    pub(crate) fn of_broadcasts(len: u32, first_seq: u64, address: u64) -> Self {
        Self { key: 0, len, first_seq, detail: address, is_broadcast: true, last: false }
    }

    /// Returns the rest of a run of broadcasts, whose slots have this size. At least one is left.
    pub(crate) fn without_first(self, count: u32, slot_len: u64) -> Self {
        let (first_seq, detail) =
            (self.first_seq + u64::from(count), self.detail + u64::from(count) * slot_len);
        Self { len: self.len - count, first_seq, detail, ..self }
    }

    /// The sequence numbers are `first_seq` plus the positions of these bits. 0 if they are adjacent.
    #[inline]
    pub(crate) fn mask(&self) -> u64 {
        if self.is_broadcast { 0 } else { self.detail }
    }

    /// Returns the sequence number of the last message. None if the run has no message.
    #[inline]
    pub(super) fn last_seq(&self) -> Option<u64> {
        let span = match self.mask() {
            0 => u64::from(self.len),
            mask => u64::from(u64::BITS - mask.leading_zeros()),
        };
        (span > 0).then(|| self.first_seq + (span - 1))
    }
}

/// The next entry of an inbox's ring.
#[derive(Clone, Copy)]
pub(crate) enum Peeked {
    Nothing,
    /// A run of one message, whose lane goes on.
    Single {
        key: u32,
        seq: u64,
    },
    /// A run of one broadcast.
    Broadcast {
        key: u32,
        seq: u64,
        address: u64,
    },
    Other,
}

/// An entry of an overflow queue, or of a group's backlog.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Queued {
    Run(Run),
    /// The broadcasts of a group from this number on.
    Bookmark {
        key: u32,
        seq: u64,
    },
    /// The member does not get the next broadcasts of a group, from this number on. It has lost them, or has joined a
    /// follower's group after they were forwarded.
    Passed {
        key: u32,
        count: u64,
        seq: u64,
    },
    Lost(Lost),
}

// The manual's bound on memory relies on it.
const _: () = assert!(size_of::<Queued>() <= 32);

/// Broadcasts that a skipping member has lost. Only those of other groups can lie between them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lost {
    pub(crate) count: u64,
    pub(crate) first_seq: u64,
    pub(crate) last_seq: u64,
}

impl Queued {
    /// Returns the sequence number of the first message. None for an entry that has no number of its own.
    pub(crate) fn first_seq(&self) -> Option<u64> {
        match *self {
            Self::Run(Run { len: 0, .. }) | Self::Passed { .. } => None,
            _ => Some(self.rank()),
        }
    }

    /// Returns the key of the lane or the membership. A gap has none.
    pub(crate) fn key(&self) -> Option<u32> {
        match *self {
            Self::Run(Run { key, .. }) | Self::Bookmark { key, .. } | Self::Passed { key, .. } => {
                Some(key)
            }
            Self::Lost(_) => None,
        }
    }

    /// Returns a number that no earlier entry of the same key exceeds.
    pub(crate) fn rank(&self) -> u64 {
        match *self {
            Self::Run(Run { first_seq, .. }) | Self::Lost(Lost { first_seq, .. }) => first_seq,
            Self::Bookmark { seq, .. } | Self::Passed { seq, .. } => seq,
        }
    }
}

impl Lost {
    /// Returns `count` messages with adjacent sequence numbers, at least one.
    pub(crate) fn adjacent(first_seq: u64, count: u32) -> Self {
        Self { count: count.into(), first_seq, last_seq: first_seq + u64::from(count - 1) }
    }

    /// Adds messages that begin later.
    pub(crate) fn add(&mut self, later: Self) {
        if self.count == 0 {
            self.first_seq = later.first_seq;
        }
        self.count += later.count;
        self.last_seq = self.last_seq.max(later.last_seq);
    }
}
