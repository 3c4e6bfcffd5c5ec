//! `LaneAges`: since when the messages have waited that a full pool has left in the lanes of their senders.
//!
//! A message has no time of its own. So the feeder counts the unread messages now and then, and the new ones get that
//! time. The pool takes messages in about the order in which they were sent.

use std::collections::VecDeque;

use super::job::Job;

#[derive(Default)]
pub(super) struct LaneAges {
    /// The oldest first. Each has a message at least, so the lanes bound their number.
    batches: VecDeque<Batch>,
    /// The sum of their counts.
    known: u64,
}

struct Batch {
    count: u64,
    seen_at_ms: u32,
}

impl LaneAges {
    /// So many messages wait now.
    pub(super) fn note(&mut self, unread: u64, now_ms: u32) {
        // A message whose `clone` has panicked has not become a job.
        while self.known > unread {
            self.take_oldest();
        }
        if unread > self.known {
            self.batches.push_back(Batch { count: unread - self.known, seen_at_ms: now_ms });
            self.known = unread;
        }
    }

    /// Gives the jobs that have just left the lanes the times at which they were first seen.
    pub(super) fn date(&mut self, jobs: &mut [Job]) {
        for job in jobs {
            let Some(seen_at_ms) = self.take_oldest() else { return };
            job.added_at_ms = seen_at_ms;
        }
    }

    pub(super) fn oldest_ms(&self) -> Option<u32> {
        self.batches.front().map(|batch| batch.seen_at_ms)
    }

    fn take_oldest(&mut self) -> Option<u32> {
        let oldest = self.batches.front_mut()?;
        let seen_at_ms = oldest.seen_at_ms;
        oldest.count -= 1;
        self.known -= 1;
        self.batches.pop_front_if(|batch| batch.count == 0);
        Some(seen_at_ms)
    }
}
