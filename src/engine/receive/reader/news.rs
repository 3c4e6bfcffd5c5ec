//! How a receiver finds a lane with new messages, without a lock and without a pass.
//!
//! A lane has *news* if it has ended, or has a message that no run has named. The receiver learns of that in one of
//! three ways:
//!
//! | the lane | its sender | the receiver |
//! |---|---|---|
//! | has a bell | rings after each message | reads the doorbell, and then that lane's tail |
//! | has a bell, and *streams* | does not ring | reads the tail in each look |
//! | has no bell | – | reads the tail in each look: `endpoint/watch.rs` |
//!
//! So a silent lane with a bell costs a look nothing. A lane streams when it has had many messages since the receiver
//! last parked, or is the only one (`lane/consumer/fences.rs`). It rings again after the next park, or when the
//! receiver has read many tails in vain.

use super::RunReader;
use crate::engine::driver::reach_publishers;
use crate::engine::lane::Consumer;

/// To read the tails of this many streaming lanes costs less than their rings would.
const FREE_READS: usize = 8;

/// To read this many tails costs about as much as the heavy barrier after which the senders ring.
const VAIN_READS_MAX: usize = 4096;

impl<T: Send + 'static> RunReader<T> {
    /// Whether it is certain that a pass would find nothing for the receiver.
    pub(in crate::engine::receive) fn is_quiet(&mut self) -> bool {
        // The inbox last: see `board/floor.rs`.
        self.watch.is_quiet(&self.endpoint)
            && self.find_news().is_none()
            && self.shard.has_handed_out_all()
            && !self.has_pending()
    }

    /// Whether it is certain, after a few loads, that no lane has news. The caller has found that no other one has
    /// rung.
    #[inline(always)]
    pub(in crate::engine::receive) fn is_plainly_quiet(&self) -> bool {
        let is_quiet = self.current.as_ref().is_none_or(|current| current.lane.is_quiet());
        is_quiet && !self.do_others_stream() && self.watch.is_empty(&self.endpoint)
    }

    /// Whether another lane than the current one may have rung.
    #[inline(always)]
    pub(in crate::engine::receive) fn has_other_rung(&self) -> bool {
        // The receiver needs the inbox's cache line for each message. With one lane, it can do without the doorbell's.
        let may_have_others = self.inbox().has_had_two_lanes() || self.current.is_none();
        may_have_others && self.parker.doorbell.has_rung(&self.rung)
    }

    /// Whether the receiver knows no lane beside the current one.
    #[inline]
    pub(in crate::engine::receive) fn has_one_lane(&self) -> bool {
        self.other_lane_count == 0
    }

    /// Whether only the current lane can have a message whose sender has not requested a pass.
    #[inline]
    pub(in crate::engine::receive) fn is_current_alone(&self) -> bool {
        self.are_others_heard() && !self.has_other_rung()
    }

    /// Whether the sender of each other lane rings, or requests a pass, after its next message.
    #[inline]
    pub(in crate::engine::receive) fn are_others_heard(&self) -> bool {
        let is_current = |&key: &u32| key == self.current_key();
        self.has_one_lane()
            || !self.do_others_stream() && self.lanes_to_rearm.keys().iter().all(is_current)
    }

    /// Whether the current lane [is alone](Self::is_current_alone), and has no further message.
    pub(in crate::engine::receive) fn is_lane_consumed(&self) -> bool {
        self.is_current_alone() && self.current.as_ref().is_some_and(|it| !it.lane.has_news())
    }

    /// Returns the key whose turn it is among the lanes that have rung. It may have no news.
    #[inline(always)]
    pub(super) fn next_rung(&mut self) -> Option<u32> {
        // Only when all earlier bits have had their turn.
        if self.rung.is_empty() && self.has_other_rung() {
            self.prefetch_for_claim();
            self.parker.doorbell.take(&mut self.rung);
            self.prefetch_rung_lanes();
        }
        self.rung.first()
    }

    /// Returns the key of a lane that has news. None if no lane with a bell has.
    #[inline]
    pub(in crate::engine::receive) fn find_news(&mut self) -> Option<u32> {
        // The barrier is a system call.
        if self.vain_reads > VAIN_READS_MAX && !self.inbox().serves_spinning() {
            self.end_streams();
        }
        if let found @ Some(_) = self.find_rung() {
            return found;
        }
        if let found @ Some(_) = self.next_rung().and_then(|_| self.find_rung()) {
            return found;
        }
        if let Some(current) = &self.current
            && current.lane.fences.has_bell
            && current.lane.has_news()
        {
            return Some(current.key);
        }
        if self.do_others_stream() { self.find_streaming() } else { None }
    }

    /// Forgets the bits of lanes without news, up to the first that has some.
    #[inline]
    fn find_rung(&mut self) -> Option<u32> {
        loop {
            let key = self.rung.first()?;
            if self.known_lane(key).map_or_else(|| self.endpoint.has_news(key), Consumer::has_news)
            {
                return Some(key);
            }
            self.rung.remove_first();
        }
    }

    fn find_streaming(&mut self) -> Option<u32> {
        let keys = self.streaming.keys();
        let found =
            keys.iter().position(|&key| self.known_lane(key).is_some_and(Consumer::has_news));
        let vain = found.unwrap_or(keys.len()).saturating_sub(FREE_READS);
        self.vain_reads = self.vain_reads.saturating_add(vain);
        found.map(|at| keys[at])
    }

    /// Has all senders ring again, as before a park.
    #[cold]
    fn end_streams(&mut self) {
        self.request_rings();
        reach_publishers();
    }

    #[inline(always)]
    fn do_others_stream(&self) -> bool {
        // The current lane is in the set if it streams. So the keys themselves need not be read.
        let streams = |lane: &Consumer<T>| lane.fences.has_bell & !lane.fences.are_on();
        self.streaming.keys().len()
            > usize::from(self.current.as_ref().is_some_and(|it| streams(&it.lane)))
    }

    /// The key of the current lane, or one that no lane has.
    #[inline]
    pub(in crate::engine::receive) fn current_key(&self) -> u32 {
        self.current.as_ref().map_or(u32::MAX, |current| current.key)
    }

    /// The lane with this key, if it has had a run.
    #[inline]
    pub(super) fn known_lane(&self, key: u32) -> Option<&Consumer<T>> {
        match &self.current {
            Some(current) if current.key == key => Some(&current.lane),
            _ => self.other_lanes.get(key as usize)?.as_ref(),
        }
    }
}
