//! The settings of all property tests.

use proptest::test_runner::{Config, RngSeed};

/// Returns settings with which each run tries the same cases, and writes no file.
///
/// `MAINSPRING_SEED` chooses other cases, and `MAINSPRING_CASES` another number of them.
pub(crate) fn seeded(cases: u32) -> Config {
    Config {
        cases: number("MAINSPRING_CASES").unwrap_or(cases),
        rng_seed: RngSeed::Fixed(number("MAINSPRING_SEED").unwrap_or(1)),
        failure_persistence: None,
        ..Config::default()
    }
}

fn number<N: std::str::FromStr>(variable: &str) -> Option<N> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} is a number, and not {text:?}")))
}
