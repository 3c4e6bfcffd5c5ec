//! Roll calls: a member whose probes keep failing asks many members at once.
//!
//! Probes find one end in each period, and fewer as failures lower the health. That is too slow when most members end
//! together. So after two failed probes in a row, a member pings a sample of the others in every period:
//!
//! | what it hears | what it concludes |
//! |---|---|
//! | half of the sample answers | nothing: the probes find the rest |
//! | some members answer, and most do not | the silent ones are suspected, as after a probe |
//! | no message at all, for a long time | it is alone, and declares all others down |
//!
//! A member that is alone cannot tell whether it is cut off instead. So it does not spread that conclusion.
//!
//! A period counts towards a suspicion only if some message arrives in it. The caller suspects only members that it has
//! heard before, because a new member may have no connection yet. A cluster of two has no roll calls.

use std::time::Duration;

use fastrand::Rng;

use super::config::Config;
use super::identity::Identity;
use super::table::{Entry, Table};

/// After so many failed probes in a row, a roll call begins.
const FAILURES: u32 = 2;
/// How many members it asks.
const SAMPLE_MAX: usize = 32;
/// A member is suspected if it is silent during so many rounds in which others were heard.
const ROUNDS_TO_SUSPECT: u32 = 4;
/// A member is alone only after so many rounds without a message. A process that was stopped has had no rounds.
const ROUNDS_TO_BE_ALONE: u32 = 8;
/// The silence after which a member is alone, in the shortest suspicions of a small cluster.
const SILENCE_TO_BE_ALONE: f64 = 4.0;

#[derive(Default)]
pub(super) struct RollCall {
    /// How many probes have failed in a row.
    failures: u32,
    /// Empty if no roll call runs.
    sample: Vec<Called>,
    /// A message has arrived since the last round.
    has_heard: bool,
    rounds_heard: u32,
    /// How many rounds in a row were without a message.
    rounds_unheard: u32,
}

struct Called {
    place: u32,
    life: u64,
    has_answered: bool,
}

/// What a round of a roll call asks for.
pub(super) enum Step {
    /// Ping the members at these places. Another round follows.
    Ping(Vec<u32>),
    /// Suspect the members at these places, if any. The roll call is over.
    Suspect(Vec<u32>),
    /// Declare all members down. The roll call is over.
    Alone,
}

impl RollCall {
    /// Counts the end of a probe. Returns whether a roll call begins.
    pub(super) fn note_probe<T: Identity>(
        &mut self,
        has_failed: bool,
        members: &Table<T>,
        rng: &mut Rng,
    ) -> bool {
        self.failures = if has_failed { self.failures.saturating_add(1) } else { 0 };
        // With one other member, each probe is a roll call.
        if self.failures < FAILURES || !self.sample.is_empty() || members.active() < 2 {
            return false;
        }

        let called = |place| Called { place, life: members[place].life, has_answered: false };
        let sample = members.pick(SAMPLE_MAX, rng, Entry::is_active).into_iter().map(called);
        *self = Self { sample: sample.collect(), ..Self::default() };
        true
    }

    /// The member at this place was heard.
    pub(super) fn note_sign_of_life(&mut self, place: u32) {
        self.has_heard = true;
        if let Some(called) = self.sample.iter_mut().find(|called| called.place == place) {
            called.has_answered = true;
        }
    }

    /// Concludes a round. `silence` is the time since the last message.
    pub(super) fn next_step<T>(
        &mut self,
        members: &Table<T>,
        config: &Config,
        silence: Duration,
    ) -> Step {
        if std::mem::take(&mut self.has_heard) {
            self.rounds_heard += 1;
            self.rounds_unheard = 0;
        } else {
            self.rounds_unheard = self.rounds_unheard.saturating_add(1);
        }
        self.sample.retain(|it| members[it.place].is_active() && members[it.place].life == it.life);

        let silent = self.sample.iter().filter(|called| !called.has_answered);
        let silent: Vec<_> = silent.map(|called| called.place).collect();
        let longest = config.probe_period.mul_f64(SILENCE_TO_BE_ALONE * config.suspicion_periods);
        let end = if 2 * silent.len() <= self.sample.len() {
            Step::Suspect(Vec::new())
        } else if self.rounds_heard >= ROUNDS_TO_SUSPECT {
            // While a cluster forms, there may be no connection yet to a member that was never heard.
            Step::Suspect(silent.into_iter().filter(|&place| members[place].was_heard).collect())
        } else if self.rounds_unheard >= ROUNDS_TO_BE_ALONE && silence >= longest {
            Step::Alone
        } else {
            // Also those that have answered: their answers show that this member is not cut off.
            return Step::Ping(self.sample.iter().map(|called| called.place).collect());
        };
        *self = Self::default();
        end
    }
}
