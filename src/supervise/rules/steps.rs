//! Carrying out the plan: which child stops or starts next.

use std::time::Duration;

use super::entry::{Change, State, Then};
use super::policy::{Restart, Strategy};
use super::{Key, Machine, Output, Phase};
use crate::supervise::report::Reason;

impl<C, W> Machine<C, W> {
    /// Takes every step that need not wait for another input.
    pub(super) fn advance(&mut self) {
        if self.drain.is_waiting() {
            return;
        }
        if let Some(&last) = self.to_stop.last() {
            if self.entry(last).state != State::Stopping {
                self.ask_to_stop(last);
            }
            return;
        }
        while let Some(key) = self.to_start.first().copied().filter(|&key| self.may_start(key)) {
            self.start(key);
        }
        match &mut self.phase {
            Phase::Starting { ended } if self.unready.is_empty() => {
                let ended = std::mem::take(ended);
                self.finish_starting(ended);
            }
            Phase::Stopping(result) => {
                self.outputs.push_back(Output::Exit(result.clone()));
                self.phase = Phase::Ended;
            }
            _ => {}
        }
    }

    fn finish_starting(&mut self, mut ended: Vec<Key>) {
        self.phase = Phase::Running;
        self.outputs.push_back(Output::Started);
        // Restarts first: a significant child that will be restarted has not finished.
        ended.sort_by_key(|key| !self.entries[key].needs_restart());
        for key in ended {
            // The reaction to an earlier end may have covered this one.
            let is_open = self.entries.get(&key).is_some_and(|it| it.state == State::Ended);
            if is_open && self.state() == State::Running {
                self.react_to_end(key);
            }
        }
        self.advance();
    }

    /// A child waits for the starts of earlier siblings, and for the backoff of its group.
    fn may_start(&self, key: Key) -> bool {
        let delayed = self.in_backoff.first().and_then(|&first| self.first_of_group(first));
        let is_behind = self.unready.first().is_some_and(|&first| first < key);
        let waits =
            is_behind && !self.settings.is_pool && self.is_in_order(self.entries[&key].starts);
        !waits && delayed.is_none_or(|first| key < first)
    }

    /// Whether a child that had so many starts has its next one in order. With `OneForOne`, a restart is independent.
    fn is_in_order(&self, starts: u64) -> bool {
        starts == 0 || self.settings.strategy != Strategy::OneForOne
    }

    fn start(&mut self, key: Key) {
        self.to_start.remove(&key);
        let entry = self.entry(key);
        let (starts, time) = (entry.starts, entry.policy.ready_within);
        entry.state = State::Starting;
        entry.starts += 1;
        if self.is_in_order(starts) {
            self.unready.insert(key);
        }
        self.set_timer(key, time);
        self.emit(key, Change::Starting);
        self.outputs.push_back(Output::Spawn(key));
    }

    /// Decides that a child's life, if it has one, is to end, and what follows.
    pub(super) fn retire(&mut self, key: Key, then: Then) {
        let entry = self.entry(key);
        if !entry.is_live() {
            return self.settle(key, then);
        }
        entry.life.then = entry.life.then.max(Some(then));
        let is_asked = entry.state == State::Stopping;
        // Otherwise the child waits for the readers, or for the ends of later siblings.
        let is_due = self.settings.is_pool || !self.to_stop.contains(&key);
        if !is_asked && is_due && !self.drain.is_waiting() {
            self.ask_to_stop(key);
        }
    }

    pub(super) fn ask_to_stop(&mut self, key: Key) {
        let entry = self.entry(key);
        entry.life.is_cut_short = entry.state == State::Starting && entry.life.then.is_some();
        entry.state = State::Stopping;
        let (time, is_for_good) = (entry.policy.stop_within, entry.life.then > Some(Then::Start));
        // A supervisor that is ending has waited for the readers on all levels, or has a fault.
        let drains = is_for_good && self.state() == State::Running;
        self.set_timer(key, time);
        self.emit(key, Change::Stopping);
        self.outputs.push_back(Output::AskToStop { key, drains });
    }

    /// Replaces the plan for a child that does not run.
    pub(super) fn settle(&mut self, key: Key, then: Then) {
        self.timers.clear(key);
        self.to_start.remove(&key);
        self.in_backoff.remove(&key);
        let leaves_pool = self.settings.is_pool && then == Then::Stay;
        let entry = self.entry(key);
        let waiters = std::mem::take(&mut entry.stop_waiters);
        if then == Then::Remove || leaves_pool || entry.policy.restart == Restart::Temporary {
            self.answer_start(key, Reason::Stopped);
            self.emit(key, Change::Removed);
            let entry = self.entries.remove(&key).expect("the entry was just there");
            self.keys.remove(&entry.name);
            self.outputs.push_back(Output::Release(entry.child));
        } else if then == Then::Start {
            entry.state = State::Waiting;
            self.to_start.insert(key);
        } else {
            entry.state = State::Ended;
            self.answer_start(key, Reason::Stopped);
        }
        for waiter in waiters {
            self.outputs.push_back(Output::Answer(waiter, Reason::Returned));
        }
    }

    /// Answers the caller that has asked for this start, if there is one. Returns what follows if the start has failed.
    pub(super) fn answer_start(&mut self, key: Key, result: Reason) -> Option<Then> {
        let (waiter, after_failure) = self.entry(key).start_waiter.take()?;
        self.outputs.push_back(Output::Answer(waiter, result));
        Some(after_failure)
    }

    /// Sets the timer of a child. `Duration::MAX` never passes.
    pub(super) fn set_timer(&mut self, key: Key, time: Duration) {
        let due = self.now.saturating_add(time);
        if due < Duration::MAX {
            self.timers.set(key, due);
        }
    }

    #[inline(always)]
    pub(super) fn emit(&mut self, key: Key, change: Change) {
        let name = self.entry(key).name.clone();
        self.changes.push((name, change));
    }
}
