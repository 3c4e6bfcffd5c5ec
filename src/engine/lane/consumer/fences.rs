//! For how long a receiver has the sender of a lane pass a fence after each publication.
//!
//! A sender with a bell passes its fence by ringing. Fences cost some nanoseconds a message, and spare the receiver a
//! heavy barrier when it parks. So they last for a number of messages, and a park renews them.

use crate::engine::lane::state::LaneState;
use crate::engine::lane::state::stall::FENCED_MESSAGES;
use crate::sync::YOUNG_MESSAGES;

/// Whether the sender of one lane rings or passes fences for its receiver, and until when.
///
/// In each method, `granted` is the position after the receiver's last run.
pub(crate) struct SenderFences {
    /// The fences last at least until this position is granted. 0 if there are none.
    until: u64,
    /// The position at which the receiver last considered fences.
    parked_at: u64,
    /// The lane has a bit in the receiver's doorbell.
    pub(crate) has_bell: bool,
}

impl SenderFences {
    /// A sender with a bell rings from its first message on.
    pub(super) fn new(lane: &LaneState, granted: u64) -> Self {
        let has_bell = lane.has_bell();
        let until = if has_bell { FENCED_MESSAGES } else { 0 };
        Self { until, parked_at: granted, has_bell }
    }

    /// Whether the sender passes fences for this receiver.
    #[inline]
    pub(crate) fn are_on(&self) -> bool {
        self.until != 0
    }

    /// Whether the sender does not ring, so that the receiver has to read the lane's tail.
    #[inline]
    pub(crate) fn is_polled(&self) -> bool {
        !(self.has_bell & self.are_on())
    }

    /// The receiver is about to park. Asks for fences if they would have lasted from its last park to this one. True if
    /// a heavy barrier has to follow.
    pub(crate) fn request_if_frequent(&mut self, lane: &LaneState, granted: u64) -> bool {
        let (were_on, is_frequent) = (self.are_on(), self.note_park(granted));
        if is_frequent && !were_on {
            lane.request_fences();
        }
        if is_frequent || were_on {
            self.until = granted + FENCED_MESSAGES;
        }
        !were_on
    }

    /// Asks a sender with a bell to ring: only until the next run, if parks are rare. A heavy barrier has to follow.
    pub(crate) fn request_rings(&mut self, lane: &LaneState, granted: u64) {
        lane.request_fences();
        self.until = granted + if self.note_park(granted) { FENCED_MESSAGES } else { 0 };
    }

    /// True if the last park was only a few messages ago.
    fn note_park(&mut self, granted: u64) -> bool {
        granted <= std::mem::replace(&mut self.parked_at, granted) + FENCED_MESSAGES
    }

    /// Notes that the receiver parks, and relies on the fences that it has.
    #[inline]
    pub(crate) fn renew(&mut self, _: &LaneState, granted: u64) {
        if self.are_on() {
            self.until = self.until.max(granted + FENCED_MESSAGES);
        }
    }

    /// Whether there are fences, and the receiver has not parked for many messages.
    #[inline]
    pub(crate) fn are_unused(&self, granted: u64) -> bool {
        (1..granted).contains(&self.until)
    }

    /// Ends the fences as soon as the lane is no longer [young](LaneState::is_young). So an actor that finds its first
    /// message at once still parks and ends without a heavy barrier.
    pub(crate) fn end_after_youth(&mut self, lane: &LaneState, granted: u64) {
        if lane.is_young() { self.until = YOUNG_MESSAGES } else { self.end(lane, granted) }
    }

    /// Takes the request for fences back, if there is one.
    #[cold]
    pub(crate) fn end(&mut self, lane: &LaneState, _: u64) {
        if std::mem::take(&mut self.until) != 0 {
            lane.end_fences();
        }
    }
}
