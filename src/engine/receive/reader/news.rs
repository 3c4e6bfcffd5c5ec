//! How a receiver finds a lane with new messages, without a lock and without a pass.
//!
//! A lane has *news* if it has ended, or has a message that no run has named. The receiver learns of that in one of
//! four ways:
//!
//! | the lane | its sender | the receiver |
//! |---|---|---|
//! | has a bell | rings after each message | reads the doorbell, and then that lane's tail |
//! | has a bell, and *streams* | does not ring | reads the tail in each look |
//! | is an eager one of a group | runs the step itself | reads only its inbox: `lane/backlog/streams.rs` |
//! | any other | – | reads the tail in each look: `endpoint/watch.rs` |
//!
//! So a silent lane with a bell costs a look nothing. A lane streams when it has had many messages since the receiver
//! last parked, or is the only one (`lane/consumer/fences.rs`). It rings again after the next park, or when the
//! receiver has read many tails in vain.

use super::{CurrentLane, RunReader};
use crate::engine::driver::reach_publishers;
use crate::engine::lane::Consumer;

/// To read the tails of this many streaming lanes costs less than their rings would.
const FREE_READS: usize = 8;

/// To read this many tails costs about as much as the heavy barrier after which the senders ring.
const VAIN_READS_MAX: usize = 4096;

impl<T: Send + 'static> RunReader<T> {
    /// Whether it is certain, after a few loads, that no lane has news. The caller has found that no other one has
    /// rung.
    #[inline(always)]
    pub(in crate::engine::receive) fn is_plainly_quiet(&self) -> bool {
        let is_quiet = self.current.as_ref().is_none_or(|current| current.lane.is_quiet());
        is_quiet && !self.are_others_polled() && self.has_only_bells()
    }

    /// Whether another lane than the current one may have rung.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(in crate::engine::receive) fn has_other_rung(&self) -> bool {
        // The receiver needs the inbox's cache line for each message. With one lane, it can do without the doorbell's.
        let may_have_others = self.inbox().has_had_two_lanes() || self.current.is_none();
        may_have_others && self.parker.has_rung(&self.rung)
    }

    /// Whether only the current lane can have a message whose sender has not requested a pass.
    #[inline]
    pub(in crate::engine::receive) fn is_current_alone(&self) -> bool {
        self.are_others_heard() && !self.has_other_rung() && !self.may_wait_for_pass()
    }

    /// Whether the sender of each other lane rings, or requests a pass, after its next message.
    #[inline]
    pub(in crate::engine::receive) fn are_others_heard(&self) -> bool {
        (self.has_one_lane() || !self.are_others_polled()) && self.watch.streams() == 0
    }

    /// Whether a broadcast to the receiver may wait for a pass that its writer has requested.
    #[inline]
    fn may_wait_for_pass(&self) -> bool {
        self.endpoint.has_had_without_bell() && self.shard.is_pass_due()
    }

    /// Whether it is certain that the receiver has no further message. The current run is consumed.
    #[inline(always)]
    pub(in crate::engine::receive) fn is_lane_consumed(&mut self) -> bool {
        let is_consumed = (self.has_one_lane() || !self.are_others_polled())
            && !self.has_other_rung()
            && self.current.as_ref().is_some_and(|it| !it.lane.has_news());
        if !is_consumed || !self.endpoint.has_had_without_bell() {
            return is_consumed;
        }
        let is_quiet = if self.has_only_bells() {
            !self.shard.is_pass_due()
        } else {
            self.are_watched_quiet()
        };
        is_quiet && !self.has_pending()
    }

    #[inline(never)]
    fn are_watched_quiet(&mut self) -> bool {
        self.watch.find_news(&self.endpoint).is_none()
            && !self.watch.needs_pass()
            && self.shard.is_at_rest()
    }

    /// Counts the streams of groups that a look has read in vain. After many, has the quiet ones ended.
    #[inline(always)]
    pub(super) fn count_vain_streams(&mut self) {
        if self.watch.streams() > FREE_READS && !self.inbox().serves_spinning() {
            self.vain_reads += self.watch.streams() - FREE_READS;
            if self.vain_reads > VAIN_READS_MAX {
                self.end_streams();
            }
        }
    }

    /// Returns the key of a lane that has news. None if no lane with a bell has.
    #[inline(never)]
    pub(super) fn find_news(&mut self) -> Option<u32> {
        // The barrier is a system call.
        if self.vain_reads > VAIN_READS_MAX && !self.inbox().serves_spinning() {
            self.end_streams();
        }
        if let found @ Some(_) = self.find_rung() {
            return found;
        }
        if let Some(current) = &self.current
            && current.lane.fences.has_bell
            && current.lane.has_news()
        {
            return Some(current.key);
        }
        self.find_streaming()
    }

    /// Whether it is certain that no lane has news, and that each sender rings after its next message.
    #[inline]
    pub(in crate::engine::receive) fn is_silent(&mut self) -> bool {
        self.are_all_flags_set() && {
            self.watch.update(&self.endpoint);
            !self.has_other_rung() && self.is_plainly_quiet()
        }
    }

    /// Returns how many messages the receiver has yet to take out of its lanes.
    pub(in crate::engine::receive) fn len(&self) -> usize {
        self.endpoint.len(&self.shard, &|runs_max, each| self.peek_active_keys(runs_max, each))
    }

    /// Calls `each` with the keys of the lanes that may have news, or have a run that is not consumed. Leaves out the
    /// own lanes without a bell. Gives up, and returns false, if the inbox has more than `runs_max` runs.
    pub(in crate::engine::receive) fn peek_active_keys(
        &self,
        runs_max: usize,
        each: &mut dyn FnMut(u32),
    ) -> bool {
        each(self.current_key());
        self.parker.peek_rung(&self.rung, &mut *each);
        if self.has_had_bell {
            self.polled.keys().iter().copied().for_each(&mut *each);
        }
        self.watch
            .stream_keys()
            .chain(self.taken.keys())
            .chain(self.late.keys())
            .for_each(&mut *each);
        self.inbox().peek_keys(runs_max, each)
    }

    /// Has the senders ring, if all of them can. True if a heavy barrier has to follow.
    pub(in crate::engine::receive) fn request_rings(&mut self) -> bool {
        if self.watch.streams() > 0 && !self.inbox().serves_spinning() {
            self.watch.end_streams(&self.shard, true);
        }
        self.watch.update(&self.endpoint);
        self.has_only_bells() && !self.are_all_flags_set() && self.request_wakeups()
    }

    /// Whether the last run was one of a group, nothing of it is left to do, and no lane has to be polled.
    #[inline(always)]
    pub(in crate::engine::receive) fn is_between_broadcasts(&self) -> bool {
        self.current.as_ref().is_some_and(|it| it.lane.cursor().is_some() && !it.lane.has_more())
            && !self.is_run_unfinished()
            && self.has_only_bells()
    }

    /// Whether each lane has a bell, and nothing else needs a pass, as of the last look.
    #[inline(always)]
    fn has_only_bells(&self) -> bool {
        self.watch.is_empty(&self.endpoint)
    }

    /// Whether the step of another receiver can hand out the run of one lane, and leave the others.
    pub(in crate::engine::receive) fn can_step_leave_lanes(&self) -> bool {
        self.inbox().has_had_two_lanes() && !self.has_only_bells()
            || self.watch.streams() > 1
            || self.may_wait_for_pass()
    }

    /// Finds a lane with news among the bits that were taken from the doorbell, and then among its new ones.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn find_rung(&mut self) -> Option<u32> {
        if let found @ Some(_) = self.find_among_taken() {
            return found;
        }
        if !self.has_other_rung() {
            return None;
        }
        self.prefetch_for_claim();
        self.parker.take_rung(&mut self.rung);
        self.prefetch_rung_lanes();
        self.find_among_taken()
    }

    /// Forgets the bits of lanes without news, up to the first that has some.
    #[inline(always)]
    fn find_among_taken(&mut self) -> Option<u32> {
        loop {
            let key = self.rung.first()?;
            if self.known_lane(key).map_or_else(|| self.endpoint.has_news(key), Consumer::has_news)
            {
                return Some(key);
            }
            self.rung.remove_first();
        }
    }

    /// Finds a lane with news among those that stream, apart from the current one.
    #[inline(always)]
    pub(super) fn find_streaming(&mut self) -> Option<u32> {
        if !self.are_others_polled() {
            return None;
        }
        let keys = self.polled.keys();
        let has_news = |lane: &Consumer<T>| lane.fences.has_bell && lane.has_news();
        // The current lane has an empty place.
        let other = |key: u32| self.other_lanes.get(key as usize)?.as_ref();
        let found = keys.iter().position(|&key| other(key).is_some_and(has_news));
        if keys.len() > FREE_READS {
            let vain = found.unwrap_or(keys.len()).saturating_sub(FREE_READS);
            self.vain_reads = self.vain_reads.saturating_add(vain);
        }
        found.map(|at| keys[at])
    }

    /// Has all senders ring again, as before a park, and ends the quiet streams of groups.
    #[cold]
    fn end_streams(&mut self) {
        self.watch.end_streams(&self.shard, true);
        if self.set_flags() {
            reach_publishers();
        }
    }

    /// Whether the receiver has to read the tail of another lane than the current one.
    #[inline(always)]
    fn are_others_polled(&self) -> bool {
        let keys = self.polled.keys();
        // A current lane that streams is in the set. So the keys themselves need not be read.
        let is_current = |current: &CurrentLane<T>| match current.lane.fences.has_bell {
            true => current.lane.fences.is_polled(),
            false => keys.first() == Some(&current.key),
        };
        keys.len() > usize::from(self.current.as_ref().is_some_and(is_current))
    }
}
