//! One setting for the length of the tests that repeat a race, or try many seeds.

/// How often a test repeats something: `full` times, or as many percent of that as `MAINSPRING_EFFORT` says.
pub(crate) fn repeats(full: u64) -> u64 {
    let Ok(percent) = std::env::var("MAINSPRING_EFFORT") else { return full };
    // With 0, a test would pass without trying anything.
    let percent: std::num::NonZeroU64 =
        percent.parse().expect("MAINSPRING_EFFORT is a number above 0");
    (full * percent.get()).div_ceil(100)
}
