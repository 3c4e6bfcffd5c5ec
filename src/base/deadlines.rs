//! A timer queue without a clock: its owner passes the time, which may be virtual.

use std::collections::{BTreeMap, BTreeSet};

/// At most one deadline for each key. Keys with the same deadline are due in their own order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Deadlines<Time, Key> {
    by_time: BTreeSet<(Time, Key)>,
    /// The same pairs as in `by_time`.
    by_key: BTreeMap<Key, Time>,
}

impl<Time: Copy + Ord, Key: Clone + Ord> Deadlines<Time, Key> {
    pub(crate) fn new() -> Self {
        Self { by_time: BTreeSet::new(), by_key: BTreeMap::new() }
    }

    /// Sets the deadline of a key, in place of the one that it has.
    pub(crate) fn set(&mut self, key: Key, at: Time) {
        if let Some(previous) = self.by_key.insert(key.clone(), at) {
            self.by_time.remove(&(previous, key.clone()));
        }
        self.by_time.insert((at, key));
    }

    /// Removes the deadline of a key, if it has one.
    pub(crate) fn clear(&mut self, key: Key) {
        if let Some(at) = self.by_key.remove(&key) {
            self.by_time.remove(&(at, key));
        }
    }

    /// Returns the deadline of each key.
    #[cfg(all(feature = "journal", unix))]
    pub(crate) fn by_key(&self) -> &BTreeMap<Key, Time> {
        &self.by_key
    }

    /// Returns the earliest deadline.
    pub(crate) fn first(&self) -> Option<Time> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Removes the earliest deadline unless it is after `now`, and returns its key.
    pub(crate) fn take_due(&mut self, now: Time) -> Option<Key> {
        if self.first()? > now {
            return None;
        }
        let (_, key) = self.by_time.pop_first()?;
        self.by_key.remove(&key);
        Some(key)
    }
}

#[cfg(test)]
mod tests {
    use super::Deadlines;

    fn due(deadlines: &mut Deadlines<u32, char>, now: u32) -> String {
        std::iter::from_fn(|| deadlines.take_due(now)).collect()
    }

    #[test]
    fn keys_are_due_by_time_and_then_by_key() {
        let mut deadlines = Deadlines::new();
        for (key, at) in [('c', 2), ('a', 3), ('b', 2), ('d', 1)] {
            deadlines.set(key, at);
        }
        assert_eq!(due(&mut deadlines, 0), "");
        assert_eq!(due(&mut deadlines, 2), "dbc");
        assert_eq!(deadlines.first(), Some(3));
    }

    #[test]
    fn only_the_last_deadline_of_a_key_counts() {
        let mut deadlines = Deadlines::new();
        for (key, at) in [('a', 1), ('a', 5), ('b', 9), ('b', 2), ('c', 3), ('b', 2)] {
            deadlines.set(key, at);
        }
        deadlines.clear('c');
        assert_eq!(due(&mut deadlines, 4), "b");
        assert_eq!(due(&mut deadlines, 9), "a");
        assert!(deadlines.by_key.is_empty(), "no key is left behind");
    }
}
