//! One setting for the length of the tests that repeat a race, or try many seeds.

use std::num::NonZeroU64;

/// How often a test repeats something: as many percent of `full` as `MAINSPRING_EFFORT` says. Without that variable, an
/// unoptimised build does a quarter.
pub(crate) fn repeats(full: u64) -> u64 {
    let percent = match std::env::var("MAINSPRING_EFFORT") {
        // With 0, a test would pass without trying anything.
        Ok(text) => {
            text.parse::<NonZeroU64>().expect("MAINSPRING_EFFORT is a number above 0").get()
        }
        Err(_) if cfg!(debug_assertions) => 25,
        Err(_) => 100,
    };
    (full * percent).div_ceil(100)
}
