//! The list of a lane's subscribers, and how the sender finds the slots that all of them have passed.

use super::SubscriberCursor;
use crate::engine::lane::state::LaneState;
use crate::sync::atomic::AtomicU64;
use crate::sync::{Arc, Mutex, Ordering::Relaxed, shrink_list};

/// The subscribers of a broadcaster's lane.
#[derive(Default)]
pub(crate) struct Subscribers {
    list: Mutex<Vec<Arc<SubscriberCursor>>>,
    /// How often a subscriber was added, or finished ones were removed.
    generation: AtomicU64,
}

/// The sender's copy of the list of subscribers.
#[derive(Default)]
pub(crate) struct CursorCache {
    cursors: Vec<Arc<SubscriberCursor>>,
    /// The generation of the list when it was copied.
    generation: u64,
}

impl CursorCache {
    /// Allocates the memory for so many subscribers.
    pub(crate) fn reserve(&mut self, subscribers: usize) {
        self.cursors.reserve(subscribers);
    }

    /// Returns how many of the slots below `end` the sender can free by skipping, as a position.
    pub(crate) fn skippable_up_to(&self, end: u64) -> u64 {
        self.cursors.iter().filter_map(|cursor| cursor.pinned_from()).fold(end, u64::min)
    }

    /// Has each skipping subscriber that still needs the `oldest` message go on at `skip_to`. False if there is none.
    pub(crate) fn skip_behind(&self, oldest: u64, skip_to: u64) -> bool {
        self.cursors.iter().fold(false, |any, cursor| any | cursor.skip_if_behind(oldest, skip_to))
    }
}

impl Subscribers {
    /// Adds a subscriber. It reads the messages that get sequence numbers after the dispatcher has heard of it.
    pub(crate) fn add(&self, cursor: &Arc<SubscriberCursor>) {
        let mut list = self.list.lock();
        if list.len() == list.capacity() {
            list.retain(|cursor| cursor.needed_from().is_some());
        }
        list.push(cursor.clone());
        // Relaxed: a sender that must see this has read a head that moved after the dispatcher had heard of the
        // subscriber, which came after this. See `free_up_to`.
        self.generation.fetch_add(1, Relaxed);
    }

    /// Forgets the subscribers that read no more. The sender does so at its next look.
    pub(crate) fn remove_finished(&self) {
        let mut list = self.list.lock();
        list.retain(|cursor| cursor.needed_from().is_some());
        shrink_list(&mut list, 0);
        // Relaxed: a sender that misses it keeps some memory for longer.
        self.generation.fetch_add(1, Relaxed);
    }

    /// Whether the dispatcher has yet to add one of the subscribers.
    pub(crate) fn is_any_joining(&self) -> bool {
        self.list.lock().iter().any(|cursor| cursor.is_joining())
    }

    /// Returns the subscriber that is furthest behind, and its head. Among equals, one that applies backpressure.
    pub(crate) fn slowest(&self) -> Option<(Arc<SubscriberCursor>, u64)> {
        let list = self.list.lock();
        let heads = list.iter().filter_map(|cursor| Some((cursor, cursor.position()?)));
        let (cursor, head) = heads.min_by_key(|&(it, head)| (head, !it.applies_backpressure()))?;
        Some((cursor.clone(), head))
    }

    /// Returns the position up to which every subscriber has passed. It does not exceed the messages with a sequence
    /// number, since a new subscriber begins after those.
    pub(crate) fn free_up_to(&self, lane: &LaneState, cache: &mut CursorCache) -> u64 {
        loop {
            let heads = cache.cursors.iter().filter_map(|cursor| cursor.kept_from());
            let free = heads.fold(lane.assigned(), u64::min);
            // Read after the heads, which were read with Acquire. Relaxed: the dispatcher adds a new subscriber before
            // it assigns the sequence numbers that the subscriber may read. So the addition precedes every head and
            // every count that lies beyond the subscriber's start, and is visible here if one of them is.
            let now = self.generation.load(Relaxed);
            if now == cache.generation {
                return free;
            }
            cache.generation = now;
            let mut list = self.list.lock();
            list.retain(|cursor| cursor.needed_from().is_some());
            cache.cursors.clone_from(&list);
        }
    }
}
