//! The kinds of waits, and what the runner does for each of them.

use std::time::Duration;

use crate::sync::{CAPACITY_POLLS, TRY_POLL_INTERVAL};

/// The kind of thing that a thread or task waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitFor {
    /// Messages; or for an outbox, a free entry in its log.
    Message {
        pace: Pace,
        /// The receiver waits for a single message, and polls its lanes itself.
        is_single: bool,
        /// A thread may go on polling for a while before it parks.
        lingers: bool,
    },
    /// Free slots in a lane, or in any of some lanes.
    FreeSlots {
        /// The lane has one receiver, which frees the slots without the help of the sender's passes.
        is_plain: bool,
        /// That receiver has so much to read that it will not wait for a sender that yields.
        has_time: bool,
    },
    /// The turn of a value in the queue of a shared sender. The queue waits for the free slots.
    Turn,
    /// Messages, or any move of the clock.
    Event,
    /// Like `Event`, for a receiver that is behind others. It also waits for its assigned messages after the engine was
    /// closed, since the others continue to handle theirs.
    DependentEvent,
    /// The messages of such a receiver. It [needs the clock](super::Condition::needs_clock) only rarely.
    DependentMessage,
    /// The messages of such a receiver, or the clock to reach this sequence number.
    DependentSeq(u64),
    /// The sequence number of the caller's own message. The parker is that of its source.
    OwnSeq,
    /// The clock, or the progress of a receiver, to reach this sequence number.
    Seq(u64),
    /// The sequence number of a mark. The thread that has submitted the mark has requested its pass.
    Mark,
    /// The next state of a slot.
    SlotChange,
    /// The end of a lane, or of the last membership in its group. No pass of the waiter can bring that about.
    End,
    /// The other end of a question, the mark of its answer, or the end of a job. The waiter needs no pass of its own.
    Answer,
    /// The outcome of a call in the queue of a shared receiver. The queue also tells the call of the engine's end.
    Outcome,
    /// The end of a pass that another thread runs, or a free shard.
    Pass,
    /// Anything that the dispatcher thread has to do.
    Work,
    /// A receiver to read or to handle its messages, for a close.
    Drain,
}

/// How long a thread waits for messages before it runs the first pass. If they come in bursts, more of them gather
/// meanwhile. A pass costs as much for few messages as for many, and takes the cache lines of the senders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pace {
    AtOnce,
    AfterPause,
    /// For the targets of an outbox. A pass writes to several inboxes, and their receivers may share this core.
    AfterYield,
}

impl WaitFor {
    /// Messages, or a place for one. The first pass runs at once.
    pub(crate) const EAGER: Self =
        Self::Message { pace: Pace::AtOnce, is_single: false, lingers: false };

    /// Whether a pass can help only with the lanes of the waiter's receiver.
    pub(super) fn is_for_own_lanes(self) -> bool {
        matches!(self, Self::Message { .. } | Self::DependentMessage)
    }

    /// Whether the waiter is a receiver that is behind others.
    pub(super) fn is_dependent(self) -> bool {
        matches!(self, Self::DependentEvent | Self::DependentMessage | Self::DependentSeq(_))
    }

    /// The number that the clock has to reach.
    pub(super) fn awaited_seq(self) -> Option<u64> {
        match self {
            Self::Seq(seq) | Self::DependentSeq(seq) => Some(seq),
            _ => None,
        }
    }

    /// Whether a thread may go on polling for a while before it parks.
    pub(super) fn lingers(self) -> bool {
        matches!(self, Self::Message { lingers: true, .. })
    }

    /// How often a thread looks, with a pause before each, until it runs the first pass.
    pub(super) fn polls(self) -> u32 {
        match self {
            Self::Message { pace: Pace::AfterPause, .. } => 1,
            Self::FreeSlots { has_time: false, .. } | Self::Turn => CAPACITY_POLLS,
            _ => 0,
        }
    }

    /// Whether a thread yields, and looks, before it runs the first pass.
    pub(super) fn yields_first(self) -> bool {
        matches!(
            self,
            Self::Message { pace: Pace::AfterYield, .. } | Self::FreeSlots { has_time: true, .. }
        )
    }

    /// Whether a thread yields between all its looks, and never pauses. Each look takes a cache line that another
    /// thread writes for each message: its progress, or its head.
    pub(super) fn only_yields(self) -> bool {
        self.is_dependent() || matches!(self, Self::FreeSlots { has_time: true, .. })
    }

    /// Whether a receiver ends the wait, and in a sharded engine runs the passes for that itself.
    pub(super) fn is_left_to_receiver(self) -> bool {
        matches!(self, Self::FreeSlots { is_plain: true, .. } | Self::Turn)
    }

    /// Whether a lock or the waiter's cell orders the publication and the last look. Then no barrier is needed.
    pub(super) fn is_locked(self) -> bool {
        matches!(self, Self::Mark | Self::Answer | Self::Outcome | Self::Pass | Self::Turn)
    }

    /// Whether the look itself runs the passes that the waiter needs.
    pub(super) fn passes_in_look(self) -> bool {
        matches!(self, Self::Pass | Self::Work | Self::Drain)
    }

    /// Whether the waiter runs passes although there is a dispatcher thread.
    pub(super) fn runs_passes_beside_thread(self) -> bool {
        matches!(self, Self::OwnSeq | Self::Seq(_) | Self::Mark)
    }

    /// Whether the condition itself says what the end of the engine means for the wait.
    pub(super) fn outlasts_engine(self) -> bool {
        self == Self::Outcome || self.passes_in_look()
    }

    /// How often a parked thread looks again, for a condition that can become true without a wake-up.
    pub(super) fn poll_interval(self) -> Option<Duration> {
        match self {
            Self::Pass => TRY_POLL_INTERVAL,
            _ => None,
        }
    }
}
