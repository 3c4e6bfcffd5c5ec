//! Medians, quartiles and intervals, which a few disturbed runs hardly change.

use serde::{Deserialize, Serialize};

/// The median of some samples, and the limits of their middle half.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Quartiles {
    /// A quarter of the samples lie below it.
    pub low: f64,
    /// Half of the samples lie below it.
    pub median: f64,
    /// A quarter of the samples lie above it.
    pub high: f64,
}

impl Quartiles {
    /// Interpolates linearly between neighbours. Without samples, all three are NaN.
    pub fn of(samples: impl IntoIterator<Item = f64>) -> Self {
        let sorted = sorted(samples);
        let at = |share| quantile(&sorted, share);
        Self { low: at(0.25), median: at(0.5), high: at(0.75) }
    }
}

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
    fn quartiles_of_five_are_three_of_them() {
        let quartiles = Quartiles::of([5.0, 1.0, 4.0, 2.0, 3.0]);
        assert_eq!(quartiles, Quartiles { low: 2.0, median: 3.0, high: 4.0 });
    }

    #[test]
    fn between_two_samples_it_is_linear() {
        let quartiles = Quartiles::of([20.0, 10.0]);
        assert_eq!(quartiles, Quartiles { low: 12.5, median: 15.0, high: 17.5 });
    }

    #[test]
    fn one_sample_is_all_three() {
        let quartiles = Quartiles::of([7.0]);
        assert_eq!(quartiles, Quartiles { low: 7.0, median: 7.0, high: 7.0 });
    }

    #[test]
    fn an_outlier_moves_no_quartile() {
        let calm = Quartiles::of([10.0, 11.0, 12.0, 13.0, 14.0]);
        let disturbed = Quartiles::of([10.0, 11.0, 12.0, 13.0, 14_000.0]);
        assert_eq!(calm, disturbed);
    }

    #[test]
    fn no_samples_give_nan() {
        assert!(Quartiles::of([]).median.is_nan());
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
