//! A figure: the median of the ratios of the rounds in one placement, and how certain it is.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::placement::{Placement, Placements};
use crate::stats::Interval;

/// A figure of fewer rounds is void.
pub const ROUNDS_MIN: usize = 9;
/// A smaller factor would be printed as 1.00.
const FACTOR_MIN: f64 = 1.005;

/// The result of one run.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    /// A time, a rate or a size.
    pub value: f64,
    /// The round trips of a cache line before and after the run. `None` if it has one thread.
    pub line_ns: Option<[f64; 2]>,
}

/// Which values are better, and what they measure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Better {
    /// Times.
    #[default]
    Less,
    /// Rates.
    More,
    /// Sizes, such as memory.
    Smaller,
}

impl Better {
    /// How many times better `ours` is than `theirs`.
    fn ratio(self, ours: f64, theirs: f64) -> f64 {
        match self {
            Self::Less | Self::Smaller => theirs / ours,
            Self::More => ours / theirs,
        }
    }

    fn is_time(&self) -> bool {
        *self == Self::Less
    }
}

/// How mainspring compares with a peer. A factor is above 1.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Verdict {
    /// Mainspring is better by this factor.
    Ahead(f64),
    /// The rounds show no difference, or contradict each other.
    Even,
    /// Mainspring is worse by this factor.
    Behind(f64),
}

/// Mainspring beside one peer, over the rounds of one placement.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Figure {
    /// Where the cores were.
    pub placement: Placement,
    /// The number of rounds in this placement.
    pub rounds: usize,
    /// Which values are better. A stored figure without this field is a time.
    #[serde(default, skip_serializing_if = "Better::is_time")]
    pub better: Better,
    /// Mainspring's values.
    pub ours: Interval,
    /// The peer's values.
    pub theirs: Interval,
    /// How many times better mainspring was, round by round. `None` if a value was zero.
    pub ratio: Option<Interval>,
}

impl Figure {
    /// Sorts the rounds by placement, and returns a figure for each. Sample n belongs to round n.
    ///
    /// Unsteady rounds are dropped. If there are no others, they give one void figure.
    pub fn by_placement(
        ours: &[Sample],
        theirs: &[Sample],
        better: Better,
        placements: &Placements,
    ) -> Vec<Self> {
        let mut sorted: BTreeMap<Placement, Vec<(f64, f64)>> = BTreeMap::new();
        for (ours, theirs) in ours.iter().zip(theirs) {
            let lines_ns: Vec<_> =
                ours.line_ns.into_iter().chain(theirs.line_ns).flatten().collect();
            if ours.value.is_finite() && theirs.value.is_finite() {
                sorted
                    .entry(placements.of(&lines_ns))
                    .or_default()
                    .push((ours.value, theirs.value));
            }
        }
        if sorted.len() > 1 {
            sorted.remove(&Placement::Unsteady);
        }
        sorted.into_iter().map(|(placement, rounds)| Self::of(placement, &rounds, better)).collect()
    }

    fn of(placement: Placement, rounds: &[(f64, f64)], better: Better) -> Self {
        let ratio = |&(ours, theirs): &(f64, f64)| better.ratio(ours, theirs);
        let has_ratio = rounds.iter().all(|&(ours, theirs)| ours > 0.0 && theirs > 0.0);
        Self {
            placement,
            rounds: rounds.len(),
            better,
            ours: Interval::of(rounds.iter().map(|round| round.0)),
            theirs: Interval::of(rounds.iter().map(|round| round.1)),
            ratio: has_ratio.then(|| Interval::of(rounds.iter().map(ratio))),
        }
    }

    /// Whether the rounds in this placement are too few.
    pub fn is_void(&self) -> bool {
        match self.placement {
            Placement::Simulated | Placement::All => false,
            Placement::Unsteady => true,
            _ => self.rounds < ROUNDS_MIN,
        }
    }

    /// Whether the interval of the ratio is too wide for one factor.
    pub fn is_wide(&self) -> bool {
        self.ratio.is_some_and(|ratio| ratio.is_wide())
    }

    /// Compares mainspring with the peer, for each table and plot. `None` without a ratio.
    ///
    /// The factor is the median of the ratios. The ratio of the medians can lie on the other side of 1, if the
    /// machine's speed changes between rounds. A row would then contradict its own values, so it is even. A figure
    /// whose interval includes 1 is even, too, unless that interval is wide: it does not show that two are level.
    pub fn verdict(&self) -> Option<Verdict> {
        let Interval { low, median, high } = self.ratio?;
        let of_medians = self.better.ratio(self.ours.median, self.theirs.median);
        let includes_one = (low..=high).contains(&1.0);
        Some(if includes_one && !self.is_wide() {
            Verdict::Even
        } else if median > FACTOR_MIN && of_medians > 1.0 {
            Verdict::Ahead(median)
        } else if median.recip() > FACTOR_MIN && of_medians < 1.0 {
            Verdict::Behind(median.recip())
        } else {
            Verdict::Even
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEAR: [f64; 2] = [70.0; 2];
    const FAR: [f64; 2] = [400.0; 2];
    const MOVED: [f64; 2] = [70.0, 400.0];

    /// Our value and round trips, and the peer's.
    type Round = (f64, [f64; 2], f64, [f64; 2]);

    fn figures(rounds: &[Round], better: Better) -> Vec<Figure> {
        let sample = |value, line_ns| Sample { value, line_ns: Some(line_ns) };
        let ours: Vec<_> = rounds.iter().map(|it| sample(it.0, it.1)).collect();
        let theirs: Vec<_> = rounds.iter().map(|it| sample(it.2, it.3)).collect();
        Figure::by_placement(&ours, &theirs, better, &Placements::find([NEAR, FAR].concat()))
    }

    impl Figure {
        /// Whether mainspring is better (▲), worse (▼) or even (=), or the figure is void (~) or wide (?).
        fn sign(&self) -> char {
            match self.verdict() {
                _ if self.is_void() => '~',
                _ if self.is_wide() => '?',
                Some(Verdict::Ahead(_)) => '▲',
                Some(Verdict::Behind(_)) => '▼',
                Some(Verdict::Even) | None => '=',
            }
        }
    }

    /// The sign of near rounds in which mainspring takes 10.
    fn sign(theirs: &[f64]) -> char {
        let rounds: Vec<_> = theirs.iter().map(|&theirs| (10.0, NEAR, theirs, NEAR)).collect();
        figures(&rounds, Better::Less)[0].sign()
    }

    #[test]
    fn near_and_far_rounds_give_a_figure_each_and_the_others_none() {
        let rounds = [
            (5.0, NEAR, 40.0, NEAR),
            (20.0, FAR, 10.0, FAR),
            (5.0, NEAR, 1.0, FAR),
            (1.0, MOVED, 9.0, FAR),
        ];
        let found = figures(&rounds.repeat(9), Better::Less);
        let found: Vec<_> = found
            .iter()
            .map(|it| (it.placement, it.rounds, it.ratio.unwrap().median, it.sign()))
            .collect();
        assert_eq!(found, [(Placement::Near, 9, 8.0, '▲'), (Placement::Far, 9, 0.5, '▼')]);
    }

    #[test]
    fn the_ratio_is_taken_round_by_round() {
        let rounds = [(1.0, NEAR, 2.0, NEAR), (2.0, NEAR, 8.0, NEAR), (4.0, NEAR, 4.0, NEAR)];
        let rounds = [&rounds[..], &[(8.0, NEAR, 64.0, NEAR), (16.0, NEAR, 32.0, NEAR)]].concat();
        let ratio = |better| figures(&rounds, better)[0].ratio.unwrap().median;
        assert_eq!([Better::Less, Better::More].map(ratio), [2.0, 0.5]);
    }

    #[test]
    fn a_figure_needs_nine_rounds() {
        assert_eq!([sign(&[20.0; 8]), sign(&[20.0; 9])], ['~', '▲']);
    }

    #[test]
    fn one_factor_needs_a_narrow_interval() {
        assert_eq!([sign(&[20.0, 25.9].repeat(9)), sign(&[20.0, 26.1].repeat(9))], ['▲', '?']);
        assert_eq!(sign(&[&[20.0; 8][..], &[900.0]].concat()), '▲');
    }

    #[test]
    fn an_interval_around_one_is_even() {
        assert_eq!(sign(&[9.9, 11.0, 11.0].repeat(3)), '=');
    }

    #[test]
    fn a_figure_is_even_if_the_ratio_of_its_medians_lies_on_the_other_side_of_one() {
        // The first value is 5 % lower in most rounds, but its median is 36 and the other's is 31.5.
        let rounds = [[(30.0, 31.5); 10], [(40.0, 42.0); 10]].concat();
        let rounds = [&rounds[..], &[(36.0, 30.0)]].concat();
        let swapped: Vec<_> = rounds.iter().map(|&(first, second)| (second, first)).collect();
        for better in [Better::Less, Better::More, Better::Smaller] {
            for rounds in [&rounds, &swapped] {
                let figure = Figure::of(Placement::Near, rounds, better);
                assert_eq!((figure.verdict(), figure.sign()), (Some(Verdict::Even), '='));
                assert_ne!(Figure::of(Placement::Near, &rounds[..20], better).sign(), '=');
            }
        }
    }

    #[test]
    fn a_difference_that_no_digit_shows_is_even() {
        assert_eq!([9.94, 9.96, 10.04, 10.06].map(|it| sign(&[it; 9])), ['▼', '=', '=', '▲']);
    }

    #[test]
    fn unsteady_rounds_alone_give_a_void_figure() {
        let found = figures(&[(1.0, MOVED, 2.0, MOVED); 20], Better::Less);
        assert!(matches!(found[..], [figure] if figure.is_void()));
    }
}
