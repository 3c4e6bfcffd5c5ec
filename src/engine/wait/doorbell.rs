//! A receiver's doorbell: which of its lanes have new messages.
//!
//! ```text
//!   sender                         receiver
//!     publishes the lane's tail      takes all bits
//!     sets the lane's bit            reads the tails of these lanes
//! ```
//!
//! Only the receiver takes bits, and it forgets one only after it has read the lane's tail. So it finds each message
//! that was sent before, whatever passes and sweeps do meanwhile. A bit is a hint: the receiver may have the message
//! already, or the key may belong to a later lane.
//!
//! The first lanes have their bits in one word. The last bit of that word stands for all other lanes, whose own bits
//! are in a [`ReadySet`].
//!
//! A sender that wakes a task leaves its key in the task's [cell](super::waker_cell) instead. The parker reads both.
//!
//! A merge has a doorbell, too, with a bit for each input. The parker of an input relays each ring to it.
//!
//! Ringing costs the sender one locked instruction, or four beyond a receiver's first 63 lanes, and as many again for
//! an input of a merge. In a stream that price would be wasted, so a busy lane stops ringing.

use once_cell::race::OnceBox;

use super::ready_set::{ReadySet, bits};
use crate::sync::atomic::AtomicU64;
use crate::sync::{DOORBELL_KEYS, Ordering::Relaxed};

/// The bit that stands for all keys from [`DOORBELL_KEYS`] on.
const HIGH_KEYS: u64 = 1 << DOORBELL_KEYS;

/// One bit for each lane with a bell. A sender sets its bit when a flag asks it to ring.
#[derive(Default)]
pub(crate) struct Doorbell {
    word: AtomicU64,
    high_keys: OnceBox<ReadySet>,
}

/// The keys that a receiver has taken from its doorbell, and has yet to look at.
#[derive(Default)]
pub(crate) struct RungKeys {
    /// Has [`HIGH_KEYS`] if `high` has a key.
    word: u64,
    high: Vec<u32>,
    /// The bit of the lane whose tail the receiver reads anyway, or 0.
    polled: u64,
}

impl Doorbell {
    /// Allocates the bit of a key. False if the key is too high to have one.
    pub(crate) fn reserve(&self, key: u32) -> bool {
        key < DOORBELL_KEYS || self.high_keys.get_or_init(Box::default).reserve(key as usize)
    }

    /// Sets the bit of a key that was reserved, and passes a fence.
    #[inline(always)]
    pub(super) fn ring(&self, key: u32) {
        if key >= DOORBELL_KEYS {
            self.high_keys.get().inspect(|keys| keys.set_ready(key as usize));
        }
        // Release: pairs with `take`, whose caller then sees the tail, and the bit of a high key.
        self.word.fetch_or(1 << key.min(DOORBELL_KEYS), ord!("doorbell.ring", Release));
        // Pairs with the fence of a receiver that parks: it sees the tail and the bit, or this thread sees its waiter.
        // The same holds for a new relay.
        fence_after_write!("doorbell.fence");
    }

    /// For the receiver: whether it is certain that the bit of a key is set.
    #[inline]
    pub(super) fn has(&self, key: u32) -> bool {
        // Relaxed: only the caller clears bits.
        key < DOORBELL_KEYS && self.word.load(Relaxed) & 1 << key != 0
    }

    /// Whether a bit is set here, or in `taken`. The bit of a [polled](RungKeys::set_polled) lane may be ignored.
    #[inline]
    pub(crate) fn has_rung(&self, taken: &RungKeys) -> bool {
        // Relaxed: a caller that knows of a message has synchronised with its sender. One that parks has passed a
        // fence.
        self.word.load(Relaxed) & !taken.polled | taken.word != 0
    }

    /// Calls `each` with the keys that are set here or in `taken`, and takes none.
    pub(crate) fn peek(&self, taken: &RungKeys, mut each: impl FnMut(u32)) {
        // Relaxed: see `has_rung`.
        let low_keys = (self.word.load(Relaxed) | taken.word) & !HIGH_KEYS;
        bits(low_keys).for_each(|key| each(key as u32));
        taken.high.iter().copied().for_each(&mut each);
        if let Some(high_keys) = self.high_keys.get() {
            high_keys.peek(|key| each(key as u32));
        }
    }

    /// Moves all bits to `keys`, which is empty.
    #[inline]
    pub(crate) fn take(&self, keys: &mut RungKeys) {
        // Acquire: pairs with `ring`.
        keys.word = self.word.swap(0, ord!("doorbell.take", Acquire));
        if keys.word & HIGH_KEYS != 0 {
            self.take_high_keys(keys);
        }
    }

    fn take_high_keys(&self, keys: &mut RungKeys) {
        self.high_keys.get().inspect(|set| set.drain(|key| keys.high.push(key as u32)));
        if keys.high.is_empty() {
            keys.word &= !HIGH_KEYS;
        }
    }
}

impl RungKeys {
    /// Notes the one lane whose tail the receiver reads in each look. Its bit need not be taken after each message.
    #[inline]
    pub(crate) fn set_polled(&mut self, key: Option<u32>) {
        self.polled = key.filter(|&key| key < DOORBELL_KEYS).map_or(0, |key| 1 << key);
    }

    #[inline]
    pub(super) fn is_polled(&self, key: u32) -> bool {
        self.polled == 1 << key.min(DOORBELL_KEYS)
    }

    #[inline]
    pub(super) fn add(&mut self, key: u32) {
        if key >= DOORBELL_KEYS {
            self.high.push(key);
        }
        self.word |= 1 << key.min(DOORBELL_KEYS);
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.word == 0
    }

    /// Returns the key whose turn it is.
    #[inline]
    pub(crate) fn first(&self) -> Option<u32> {
        match self.word {
            0 => None,
            HIGH_KEYS => self.high.last().copied(),
            word => Some(word.trailing_zeros()),
        }
    }

    /// Returns the keys that follow the [first](Self::first), as far as they have a bit in the word.
    #[inline]
    pub(crate) fn later_low_keys(&self) -> impl Iterator<Item = usize> {
        bits(self.word & self.word.wrapping_sub(1) & !HIGH_KEYS)
    }

    /// Removes the [first](Self::first) key.
    #[inline]
    pub(crate) fn remove_first(&mut self) {
        if self.word == HIGH_KEYS {
            self.high.pop();
            if !self.high.is_empty() {
                return;
            }
        }
        self.word &= self.word.wrapping_sub(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_that_has_rung_is_taken_once() {
        let (bell, mut rung) = (Doorbell::default(), RungKeys::default());
        let keys = [0, DOORBELL_KEYS - 1, DOORBELL_KEYS, DOORBELL_KEYS + 1, 100_000];
        for key in keys.into_iter().chain(keys) {
            assert!(bell.reserve(key));
            bell.ring(key);
        }
        bell.take(&mut rung);
        assert!(bell.has_rung(&rung) && !bell.has_rung(&RungKeys::default()));

        let next = || rung.first().inspect(|_| rung.remove_first());
        let mut taken: Vec<_> = std::iter::from_fn(next).collect();
        taken.sort_unstable();
        assert_eq!(taken, keys);
        assert!(!bell.reserve(u32::MAX));
    }
}
