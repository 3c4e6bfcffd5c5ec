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

/// The accepted losses. Each release begins with none.
///
/// A ratio compares a row only with itself. Where the accepted cost is that of another row, the reason names that row,
/// and the ratio is a coarse bound: a stamp costs several times as much with far cores as with near ones.
pub(crate) const ACCEPTED: &[Price] = &[];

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
