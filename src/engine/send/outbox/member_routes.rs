//! The lanes of an outbox to the single members of a group, in the order in which these have joined.
//!
//! A member that leaves a large group leaves a vacant place, so that the other routes need not move. The places are
//! closed up when half of them are vacant, and before a key selects a member.

use super::key_hash::{begin_mix, heaviest, mix};
use super::target::Target;
use crate::engine::lane::LaneState;
use crate::engine::send::members::Member;
use crate::sync::Arc;

/// The lanes of one outbox to the members of one group.
pub(super) struct MemberRoutes<T> {
    places: Vec<Place<T>>,
    /// For each place, the member's part in the hash that is its weight for a key.
    seeds: Vec<u64>,
    /// How many places have no route. Never all of them.
    vacant: usize,
    /// The place whose turn is next, modulo the number of places.
    pub(super) next: usize,
}

struct Place<T> {
    ordinal: u64,
    route: Option<MemberRoute<T>>,
}

pub(super) struct MemberRoute<T> {
    pub(super) receiver_id: u64,
    pub(super) lane: Arc<LaneState>,
    /// The head of the lane, if the lane was full when the outbox last looked at it in turn.
    pub(super) full_at: Option<u64>,
    /// The member is told the key of each message.
    pub(super) gets_keys: bool,
    pub(super) target: Target<T>,
}

impl<T> MemberRoutes<T> {
    pub(super) fn new() -> Self {
        Self { places: Vec::new(), seeds: Vec::new(), vacant: 0, next: 0 }
    }

    /// Returns how many places there are. That is 0 if there is no member.
    #[inline(always)]
    pub(super) fn places(&self) -> usize {
        self.places.len()
    }

    #[inline(always)]
    pub(super) fn get(&self, place: usize) -> Option<&MemberRoute<T>> {
        self.places[place].route.as_ref()
    }

    #[inline(always)]
    pub(super) fn get_mut(&mut self, place: usize) -> Option<&mut MemberRoute<T>> {
        self.places[place].route.as_mut()
    }

    /// Returns the place of the member with the greatest weight for the hash of a key. There must be members.
    #[inline(always)]
    pub(super) fn heaviest(&mut self, key: u64) -> usize {
        if self.vacant > 0 {
            self.close_up();
        }
        heaviest(key, &self.seeds)
    }

    /// Adds a member that has joined after all others.
    pub(super) fn push(&mut self, member: &Member, target: Target<T>, lane: Arc<LaneState>) {
        let route = MemberRoute {
            receiver_id: member.endpoint.id,
            lane,
            full_at: None,
            gets_keys: member.options.gets_keys,
            target,
        };
        self.places.push(Place { ordinal: member.ordinal, route: Some(route) });
        self.seeds.push(begin_mix(mix(member.id)));
    }

    /// Takes the route to a member, if it has one.
    pub(super) fn take(&mut self, ordinal: u64) -> Option<MemberRoute<T>> {
        let place = self.places.binary_search_by_key(&ordinal, |place| place.ordinal).ok()?;
        let route = self.places[place].route.take()?;
        self.vacant += 1;
        if place < self.next {
            // As if the later routes had moved up. Otherwise a round would never end while members come and go.
            let later = self.places.iter().skip(self.next);
            self.next += 1 + later.take_while(|place| place.route.is_none()).count();
        }
        if 2 * self.vacant >= self.places.len() {
            self.close_up();
        }
        Some(route)
    }

    pub(super) fn take_all(&mut self) -> impl Iterator<Item = MemberRoute<T>> + use<T> {
        self.close_up();
        self.seeds = Vec::new();
        std::mem::take(&mut self.places).into_iter().filter_map(|place| place.route)
    }

    #[cold]
    fn close_up(&mut self) {
        self.next -= self.places.iter().take(self.next).filter(|it| it.route.is_none()).count();
        let mut places = self.places.iter();
        self.seeds.retain(|_| places.next().is_some_and(|place| place.route.is_some()));
        self.places.retain(|place| place.route.is_some());
        self.vacant = 0;
    }
}
