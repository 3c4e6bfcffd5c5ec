//! The losses that are accepted, because they buy something of more worth.

/// A row may cost more than with some commits.
#[derive(Debug, PartialEq)]
pub(crate) struct Price {
    pub(crate) row: &'static str,
    /// The first eight digits of each commit. Against any other commit, the row has to keep its cost.
    pub(crate) against: &'static [&'static str],
    /// The greatest ratio that is accepted. A row that surely lies above it fails.
    pub(crate) ratio_max: f64,
    pub(crate) reason: &'static str,
}

/// A ratio compares a row only with itself. Where the accepted cost is that of another row, the reason names that row,
/// and the ratio is a coarse bound: a stamp costs several times as much with far cores as with near ones.
pub(crate) const ACCEPTED: &[Price] = &[
    since_0_1_3("merge", 10.0, ORDER),
    since_0_1_3("merge-lanes-100", 200.0, ORDER),
    since_0_1_3("merge-shared", 5.0, ORDER),
    since_0_1_3("merge-broadcast", 50.0, ORDER),
    since_0_1_3("merge-batches-4", 10.0, SMALL_BATCH),
    since_0_1_3("journal-stream", 1.5, JOURNAL_ORDER),
    since_0_1_3("journal-typed", 1.5, JOURNAL_ORDER),
    // `Engine::sender` took no spare lane in 0.1.3 either, so the accepted cost is the old cost of this row.
    since_0_1_3("lane-per-message", 1.1, NO_SPARE_LANES),
    since_0_1_3("task-shared-100-slots-16", 4.0, CANCEL_SAFETY),
    since_0_1_3("task-shared-100-slots-64", 5.0, CANCEL_SAFETY),
];

const ORDER: &str = "A merge keeps the order of plain sends. Each may cost as much as in the row with `stamped-` in \
    front of this name.";
const JOURNAL_ORDER: &str =
    "A journal keeps the order of plain sends, so each takes its number as in `merge`.";
const SMALL_BATCH: &str = "A batch into a merge has its sequence numbers when it returns. A message may cost as much \
    as in the row `merge`.";
const NO_SPARE_LANES: &str =
    "A channel keeps no spare lanes, so a new lane may cost what it did in 0.1.2.";
const CANCEL_SAFETY: &str = "A waiting task writes its value itself, so that a cancelled send has sent nothing. It \
    may take 1.2 times tokio's time, which `cargo perf shared-tasks-16 shared-tasks-64` shows.";

const fn since_0_1_3(row: &'static str, ratio_max: f64, reason: &'static str) -> Price {
    Price { row, against: &["b14ede77"], ratio_max, reason }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn each_price_names_a_row_and_eight_digits_of_its_commits() {
        for price in ACCEPTED {
            assert!(scenarios::ROWS.iter().any(|row| row.0 == price.row), "{price:?}");
            assert!(price.against.iter().all(|commit| commit.len() == 8), "{price:?}");
        }
    }
}
