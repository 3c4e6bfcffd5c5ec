//! The time of the node's timers.

use std::time::Instant;

/// The time is virtual in a runtime whose clock is paused.
pub(super) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}
