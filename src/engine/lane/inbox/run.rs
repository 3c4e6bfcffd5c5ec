//! `Run`: one entry of an inbox, as the dispatcher and the receiver pass it around.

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
    /// In the overflow queue: the run is a broadcast to a [skipping](super::skipping) member.
    pub(crate) is_skippable: bool,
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
