//! What a member does when a task is due.
//!
//! **Exchanges.** Now and then two members compare digests of what they know. If these differ, both tell each other
//! all. So news that did not reach a member, in however many datagrams, arrives in the end.
//!
//! A joining member begins with an exchange. Two halves of a cluster that were apart find each other by one, too: each
//! member tries now and then to reach one that is down.

use std::time::Duration;

use super::Membership;
use super::identity::Identity;
use super::join::LeaveStep;
use super::news;
use super::outgoing::Datagram;
use super::probe::Verdict;
use super::roll_call::Step;
use super::runtime::{Event, Runtime};
use super::suspicion;
use super::table::{Entry, ME};
use super::timers::Task;
use super::wire::{Kind, State};
use crate::base::log;

impl<T: Identity> Membership<T> {
    /// Plans the tasks that repeat, at random times: members that start together do not work together.
    pub(super) fn plan_first_tasks(&mut self) {
        let mut part = |of: Duration| of.mul_f64(self.rng.f64());
        self.timers.add(part(self.config.probe_period), Task::Probe);
        self.timers.add(part(self.config.reconnect_period), Task::Reconnect);

        // The first exchange comes soon: when many members start, some news of them get lost.
        let first_exchange = self.config.exchange_period / 12;
        self.timers.add(first_exchange + part(first_exchange), Task::Exchange);
    }

    /// Runs a task that has been due for `delay`.
    pub(super) fn run(&mut self, task: Task, delay: Duration, runtime: &mut dyn Runtime<T>) {
        match task {
            Task::Probe => self.probe(runtime),
            Task::AskOthers(number) => self.ask_others(number, runtime),
            Task::EndProbe(number) => self.end_probe(number, delay, runtime),
            Task::AnswerForOther(number) => {
                if let Some(nack) = self.prober.end_relay(number, Kind::Nack) {
                    self.outgoing(runtime).send(nack);
                }
            }
            Task::RollCall => self.call_roll(runtime),
            Task::Gossip => {
                self.end_suspicions(runtime);
                self.gossip(runtime);
            }
            Task::Exchange => self.exchange(runtime),
            Task::Reconnect => self.reconnect(runtime),
            Task::Join => self.join_again(runtime),
            Task::Leave => self.go_on_leaving(runtime),
        }
    }

    // ── finding failures ───────────────────────────────────────────────────────────────────────────────────

    fn probe(&mut self, runtime: &mut dyn Runtime<T>) {
        let ping = self.prober.begin(&self.members, &self.config, &mut self.timers, &mut self.rng);
        if let Some(ping) = ping {
            self.outgoing(runtime).send(ping);
        }
    }

    fn ask_others(&mut self, number: u32, runtime: &mut dyn Runtime<T>) {
        let probe = self.prober.ask_others(number, &self.members, &self.config, &mut self.rng);
        let Some(probe) = probe else { return };
        for other in probe.by_way_of {
            self.outgoing(runtime).request_ping(other, probe.target.clone(), number);
        }
        self.outgoing(runtime).stream(Kind::StreamPing, probe.target, number);
    }

    fn end_probe(&mut self, number: u32, delay: Duration, runtime: &mut dyn Runtime<T>) {
        let Some(verdict) = self.prober.end(number, delay, &self.members, &self.config) else {
            return;
        };
        if let Verdict::Suspect(place) = verdict {
            self.suspect(place, runtime);
        }
        let has_failed = matches!(verdict, Verdict::Suspect(_));
        if self.roll_call.note_probe(has_failed, &self.members, &mut self.rng) {
            log!(DEBUG; "probes keep failing: a roll call begins");
            self.call_roll(runtime);
        }
        self.probe(runtime);
    }

    fn call_roll(&mut self, runtime: &mut dyn Runtime<T>) {
        let silence = self.hearing.silence(self.timers.now());
        match self.roll_call.next_step(&self.members, &self.config, silence) {
            Step::Ping(places) => {
                self.timers.add(self.config.probe_period, Task::RollCall);
                for to in places {
                    let number = self.prober.next_number();
                    self.outgoing(runtime).send(Datagram { kind: Kind::Ping, to, number });
                }
            }
            Step::Suspect(places) => places.into_iter().for_each(|it| self.suspect(it, runtime)),
            Step::Alone => {
                log!(WARN; "no member has answered for {silence:.0?}: this one goes on alone");
                let active = self.members.others().filter(|(_, entry)| entry.is_active());
                for place in Vec::from_iter(active.map(|(place, _)| place)) {
                    self.declare_down(place, runtime);
                }
                news::withdraw_accusations(&mut self.members);
            }
        }
    }

    fn suspect(&mut self, place: u32, runtime: &mut dyn Runtime<T>) {
        let mut claim = self.members.claim(place);
        claim.state = State::Suspect;
        claim.accusers[0] = Some(self.members[ME].id.clone());
        self.apply(&claim, runtime);
    }

    fn declare_down(&mut self, place: u32, runtime: &mut dyn Runtime<T>) {
        let mut claim = self.members.claim(place);
        claim.state = State::Down;
        self.apply(&claim, runtime);
    }

    /// Declares those members down whose time is up.
    fn end_suspicions(&mut self, runtime: &mut dyn Runtime<T>) {
        let now = self.timers.now();
        let period = self.prober.period(&self.config);
        let is_deaf = self.hearing.deaf_for(now, period, &self.config).is_some();
        for place in suspicion::expired(&self.members, &self.config, now, is_deaf) {
            self.declare_down(place, runtime);
        }
    }

    // ── telling what is known ──────────────────────────────────────────────────────────────────────────────

    fn gossip(&mut self, runtime: &mut dyn Runtime<T>) {
        let listeners =
            self.news.begin_gossip(&self.members, &self.config, &mut self.timers, &mut self.rng);
        for place in listeners {
            self.outgoing(runtime).send(Datagram::gossip(place));
        }
    }

    fn exchange(&mut self, runtime: &mut dyn Runtime<T>) {
        self.timers.add(self.config.exchange_period, Task::Exchange);
        self.exchange_with(Entry::is_active, runtime);
        self.members.forget(self.config.forget_after, self.timers.seconds());
    }

    /// Tries to reach a member that is down, and one that was named to join through.
    fn reconnect(&mut self, runtime: &mut dyn Runtime<T>) {
        self.timers.add(self.config.reconnect_period, Task::Reconnect);
        self.exchange_with(Entry::is_lost, runtime);
        self.exchange_with(Entry::is_absent_contact, runtime);
    }

    fn exchange_with(&mut self, accepts: fn(&Entry<T>) -> bool, runtime: &mut dyn Runtime<T>) {
        if let Some(&place) = self.members.pick(1, &mut self.rng, accepts).first() {
            self.outgoing(runtime).send_digest(place);
        }
    }

    // ── joining and leaving ────────────────────────────────────────────────────────────────────────────────

    fn join_again(&mut self, runtime: &mut dyn Runtime<T>) {
        for place in self.presence.retry(&self.members, &mut self.timers, &mut self.rng) {
            let contact = self.members[place].id.clone();
            self.outgoing(runtime).send_state(Kind::StateRequest, contact);
        }
    }

    pub(super) fn go_on_leaving(&mut self, runtime: &mut dyn Runtime<T>) {
        let Self { presence, members, config, timers, rng, .. } = self;
        match presence.next_leave_step(members, config, timers, rng) {
            Some(LeaveStep::Tell(places)) => {
                for place in places {
                    let other = self.members[place].id.clone();
                    self.outgoing(runtime).stream(Kind::Leave, other, 0);
                }
            }
            Some(LeaveStep::End { confirmed }) => {
                runtime.notify_more(Event::Left { confirmed });
                self.end(runtime);
            }
            None => {}
        }
    }
}
