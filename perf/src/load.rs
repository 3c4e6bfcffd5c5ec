//! What one run sends. Scenarios and contenders both read it.

use std::time::Duration;

use mainspring::Idle;

/// Messages that a channel holds, unless `--capacity` says otherwise.
pub(crate) const CAPACITY: usize = 1024;

/// The number and the form of the messages of a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    /// Messages that each channel holds.
    pub(crate) capacity: usize,
    /// The messages of all senders together.
    pub(crate) messages: u64,
    /// Messages sent at once; 1 for single messages.
    pub(crate) batch: usize,
    /// The index of the scenario's setting.
    pub(crate) setting: usize,
    /// What mainspring's dispatcher thread does when idle. `None` for `Drive::Callers`, which has
    /// no such thread. `Scenario::run` sets this for each contender.
    pub(crate) thread: Option<Idle>,
    /// Whether a channel's ends poll before they block. `Scenario::run` sets this, too.
    pub(crate) spins: bool,
    /// How long the threads spin before the start, so that the system spreads them over the cores.
    pub(crate) spin_up: Duration,
}

impl Load {
    /// One message over channels of this capacity, in the first setting.
    pub(crate) fn of(capacity: usize) -> Self {
        let spin_up = Duration::ZERO;
        Self { capacity, messages: 1, batch: 1, setting: 0, thread: None, spins: false, spin_up }
    }

    /// The messages of each sender.
    pub(crate) fn messages_each(&self, senders: usize) -> u64 {
        (self.messages / senders as u64).max(1)
    }

    /// The time after which a run counts as hung. It allows 10 µs a message, a thousand times the
    /// usual.
    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_secs(30) + Duration::from_micros(10 * self.messages)
    }
}
