//! How the producer of a closed lane takes back the messages that nothing will deliver.
//!
//! Each method first moves the published index, and then moves the messages out. Nothing in between can panic, so no
//! message is dropped twice.

use std::ops::Range;

use super::Producer;
use crate::engine::lane::drain::UnreadMessages;

impl<T> Producer<T> {
    /// Takes messages back after a publication that has found `RECEIVER_GONE`. Returns those among the last `count`
    /// that the receiver does not drop, in order.
    ///
    /// A message before them can still be in the lane: the receiver has left it there for a future that was
    /// cancelled. It goes to `unread`. The caller drops it where it holds no lock.
    pub(crate) fn take_back(&mut self, count: usize, unread: &mut Vec<T>) -> Vec<T> {
        match self.state().claim_unread() {
            UnreadMessages::LeftToReceiver => Vec::new(),
            UnreadMessages::Returned { from } => self.take_back_from(from, count, unread),
        }
    }

    /// Takes back the messages from `head` on, up to which the receiver has drained the lane. Returns the last `count`
    /// of them, in order. The others go to `unread`.
    pub(crate) fn take_back_from(
        &mut self,
        head: u64,
        count: usize,
        unread: &mut Vec<T>,
    ) -> Vec<T> {
        // The new head must not let the producer write to the slots that the receiver has kept.
        self.close();
        self.state().set_taken_back(self.tail);
        let first = head.max(self.tail.saturating_sub(count as u64));
        // At most the capacity, and only once: the producer is closed.
        self.returned += (self.tail - first) as u32;
        // SAFETY: the receiver has drained up to `head`, and touches no later slot (DRAINED, Acquire). So the slots
        // of head..tail hold messages (I1) that belong to the producer. The head has just been moved past them.
        unsafe { self.move_out(head..self.tail, count, unread) }
    }

    /// Moves the messages at some positions out. Returns the last `count`, in order. The others go to `unread`.
    ///
    /// # Safety
    ///
    /// The slots hold messages (I1) that belong to the producer, and that count as moved already.
    unsafe fn move_out(&self, positions: Range<u64>, count: usize, unread: &mut Vec<T>) -> Vec<T> {
        let (mut returned, end) = (Vec::new(), positions.end);
        for position in positions {
            let values = if end - position > count as u64 { &mut *unread } else { &mut returned };
            // SAFETY: the caller promises it, and the loop visits each position once.
            values.push(unsafe { self.lane.read(position) });
        }
        returned
    }

    /// Takes back the messages from `position` on, where a fence has revoked the sender. Returns the last `count` of
    /// them, in order. The others go to `unread`.
    ///
    /// None if there is no such message, or if the receiver had left before: then its drain decides.
    pub(crate) fn take_back_revoked(
        &mut self,
        position: u64,
        count: usize,
        unread: &mut Vec<T>,
    ) -> Option<Vec<T>> {
        if position >= self.tail || !self.state().claim_from(position) {
            return None;
        }
        let end = self.tail;
        self.tail = position;
        self.state().publish(self.tail);
        // SAFETY: the messages were published (I1). No run will name them, since the lane, or its outbox's log, ends
        // before them. A receiver that leaves drains no further than to `position` (TAKEN_BACK, `drain_end`). So they
        // belong to the producer, and the tail has just been moved before them.
        Some(unsafe { self.move_out(position..end, count, unread) })
    }

    /// Takes back those of the last `count` messages that will never have a sequence number, in order, after the engine
    /// was closed.
    pub(crate) fn take_back_unassigned(&mut self, count: usize) -> Vec<T> {
        self.close();
        let from = self.tail.saturating_sub(count as u64).max(self.state().final_assigned());
        let end = self.tail;
        self.tail = from.min(end);
        self.state().publish(self.tail);
        // SAFETY: the messages were published (I1). No run will name them, since no pass runs any more (CLOSED). A
        // receiver that leaves drains only messages with a sequence number (`drain_end`). So they belong to the
        // producer, and the tail has just been moved before them.
        unsafe { self.move_out(self.tail..end, count, &mut Vec::new()) }
    }

    /// Takes back the last message, which will never have a sequence number, after a pass has panicked.
    ///
    /// The caller has kept it by `keep_last`, for ever: a receiver that leaves drops all messages but this.
    pub(crate) fn take_back_last(&mut self) -> T {
        self.close();
        self.tail -= 1;
        self.state().publish(self.tail);
        // SAFETY: the message was published (I1), and no run will name it, since no pass runs any more. A drain does
        // not touch it: it sees that it is kept, or the new tail. So the message belongs to the producer.
        unsafe { self.lane.read(self.tail) }
    }
}
