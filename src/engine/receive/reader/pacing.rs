//! When a receiver looks for its next run: at once, or after more messages have gathered.
//!
//! Each look at a lane takes the cache lines of its tail and its newest slots from the sender's core, and a step or a
//! pass costs as much for few messages as for many. So after a *burst*, a call that may wait lets the next one gather.
//! While messages come one by one, as they do with a few open requests, the receiver looks at once.
//!
//! A `Sender` need not wait for these cache lines. A `SharedSender` has to, because it releases its lock after each
//! message. It then sends more slowly, the runs become shorter, and the receiver looks even more often. So a blocking
//! receiver also pauses after a short burst from such a lane, unless the next burst has gathered.
//!
//! A sender in `send_stamped` cannot reserve its number while the receiver holds the shard. In a stream the two would
//! take turns for each message. So a blocking call that finds its only sender in such a call leaves the shard free,
//! while further messages come, and for 10 to 20 microseconds at most.

use super::{CurrentLane, RunReader};
use crate::engine::driver::Pace;
use crate::engine::lane::Run;
use crate::sync::{
    Mechanism, PACING_SLOTS_MAX, SHARED_LANE_PAUSES, STAMPING_PAUSES, count_burst_pause, pause,
};

/// A run up to this length says that messages come one by one.
const ONE_BY_ONE_MAX: u64 = 8;

/// When messages come in bursts, all from one lane, a step is due for half as many messages as in the last run, and
/// always for this many. A receiver that waits for more messages than come stays behind by that many.
const BURST_THRESHOLD_MAX: u64 = 32;

/// In `due_at`: no step is due for the current lane alone.
const NEVER: u64 = u64::MAX;

/// What the last run says about the next one.
pub(super) struct Pacer {
    /// A step is due when the tail of the current lane has reached this.
    due_at: u64,
    pace: Pace,
    /// The current lane has a bell, and its messages come one by one.
    is_one_by_one: bool,
    /// A blocking call pauses before it looks for the next run.
    is_pause_due: bool,
}

impl Pacer {
    /// The state before the first run.
    pub(super) const NEW: Self =
        Self { due_at: NEVER, pace: Pace::AtOnce, is_one_by_one: false, is_pause_due: false };

    /// Returns the state after a run. `end` is the position behind it, if its lane has a bell and goes on.
    #[inline(always)]
    pub(super) fn after(run: Run, end: Option<u64>, is_only_lane: bool) -> Self {
        let (len, mask) = (run.len, run.mask());
        // Sequence numbers between those of the run belong to other targets of the same outbox.
        let is_short = u64::from(len) <= ONE_BY_ONE_MAX && mask < 1 << ONE_BY_ONE_MAX;
        if is_short || !Mechanism::Coalescing.is_on() {
            let due_at = end.map_or(NEVER, |end| end + 1);
            return Self { due_at, is_one_by_one: end.is_some(), ..Self::NEW };
        }
        let threshold = BURST_THRESHOLD_MAX.min(u64::from(len) / 2);
        Self {
            due_at: end.filter(|_| is_only_lane).map_or(NEVER, |end| end + threshold),
            pace: if mask == 0 { Pace::AfterPause } else { Pace::AfterYield },
            ..Self::NEW
        }
    }

    /// Notes that the current lane has had one more single message.
    #[inline(always)]
    pub(super) fn add_single(&mut self) {
        self.due_at += 1;
    }

    /// Notes that the current lane has ended.
    pub(super) fn end_lane(&mut self) {
        (self.due_at, self.is_one_by_one) = (NEVER, false);
    }

    /// Whether a spin can end the wait, because the next messages need no pass.
    #[inline]
    pub(super) fn is_spin_worthwhile(&self) -> bool {
        self.due_at != NEVER || self.pace == Pace::AtOnce
    }
}

impl<T: Send + 'static> RunReader<T> {
    /// Whether the current lane has so many messages without a sequence number that a step is due.
    #[inline]
    pub(in crate::engine::receive) fn is_current_due(&self) -> bool {
        // The mark of a lane's end makes its word higher than each position. The claim leaves such a lane to a pass.
        let lane = self.current.as_ref().filter(|_| self.pacer.due_at != NEVER);
        lane.is_some_and(|current| current.lane.state().tail_word() >= self.pacer.due_at)
    }

    /// Whether messages come in bursts, and the next one has yet to gather. A call that may wait lets it.
    #[inline]
    pub(in crate::engine::receive) fn is_gathering(&self) -> bool {
        self.pace() != Pace::AtOnce && !self.is_current_due()
    }

    /// How long a wait lets messages gather before its first pass.
    #[inline]
    pub(in crate::engine::receive) fn pace(&self) -> Pace {
        self.pacer.pace
    }

    /// Whether messages come one by one from a lane with a bell.
    #[inline]
    pub(in crate::engine::receive) fn is_one_by_one(&self) -> bool {
        self.pacer.is_one_by_one
    }

    /// Counts the burst of `len` messages that has just begun, and decides whether a pause follows it. The pause must
    /// neither let the lane become full, nor delay another lane that the receiver knows.
    pub(super) fn plan_pause(&mut self, len: u64) {
        let Some(current) = self.current.as_ref().filter(|it| !it.last) else { return };
        let traffic = &self.shard.live().board().burst_messages;
        if current.lane.fences.has_bell {
            traffic.set(traffic.get() + len);
        }
        self.pacer.is_pause_due = self.is_stamped_stream
            || len < (current.lane.capacity() / 4).min(PACING_SLOTS_MAX)
                && current.lane.fences.has_bell
                && current.lane.state().waits().takes_lock()
                && self.has_one_lane()
                && !self.shard.spins()
                && Mechanism::Pacing.is_on();
    }

    /// Pauses after a short burst from a shared lane, or beside a stamped call. Only for a call that may block.
    #[inline(always)]
    pub(in crate::engine::receive) fn pause_if_due(&mut self) {
        let is_stamping =
            |it: &CurrentLane<T>| const { STAMPING_PAUSES > 0 } && it.lane.state().is_stamping();
        if !self.has_more()
            && (self.pacer.is_pause_due || self.current.as_ref().is_some_and(is_stamping))
        {
            self.let_burst_gather();
        }
    }

    /// Leaves the shard free while the only sender stamps further messages.
    fn let_sender_stamp(&mut self) {
        let Some(CurrentLane { lane, .. }) = &self.current else { return };
        let is_alone = lane.fences.has_bell && self.has_one_lane() && !self.has_other_rung();
        if !is_alone || self.has_pending() || self.shard.spins() || !Mechanism::Pacing.is_on() {
            return;
        }

        self.is_stamped_stream = false;
        let (state, enough) = (lane.state(), lane.granted() + lane.capacity() / 4);
        let mut tail = state.tail_word();
        for factor in [1, 4, 8, 8].into_iter().take_while(|_| state.tail_word() < enough) {
            (0..factor * STAMPING_PAUSES).for_each(|_| pause());
            // The call that has met the last step can take longer than the first pause.
            let has_moved = std::mem::replace(&mut tail, state.tail_word()) != tail;
            if !(has_moved || factor == 1 && state.is_stamping()) {
                break;
            }
            self.is_stamped_stream |= has_moved && state.is_stamping();
        }
        // The next burst has had its time to gather.
        self.pacer.due_at = self.pacer.due_at.min(lane.granted() + 1);
    }

    #[cold]
    #[inline(never)]
    fn let_burst_gather(&mut self) {
        if !std::mem::take(&mut self.pacer.is_pause_due) || self.is_stamped_stream {
            return self.let_sender_stamp();
        }
        let Some(CurrentLane { lane, .. }) = &self.current else { return };
        // Without this look, a thread that sends bursts to itself would pause after each of them.
        // A lane that has ended needs no pause either. Its word is higher than each position.
        let has_gathered = lane.state().tail_word() > lane.granted() + ONE_BY_ONE_MAX;
        if !has_gathered && !self.has_pending() && !self.has_other_rung() {
            count_burst_pause();
            (0..SHARED_LANE_PAUSES).for_each(|_| pause());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(len: u32, mask: u64, end: Option<u64>, is_only_lane: bool) -> (u64, Pace, bool) {
        let pacer = Pacer::after(Run { len, detail: mask, ..Run::default() }, end, is_only_lane);
        (pacer.due_at, pacer.pace, pacer.is_one_by_one)
    }

    #[test]
    fn after_a_short_run_the_next_message_is_due() {
        assert_eq!(after(8, 0, Some(100), false), (101, Pace::AtOnce, true));
        assert_eq!(after(8, 0, None, true), (NEVER, Pace::AtOnce, false));
    }

    #[test]
    fn after_a_burst_of_the_only_lane_half_as_many_are_due() {
        assert_eq!(after(10, 0, Some(100), true), (105, Pace::AfterPause, false));
        assert_eq!(after(1000, 0, Some(1000), true), (1032, Pace::AfterPause, false));
        assert_eq!(after(10, 0, Some(100), false), (NEVER, Pace::AfterPause, false));
    }

    #[test]
    fn the_messages_of_an_outbox_to_other_targets_count_for_a_burst() {
        assert_eq!(after(2, 1 << 7 | 1, None, true).1, Pace::AtOnce);
        assert_eq!(after(2, 1 << 8 | 1, None, true).1, Pace::AfterYield);
    }
}
