//! What the end of a child adds to the plan: strategies, backoff, intensity, and the supervisor's own end.

use super::entry::{Change, Entry, State, Then};
use super::policy::{AutoShutdown, Strategy};
use super::{Key, Machine, Phase};
use crate::supervise::report::Reason;

impl<C, W> Machine<C, W> {
    /// Deals with an end that the supervisor has not asked for.
    pub(super) fn react_to_end(&mut self, key: Key) {
        if self.entry(key).needs_restart() {
            return self.plan_restart(key);
        }
        // The supervisor may end because of this child, which `settle` may remove.
        let policy = self.entry(key).policy;
        let failures = if policy.is_significant { self.entry(key).failures() } else { Vec::new() };
        self.settle(key, Then::Stay);
        let goes_on = |it: &Entry<C, W>| it.policy.is_significant && it.state != State::Ended;
        let needs_all = self.settings.auto_shutdown == AutoShutdown::AllSignificant;
        if policy.is_significant && !(needs_all && self.entries.values().any(goes_on)) {
            self.shut_down(Ok(()));
            self.failures.retain(|known| !failures.contains(known));
            self.failures.splice(..0, failures);
        }
    }

    /// Keeps the faults of a child's last end for the supervisor's report.
    pub(super) fn note_failures(&mut self, key: Key) {
        self.failures.extend(self.entries[&key].failures());
    }

    fn plan_restart(&mut self, key: Key) {
        let entry = self.entry(key);
        entry.state = State::Waiting;
        let backoff = entry.policy.backoff;
        let delay = entry.delays.take();
        if let Some(first) = self.first_of_group(key) {
            let group = self.entries.range(first..).filter(|(_, it)| it.state != State::Waiting);
            self.retire_in_order(group.map(|(&key, _)| key).collect(), Then::Start);
        }
        if delay.is_zero() {
            return self.count_restart(key);
        }
        self.entry(key).is_backoff_counted = self.settings.counts(&backoff, delay);
        let delay = backoff.shorten(delay, self.chance.f64());
        self.in_backoff.insert(key);
        self.set_timer(key, delay);
        self.emit(key, Change::Backoff(delay));
    }

    /// The key from which on all children are restarted with this one.
    pub(super) fn first_of_group(&self, key: Key) -> Option<Key> {
        match self.settings.strategy {
            Strategy::OneForOne => None,
            Strategy::OneForAll => Some(0),
            Strategy::RestForOne => Some(key),
        }
    }

    /// Plans the start of a child whose backoff is over, if the intensity allows it.
    pub(super) fn count_restart(&mut self, key: Key) {
        while self.restarts.front().is_some_and(|&at| self.now - at > self.settings.period) {
            self.restarts.pop_front();
        }
        if self.restarts.len() < self.settings.restarts_max as usize {
            self.restarts.push_back(self.now);
            return self.settle(key, Then::Start);
        }
        if let Phase::Starting { ended } = &mut self.phase {
            // The crashes of a child that was ready do not fail the supervisor's start.
            ended.push(key);
            self.in_backoff.remove(&key);
            self.entry(key).state = State::Ended;
            return;
        }
        self.emit(key, Change::GaveUp);
        let (child, cause) = self.entry(key).blame();
        self.shut_down(Err(Reason::GaveUp { child, cause }));
    }

    /// Plans the stop of all children, and then the exit. The first result stands.
    pub(super) fn shut_down(&mut self, result: Result<(), Reason>) {
        if matches!(self.phase, Phase::Starting { .. } | Phase::Running) {
            if result.is_ok() {
                self.begin_drain();
                // A child in its backoff never gets its restart, and an overdue one may still run.
                let is_open = |it: &&Entry<C, W>| {
                    let is_overdue =
                        it.last.as_ref().is_some_and(|last| last.reason == Reason::Overdue);
                    it.state == State::Waiting || it.state == State::Ended && is_overdue
                };
                self.failures
                    .extend(self.entries.values().filter(is_open).flat_map(Entry::failures));
            }
            self.phase = Phase::Stopping(result);
            self.retire_in_order(self.entries.keys().copied().collect(), Then::Stay);
        }
    }

    fn retire_in_order(&mut self, keys: Vec<Key>, then: Then) {
        for key in keys {
            if self.entry(key).is_live() {
                self.to_stop.insert(key);
            }
            self.retire(key, then);
        }
    }
}
