//! The first part of an orderly stop: the wait until the children that read a `Kept` are idle.

use std::time::Duration;

use super::entry::State;
use super::{Machine, Phase};

/// How long an orderly stop waits for the readers.
const DRAIN_MAX: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Drain {
    #[default]
    NotBegun,
    /// No child is asked to stop before the readers are idle.
    Waiting { until: Duration },
    /// The readers were idle, and the children stop. A reader that the wait has missed can use the rest of the time.
    Quiet { until: Duration },
    /// The time is up.
    Over,
    /// The parent restarts this supervisor, or is ending itself. So waiting messages stay, or the parent reports them.
    Skipped,
}

impl Drain {
    pub(crate) fn is_waiting(self) -> bool {
        matches!(self, Self::Waiting { .. })
    }

    /// Whether the report names the messages that still wait.
    pub(crate) fn has_begun(self) -> bool {
        !matches!(self, Self::NotBegun | Self::Skipped)
    }

    pub(super) fn deadline(self) -> Option<Duration> {
        match self {
            Self::Waiting { until } | Self::Quiet { until } => Some(until),
            _ => None,
        }
    }
}

impl<C, W> Machine<C, W> {
    /// All readers were idle at once.
    pub(crate) fn handle_idle(&mut self, now: Duration) {
        self.set_time(now);
        if let Drain::Waiting { until } = self.drain {
            self.continue_stop(Drain::Quiet { until });
        }
    }

    /// The parent is about to request a stop that does not wait for the readers.
    pub(crate) fn handle_hurry(&mut self) {
        match self.drain {
            Drain::NotBegun => self.drain = Drain::Skipped,
            // The next `handle_time` goes on, so that only the supervisor's own task reaches the exit.
            Drain::Waiting { .. } => self.drain = Drain::Waiting { until: self.now },
            _ => {}
        }
    }

    pub(super) fn begin_drain(&mut self) {
        if self.drain == Drain::NotBegun {
            self.drain = Drain::Waiting { until: self.now.saturating_add(DRAIN_MAX) };
        }
    }

    /// Ends the wait for the readers, if it still lasts.
    pub(super) fn continue_stop(&mut self, next: Drain) {
        let was_waiting = std::mem::replace(&mut self.drain, next).is_waiting();
        if !was_waiting || !matches!(self.phase, Phase::Stopping(_)) {
            return;
        }
        if self.settings.is_pool {
            for key in self.to_stop.clone() {
                if self.entry(key).state != State::Stopping {
                    self.ask_to_stop(key);
                }
            }
        }
        self.advance();
    }
}
