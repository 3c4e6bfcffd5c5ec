//! For how long a receiver has the sender of a lane pass a fence after each publication.
//!
//! A sender with a bell passes its fence by ringing. Fences cost some nanoseconds a message, and spare the receiver a
//! heavy barrier when it parks. So they last for a number of messages, and a park renews them.

use crate::engine::lane::state::LaneState;

/// A sender passes fences for this many messages after its receiver has parked. They cost about as much as the heavy
/// barrier that the receiver needs at its next park without them.
const FENCED_MESSAGES: u64 = 1024;

/// See the module's documentation. In each method, `granted` is the position after the receiver's last run.
pub(crate) struct SenderFences {
    /// The fences last at least until this position is granted. 0 if there are none.
    until: u64,
    /// The position at which the receiver last considered fences.
    parked_at: u64,
    /// The lane has a bit in the receiver's doorbell.
    pub(crate) has_bell: bool,
    /// Other subscribers may rely on the fences, so they never end.
    is_shared: bool,
}

impl SenderFences {
    /// A sender with a bell rings from its first message on.
    pub(super) fn new(lane: &LaneState, is_shared: bool, granted: u64) -> Self {
        let has_bell = lane.has_bell();
        let until = if has_bell { FENCED_MESSAGES } else { 0 };
        Self { until, parked_at: granted, has_bell, is_shared }
    }

    /// Whether the sender passes fences for this receiver.
    #[inline]
    pub(crate) fn are_on(&self) -> bool {
        self.until != 0
    }

    /// Asks for fences. True if that is new: then a heavy barrier has to follow, also if another subscriber has asked
    /// before.
    pub(crate) fn request(&mut self, lane: &LaneState, granted: u64) -> bool {
        let is_new = !self.are_on();
        if is_new {
            lane.request_fences();
        }
        self.until = if self.is_shared { u64::MAX } else { granted + FENCED_MESSAGES };
        is_new
    }

    /// [Asks for fences](Self::request) if they would have lasted from the last park to this one, and can be ended.
    /// True if a heavy barrier has to follow.
    pub(crate) fn request_if_frequent(&mut self, lane: &LaneState, granted: u64) -> bool {
        let asks = self.note_park(granted) && !self.is_shared || self.are_on();
        !asks || self.request(lane, granted)
    }

    /// Asks a sender with a bell to ring: only until the next run, if parks are rare. A heavy barrier has to follow.
    pub(crate) fn request_rings(&mut self, lane: &LaneState, granted: u64) {
        self.request(lane, granted);
        if !self.note_park(granted) {
            self.until = granted;
        }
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

    /// Spares the sender its fences. The receiver is the lane's only reader.
    #[cold]
    pub(crate) fn end(&mut self, lane: &LaneState, _: u64) {
        self.until = 0;
        lane.end_fences();
    }
}
