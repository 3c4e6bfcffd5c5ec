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

const V0_1_1: &[&str] = &["1cfb0be3"];
const V0_1_2: &[&str] = &["f014628c"];

const FLOOD: &str = "In a flood, threads yield again before they park, so that programs with more threads than cores \
                     keep their throughput. Beside threads that compute, a flood is thus as slow as in 0.1.1.";
const AFTER_FLOOD: &str = "For up to 256 ms after a flood, the threads that its sender wakes still yield before they \
                           park. Beside threads that compute, they can wait for a time slice, as in 0.1.1.";
const EARLY_DROP: &str = "A broadcast to a group without members gets its number at once, so that the next send can \
                          drop it.";
const ONE_BACKLOG: &str = "A group has one list of runs for all its members and broadcasters, so that no memory \
                           belongs to a pair of them.";
const TOKIO_BUDGET: &str = "A task of tokio spends tokio's own budget, so that `tokio::select!` passes over no busy \
                            receiver. That takes about 40 instructions in each call.";

pub(crate) const ACCEPTED: &[Price] = &[
    Price { row: "pipeline-8-busy", against: V0_1_2, ratio_max: 2.5, reason: FLOOD },
    Price { row: "broadcast-4-busy", against: V0_1_2, ratio_max: 2.0, reason: FLOOD },
    Price { row: "after-flood-busy-p90", against: V0_1_2, ratio_max: 1000.0, reason: AFTER_FLOOD },
    Price { row: "no-member", against: V0_1_1, ratio_max: 4.0, reason: EARLY_DROP },
    Price { row: "no-member-dispatcher", against: V0_1_1, ratio_max: 6.0, reason: EARLY_DROP },
    Price { row: "task-stream", against: V0_1_1, ratio_max: 2.0, reason: TOKIO_BUDGET },
    Price { row: "task-senders-100", against: V0_1_1, ratio_max: 2.0, reason: TOKIO_BUDGET },
    Price { row: "task-broadcast-100", against: V0_1_1, ratio_max: 2.0, reason: TOKIO_BUDGET },
    Price { row: "len-after-peak", against: V0_1_1, ratio_max: 1.5, reason: ONE_BACKLOG },
    Price { row: "prefault-memory", against: V0_1_1, ratio_max: 1.5, reason: ONE_BACKLOG },
];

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
