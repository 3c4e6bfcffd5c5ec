//! `Timers`: when the link of a worker ticks, and when it sends an early query.

use std::pin::Pin;
use std::task::Context;
use std::time::Duration;

use tokio::time::{Sleep, sleep};

use super::watch::TICK;

/// The pause before the second early query. Each further one doubles it.
const FIRST_PAUSE: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(super) struct Timers {
    tick: Timer,
    query: Timer,
    /// Before the next early query.
    pause: Duration,
}

impl Timers {
    /// Returns whether a tick has come. A new one begins only if it `is_needed`.
    pub(super) fn has_ticked(&mut self, cx: &mut Context<'_>, is_needed: bool) -> bool {
        (is_needed || self.tick.0.is_some()) && self.tick.has_run(cx, TICK)
    }

    pub(super) fn is_query_due(&mut self, cx: &mut Context<'_>) -> bool {
        let is_due =
            self.pause.is_zero() || self.pause < TICK && self.query.has_run(cx, self.pause);
        if is_due {
            self.pause = FIRST_PAUSE.max(2 * self.pause);
        }
        is_due
    }

    /// The worker is likely to begin a job soon. So the next early query has no pause.
    pub(super) fn hurry(&mut self) {
        self.query = Timer::default();
        self.pause = Duration::ZERO;
    }
}

/// Takes memory only while it runs.
#[derive(Default)]
struct Timer(Option<Pin<Box<Sleep>>>);

impl Timer {
    /// Starts the timer unless it runs. Returns true, and stops it, when its time is up.
    fn has_run(&mut self, cx: &mut Context<'_>, time: Duration) -> bool {
        self.0.get_or_insert_with(|| Box::pin(sleep(time)));
        self.0.take_if(|timer| timer.as_mut().poll(cx).is_ready()).is_some()
    }
}
