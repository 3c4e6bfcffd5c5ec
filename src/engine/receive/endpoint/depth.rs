//! How many messages a receiver has yet to read.
//!
//! With few lanes, the count reads each. With many, it reads only the *active* ones: those that a look would read, and
//! those that the inbox names. So a silent sender or a quiet group costs it nothing.

use std::cell::Cell;

use super::watch::WATCHED_MAX;
use super::{Endpoint, Incoming, TableState};
use crate::engine::driver::Shard;
use crate::engine::lane::IsPassDue;

/// With up to so many lanes, the count reads each.
const COUNTED_LANES_MAX: usize = 4;

/// Calls a function with the key of each active lane that the receiver knows of; some keys can come twice, or be
/// vacant. It gives up, and returns false, if the receiver has more runs than the first argument.
type ActiveKeys<'a> = &'a dyn Fn(usize, &mut dyn FnMut(u32)) -> bool;

impl Endpoint {
    /// Returns how many messages were published for the receiver and not received. Reads each lane.
    pub(crate) fn depth(&self) -> u64 {
        let table = self.table.lock();
        // The lanes first: a message that leaves one meanwhile is counted twice, and not overlooked.
        let in_lanes = table.depth_of_all(&|| true);
        in_lanes + if table.has_left { 0 } else { self.held(&table) }
    }

    /// Whether a lane has an unread message. Reads the lanes outside the table's lock, so that no report waits for it.
    pub(in crate::engine::receive) fn has_unread(&self) -> bool {
        let lanes: Vec<_> = self.table.lock().lanes.values().cloned().collect();
        lanes.iter().any(|lane| lane.counts(&|| true).depth() > 0)
    }

    /// Whether it pays to count only the active lanes.
    pub(in crate::engine::receive) fn has_many_lanes(&self) -> bool {
        self.table.lock().has_many_lanes()
    }

    /// Returns how many messages the lanes have for the receiver. A poll that follows finds them.
    pub(in crate::engine::receive) fn len(&self, shard: &Shard, active: ActiveKeys<'_>) -> usize {
        self.len_without_pass(shard, active).unwrap_or_else(|| {
            shard.pass_until(|| !shard.is_pass_due());
            self.table.lock().depth(shard, active, &|| false) as usize
        })
    }

    /// Returns the [number of messages](Self::len), unless a pass has to run first.
    pub(in crate::engine::receive) fn len_without_pass(
        &self,
        shard: &Shard,
        active: ActiveKeys<'_>,
    ) -> Option<usize> {
        if shard.is_manual() {
            return Some(self.table.lock().depth_of_all(&|| true) as usize);
        }

        // No poll would find a broadcast whose writer is about to number it. So only the lanes that stream count.
        let needs_pass = Cell::new(false);
        let note_due_pass = || {
            needs_pass.set(needs_pass.get() || shard.is_pass_due());
            false
        };
        let mut table = self.table.lock();
        if table.has_many_lanes()
            && self.has_had_without_bell()
            && (shard.is_pass_due() || table.leaves_lanes_to_passes(shard))
        {
            // A pass has to put into the inbox what only an inactive lane shows.
            return None;
        }
        let depth = table.depth(shard, active, &note_due_pass);
        (!needs_pass.get()).then_some(depth as usize)
    }
}

impl TableState {
    fn has_many_lanes(&self) -> bool {
        self.lanes.len() > COUNTED_LANES_MAX
    }

    /// Has the set of active keys follow the table, so that no count allocates.
    pub(super) fn fit_active_keys(&mut self) {
        if self.has_many_lanes() {
            let highest_key = self.lanes.key_limit() as u32 - 1;
            self.active.get_or_insert_default().reserve(highest_key);
        }
    }

    fn leaves_lanes_to_passes(&self, shard: &Shard) -> bool {
        self.without_bell.len() > WATCHED_MAX && shard.hands_out_all_in_a_pass()
    }

    fn depth(&mut self, shard: &Shard, active: ActiveKeys<'_>, is_pass_due: IsPassDue<'_>) -> u64 {
        let has_polled_lanes = !self.leaves_lanes_to_passes(shard);
        let has_many_lanes = self.has_many_lanes();
        let (true, Self { lanes, without_bell, active: Some(keys), .. }) =
            (has_many_lanes, &mut *self)
        else {
            return self.depth_of_all(is_pass_due);
        };
        let mut add = |key: u32| {
            if lanes.contains(key as usize) {
                keys.insert(key);
            }
        };
        if has_polled_lanes {
            without_bell.iter().copied().for_each(&mut add);
        }
        if !(shard.hands_out_all_in_a_pass() && active(lanes.len(), &mut add)) {
            while keys.pop().is_some() {}
            return self.depth_of_all(is_pass_due);
        }
        std::iter::from_fn(|| keys.pop()).map(|key| lanes[key as usize].depth(is_pass_due)).sum()
    }

    fn depth_of_all(&self, is_pass_due: IsPassDue<'_>) -> u64 {
        self.lanes.values().map(|incoming| incoming.depth(is_pass_due)).sum()
    }
}

impl Incoming {
    fn depth(&self, is_pass_due: IsPassDue<'_>) -> u64 {
        // The first message of a lane counts when the lane has joined.
        if self.state().is_unjoined() {
            return 0;
        }
        let depth = self.counts(is_pass_due).depth();
        if depth > 0 {
            // Its sender may be about to ring.
            self.state().ring();
        }
        depth
    }
}
