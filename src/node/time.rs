//! The time of the node's timers.

use std::time::Instant;

/// The time is virtual in a runtime whose clock is paused.
#[expect(clippy::disallowed_methods, reason = "the layer reads the time here")]
pub(super) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// The time for a thread that blocks, and so would keep a virtual time from moving.
#[expect(clippy::disallowed_methods, reason = "the layer reads the time here")]
pub(super) fn real_now() -> Instant {
    Instant::now()
}
