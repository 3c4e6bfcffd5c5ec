//! When sequence numbers were assigned, for reports. Only with timestamps.
//!
//! ```text
//!   first    1     900        4000   4100 4150  4170 4171 4172     the first number that a pass assigned
//!   at       0 s   2.0 s      2.9 s  …                    3.1 s    when that pass began
//! ```
//!
//! Each pass that assigns numbers adds a sample. When there is no space left, [`SeqTimes`] drops samples that lie close
//! together: of samples within an eighth of their age, it keeps the first. So the times of the last passes are exact,
//! and the time of a number that is an hour old is exact to some minutes. 1,024 samples are enough for years.
//!
//! **A time is never too late.** It is that of the last sample at or before the number. So an age that is computed from
//! it is exact, or up to an eighth too high.
//!
//! **A reader writes nothing**, so it cannot delay the holder of the shard, which is the only writer. A new sample is
//! published by the length. While the writer moves samples, the state says so, and a reader tries again: a seqlock.

use crate::sync::atomic::AtomicU64;
use crate::sync::{Backoff, Ordering::Relaxed, TIME_SAMPLES};

/// In `state`: how many samples there are, or all of these bits while they move. The other bits count the moves.
const LEN: u64 = u16::MAX as u64;

/// Samples of the times at which one shard has assigned sequence numbers.
#[derive(Debug)]
pub struct SeqTimes {
    state: AtomicU64,
    /// Sorted by `first` and by `at`. Several samples can have the same `at`.
    samples: Box<[[AtomicU64; 2]]>,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    first: u64,
    at: u64,
}

impl Default for SeqTimes {
    /// Allocates the memory for all samples.
    fn default() -> Self {
        let samples = (0..TIME_SAMPLES).map(|_| [0, 0].map(AtomicU64::new)).collect();
        Self { state: AtomicU64::new(0), samples }
    }
}

impl SeqTimes {
    fn get(&self, index: usize) -> Sample {
        // Relaxed: the state orders it.
        let [first, at] = self.samples[index].each_ref().map(|word| word.load(Relaxed));
        Sample { first, at }
    }

    fn set(&self, index: usize, Sample { first, at }: Sample) {
        for (word, value) in self.samples[index].iter().zip([first, at]) {
            // Relaxed: the state orders it.
            word.store(value, Relaxed);
        }
    }

    /// For the writer: returns the state, and the number of samples in it.
    fn own_state(&self) -> (u64, usize) {
        // Relaxed: the lock of the shard orders the writers.
        let state = self.state.load(Relaxed);
        (state, (state & LEN) as usize)
    }

    fn publish(&self, state: u64) {
        // Release: pairs with the first load in `assigned_at`.
        self.state.store(state, ord!("times.publish", Release));
    }

    /// Lets `rewrite` move the samples. It gets their number, and returns the new one.
    fn rewrite(&self, rewrite: impl FnOnce(usize) -> usize) {
        let (state, len) = self.own_state();
        // Relaxed: the fence orders it.
        self.state.store(state | LEN, Relaxed);
        // Pairs with the reader's fence: a reader that sees a moved sample sees that the state has changed.
        fence!("times.write.fence", Release);
        self.publish((state | LEN) + 1 + rewrite(len) as u64);
    }

    /// Adds the samples of another shard. Where the samples of both overlap, the earlier time counts.
    pub(crate) fn absorb(&self, other: &Self) {
        let samples = |of: &Self| (0..of.own_state().1).map(|at| of.get(at)).collect::<Vec<_>>();
        let mut all = [samples(self), samples(other)].concat();
        all.sort_by_key(|sample| (sample.first, sample.at));
        let mut earliest = u64::MAX;
        for sample in all.iter_mut().rev() {
            earliest = earliest.min(sample.at);
            sample.at = earliest;
        }
        self.rewrite(|_| {
            all.into_iter().fold(0, |len, sample| {
                let len = if len == TIME_SAMPLES { self.thin_out(sample.at) } else { len };
                self.set(len, sample);
                len + 1
            })
        });
    }

    /// Adds a pass that began at `at` and assigned the numbers from `first` on. Calls of this do not overlap.
    pub fn add(&self, first: u64, at: u64) {
        let len = self.own_state().1;
        // A claimer of an allotment reads the time without the shard's lock.
        let at = len.checked_sub(1).map_or(at, |last| self.get(last).at.max(at));
        if len == TIME_SAMPLES {
            self.rewrite(|_| self.thin_out(at));
        }
        let (state, len) = self.own_state();
        self.set(len, Sample { first, at });
        self.publish(state + 1);
    }

    /// Drops each sample whose successor follows the last kept sample within an eighth of the successor's own age.
    /// Returns how many are left.
    fn thin_out(&self, now: u64) -> usize {
        let mut kept = 0;
        for index in 1..TIME_SAMPLES {
            let is_close =
                |after: Sample| after.at - self.get(kept).at <= now.saturating_sub(after.at) / 8;
            if index + 1 == TIME_SAMPLES || !is_close(self.get(index + 1)) {
                kept += 1;
                self.set(kept, self.get(index));
            }
        }
        let len = kept + 1;
        if len <= TIME_SAMPLES / 4 * 3 {
            return len;
        }
        // Only if time stands still or jumps. Times become less exact.
        (1..len.div_ceil(2)).for_each(|index| self.set(index, self.get(2 * index)));
        len.div_ceil(2)
    }

    /// When this sequence number was assigned, or somewhat earlier. None if that is not known. Waits while the writer
    /// moves samples.
    pub fn assigned_at(&self, seq: u64) -> Option<u64> {
        let mut backoff = Backoff::default();
        loop {
            // Acquire: pairs with `publish`.
            let state = self.state.load(ord!("times.read", Acquire));
            if state & LEN != LEN {
                let samples = &self.samples[..(state & LEN) as usize];
                // Relaxed: as in `get`.
                let after = samples.partition_point(|[first, _]| first.load(Relaxed) <= seq);
                let at = after.checked_sub(1).map(|index| self.get(index).at);
                // Pairs with the writer's fence.
                fence!("times.read.fence", Acquire);
                // Relaxed: the fence orders it.
                let now = self.state.load(Relaxed);
                if now & !LEN == state & !LEN && now & LEN != LEN {
                    return at;
                }
            }
            backoff.wait();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{SeqTimes, TIME_SAMPLES};

    /// Goal: while there is space, the time of each number is exact. Method: passes that assign one to five numbers.
    #[test]
    fn recent_times_are_exact() {
        let times = SeqTimes::default();
        let mut expected = Vec::new();
        let mut next = 41;
        assert_eq!(times.assigned_at(41), None);
        for pass in 0..TIME_SAMPLES as u64 {
            times.add(next, 1000 * pass);
            expected.extend((0..=pass % 5).map(|_| 1000 * pass));
            next += 1 + pass % 5;
        }
        assert_eq!(times.assigned_at(40), None);
        for (nth, at) in expected.into_iter().enumerate() {
            assert_eq!(times.assigned_at(41 + nth as u64), Some(at));
        }
    }

    /// Goal: no time is too late, no age is more than an eighth too high, and space never runs out. Method: passes in
    /// bursts and after long pauses, over years. Now and then the test compares many ages.
    #[test]
    fn ages_are_at_most_an_eighth_too_high() {
        let (times, mut exact) = (SeqTimes::default(), Vec::new());
        let (mut at, mut random) = (0_u64, 7_u64);
        for seq in 1..200_000_u64 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let rare = random >> 33;
            at += 500 + if rare.is_multiple_of(5000) { (rare << 20) % (1 << 50) } else { 0 };
            times.add(seq, at);
            exact.push(at);
            assert!(times.own_state().1 <= TIME_SAMPLES);
            if !seq.is_multiple_of(1000) {
                continue;
            }
            for back in (0..seq).step_by(37) {
                let (now, asked) = (at + 500, seq - back);
                let age = now - exact[asked as usize - 1];
                let found = now - times.assigned_at(asked).expect("the first sample stays");
                assert!(found >= age && found <= age + age / 8, "{found}, but {age}");
            }
        }
        assert!(at > 1 << 50);
    }

    /// Goal: many passes at one moment do not make it grow. Method: 10,000 of them.
    #[test]
    fn passes_at_one_moment_have_space() {
        let times = SeqTimes::default();
        (1..10_000).for_each(|seq| times.add(seq, 5));
        assert!(times.own_state().1 <= TIME_SAMPLES);
        assert_eq!(times.assigned_at(5_000), Some(5));
    }
}
