//! Medians and their intervals, which a few disturbed runs hardly change.

use serde::{Deserialize, Serialize};

/// An interval is wide if its upper limit is more than this times the lower one.
const WIDTH_MAX: f64 = 1.3;

/// A median, and the interval in which the true median lies, by default with a probability of 95 %.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "[f64; 3]", into = "[f64; 3]")]
pub struct Interval {
    /// The lower limit.
    pub low: f64,
    /// The median of the samples.
    pub median: f64,
    /// The upper limit.
    pub high: f64,
}

impl Interval {
    /// Takes two of the samples as limits, which assumes nothing about their distribution. Fewer
    /// than six samples give their whole range, and none give NaN.
    pub fn of(samples: impl IntoIterator<Item = f64>) -> Self {
        Self::with_confidence(0.95, samples)
    }

    /// Takes two samples as limits, between which the true median lies with this probability. Too few samples for
    /// that give their whole range.
    pub fn with_confidence(confidence: f64, samples: impl IntoIterator<Item = f64>) -> Self {
        let sorted = sorted(samples);
        let median = quantile(&sorted, 0.5);
        let outside = outside_interval(sorted.len(), (1.0 - confidence) / 2.0);
        let low = sorted.get(outside).copied().unwrap_or(median);
        let high = sorted.iter().nth_back(outside).copied().unwrap_or(median);
        Self { low, median, high }
    }

    /// Whether the limits are too far apart for the median to stand alone.
    pub(crate) fn is_wide(self) -> bool {
        self.high > WIDTH_MAX * self.low
    }

    /// Takes the least and the greatest sample as limits.
    pub(crate) fn range_of(samples: impl IntoIterator<Item = f64>) -> Self {
        let sorted = sorted(samples);
        let at = |share| quantile(&sorted, share);
        Self { low: at(0.0), median: at(0.5), high: at(1.0) }
    }
}

impl From<[f64; 3]> for Interval {
    fn from([low, median, high]: [f64; 3]) -> Self {
        Self { low, median, high }
    }
}

impl From<Interval> for [f64; 3] {
    /// Keeps five digits, so that stored files stay small.
    fn from(Interval { low, median, high }: Interval) -> Self {
        [low, median, high].map(|value| format!("{value:.4e}").parse().unwrap_or(value))
    }
}

/// The median, or NaN without samples.
pub fn median(samples: impl IntoIterator<Item = f64>) -> f64 {
    quantile(&sorted(samples), 0.5)
}

/// How many of `count` samples lie outside the interval at each end.
///
/// The number of samples below the true median is binomial. Each tail may have the probability `tail_max`.
fn outside_interval(count: usize, tail_max: f64) -> usize {
    // Logarithms, because the first terms underflow from about a thousand samples on.
    let mut ln_term = count as f64 * 0.5_f64.ln();
    let mut tail = 0.0;
    for below in 0..count {
        tail += ln_term.exp();
        if tail > tail_max {
            return below.saturating_sub(1);
        }
        ln_term += ((count - below) as f64 / (below + 1) as f64).ln();
    }
    0
}

pub(crate) fn sorted(samples: impl IntoIterator<Item = f64>) -> Vec<f64> {
    let mut sorted: Vec<f64> = samples.into_iter().collect();
    sorted.sort_by(f64::total_cmp);
    sorted
}

fn quantile(sorted: &[f64], share: f64) -> f64 {
    let Some(last) = sorted.len().checked_sub(1) else { return f64::NAN };
    let place = share * last as f64;
    let below = place.floor() as usize;
    let above = (below + 1).min(last);
    sorted[below] + (sorted[above] - sorted[below]) * place.fract()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_median_lies_between_the_middle_samples_and_needs_one() {
        assert_eq!(
            [median([7.0]), median([20.0, 10.0]), median([3.0, 900.0, 1.0])],
            [7.0, 15.0, 3.0]
        );
        assert!(Interval::of([]).high.is_nan());
    }

    /// The ranks are those of the tables of the sign test.
    #[test]
    fn the_limits_of_an_interval_have_the_known_ranks() {
        let ranks = |count: u32| {
            let Interval { low, high, .. } = Interval::of((1..=count).rev().map(f64::from));
            (low as u32, high as u32)
        };
        let expected = [(1, 1), (1, 6), (2, 8), (6, 15), (40, 61), (956, 1045)];
        assert_eq!([1, 6, 9, 20, 100, 2000].map(ranks), expected);
    }
}
