//! The time: exact for timers, rough for the age of a state, and with the sleep of the machine for permits.

use std::sync::LazyLock;
use std::task::Waker;
use std::time::Duration;
#[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
pub(super) use std::time::Instant;

#[cfg(all(target_family = "wasm", target_os = "unknown"))]
pub(super) use web_time::Instant;

use crate::sync::TimerThread;

/// Returns false if there is no thread for the timer.
#[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
pub(super) fn set_timer(timer: &TimerThread, at: Instant, waker: Waker) -> bool {
    timer.set(0, at, waker)
}

/// A browser has no thread. Its exchange is a client, which needs no timer.
#[cfg(all(target_family = "wasm", target_os = "unknown"))]
pub(super) fn set_timer(_: &TimerThread, _: Instant, _: Waker) -> bool {
    false
}

#[allow(clippy::disallowed_methods, reason = "the layer reads the time here, or in a browser")]
pub(super) fn now() -> Instant {
    Instant::now()
}

/// An instant that is cheap to read and to store: nanoseconds since [`ORIGIN`].
#[derive(Clone, Copy, Default)]
pub(super) struct Uptime(u64);

/// When the coarse clock was zero.
static ORIGIN: LazyLock<Instant> =
    LazyLock::new(|| now() - Duration::from_nanos(coarse_ns().unwrap_or(0)));

#[cfg(target_os = "linux")]
#[inline]
fn coarse_ns() -> Option<u64> {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::MonotonicCoarse);
    Some(time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64)
}

#[cfg(not(target_os = "linux"))]
fn coarse_ns() -> Option<u64> {
    None
}

/// The time since the machine has started, which goes on while it is suspended.
#[cfg(target_os = "linux")]
pub(super) fn since_boot() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

#[cfg(not(target_os = "linux"))]
pub(super) fn since_boot() -> Duration {
    since_origin(now())
}

pub(super) fn since_origin(instant: Instant) -> Duration {
    instant.saturating_duration_since(*ORIGIN)
}

impl Uptime {
    /// The time within some milliseconds. The exact time would cost a third of a write.
    #[inline]
    pub(super) fn rough() -> Self {
        coarse_ns().map_or_else(|| Self::at(now()), Self)
    }

    pub(super) fn at(instant: Instant) -> Self {
        Self(since_origin(instant).as_nanos() as u64)
    }

    pub(super) fn instant(self) -> Instant {
        *ORIGIN + Duration::from_nanos(self.0)
    }
}
