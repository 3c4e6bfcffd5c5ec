//! The read ends of a receiver's lanes. The reader fetches a lane from the endpoint at the lane's first run,
//! and drops it after the last.

use super::{CurrentLane, RunReader, RunSeqs};
use crate::engine::lane::{Consumer, SenderFences};
use crate::sync::{is_sparse, shrink_list};

/// A receiver that prefaults has the memory for so many lanes from the beginning.
const LANES_RESERVED: usize = 63;

impl<T: Send + 'static> RunReader<T> {
    /// Allocates what the first messages of the first lanes would, and the first backlog.
    pub(super) fn reserve_lanes(&mut self) {
        self.other_lanes.resize_with(self.other_lanes.len().max(LANES_RESERVED), || None);
        self.polled.reserve(LANES_RESERVED as u32 - 1);
        self.watch.reserve(LANES_RESERVED);
        self.taken.preallocate();
        self.late.reserve(LANES_RESERVED);
    }

    /// The key of the current lane, or one that no lane has.
    #[inline]
    pub(super) fn current_key(&self) -> u32 {
        self.current.as_ref().map_or(u32::MAX, |current| current.key)
    }

    /// Whether the receiver knows no lane beside the current one.
    #[inline]
    pub(in crate::engine::receive) fn has_one_lane(&self) -> bool {
        self.other_lane_count == 0
    }

    /// Whether the receiver has closed because its last source has ended, and has finished each lane.
    pub(in crate::engine::receive) fn has_finished_all(&self) -> bool {
        self.inbox().sources.have_ended()
            && self.inbox().is_closed()
            && self.current.is_none()
            && self.has_one_lane()
            && !self.has_pending()
    }

    /// The lane with this key, if it has had a run.
    #[inline]
    pub(super) fn known_lane(&self, key: u32) -> Option<&Consumer<T>> {
        match &self.current {
            Some(current) if current.key == key => Some(&current.lane),
            _ => self.other_lanes.get(key as usize)?.as_ref(),
        }
    }

    pub(super) fn known_lane_mut(&mut self, key: u32) -> Option<&mut Consumer<T>> {
        match &mut self.current {
            Some(current) if current.key == key => Some(&mut current.lane),
            _ => self.other_lanes.get_mut(key as usize)?.as_mut(),
        }
    }

    /// Makes a lane the current one. The current run is consumed.
    #[inline(always)]
    pub(super) fn select_lane(&mut self, key: u32) {
        if self.current.as_ref().is_none_or(|current| current.key != key) {
            self.switch_lane(key);
        }
    }

    #[inline(never)]
    fn switch_lane(&mut self, key: u32) {
        self.consumed_up_to = self.consumed_up_to();
        self.rung.watch(Some(key));
        let Some(current) = &mut self.current else { return self.add_current_lane(key) };
        let places = self.other_lanes.get_disjoint_mut([key as usize, current.key as usize]);
        let Ok([next @ Some(_), previous @ None]) = places else {
            return self.add_current_lane(key);
        };
        *previous = next.take().map(|next| std::mem::replace(&mut current.lane, next));
        (current.key, current.seqs) = (key, RunSeqs::default());
    }

    /// Makes a lane the current one, if that is its first run, or if the last current lane has ended.
    #[cold]
    fn add_current_lane(&mut self, key: u32) {
        let known = self.other_lanes.get_mut(key as usize).and_then(Option::take);
        self.other_lane_count -= usize::from(known.is_some());
        let lane = known.unwrap_or_else(|| self.fetch_lane(key));
        let next = CurrentLane { key, last: false, lane, seqs: RunSeqs::default() };
        if let Some(current) = self.current.replace(next) {
            self.other_lanes[current.key as usize] = Some(current.lane);
            self.other_lane_count += 1;
        }
    }

    /// Makes the read end of a lane, at its first run.
    fn fetch_lane(&mut self, key: u32) -> Consumer<T> {
        // Most receivers have one lane, and need no table. The second lane also makes a place for the first.
        let is_only = self.current.is_none() && self.has_one_lane();
        if !is_only {
            let highest = self.current.as_ref().map_or(key, |current| current.key.max(key));
            self.other_lanes.resize_with(self.other_lanes.len().max(highest as usize + 1), || None);
        }
        let mut lane = self.endpoint.lane(key);
        if lane.cursor().is_none() {
            self.polled.reserve(key);
        }
        self.has_had_bell |= lane.fences.has_bell;

        // The receiver reads the tail of its only lane anyway. Rings are then of use only for parks.
        if is_only && lane.fences.has_bell && self.inbox.park_count() == 0 {
            let end =
                if self.is_of_task { SenderFences::end_after_youth } else { SenderFences::end };
            lane.with_fences(end);
        }
        lane
    }

    /// Drops the current lane, whose last run is consumed.
    pub(super) fn finish_lane(&mut self) {
        self.consumed_up_to = self.consumed_up_to();
        let Some(current) = self.current.take() else { return };
        self.rung.watch(None);
        self.pacer.end_lane();
        // First the lane, then its key, which another lane can get.
        let (key, has_bell) = (current.key, current.lane.fences.has_bell);
        let capacity = current.lane.capacity() as usize;
        let is_member = current.lane.cursor().is_some();
        drop(current);
        if has_bell {
            self.endpoint.finish_lane(key, capacity);
        } else if is_member {
            self.watch.remove_streams(key);
            drop(self.endpoint.remove_membership(key));
        } else {
            self.endpoint.remove_lane(key);
        }

        // Senders that have yet to send hold keys, too. A shorter table would be filled again for each of them.
        if is_sparse(self.other_lane_count, self.other_lanes.capacity())
            && let Some(keys) = self.endpoint.key_limit()
        {
            self.other_lanes.truncate(keys.max(LANES_RESERVED));
            shrink_list(&mut self.other_lanes, 0);
        }
    }
}
