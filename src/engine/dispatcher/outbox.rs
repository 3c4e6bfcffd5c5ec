//! The turn of an outbox: messages to several targets, in the order sent, as many at a time as possible.
//!
//! ```text
//!   target log    a a b a c b b …        sequence numbers 8, 9, 10, 11, …
//!   run for a     first 8, mask 0b1011   three messages: 8, 9, 11
//!   run for b     first 8, mask 0b110100 three messages: 10, 13, 14
//! ```
//!
//! A **window** has up to 64 messages. The target of each is known. The window becomes one run for each target, with a
//! mask if the sequence numbers are not adjacent. A message that does not fit ends the window and takes a *step* of its
//! own: its target is a group, has gone, or is not known yet. Many messages in a row for one target also take a step.
//! So no message overtakes an earlier one.

use super::destinations::{Destination, Destinations};
use super::marks;
use super::sequencer::Sequencer;
use super::source::{OutboxTarget, Route, TURN_MAX, reach_suspended_writers};
use super::sources::Sources;
use super::wake_ups::DoneMarks;
use crate::engine::lane::Run;
use crate::sync::Mechanism;

/// Messages of a window: the bits of a mask.
const WINDOW: u64 = u64::BITS as u64;

/// From this many messages in a row for one target, a plain run of any length is better than a window.
const STEP_MIN: u64 = 32;

/// The turn of one outbox.
pub(super) struct OutboxTurn<'a> {
    pub(super) id: usize,
    pub(super) sequencer: &'a mut Sequencer,
    pub(super) sources: &'a mut Sources,
    pub(super) destinations: &'a mut Destinations,
    pub(super) done_marks: &'a mut DoneMarks,
    /// The targets of the current window. The turns of all outboxes use this memory.
    pub(super) window: &'a mut Vec<u16>,
}

/// How the turn goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Next,
    /// All messages that the pass has collected have their numbers.
    Done,
    /// The turn has assigned enough numbers.
    Paused,
    /// The target of the next message is not known yet.
    Unknown,
}

impl OutboxTurn<'_> {
    /// True if the outbox has more for this pass.
    pub(super) fn run(mut self) -> bool {
        let id = self.id;
        let before = self.sources[id].assigned;
        let (mut step, mut last_seq) = (Step::Next, 0);
        while step == Step::Next {
            let next_mark =
                marks::assign_due_marks(id, self.sequencer, self.sources, self.done_marks);
            let source = &self.sources[id];
            let start = source.assigned;
            let turn_end = if source.ended { source.tail } else { before + TURN_MAX };
            step = if source.assigned == source.tail {
                Step::Done
            } else if source.assigned == turn_end {
                Step::Paused
            } else {
                let end = source.tail.min(turn_end).min(next_mark);
                let in_a_row = source.outbox().log.repeats(source.assigned, end);
                let fits_window = in_a_row < STEP_MIN && source.assigned + in_a_row < end;
                if fits_window && Mechanism::OutboxWindow.is_on() && self.assign_window(end) {
                    Step::Next
                } else {
                    self.assign_step(in_a_row)
                }
            };
            // Not after the loop: the marks behind the last message get their numbers there.
            if self.sources[id].assigned != start {
                last_seq = self.sequencer.last();
            }
        }
        let source = &self.sources[id];
        if source.assigned != before {
            // For a writer that waits for the sequence numbers.
            source.state().set_assigned(source.assigned, last_seq);
            // Then the log has free entries.
            source.state().publish_head(source.assigned);
            self.sources.wake_writer(id);
        }
        if step == Step::Done && self.sources[id].outbox().marks.first().is_some() {
            // The messages before the mark were published after this pass read the tail. No sweep may take them.
            self.sources.request_pass();
        }
        let source = &self.sources[id];
        if source.ended && source.assigned == source.tail && step == Step::Done {
            for index in 0..source.outbox().targets.len() {
                self.finish_target(index);
            }
            self.sources.release(id);
        }
        step == Step::Paused
    }

    /// Assigns the next window. False if it is empty, because the next message takes a step.
    #[inline(never)]
    fn assign_window(&mut self, end: u64) -> bool {
        let keeps_flags = self.sources.keeps_flags();
        let source = &mut self.sources[self.id];
        let start = source.assigned;
        let limit = WINDOW.min(end - start);
        let outbox = source.outbox_mut();
        let (mut len, targets) = (0, &mut outbox.targets[..]);
        for index in outbox.log.targets(start, limit) {
            let Some(Some(target)) = targets.get_mut(usize::from(index)) else { break };
            if target.mask == 0 {
                if !target.join_window(self.destinations) {
                    break;
                }
                self.window.push(index);
            }
            target.mask |= 1 << len;
            len += 1;
        }
        let first_seq = self.sequencer.assign(len);
        for &index in &*self.window {
            let target = outbox.targets[usize::from(index)].as_mut().expect("it is in the window");
            target.hand_out(self.destinations, first_seq, keeps_flags);
        }
        if len > 0 {
            outbox.log.state().clear_needs_pass(keeps_flags);
        }
        source.assigned += len;
        while let Some(index) = self.window.pop() {
            self.finish_target_if_due(index);
        }
        len > 0
    }

    /// Assigns the next `len` messages, which are all for one target.
    fn assign_step(&mut self, len: u64) -> Step {
        let Self { id, sequencer, sources, destinations, .. } = self;
        let (id, keeps_flags) = (*id, sources.keeps_flags());
        let source = &mut sources[id];
        let start = source.assigned;
        let outbox = source.outbox_mut();
        let index = outbox.log.target(start);
        let Some(Some(target)) = outbox.targets.get_mut(usize::from(index)) else {
            // Added after this pass applied the changes. The pass that knows the target goes on from here.
            source.tail = start;
            sources.request_pass();
            return Step::Unknown;
        };
        let run = Run { len: len as u32, ..Run::default() };
        let route = target.route.filter(|route| !destinations[route.destination].gone);
        // The flags are cleared before the entries are written, as for a window.
        if let Some(broadcast) = &mut target.broadcast {
            outbox.log.state().clear_needs_pass(keeps_flags);
            broadcast.assign(len, keeps_flags, sequencer, destinations);
        } else if let Some(Route { destination, key }) = route {
            target.clear_wakeup_flag(&destinations[destination], keeps_flags);
            outbox.log.state().clear_needs_pass(keeps_flags);
            destinations.deliver_to(destination).push(Run {
                key,
                first_seq: sequencer.assign(len),
                ..run
            });
            target.lane.set_assigned(target.assigned + len, sequencer.last());
        }
        // Otherwise the receiver has gone, and the messages take no sequence numbers.
        target.assigned += len;
        source.assigned += len;
        self.finish_target_if_due(index);
        Step::Next
    }

    fn finish_target_if_due(&mut self, index: u16) {
        let target = &self.sources[self.id].outbox().targets[usize::from(index)];
        if target.as_ref().is_some_and(OutboxTarget::is_finished) {
            self.finish_target(usize::from(index));
        } else if target.as_ref().is_some_and(|target| target.retires) {
            try_retire(self.id, index.into(), self.sequencer, self.sources, self.destinations);
        }
    }

    fn finish_target(&mut self, index: usize) {
        finish_target(self.id, index, self.sequencer, self.sources, self.destinations);
    }
}

/// Ends a target that its outbox has removed, or that ends with its outbox.
pub(super) fn finish_target(
    id: usize,
    index: usize,
    sequencer: &Sequencer,
    sources: &mut Sources,
    destinations: &mut Destinations,
) {
    let Some(mut target) = sources[id].outbox_mut().targets[index].take() else { return };
    end_recipients(&mut target, sequencer, destinations);
    target.lane.release();
}

/// Revokes the lane of one target, unless it has a message without a number.
///
/// The writer takes back what it publishes meanwhile, and passes skip that entry of the log.
#[cold]
pub(super) fn try_retire(
    id: usize,
    index: usize,
    sequencer: &Sequencer,
    sources: &mut Sources,
    destinations: &mut Destinations,
) {
    let Some(mut target) = sources[id].outbox_mut().targets[index].take() else { return };
    target.retires = true;
    let is_assigned = || target.assigned == target.lane.published().0;
    if !target.lane.is_revoked() && is_assigned() {
        target.lane.suspend();
        reach_suspended_writers();
        if is_assigned() {
            target.lane.revoke_at(target.assigned);
            end_recipients(&mut target, sequencer, destinations);
            sources.wake_writer(id);
        } else {
            target.lane.resume();
        }
    }
    sources[id].outbox_mut().targets[index] = Some(target);
}

/// Tells the receivers of a target that its lane has ended.
fn end_recipients(
    target: &mut OutboxTarget,
    sequencer: &Sequencer,
    destinations: &mut Destinations,
) {
    if let Some(Route { destination: to, key }) = target.route.take() {
        // The receiver does not know a lane that has had no message. The writer has withdrawn it.
        if target.assigned > 0 && !destinations[to].gone {
            let run = Run { key, first_seq: sequencer.next(), last: true, ..Run::default() };
            destinations.deliver_to(to).push(run);
        }
        destinations.wake_receiver(to);
        destinations.end_source(to);
    }
    if let Some(broadcast) = target.broadcast.take() {
        broadcast.group.release(destinations);
    }
}

impl OutboxTarget {
    /// Gives the target a run in the current window. False if it must not have one.
    fn join_window(&self, destinations: &mut Destinations) -> bool {
        let destination = self.route.and_then(|route| destinations.get_mut(route.destination));
        // One run for each inbox: the sequence numbers of two paths to the same receiver would interleave.
        destination.is_some_and(|it| !it.gone && !std::mem::replace(&mut it.is_in_window, true))
    }

    /// Clears the wake-up flag, if the receiver may have set it since the last time. To be called before the entry is
    /// written: the receiver that reads it may park, and set the flag again.
    fn clear_wakeup_flag(&mut self, destination: &Destination, keeps_flags: bool) {
        let park_count = Some(destination.inbox().park_count());
        if !keeps_flags && self.park_count != park_count {
            self.park_count = park_count;
            self.lane.clear_needs_pass(false);
        }
    }

    /// Hands out the target's run of a window that begins with the sequence number `first_seq`.
    fn hand_out(&mut self, destinations: &mut Destinations, first_seq: u64, keeps_flags: bool) {
        let Route { destination: to, key } = self.route.expect("it is in the window");
        let mask = std::mem::take(&mut self.mask);
        let (lowest, highest) = (mask.trailing_zeros(), WINDOW as u32 - 1 - mask.leading_zeros());
        let (mask, len) = (mask >> lowest, mask.count_ones());
        let is_adjacent = len == highest - lowest + 1;
        let destination = &mut destinations[to];
        self.clear_wakeup_flag(destination, keeps_flags);
        destination.is_in_window = false;
        let run = Run {
            key,
            len,
            first_seq: first_seq + u64::from(lowest),
            detail: if is_adjacent { 0 } else { mask },
            ..Run::default()
        };
        destinations.deliver_to(to).push(run);
        self.assigned += u64::from(len);
        self.lane.set_assigned(self.assigned, first_seq + u64::from(highest));
    }
}
