//! The inbox of a skipping member. Its broadcasters never wait, so their lanes alone do not bound its runs.
//!
//! The member loses a broadcast in one of two ways. Both raise a position in its cursor (`lane/subscriber/mod.rs`),
//! below which it does not read:
//!
//! - A broadcaster needs the slot.
//! - The lane has ended, or the member has left it, and the member has a whole capacity of newer messages in such
//!   lanes. The message *expires* then. So the memory stays bounded while broadcasters come and go.

use std::collections::VecDeque;

use super::overflow::Overflow;
use super::run::{Queued, Run, SkippableRun};
use super::skippable_lanes::EndedRun;
use super::{Inbox, InboxWriter, SubscriberCursor};
use crate::sync::Arc;

impl Inbox {
    /// Whether the receiver is a skipping member.
    #[inline]
    pub(crate) fn skips(&self) -> bool {
        self.skips
    }

    /// Returns the keys of the lanes of which a skipping member has lost everything. The caller removes these lanes.
    pub(crate) fn take_lost_lanes(&self) -> Vec<u32> {
        let mut overflow = self.lock_overflow();
        overflow.skippable.iter_mut().flat_map(|lanes| lanes.take_lost()).collect()
    }
}

impl InboxWriter {
    /// Hands out a run to a skipping member. It begins at `position` of the lane in which the member has `cursor`.
    #[inline(always)]
    pub(crate) fn push_skippable(
        &mut self,
        run: Run,
        position: u64,
        cursor: &Arc<SubscriberCursor>,
    ) {
        let Run { key, len, first_seq, .. } = run;
        if len > 0 {
            let queued = || Queued::Skippable(SkippableRun { key, len, first_seq, position });
            self.push_as(Run { last: false, ..run }, queued);
        }
        if run.last {
            // Before the end is handed out: the receiver that reads it frees the key.
            self.keep_newest(key, position + u64::from(len), cursor);
            self.push(Run { len: 0, ..run });
        }
    }

    /// A lane has ended at the position `end`. Expires the oldest messages of all such lanes, if they are too many.
    #[cold]
    fn keep_newest(&self, key: u32, mut end: u64, cursor: &Arc<SubscriberCursor>) {
        let Overflow { queue, skippable: Some(lanes), .. } = &mut *self.inbox.lock_overflow()
        else {
            unreachable!("the receiver skips")
        };
        let newest_seq = lanes.note_end(key, end - cursor.start());
        // A receiver closes only once, so the capacities of its lanes bound what it keeps.
        if self.inbox.is_refusing() {
            return;
        }

        let queued =
            queue.range(..index_beyond(queue, newest_seq)).rev().filter_map(
                |queued| match *queued {
                    Queued::Skippable(run) => Some(Run::from(run)),
                    Queued::Run(_) | Queued::Lost(_) => None,
                },
            );
        let oldest_seq = lanes.oldest_seq_if_full();
        let newer =
            queued.chain(self.unread_newest_first()).take_while(|it| it.first_seq >= oldest_seq);
        let mut runs = newer.filter(|run| run.key == key && run.len > 0);

        let start = cursor.position().unwrap_or(end);
        while start < end {
            // What these runs do not cover is older than all of them.
            let (len, end_seq) = match runs.next() {
                Some(run) => {
                    (u64::from(run.len).min(end - start), run.first_seq + u64::from(run.len))
                }
                None => (end - start, 0),
            };
            end -= len;
            let first_seq = end_seq.saturating_sub(len);
            lanes.add_ended(EndedRun { first_seq, position: end, len, cursor: cursor.clone() });
        }
        lanes.expire_oldest();
    }
}

/// Returns an index from which on all runs of the queue begin after `seq`, by a binary search.
///
/// The end of a lane has no number to compare. The search goes on behind it, so the index need not be the lowest.
fn index_beyond(queue: &VecDeque<Queued>, seq: u64) -> usize {
    let (mut low, mut beyond) = (0, queue.len());
    while low < beyond {
        let middle = low + (beyond - low) / 2;
        if queue[middle].first_seq().is_some_and(|first_seq| first_seq > seq) {
            beyond = middle;
        } else {
            low = middle + 1;
        }
    }
    beyond
}
