//! Suspicions: a member that does not answer has time to show that it lives.
//!
//! ```text
//!   probe fails ──▶ Suspect ──time is up──▶ Down
//!                      │                     │
//!                      └──higher incarnation─┴──▶ Alive
//! ```
//!
//! The time is long at first. Each other member that has asked in vain as well shortens it: one observer with a broken
//! network so needs long to be believed. Only the suspected member itself can end the suspicion, by a higher
//! incarnation.
//!
//! **A deaf member waits longer.** A member that has received no message for two periods, or for more if its health was
//! bad, is more likely cut off, or was stopped, than alone. So its suspicions last as long as they can. When a message
//! arrives again, the time without one does not count for the suspicions, and the member does not spread what it had
//! concluded.

use std::time::Duration;

use super::config::Config;
use super::identity::Identity;
use super::table::Table;
use super::wire::ACCUSERS_MAX;

/// The longest suspicion, in shortest ones.
const LONGEST: u32 = 6;

/// Whether this member hears other members.
#[derive(Default)]
pub(super) struct Hearing {
    /// When a message has arrived last.
    heard: Duration,
    /// The length of a probe at that time. The silence itself makes probes fail, and so lengthens them.
    period: Duration,
}

impl Hearing {
    /// Returns the time since the last message if that makes this member deaf. `period` is the length of a probe.
    ///
    /// A silence makes the member deaf before it can end a suspicion, which takes a probe and the shortest timeout.
    pub(super) fn deaf_for(
        &self,
        now: Duration,
        period: Duration,
        config: &Config,
    ) -> Option<Duration> {
        let period = period.min(self.period).max(config.probe_period);
        let margin = config.probe_period.mul_f64((config.suspicion_periods / 2.0).max(1.0));
        Some(self.silence(now)).filter(|&silence| silence > period + period.min(margin))
    }

    /// Returns the time since the last message.
    pub(super) fn silence(&self, now: Duration) -> Duration {
        now - self.heard
    }

    pub(super) fn note_message(&mut self, now: Duration, period: Duration) {
        *self = Self { heard: now, period };
    }
}

/// How many accusers beyond the first shorten a suspicion. In a small cluster there may be none.
pub(super) fn confirmations_max<T: Identity>(members: &Table<T>) -> usize {
    let well = members.active() - members.suspicions().len();
    if well < 3 { 0 } else { ACCUSERS_MAX - 1 }
}

/// Returns the places of the suspected members whose time is up.
pub(super) fn expired<T: Identity>(
    members: &Table<T>,
    config: &Config,
    now: Duration,
    is_deaf: bool,
) -> Vec<u32> {
    let size = (members.active() + 1) as f64;
    let shortest = config.probe_period.mul_f64(config.suspicion_periods * size.log10().max(1.0));
    let longest = shortest * LONGEST;
    let most = confirmations_max(members);

    let time_with = |accusers: usize| {
        if is_deaf {
            return longest;
        }
        if most == 0 {
            return shortest;
        }
        let confirmations = accusers.saturating_sub(1).min(most);
        let share = ((confirmations + 1) as f64).ln() / ((most + 1) as f64).ln();
        longest - (longest - shortest).mul_f64(share)
    };

    let suspicions = members.suspicions().iter();
    let expired = suspicions.filter(|(_, it)| now >= it.began + time_with(it.accuser_count()));
    expired.map(|(&place, _)| place).collect()
}
