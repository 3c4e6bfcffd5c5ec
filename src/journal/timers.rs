//! Deadlines that are part of a program's state, and so replay with it.

use std::fmt;
use std::time::SystemTime;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::Deadlines;

/// At most one deadline for each key. It is plain data without a clock, and belongs in the program's snapshot.
///
/// Before the program applies an entry, it takes the timers that are due at the entry's time. So a timer fires at the
/// same sequence number in each replay. [`Reader::recv_by`](super::Reader::recv_by) makes sure that such an entry
/// comes.
///
/// ```
/// use std::time::{Duration, SystemTime};
/// let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
/// let mut expiry = mainspring::journal::Timers::default();
/// expiry.set("first offer", at(10));
/// expiry.set("second offer", at(20));
/// assert_eq!(expiry.take_due(at(15)), Some("first offer"));
/// assert_eq!((expiry.take_due(at(15)), expiry.first()), (None, Some(at(20))));
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Timers<K>(Deadlines<SystemTime, K>);

impl<K: Ord + Clone> Timers<K> {
    /// Creates a set without a timer.
    pub fn new() -> Self {
        Self(Deadlines::new())
    }

    /// Sets the deadline of a key, in place of the one that it has.
    ///
    /// Derive `at` from the time of an entry. The system's clock would give another deadline in a replay.
    pub fn set(&mut self, key: K, at: SystemTime) {
        self.0.set(key, at);
    }

    /// Removes the deadline of a key, if it has one.
    pub fn cancel(&mut self, key: &K) {
        self.0.clear(key.clone());
    }

    /// Returns the deadline of a key.
    pub fn get(&self, key: &K) -> Option<SystemTime> {
        self.0.by_key().get(key).copied()
    }

    /// Returns the earliest deadline.
    pub fn first(&self) -> Option<SystemTime> {
        self.0.first()
    }

    /// Removes the earliest deadline unless it is after `now`, and returns its key. Of equal deadlines, the lowest key
    /// comes first.
    pub fn take_due(&mut self, now: SystemTime) -> Option<K> {
        self.0.take_due(now)
    }

    /// Returns how many timers are set.
    pub fn len(&self) -> usize {
        self.0.by_key().len()
    }

    /// Returns whether no timer is set.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl<K: Ord + Clone> Default for Timers<K> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: Ord + Clone + fmt::Debug> fmt::Debug for Timers<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.by_key().fmt(f)
    }
}

// A sequence of pairs, since the keys of a map have to be texts in JSON.
impl<K: Ord + Clone + Serialize> Serialize for Timers<K> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.by_key())
    }
}

impl<'de, K: Ord + Clone + Deserialize<'de>> Deserialize<'de> for Timers<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut timers = Self::new();
        for (key, at) in Vec::deserialize(deserializer)? {
            timers.set(key, at);
        }
        Ok(timers)
    }
}
