//! Dropping a receiver: its senders learn of it, and its unread messages are dropped.
//!
//! ```text
//!   leave the lanes ─▶ heavy barrier ─▶ count the unread messages ─▶ wake blocked senders ─▶ drop the unread messages
//! ```
//!
//! Before that, a receiver that is a [stage](super::progress) finds out whether it ends early.
//!
//! No destructor of a message runs before the senders, the dispatcher and the closing threads have been told, since a
//! destructor can wait for other threads.

use super::{IncomingLane, Receiver};
use crate::engine::board::AnyReceiver;
use crate::engine::board::Change;
use crate::engine::lane::drain;
use crate::engine::trace::{self, Participant};
use crate::sync::{drop_catching, resume_panic};

impl<T: Send + 'static> Receiver<T> {
    /// Ends the receiver, and returns the messages that it has not received.
    ///
    /// Dropping a receiver drops these messages. They are in the order sent, sender by sender. A message that is sent
    /// after the call comes back to its sender, as it does when a receiver is dropped.
    ///
    /// Broadcasts are not returned, since other members may read them. To have them, too, [leave](crate::Group::leave)
    /// the group, and receive what is there.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let engine = mainspring::Engine::new();
    /// let (mut tx, mut rx) = engine.channel();
    /// tx.send_batch(["first", "second", "third"])?;
    /// assert_eq!(rx.recv()?.1, "first");
    /// assert_eq!(rx.into_unread(), ["second", "third"]);
    /// assert_eq!(tx.send("fourth").unwrap_err().value, "fourth");
    /// # Ok(()) }
    /// ```
    pub fn into_unread(mut self) -> Vec<T> {
        let mut unread = Vec::new();
        self.leave_lanes(false, |value| unread.push(value));
        unread
    }

    /// Ends the receiver. Passes the unread messages of its own lanes to `take`, which does not panic.
    fn leave_lanes(&mut self, are_discarded: bool, mut take: impl FnMut(T)) {
        self.end_stage();
        let handed_out = self.shard.handed_out_to(|| self.endpoint.has_unassigned());
        let incoming = self.endpoint.leave();
        let depth = |incoming: &IncomingLane<T>| incoming.counts().depth();
        let of_groups = incoming.iter().filter(|incoming| incoming.cursor.is_some());
        let mut discarded = of_groups.map(depth).sum();
        for IncomingLane { lane, cursor } in &incoming {
            match cursor {
                // Other members may still read these messages: the broadcaster drops them.
                Some(cursor) => cursor.finish(),
                None => lane.state().set_receiver_gone(),
            }
        }
        // Pairs with the light barrier of every sender: the sender sees RECEIVER_GONE, or the drain sees its message.
        // And with the heavy barrier of a broadcaster that is full: it sees the finished cursor, or is woken below.
        heavy!("receiver.leave.heavy");
        // Before any destructor runs: a thread that closes the engine meanwhile has to count these messages, and must
        // not wait for them.
        let own_lanes = || incoming.iter().filter(|incoming| incoming.cursor.is_none());
        let expected = discarded + own_lanes().map(depth).sum::<u64>();
        self.shard.add_discarding(expected);
        self.endpoint.set_discards_counted();
        for IncomingLane { lane, .. } in &incoming {
            // The sender may be blocked by a full lane. Before any destructor runs, which might wait for the sender.
            lane.state().parker().wake();
        }
        if let Some(dependencies) = &mut self.events.dependencies {
            dependencies.leave(handed_out);
        }
        let inbox = self.endpoint.inbox.clone();
        self.shard.submit_change(Change::RemoveReceiver { inbox });
        self.shard.notify_drain();
        for IncomingLane { lane, .. } in own_lanes() {
            let taken = drain(lane, &mut take);
            discarded += if are_discarded { taken } else { 0 };
        }
        self.shard.add_discarded(discarded, expected);
        drop(self.endpoint.take_notices());
        trace::left(Participant::Receiver(&self.endpoint.label));
    }
}

impl<T: Send + 'static> Drop for Receiver<T> {
    fn drop(&mut self) {
        if self.endpoint.has_left() {
            return; // by `into_unread`
        }
        let mut panic = None;
        self.leave_lanes(true, |value| drop_catching(value, &mut panic));
        resume_panic(panic);
    }
}
