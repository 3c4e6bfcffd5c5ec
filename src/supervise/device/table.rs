//! A map by device id. Its first entry needs no allocation, and its memory shrinks with its entries.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use crate::supervise::report::DeviceID;

/// A map of this capacity is not worth shrinking.
const CAPACITY_KEPT: usize = 16;

type Map<V> = HashMap<DeviceID, V, BuildHasherDefault<IdHasher>>;

pub(super) struct Table<V> {
    first: Option<(DeviceID, V)>,
    others: Option<Box<Map<V>>>,
}

impl<V> Default for Table<V> {
    fn default() -> Self {
        Self { first: None, others: None }
    }
}

impl<V> Table<V> {
    pub(super) fn get_mut(&mut self, id: DeviceID) -> Option<&mut V> {
        match &mut self.first {
            Some((first, value)) if *first == id => Some(value),
            _ => self.others.as_mut()?.get_mut(&id),
        }
    }

    /// Adds an entry for an id that has none.
    pub(super) fn insert(&mut self, id: DeviceID, value: V) {
        debug_assert!(self.get_mut(id).is_none());
        match self.first {
            None => self.first = Some((id, value)),
            Some(_) => drop(self.others.get_or_insert_default().insert(id, value)),
        }
    }

    #[inline]
    pub(super) fn remove(&mut self, id: DeviceID) -> Option<V> {
        if let Some((_, value)) = self.first.take_if(|(first, _)| *first == id) {
            return Some(value);
        }
        let others = self.others.as_mut()?;
        if others.capacity() > CAPACITY_KEPT.max(8 * others.len()) {
            others.shrink_to(2 * others.len());
        }
        others.remove(&id)
    }

    /// Passes every value to `take`, in no particular order.
    #[inline]
    pub(super) fn for_each(self, mut take: impl FnMut(V)) {
        if let Some((_, value)) = self.first {
            take(value);
        }
        if let Some(others) = self.others {
            others.into_values().for_each(take);
        }
    }
}

/// Ids come from a counter and not from outside, so one multiplication spreads them well enough.
#[derive(Default)]
struct IdHasher(u64);

impl Hasher for IdHasher {
    fn write(&mut self, _: &[u8]) {
        unreachable!("an id is a u64");
    }

    fn write_u64(&mut self, id: u64) {
        self.0 = id.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    fn finish(&self) -> u64 {
        self.0 ^ (self.0 >> 32)
    }
}
