//! Limits on what other members can make this one believe, store and send.

use std::collections::HashMap;
use std::time::Duration;

use super::config::Config;
use super::identity::Identity;
use super::table::Table;
use super::wire::{Claim, LIFE_MAX};

/// How many claims about other members a member may make in a second, beside exchanges. More of them are ignored: they
/// come again.
const CLAIMS_PER_SECOND: f64 = 200.0;

/// How far a claim's incarnation can be above the known one, unless the member itself has sent it.
const INCARNATIONS_AHEAD: u32 = 1000;
/// Lives are numbers or times in microseconds. A life that begins more than a day from now is believed only if the
/// member itself has sent it.
const LIVES_AHEAD: u64 = 24 * 3600 * 1_000_000;

/// How many different digests of other members are answered in a period. The answer is much larger than the question.
const DIGESTS_MAX: u32 = 16;

/// What other members have done in this period.
#[derive(Default)]
pub(super) struct Quotas {
    began: Duration,
    /// How many claims each of them has made.
    claims: HashMap<u32, u32>,
    /// The members that were told that they have outdated news of this one.
    corrected: Vec<u32>,
    /// How many digests were answered.
    digests: u32,
    /// The metadata that was asked for, by member, with the version.
    asked: HashMap<u32, u32>,
}

impl Quotas {
    /// Begins a new period if this one is over.
    pub(super) fn renew(&mut self, now: Duration, config: &Config) {
        if now - self.began > config.probe_period {
            *self = Self { began: now, ..Self::default() };
        }
    }

    /// Counts a claim that a member makes about another one. Returns whether it is within the quota.
    pub(super) fn take_claim(&mut self, from: u32, config: &Config) -> bool {
        let quota = CLAIMS_PER_SECOND * config.probe_period.as_secs_f64().max(1.0);
        let claims = self.claims.entry(from).or_default();
        *claims += 1;
        *claims <= quota as u32
    }

    /// Returns true once in a period for each member.
    pub(super) fn take_correction(&mut self, place: u32) -> bool {
        let is_first = !self.corrected.contains(&place);
        if is_first {
            self.corrected.push(place);
        }
        is_first
    }

    /// Counts a digest, also one that is equal: a comparison looks at all members. Returns whether to compare it.
    pub(super) fn take_digest(&mut self) -> bool {
        let is_within_quota = self.digests < DIGESTS_MAX;
        self.digests += u32::from(is_within_quota);
        is_within_quota
    }

    pub(super) fn has_asked_for_metadata(&self, place: u32, version: u32) -> bool {
        self.asked.get(&place) == Some(&version)
    }

    pub(super) fn note_asked_for_metadata(&mut self, place: u32, version: u32) {
        self.asked.insert(place, version);
    }
}

/// Decides which claims a member can know to be true.
pub(super) struct Plausibility {
    /// The latest life that a member has said it has.
    latest_life: u64,
}

impl Plausibility {
    pub(super) fn new() -> Self {
        Self { latest_life: 1 }
    }

    /// The sender of a message has this life.
    pub(super) fn note_life(&mut self, life: u64) {
        self.latest_life = self.latest_life.max(life);
    }

    /// Whether the member at `from` can know this. What a member says of itself always counts.
    pub(super) fn accepts<T: Identity>(
        &self,
        from: u32,
        claim: &Claim<T>,
        members: &Table<T>,
        now: Duration,
    ) -> bool {
        let place = members.find(&claim.id);
        if place == Some(from) {
            return true;
        }

        // A member that hears this of itself needs a later life.
        let life_max = self.latest_life + now.as_micros() as u64 + LIVES_AHEAD;
        let life_max = life_max.min(LIFE_MAX - LIVES_AHEAD);

        let known = place.map(|place| &members[place]).filter(|known| known.life == claim.life);
        let incarnation_max = known.map_or(0, |known| known.incarnation) + INCARNATIONS_AHEAD;
        claim.life <= life_max && claim.incarnation <= incarnation_max
    }
}
