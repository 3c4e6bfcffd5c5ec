//! All destinations: the table, and lists of the destinations that need more work before the pass ends.

use std::ops::{Index, IndexMut};

use slab::Slab;

use super::absorb::NewIds;
use super::destination::Destination;
use super::source::Route;
use super::sources::Sources;
use crate::engine::board::Topology;
use crate::engine::lane::Inbox;
use crate::engine::wait::Parker;
use crate::sync::Arc;

#[derive(Default)]
pub(super) struct Destinations {
    slab: Slab<Destination>,
    /// Destinations with a full inbox, for which sources wait.
    full: Vec<usize>,
    /// Destinations that have lost their last source.
    closing: Vec<usize>,
    /// Destinations to which this pass has handed something out. It has to wake their receivers if they are parked.
    receivers_to_wake: Vec<usize>,
}

impl Destinations {
    /// Adds a receiver. The last sequence number that was assigned before is `joined_at`.
    pub(super) fn add(&mut self, inbox: Arc<Inbox>, joined_at: u64) {
        let entry = super::vacant_entry(&mut self.slab);
        let id = entry.key();
        inbox.set_destination(super::to_id(id), joined_at);
        entry.insert(Destination::new(id, inbox));
        self.receivers_to_wake.reserve(self.slab.len());
    }

    /// Allocates the lists for full inboxes.
    pub(super) fn prepare_for_spinning(&mut self) {
        self.full.reserve(self.slab.len());
        self.slab.iter_mut().for_each(|(_, destination)| destination.prepare_for_spinning());
    }

    pub(super) fn get_mut(&mut self, id: usize) -> Option<&mut Destination> {
        self.slab.get_mut(id)
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.slab.len()
    }

    /// Takes over the destinations of another shard. Returns their new ids. Each has to be
    /// [renumbered](Destination::renumber).
    pub(super) fn absorb(&mut self, other: &mut Self) -> NewIds {
        let destinations = std::mem::take(&mut other.slab).into_iter();
        let ids: NewIds = destinations.map(|(old, it)| (old, self.slab.insert(it))).collect();
        let find = |old| ids.find(old);
        self.full.extend(other.full.drain(..).filter_map(find));
        self.closing.extend(other.closing.drain(..).filter_map(find));
        self.receivers_to_wake.extend(other.receivers_to_wake.drain(..).filter_map(find));
        ids
    }

    /// Closes everything, when the engine has ended.
    pub(super) fn close_all(&self) {
        self.slab.iter().for_each(|(_, destination)| destination.close());
    }

    // Sources come and go.

    /// Counts a lane among the sources of its receiver. None if the receiver has gone.
    pub(super) fn connect(&mut self, inbox: &Inbox, key: u32) -> Option<Route> {
        let destination = inbox.destination_id()?;
        self.slab[destination].add_source();
        Some(Route { destination, key })
    }

    /// A lane to this destination has ended.
    pub(super) fn end_source(&mut self, id: usize) {
        if self.slab[id].end_source() {
            self.closing.push(id);
        }
        self.remove_if_unused(id);
    }

    /// A source that broadcasts to this destination among others has ended, or no longer does.
    pub(super) fn end_broadcaster(&mut self, id: usize, source: usize) {
        self.slab[id].remove_broadcaster(source);
        self.end_source(id);
    }

    /// Removes a destination when its receiver has gone and no source refers to it.
    pub(super) fn remove_if_unused(&mut self, id: usize) {
        let destination = &self.slab[id];
        if destination.gone && destination.references == 0 {
            if destination.is_full {
                self.full.retain(|&full| full != id);
            }
            self.slab.remove(id);
        }
    }

    /// Closes the inboxes that have no source left. True if another pass has to follow: a source may have joined since
    /// `generation`, and the pass that applies this change decides.
    pub(super) fn close_abandoned(&mut self, topology: &Topology, generation: u64) -> bool {
        let Self { slab, closing, receivers_to_wake, .. } = self;
        let mut needs_pass = false;
        closing.retain(|&id| {
            let destination = slab.get_mut(id).filter(|destination| destination.is_abandoned());
            let Some(destination) = destination else { return false };
            if !topology.close_inbox(destination.inbox(), generation) {
                needs_pass = true;
                return true;
            }
            destination.add_to_wake(receivers_to_wake);
            false
        });
        needs_pass
    }

    // Full inboxes.

    /// Whether sources wait for a free entry of some inbox.
    #[inline]
    pub(super) fn has_full(&self) -> bool {
        !self.full.is_empty()
    }

    /// Makes a source wait for a free entry of a destination's inbox.
    ///
    /// A source that has ended does not wait: no pass would poll it, and notice its end. The next pass goes on with it.
    pub(super) fn block(
        &mut self,
        id: usize,
        source: usize,
        sources: &mut Sources,
        is_broadcast: bool,
    ) {
        if sources[source].published().1 {
            return sources.request_pass();
        }
        let ticket = sources[source].ticket.unwrap_or_else(|| sources.draw_ticket());
        let state = &mut sources[source];
        state.ticket = is_broadcast.then_some(ticket);
        let destination = &mut self.slab[id];
        destination.enqueue(source, state, ticket, is_broadcast);
        sources.has_blocked();
        if !destination.is_full {
            destination.is_full = true;
            self.full.push(id);
        }
    }

    /// Adds the sources that have waited, and for which there is a free entry now, to `work`: in the order in which
    /// they came, as many as there are entries.
    pub(super) fn grant(&mut self, sources: &mut Sources, work: &mut Vec<usize>) {
        let Self { slab, full, .. } = self;
        full.retain(|&id| {
            let destination = &mut slab[id];
            while let Some(source) = destination.grant_next(sources) {
                sources.poll_granted(source, id);
                work.push(source);
            }
            destination.is_full = destination.has_waiting();
            destination.is_full
        });
    }

    /// Asks the receivers of full inboxes to report free entries. True if there is one already.
    pub(super) fn request_capacity(&mut self, sources: &Sources) -> bool {
        let mut has_capacity = false;
        for &id in &self.full {
            let destination = &mut self.slab[id];
            has_capacity |= destination.has_waiting() && destination.request_capacity(sources);
        }
        has_capacity
    }

    /// The sources that wait for a free entry, and some that no longer wait.
    pub(super) fn blocked_sources(&self) -> impl Iterator<Item = usize> {
        self.full.iter().flat_map(|&id| self.slab[id].waiting_sources())
    }

    // Wake-ups.

    /// Notes that the pass has to wake the receiver if it is parked.
    #[inline]
    pub(super) fn wake_receiver(&mut self, id: usize) {
        self.slab[id].add_to_wake(&mut self.receivers_to_wake);
    }

    /// Takes the next receiver to wake that is parked.
    pub(super) fn next_parked_receiver(&mut self) -> Option<Arc<Parker>> {
        while let Some(id) = self.receivers_to_wake.pop() {
            if let Some(parker) = self.slab.get_mut(id).and_then(Destination::take_to_wake) {
                return Some(parker.clone());
            }
        }
        None
    }

    /// Whether there may be receivers left to wake.
    pub(super) fn has_receivers_to_wake(&self) -> bool {
        !self.receivers_to_wake.is_empty()
    }
}

impl Index<usize> for Destinations {
    type Output = Destination;

    #[inline]
    fn index(&self, id: usize) -> &Destination {
        &self.slab[id]
    }
}

impl IndexMut<usize> for Destinations {
    #[inline]
    fn index_mut(&mut self, id: usize) -> &mut Destination {
        &mut self.slab[id]
    }
}
