//! `Run`: one entry of an inbox, as the dispatcher and the receiver pass it around.
//! `Queued`: one of its overflow queue.

/// Adjacent messages of one lane that were handed out together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Run {
    /// The receiver's key for the lane.
    pub(crate) key: u32,
    pub(crate) len: u32,
    /// The sequence number of the first message, if the mask is 0 or has its lowest bit.
    pub(crate) first_seq: u64,
    /// The sequence numbers are `first_seq` plus the positions of these bits. 0 if they are adjacent.
    pub(crate) mask: u64,
    /// Whether the lane ends after this run.
    pub(crate) last: bool,
}

impl Run {
    /// Returns the sequence number of the last message. None if the run has no message.
    pub(super) fn last_seq(&self) -> Option<u64> {
        let span = match self.mask {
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
    Other,
}

/// An entry of an overflow queue. Only a [skipping](super::skipping) member has other entries than runs.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Queued {
    Run(Run),
    Skippable(SkippableRun),
    Lost(Lost),
}

// The manual's bound on memory relies on it.
const _: () = assert!(size_of::<Queued>() == 32);

/// A run of broadcasts that a skipping member can lose. It has at least one message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SkippableRun {
    pub(crate) key: u32,
    pub(crate) len: u32,
    pub(crate) first_seq: u64,
    /// The position of the first message in its lane. The lane's runs before it may have become [`Lost`].
    pub(crate) position: u64,
}

/// Broadcasts of any lanes that a skipping member has lost. It gets nothing that lies between them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lost {
    pub(crate) count: u64,
    pub(crate) first_seq: u64,
    pub(crate) last_seq: u64,
}

impl Queued {
    /// Returns the sequence number of the first message. None for the end of a lane, which has no number of its own.
    pub(crate) fn first_seq(&self) -> Option<u64> {
        match *self {
            Self::Run(run) => (run.len > 0).then_some(run.first_seq),
            Self::Skippable(SkippableRun { first_seq, .. })
            | Self::Lost(Lost { first_seq, .. }) => Some(first_seq),
        }
    }
}

impl From<SkippableRun> for Run {
    fn from(SkippableRun { key, len, first_seq, .. }: SkippableRun) -> Self {
        Self { key, len, first_seq, ..Self::default() }
    }
}

impl Lost {
    /// Returns `count` messages with adjacent sequence numbers, at least one.
    pub(crate) fn adjacent(first_seq: u64, count: u32) -> Self {
        Self { count: count.into(), first_seq, last_seq: first_seq + u64::from(count - 1) }
    }

    /// Adds later messages.
    pub(crate) fn add(&mut self, later: Self) {
        if self.count == 0 {
            self.first_seq = later.first_seq;
        }
        self.count += later.count;
        self.last_seq = later.last_seq;
    }
}
