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

/// How many samples there can be.
const SAMPLES_MAX: usize = 1024;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct SeqTimes {
    /// Sorted by `first` and by `at`. Several samples can have the same `at`.
    samples: Vec<Sample>,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    first: u64,
    at: u64,
}

impl SeqTimes {
    /// Allocates the memory for all samples.
    pub(super) fn new() -> Self {
        Self { samples: Vec::with_capacity(SAMPLES_MAX) }
    }

    /// Adds the samples of another shard. Where the samples of both overlap, the earlier time counts.
    pub(super) fn absorb(&mut self, other: &Self) {
        let mut all = [&self.samples[..], &other.samples].concat();
        all.sort_by_key(|sample| (sample.first, sample.at));
        self.samples.clear();
        let mut earliest = u64::MAX;
        for sample in all.iter_mut().rev() {
            earliest = earliest.min(sample.at);
            sample.at = earliest;
        }
        for Sample { first, at } in all {
            self.add(first, at);
        }
    }

    /// Adds a pass that began at `at` and assigned the numbers from `first` on.
    pub(super) fn add(&mut self, first: u64, at: u64) {
        // A sweep reads the time without the shard's lock.
        let at = self.samples.last().map_or(at, |last| last.at.max(at));
        if self.samples.len() == SAMPLES_MAX {
            self.thin_out(at);
        }
        self.samples.push(Sample { first, at });
    }

    /// Drops each sample whose successor follows the last kept sample within an eighth of the successor's own age.
    fn thin_out(&mut self, now: u64) {
        let mut kept = 0;
        for index in 1..self.samples.len() {
            let after = self.samples.get(index + 1).filter(|after| {
                let gap = after.at - self.samples[kept].at;
                gap <= now.saturating_sub(after.at) / 8
            });
            if after.is_none() {
                kept += 1;
                self.samples[kept] = self.samples[index];
            }
        }
        self.samples.truncate(kept + 1);
        if self.samples.len() > SAMPLES_MAX / 4 * 3 {
            // Only if time stands still or jumps. Times become less exact.
            let mut nth = 0;
            self.samples.retain(|_| {
                nth += 1;
                nth % 2 == 1
            });
        }
    }

    /// When this sequence number was assigned, or somewhat earlier. None if that is not known.
    pub(super) fn assigned_at(&self, seq: u64) -> Option<u64> {
        let after = self.samples.partition_point(|sample| sample.first <= seq);
        self.samples[..after].last().map(|sample| sample.at)
    }
}

#[cfg(test)]
mod tests {
    use super::{SAMPLES_MAX, SeqTimes};

    /// Goal: while there is space, the time of each number is exact. Method: passes that assign one to five numbers.
    #[test]
    fn recent_times_are_exact() {
        let mut times = SeqTimes::new();
        let mut expected = Vec::new();
        let mut next = 41;
        assert_eq!(times.assigned_at(41), None);
        for pass in 0..SAMPLES_MAX as u64 {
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
        let (mut times, mut exact) = (SeqTimes::new(), Vec::new());
        let (mut at, mut random) = (0_u64, 7_u64);
        for seq in 1..200_000_u64 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let rare = random >> 33;
            at += 500 + if rare.is_multiple_of(5000) { (rare << 20) % (1 << 50) } else { 0 };
            times.add(seq, at);
            exact.push(at);
            assert!(times.samples.len() <= SAMPLES_MAX);
            assert!(times.samples.capacity() == SAMPLES_MAX, "it has allocated");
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
        let mut times = SeqTimes::new();
        (1..10_000).for_each(|seq| times.add(seq, 5));
        assert!(times.samples.len() <= SAMPLES_MAX);
        assert_eq!(times.assigned_at(5_000), Some(5));
    }
}
