//! What one run sends. Scenarios and contenders both read it.

use std::time::Duration;

/// The messages that each sender can have on their way, unless a scenario has smaller channels.
pub(crate) const CAPACITY: usize = 1024;

/// The messages and the channels of a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    /// The messages that each sender can have on their way to one receiver.
    pub(crate) capacity: usize,
    /// The number of senders of one receiver.
    senders: usize,
    /// The messages of all senders together.
    pub(crate) messages: u64,
    /// The messages that are sent at once.
    pub(crate) batch: usize,
    pub(crate) variant: Variant,
    /// How long the threads spin before the start, so that the system spreads them over the cores.
    pub(crate) spin_up: Duration,
}

/// Tells apart the contenders that have one adapter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Variant {
    Usual,
    /// Mainspring has a dispatcher thread.
    Thread,
    /// Mainspring uses `send` in place of `send_stamped`.
    Plain,
    /// The scenario leaves out its disturbance.
    Alone,
}

impl Load {
    /// One message from one sender.
    pub(crate) const SINGLE: Self = Self {
        capacity: CAPACITY,
        senders: 1,
        messages: 1,
        batch: 1,
        variant: Variant::Usual,
        spin_up: Duration::ZERO,
    };

    pub(crate) fn with_capacity(&self, capacity: usize) -> Self {
        Self { capacity, ..*self }
    }

    pub(crate) fn with_senders(&self, senders: usize) -> Self {
        Self { senders, ..*self }
    }

    /// The capacity of a channel that all senders share. It holds as much as mainspring's lanes together.
    pub(crate) fn shared_capacity(&self) -> usize {
        self.capacity * self.senders
    }

    /// The messages of each sender.
    pub(crate) fn messages_each(&self, senders: usize) -> u64 {
        (self.messages / senders as u64).max(1)
    }

    /// The time after which a run counts as hung. It allows 10 µs a message, a thousand times the usual.
    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_secs(30) + Duration::from_micros(10 * self.messages)
    }
}
