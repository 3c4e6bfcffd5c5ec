//! Probes: each member asks one other member in each period whether it is there, and each in its turn.
//!
//! ```text
//!   A ──ping──▶ B                      within the time-out: an answer
//!   A ──please ping B──▶ C ──ping──▶ B    and, after it, by way of other members,
//!   A ──ping over a connection──▶ B       and over a connection, if the runtime has one
//! ```
//!
//! Any message of B counts as an answer. Without one, B is [suspected](super::suspicion) at the end of the period.
//!
//! **Health.** A member whose probes fail although other members answer it is probably slow itself. It then probes less
//! often, and waits longer. A member that was asked to ping answers in any case. If that answer does not come either,
//! it counts against the asker.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;

use super::config::Config;
use super::identity::Identity;
use super::outgoing::Datagram;
use super::table::{Entry, ME, Round, Table};
use super::timers::{Task, Timers};
use super::wire::Kind;

/// The worst health.
const HEALTH_MAX: u32 = 7;

/// Numbers of probes fit into two bytes.
const NUMBER_MAX: u32 = (1 << 14) - 1;

/// Pings for others that can wait for an answer at once.
const RELAYS_MAX: usize = 1024;

/// Members that are probed out of their turn, at most.
const URGENT_MAX: usize = 3;

#[derive(Default)]
pub(super) struct Prober {
    number: u32,
    running: Option<Probe>,
    round: Round,
    /// The members that are probed next, out of their turn.
    urgent: Vec<u32>,
    /// The pings for others, by their numbers.
    relays: BTreeMap<u32, Relay>,
    /// 0 if this member is well.
    health: u32,
}

struct Probe {
    number: u32,
    place: u32,
    life: u64,
    is_answered: bool,
    /// How many others were asked to ping.
    asked: u32,
    /// How many of them have said that there was no answer.
    refused: u32,
}

/// A ping for another member.
struct Relay {
    target: u32,
    asker: u32,
    /// The number of the asker's probe.
    number: u32,
}

/// The second step of a probe.
pub(super) struct IndirectProbe<T> {
    pub(super) target: T,
    /// The places of the members that are asked to ping the target.
    pub(super) by_way_of: Vec<u32>,
}

/// How a probe has ended.
pub(super) enum Verdict {
    /// The member has answered, or its silence says nothing.
    NoSuspicion,
    /// The member at this place has not answered.
    Suspect(u32),
}

impl Prober {
    /// 0 if this member is well; more is worse.
    pub(super) fn health(&self) -> u32 {
        self.health
    }

    pub(super) fn add_health(&mut self, change: i32) {
        self.health = self.health.saturating_add_signed(change).min(HEALTH_MAX);
    }

    /// The length of a probe, which grows with bad health.
    pub(super) fn period(&self, config: &Config) -> Duration {
        config.probe_period * (self.health + 1)
    }

    /// Probes this member soon, out of its turn.
    pub(super) fn add_urgent(&mut self, place: u32) {
        if self.urgent.len() < URGENT_MAX && !self.urgent.contains(&place) {
            self.urgent.push(place);
        }
    }

    pub(super) fn next_number(&mut self) -> u32 {
        self.number = self.number % NUMBER_MAX + 1;
        self.number
    }

    fn running_with(&mut self, number: u32) -> Option<&mut Probe> {
        self.running.as_mut().filter(|probe| probe.number == number)
    }

    // ── probes of this member ──────────────────────────────────────────────────────────────────────────────

    /// Begins the next probe, and returns its ping. Without another member, it plans the next attempt.
    pub(super) fn begin<T: Identity>(
        &mut self,
        members: &Table<T>,
        config: &Config,
        timers: &mut Timers,
        rng: &mut Rng,
    ) -> Option<Datagram> {
        let Some(place) = self.choose(members, rng) else {
            timers.add(config.probe_period, Task::Probe);
            return None;
        };

        let number = self.next_number();
        let life = members[place].life;
        self.running =
            Some(Probe { number, place, life, is_answered: false, asked: 0, refused: 0 });
        timers.add(config.probe_timeout, Task::AskOthers(number));
        timers.add(self.period(config), Task::EndProbe(number));
        Some(Datagram { kind: Kind::Ping, to: place, number })
    }

    fn choose<T: Identity>(&mut self, members: &Table<T>, rng: &mut Rng) -> Option<u32> {
        while let Some(place) = self.urgent.pop() {
            if members[place].is_active() {
                return Some(place);
            }
        }
        if members.active() == 0 {
            return None;
        }

        // When most members are suspected, every second probe goes to one of the rest. So the rest hear of each other,
        // and know that they are not cut off.
        let are_most_suspected = members.active() < 2 * members.suspicions().len();
        if are_most_suspected
            && self.number.is_multiple_of(2)
            && let Some(&place) = members.pick(1, rng, Entry::is_well).first()
        {
            return Some(place);
        }

        loop {
            match self.round.next() {
                // The table does not shrink.
                Some(place) if place != ME && members[place].is_active() => return Some(place),
                Some(_) => {}
                None => self.round = Round::new(members.len(), rng),
            }
        }
    }

    /// The time-out of a probe is over. Returns the second step if the probed member has not answered.
    pub(super) fn ask_others<T: Identity>(
        &mut self,
        number: u32,
        members: &Table<T>,
        config: &Config,
        rng: &mut Rng,
    ) -> Option<IndirectProbe<T>> {
        let probe = self.running_with(number)?;
        let target = &members[probe.place];
        if probe.is_answered || !target.is_active() {
            return None;
        }

        let can_ask = |entry: &Entry<T>| entry.is_well() && entry.id != target.id;
        let by_way_of = members.pick(config.indirect_probes, rng, can_ask);
        probe.asked = by_way_of.len() as u32;
        Some(IndirectProbe { target: target.id.clone(), by_way_of })
    }

    /// The period of a probe has been over for `delay`. Returns none for an earlier probe, whose task can come late.
    pub(super) fn end<T>(
        &mut self,
        number: u32,
        delay: Duration,
        members: &Table<T>,
        config: &Config,
    ) -> Option<Verdict> {
        let probe = self.running.take_if(|probe| probe.number == number)?;
        let entry = &members[probe.place];
        if probe.is_answered {
            self.add_health(-1);
        } else if delay > config.probe_timeout {
            // This process was stopped. The answer may be waiting to be read.
            self.add_health(1);
        } else if entry.life == probe.life && entry.is_active() {
            // An asked member that does not even refuse points to a fault of this one.
            let may_be_at_fault = probe.asked == 0 || probe.refused < probe.asked;
            self.add_health(i32::from(may_be_at_fault));
            return Some(Verdict::Suspect(probe.place));
        }
        Some(Verdict::NoSuspicion)
    }

    /// A member was heard, which answers any probe of it in this life.
    pub(super) fn note_sign_of_life(&mut self, place: u32, life: u64) {
        self.urgent.retain(|&urgent| urgent != place);
        if let Some(probe) = &mut self.running
            && probe.place == place
            && probe.life == life
        {
            probe.is_answered = true;
        }
    }

    /// A ping was answered, perhaps by way of another member. Returns the answer to pass on if the ping was a relay.
    pub(super) fn hear_ack(&mut self, from: u32, number: u32) -> Option<Datagram> {
        if let Some(probe) = self.running_with(number) {
            probe.is_answered = true;
        }

        self.relays.get(&number).filter(|relay| relay.target == from)?;
        self.end_relay(number, Kind::Ack)
    }

    /// A member that was asked to ping has no answer yet.
    pub(super) fn hear_nack(&mut self, number: u32) {
        if let Some(probe) = self.running_with(number) {
            probe.refused += 1;
        }
    }

    // ── pings for other members ────────────────────────────────────────────────────────────────────────────

    /// Returns the ping for the probe `number` of another member, unless too many such pings wait.
    pub(super) fn begin_relay(
        &mut self,
        asker: u32,
        target: u32,
        number: u32,
        config: &Config,
        timers: &mut Timers,
    ) -> Option<Datagram> {
        if self.relays.len() >= RELAYS_MAX {
            return None;
        }

        let own_number = self.next_number();
        self.relays.insert(own_number, Relay { target, asker, number });
        timers.add(config.probe_timeout * 4 / 5, Task::AnswerForOther(own_number));
        Some(Datagram { kind: Kind::Ping, to: target, number: own_number })
    }

    /// Returns the answer of this kind for the member that has asked for a ping, unless that member has one.
    pub(super) fn end_relay(&mut self, own_number: u32, kind: Kind) -> Option<Datagram> {
        let relay = self.relays.remove(&own_number)?;
        Some(Datagram { kind, to: relay.asker, number: relay.number })
    }
}
