//! The limit of a shard's receivers, while numbers that other threads have claimed for them are not handed out.
//!
//! ```text
//!              a claimer, before its claim                 the holder, when it finds no stamp left
//!   LIFTED ───────────────────────────────▶ SET ◀──────────────────────────────────────▶ LIFTING
//!   (epoch)                               (number)    the holder, or a writer that stamps   (number)
//!      ▲                                                                                      │
//!      └──────────────────── the holder, if it finds no stamp left after a fence ─────────────┘
//! ```
//!
//! The number was the clock once, so each claim that follows is above it. A receiver takes it in place of a higher
//! clock, as it takes the [floor](super::floor). The holder of the shard raises it to the number up to which it has
//! handed everything out.
//!
//! **No claim is left without a limit.** An allotment is decided before the holder lifts the limit. The writer of an
//! open lane claims at any time: it announces its stamp, passes a fence, and then reads the limit. If it finds SET, the
//! holder finds the stamp after its own fence. Otherwise the writer sets the limit, and so the holder fails to lift it.
//!
//! **No limit stays without a reason.** The holder begins a new *epoch* when it lifts the limit. So a claimer fails to
//! set it, if a holder has numbered its message since the claimer last looked.

use crate::engine::clock::ClockCell;
use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::AtomicU64;

/// The word has a number, and not an epoch.
const SET: u64 = 1;
/// With [`SET`]: the holder is about to lift the limit.
const LIFTING: u64 = 2;
/// The number or the epoch stands above the two flags. A number loses its highest bits: all numbers of an engine lie
/// within 2⁶⁰ of each other, so their difference stays right.
const SHIFT: u32 = 2;

/// The number above which numbers may be claimed for a shard, and not handed out.
#[derive(Default)]
pub(crate) struct Limit(AtomicU64);

/// What the limit was before a claimer listed its allotment.
#[derive(Clone, Copy)]
pub(crate) struct Epoch(u64);

#[inline]
fn set_at(seq: u64) -> u64 {
    seq << SHIFT | SET
}

impl Limit {
    /// Returns how much of a clock is below all such numbers. The caller has read the clock before, and reads the floor
    /// next. Wait-free.
    #[inline]
    pub(crate) fn cap(&self, clock: u64) -> u64 {
        let word = self.load();
        if word & SET == 0 {
            return clock;
        }
        let ahead = set_at(clock).wrapping_sub(word & !LIFTING).cast_signed() >> SHIFT;
        clock - ahead.max(0).cast_unsigned()
    }

    /// Whether there may be such a number.
    #[inline]
    pub(crate) fn is_set(&self) -> bool {
        self.load() & SET != 0
    }

    #[inline]
    fn load(&self) -> u64 {
        // Acquire: pairs with each write of the holder. The caller finds the runs, and the lanes that were closed.
        self.0.load(ord!("limit.read", Acquire))
    }

    // The claimer's side.

    pub(super) fn epoch(&self) -> Epoch {
        Epoch(self.load())
    }

    /// Sets the limit for a listed allotment, whose numbers will be above `clock`. False if a holder has come.
    pub(crate) fn set_for_allotment(&self, Epoch(epoch): Epoch, clock: u64) -> bool {
        let set = |word| (word == epoch && word & SET == 0).then(|| set_at(clock));
        // Relaxed, both: the claim releases it. A limit that is set stays until a holder has decided the allotment.
        self.0.try_update(Relaxed, Relaxed, set).map_or_else(|word| word & SET != 0, |_| true)
    }

    /// Sets the limit for a stamp that was announced before a fence. False if the lane or the clock has closed.
    #[inline]
    pub(crate) fn set_for_stamp(&self, clock: &ClockCell, is_open: impl Fn() -> bool) -> bool {
        self.load() & (SET | LIFTING) == SET || self.set_anew(clock, is_open)
    }

    #[cold]
    fn set_anew(&self, clock: &ClockCell, is_open: impl Fn() -> bool) -> bool {
        loop {
            let word = self.load();
            if !is_open() || clock.is_closed() {
                return false;
            }
            let set = if word & SET == 0 { set_at(clock.now()) } else { word & !LIFTING };
            // Relaxed, both: the claim releases it, or the loop tries again.
            if set == word || self.0.compare_exchange(word, set, Relaxed, Relaxed).is_ok() {
                return true;
            }
        }
    }

    // The holder's side. It has handed out all allotments.

    /// Lifts the limit of a shard without open lanes. `nth` counts the calls that lift it.
    pub(crate) fn lift(&self, nth: u32) {
        // Release: pairs with `load`.
        self.0.swap(u64::from(nth) << SHIFT, ord!("limit.lift", Release));
    }

    /// Raises the limit to `seq`, up to which all stamps are handed out. The caller knows of a later one.
    #[inline]
    pub(crate) fn raise(&self, seq: u64) {
        // Release: pairs with `load`.
        self.0.swap(set_at(seq), ord!("limit.raise", Release));
    }

    /// Raises the limit to `seq`, up to which all stamps are handed out. Then lifts it, unless there is a later stamp.
    #[inline]
    pub(crate) fn lift_unless(&self, seq: u64, nth: u32, has_stamps: impl FnOnce() -> bool) {
        let lifting = set_at(seq) | LIFTING;
        // Release: pairs with `load`.
        self.0.swap(lifting, ord!("limit.lifting", Release));
        // Pairs with the fence of a writer: this thread finds its stamp, or the writer finds LIFTING.
        fence_after_write!("limit.lifting.fence");
        let next = if has_stamps() { set_at(seq) } else { u64::from(nth) << SHIFT };
        // Relaxed, both: it continues the release sequence of the swap, or a writer has set the limit.
        self.0.compare_exchange(lifting, next, Relaxed, Relaxed).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_caps_only_higher_clocks_wherever_the_engine_has_begun() {
        for seq in [5, (1 << 62) - 1, 1 << 62, (1 << 63) + (1 << 59)] {
            let limit = Limit::default();
            assert!(limit.set_for_allotment(limit.epoch(), seq));
            let caps = [seq - 5, seq, seq + 1, seq + (1 << 59)].map(|clock| limit.cap(clock));
            assert_eq!(caps, [seq - 5, seq, seq, seq]);

            limit.lift(1);
            assert_eq!(limit.cap(seq + 1), seq + 1);
        }
    }
}
