//! The runs of one row, and what they prove.
//!
//! Each round gives one ratio for each commit: the new cost over the old one. A row has lost only if the whole interval
//! of their median lies above the limit. With 60 rows, intervals of 95 % would often fail a source against itself. So
//! they have 99.9 %.

use gauge::Interval;

use crate::prices::Price;

/// The ratio that any row may have.
pub(crate) const RATIO_MAX: f64 = 1.1;
pub(crate) const CONFIDENCE: f64 = 0.999;
/// The fewest rounds whose range has that confidence.
pub(crate) const ROUNDS_MIN: usize = 11;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Verdict {
    /// The whole interval lies within [`RATIO_MAX`].
    Held,
    /// The interval contains the limit, and its median lies within it.
    Unsure,
    /// The interval contains the limit, and its median lies above it.
    Suspect,
    /// The median lies above [`RATIO_MAX`], and within the row's price.
    Accepted(&'static Price),
    /// The whole interval lies above the limit, which is the row's price if it has one.
    Lost,
}

/// The costs of a row with one earlier commit.
#[derive(Debug)]
pub(crate) struct Column {
    pub(crate) costs: Vec<f64>,
    pub(crate) price: Option<&'static Price>,
}

#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) name: &'static str,
    /// The costs with the new source, one for each round.
    pub(crate) costs: Vec<f64>,
    pub(crate) columns: Vec<Column>,
    /// The side whose run has failed, and why. The row gets no further rounds.
    pub(crate) failure: Option<(usize, String)>,
}

impl Row {
    pub(crate) fn new(name: &'static str, commits: &[&str], prices: &'static [Price]) -> Self {
        let column = |commit| Column {
            costs: Vec::new(),
            price: prices.iter().find(|it| it.row == name && it.against.contains(commit)),
        };
        Self {
            name,
            costs: Vec::new(),
            columns: commits.iter().map(column).collect(),
            failure: None,
        }
    }

    pub(crate) fn rounds(&self) -> usize {
        self.costs.len()
    }

    pub(crate) fn ratio(&self, column: &Column) -> Interval {
        let ratios = self.costs.iter().zip(&column.costs).map(|(new, old)| new / old);
        Interval::with_confidence(CONFIDENCE, ratios)
    }

    pub(crate) fn verdict(&self, column: &Column) -> Verdict {
        let Interval { low, median, high } = self.ratio(column);
        let limit = column.price.map_or(RATIO_MAX, |price| price.ratio_max);
        match column.price {
            _ if self.rounds() < ROUNDS_MIN => Verdict::Unsure,
            _ if low > limit => Verdict::Lost,
            _ if median > limit => Verdict::Suspect,
            _ if high <= RATIO_MAX => Verdict::Held,
            Some(price) if median > RATIO_MAX => Verdict::Accepted(price),
            _ => Verdict::Unsure,
        }
    }

    pub(crate) fn has(&self, verdict: Verdict) -> bool {
        self.columns.iter().any(|column| self.verdict(column) == verdict)
    }

    pub(crate) fn has_passed(&self) -> bool {
        self.failure.is_none() && !self.has(Verdict::Lost)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRICES: &[Price] =
        &[Price { row: "dear", against: &["old"], ratio_max: 2.0, reason: "It pays." }];

    fn verdict(name: &'static str, commit: &str, ratios: &[f64]) -> Verdict {
        let mut row = Row::new(name, &[commit], PRICES);
        row.costs = ratios.iter().map(|ratio| ratio * 8.0).collect();
        row.columns[0].costs = vec![8.0; ratios.len()];
        let verdict = row.verdict(&row.columns[0]);
        assert_eq!(row.has_passed(), verdict != Verdict::Lost);
        verdict
    }

    #[test]
    fn a_row_has_lost_only_if_its_whole_interval_lies_above_a_tenth() {
        let after_ten =
            |ten: f64, last: f64| verdict("row", "old", &[&[ten; 10][..], &[last]].concat());
        assert_eq!(after_ten(1.11, 1.11), Verdict::Lost);
        assert_eq!(after_ten(3.0, 1.09), Verdict::Suspect);
        assert_eq!(after_ten(1.0, 1.11), Verdict::Unsure);
        assert_eq!(after_ten(1.09, 0.2), Verdict::Held);
    }

    #[test]
    fn further_rounds_outweigh_a_disturbed_one() {
        assert_eq!(verdict("row", "old", &[&[1.2; 15][..], &[0.5]].concat()), Verdict::Lost);
    }

    #[test]
    fn too_few_rounds_prove_nothing() {
        let chance_of_one_side = |rounds: usize| 2.0 * 0.5_f64.powi(rounds as i32);
        assert!(chance_of_one_side(ROUNDS_MIN) < 1.0 - CONFIDENCE);
        assert_eq!(verdict("row", "old", &[5.0; ROUNDS_MIN - 1]), Verdict::Unsure);
    }

    #[test]
    fn a_price_holds_for_its_row_against_its_commits_up_to_its_bound() {
        assert_eq!(verdict("dear", "old", &[1.9; 11]), Verdict::Accepted(&PRICES[0]));
        assert_eq!(verdict("dear", "old", &[1.0; 11]), Verdict::Held);
        assert_eq!(verdict("dear", "old", &[2.1; 11]), Verdict::Lost);
        assert_eq!(verdict("dear", "later", &[1.9; 11]), Verdict::Lost);
        assert_eq!(verdict("row", "old", &[1.9; 11]), Verdict::Lost);
    }
}
