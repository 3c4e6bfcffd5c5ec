//! Where the cores were during a round, told from the round trips of a cache line around its runs.
//!
//! The round trips of one measurement gather around a few values, one for each distance between two
//! cores. The two most frequent values are *near* and *far*. The rule compares round trips only with
//! each other, so it holds for a machine of any speed.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::machine::ONE_CORE_NS;
use crate::stats::{median, sorted};

/// A round trip belongs to a placement if it differs from the typical one by at most this factor.
const TOLERANCE: f64 = 1.5;
/// A second placement needs this share of the round trips. Fewer are disturbed measurements.
const SHARE_MIN: f64 = 0.02;

/// Where the cores were during some rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Placement {
    /// At the shorter of two distances.
    Near,
    /// At the longer of two distances.
    Far,
    /// At the only distance that the measurement has seen.
    Only,
    /// It does not matter, because the runs have one thread.
    Any,
    /// Nowhere, because the time is virtual.
    Simulated,
    /// Anywhere, because every round counts. The figure has the range of the rounds in place of an interval.
    All,
    /// The cores moved, or the threads shared one core. These rounds give no valid figure.
    Unsteady,
}

impl Placement {
    /// Whether a figure holds wherever the cores are.
    pub(crate) fn is_everywhere(self) -> bool {
        matches!(self, Self::Any | Self::Simulated | Self::All)
    }

    /// The name in a table. It is empty where there are no two placements to tell apart.
    pub fn name(self) -> &'static str {
        match self {
            Self::Near => "near",
            Self::Far => "far",
            Self::Unsteady => "unsteady",
            Self::Only | Self::Any | Self::Simulated | Self::All => "",
        }
    }
}

/// The placements of one measurement, each with its typical round trip in nanoseconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Placements(Vec<(Placement, f64)>);

impl Placements {
    /// Finds up to two placements among all round trips of a measurement.
    pub fn find(lines_ns: impl IntoIterator<Item = f64>) -> Self {
        let mut lines_ns = sorted(lines_ns.into_iter().filter(|&ns| ns < ONE_CORE_NS));
        let count_min = (SHARE_MIN * lines_ns.len() as f64).max(2.0);
        let Some((first, _)) = most_frequent(&lines_ns) else { return Self::default() };

        // No round trip may belong to both placements.
        lines_ns.retain(|&ns| !is_within(ns, first, TOLERANCE * TOLERANCE));
        match most_frequent(&lines_ns) {
            Some((second, count)) if count as f64 >= count_min => Self(vec![
                (Placement::Near, first.min(second)),
                (Placement::Far, first.max(second)),
            ]),
            _ => Self(vec![(Placement::Only, first)]),
        }
    }

    /// The placement to which all round trips of a round belong.
    pub fn of(&self, lines_ns: &[f64]) -> Placement {
        if lines_ns.is_empty() {
            return Placement::Any;
        }
        let has_all = |typical| lines_ns.iter().all(|&ns| is_within(ns, typical, TOLERANCE));
        let found = self.0.iter().find(|(_, typical)| has_all(*typical));
        found.map_or(Placement::Unsteady, |(placement, _)| *placement)
    }

    /// Whether no round trip between two cores was measured.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for Placements {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0[..] {
            [(_, near), (_, far)] => write!(f, "{near} ns near, {far} ns far"),
            [(_, only)] => write!(f, "{only} ns, one placement"),
            _ => write!(f, "unknown"),
        }
    }
}

fn is_within(ns: f64, typical: f64, factor: f64) -> bool {
    (typical / factor..=typical * factor).contains(&ns)
}

/// The median and the size of the largest group of similar round trips.
fn most_frequent(sorted_ns: &[f64]) -> Option<(f64, usize)> {
    let similar = |&typical: &f64| {
        let start = sorted_ns.partition_point(|&ns| ns < typical / TOLERANCE);
        let end = sorted_ns.partition_point(|&ns| ns <= typical * TOLERANCE);
        &sorted_ns[start..end]
    };
    let group = sorted_ns.iter().map(similar).max_by_key(|group| group.len())?;
    Some((median(group.iter().copied()).round(), group.len()))
}

#[cfg(test)]
mod tests {
    use super::Placement::{Far, Near, Only, Unsteady};
    use super::*;

    /// So many round trips around each value, up to a tenth away from it.
    fn find(groups: &[(f64, u32)]) -> Placements {
        let around = |&(ns, count): &(f64, u32)| {
            (0..count).map(move |nth| ns * (0.9 + 0.1 * f64::from((nth + 1) % 3)))
        };
        Placements::find(groups.iter().flat_map(around))
    }

    #[test]
    fn near_and_far_are_found_on_a_machine_of_any_speed() {
        for (near, far) in [(20.0, 70.0), (70.0, 400.0), (400.0, 1200.0)] {
            for (near_count, far_count) in [(300, 12), (12, 300)] {
                let placements = find(&[(near, near_count), (far, far_count)]);
                assert_eq!(placements, Placements(vec![(Near, near), (Far, far)]));
            }
        }
    }

    #[test]
    fn a_round_is_unsteady_unless_all_its_round_trips_agree() {
        let placements = find(&[(70.0, 90), (400.0, 90)]);
        assert_eq!(placements.of(&[61.0, 77.0]), Near);
        assert_eq!(placements.of(&[300.0, 550.0]), Far);
        for lines_ns in [[70.0, 400.0], [400.0, 70.0], [170.0; 2], [36.0; 2], [15_000.0; 2]] {
            assert_eq!(placements.of(&lines_ns), Unsteady, "{lines_ns:?}");
        }
    }

    #[test]
    fn noise_and_a_shared_core_make_no_second_placement() {
        let placements = find(&[(100.0, 300), (150.0, 30), (900.0, 3), (15_000.0, 600)]);
        assert_eq!(placements.of(&[95.0, 110.0]), Only);
        assert_eq!(placements.to_string(), "100 ns, one placement");
    }

    #[test]
    fn of_three_distances_the_two_most_frequent_count() {
        let placements = find(&[(20.0, 30), (70.0, 300), (400.0, 90)]);
        assert_eq!(placements, Placements(vec![(Near, 70.0), (Far, 400.0)]));
    }

    #[test]
    fn a_machine_with_one_core_has_no_placement() {
        assert_eq!(find(&[(15_000.0, 30)]).of(&[15_000.0; 2]), Unsteady);
    }
}
