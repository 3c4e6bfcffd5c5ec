//! The pause between two looks of a thread that spins.
//!
//! Waits count their pauses, because a look at the time costs as much as a pause. But a spin-loop hint lasts from a few
//! cycles to more than a hundred, depending on the processor. With short hints, a thread would yield before its
//! partner's answer can have arrived. Then the partner would do the same, and each message would cost two system calls.
//! So the first engine of a process measures the hint, and a pause repeats a short one.

use std::hint::spin_loop;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use super::timer::now;

/// The counts in `tuning.rs` are for a pause of about this length.
const PAUSE: Duration = Duration::from_nanos(24);
/// This limits what a wrong measurement can do.
const HINTS_MAX: u32 = 16;
const SAMPLES: usize = 5;
const HINTS_PER_SAMPLE: u32 = 128;

/// 0 until the hint was measured.
static HINTS_PER_PAUSE: AtomicU32 = AtomicU32::new(0);

/// Spins for about [`PAUSE`], or for one hint if that lasts longer.
#[inline]
pub(crate) fn pause() {
    // Relaxed: no other data depends on it, and each measurement will do.
    spin(HINTS_PER_PAUSE.load(Relaxed).max(1));
}

/// Measures the hint, once per process. That takes some microseconds.
pub(super) fn calibrate() {
    // WebAssembly need not have a clock. Relaxed, both: see `pause`.
    if !cfg!(target_family = "wasm") && HINTS_PER_PAUSE.load(Relaxed) == 0 {
        HINTS_PER_PAUSE.store(hints_per_pause(std::array::from_fn(|_| take_sample())), Relaxed);
    }
}

#[inline]
fn spin(hints: u32) {
    (0..hints).for_each(|_| spin_loop());
}

fn take_sample() -> Duration {
    let began = now();
    spin(HINTS_PER_SAMPLE);
    now() - began
}

/// Judges by the shortest sample, since an interrupt can only lengthen one.
fn hints_per_pause(samples: [Duration; SAMPLES]) -> u32 {
    let shortest = samples.into_iter().min().filter(|time| !time.is_zero());
    let hints = shortest.map_or(1.0, |time| (PAUSE * HINTS_PER_SAMPLE).div_duration_f64(time));
    (hints.round() as u32).clamp(1, HINTS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hints_for(nanos_per_hint: [u64; SAMPLES]) -> u32 {
        hints_per_pause(nanos_per_hint.map(|nanos| Duration::from_nanos(nanos) * HINTS_PER_SAMPLE))
    }

    #[test]
    fn a_pause_repeats_only_a_short_hint() {
        let hints = [1, 4, 7, 13, 20, 60].map(|nanos| hints_for([nanos; SAMPLES]));
        assert_eq!(hints, [HINTS_MAX, 6, 3, 2, 1, 1]);
    }

    #[test]
    fn interrupted_samples_do_not_count() {
        assert_eq!(hints_for([900, 40, 8, 30_000, 25]), 3);
    }

    #[test]
    fn a_clock_that_is_too_coarse_leaves_one_hint() {
        assert_eq!(hints_for([0, 0, 8_000, 0, 0]), 1);
    }
}
