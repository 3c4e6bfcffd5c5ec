//! A supervisor as a state machine. It has no tasks, threads or clocks: the time is an argument.
//!
//! ```text
//!   ready, ended, idle, time, stop, commands ──▶ Machine ──▶ spawn, ask to stop, kill, answer, exit
//!
//!   a child:   Waiting ──▶ Starting ──▶ Running ──▶ Stopping ──▶ Ended
//!                 ▲                                                │
//!                 └────────────────── restart ─────────────────────┘
//! ```
//!
//! An input only changes the plan: which children are to stop, and which are to start. Then `advance` takes the next
//! step of the plan: stops come first, from the last child to the first, and then starts, from the first to the last.
//! So an input that comes in the middle of a restart needs no rule of its own.
//!
//! In reading order: `policy` and `entry` (the data), the inputs here, `commands` (the inputs from users), `restart`
//! (what an end adds to the plan), `drain` (the wait before an orderly stop), and `steps` (carrying out the plan).

mod commands;
mod drain;
mod entry;
mod policy;
mod restart;
mod steps;

pub(super) use commands::Refusal;
pub(super) use drain::Drain;
pub use entry::{Change, State};
pub(super) use entry::{Entry, Then};
pub use policy::{AutoShutdown, Backoff, Restart, Strategy};
pub(super) use policy::{Policy, Settings};

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::device::KILL_GRACE;
use super::report::{ChildFailure, Reason, Report};
use crate::base::Deadlines;

/// Names a child. Keys rise in the order of adding, and are not reused.
pub(super) type Key = u64;

/// What the shell has to do. It performs the outputs in order.
pub(super) enum Output<C, W> {
    Spawn(Key),
    /// With `drains`, a child that is a supervisor first waits for its readers.
    AskToStop {
        key: Key,
        drains: bool,
    },
    Kill(Key),
    /// End the child's device as overdue.
    Abandon(Key),
    /// Drop a child that was removed.
    Release(C),
    /// Tell a caller the result of its command: `Returned` for success.
    Answer(W, Reason),
    /// The first children are ready.
    Started,
    Exit(Result<(), Reason>),
}

enum Phase {
    /// An end that can affect siblings or the supervisor is dealt with when all children have started, as in OTP.
    Starting {
        ended: Vec<Key>,
    },
    Running,
    Stopping(Result<(), Reason>),
    Ended,
}

/// `C` is what the shell keeps for a child, and `W` stands for a caller that waits. The machine only stores them.
pub(super) struct Machine<C, W> {
    settings: Settings,
    phase: Phase,
    drain: Drain,
    /// The time of the latest input, since any fixed moment.
    now: Duration,
    entries: BTreeMap<Key, Entry<C, W>>,
    keys: HashMap<Arc<str>, Key>,
    next_key: Key,
    /// Live children that have to end before any child starts.
    to_stop: BTreeSet<Key>,
    /// Each waiting child is in one of these two.
    to_start: BTreeSet<Key>,
    in_backoff: BTreeSet<Key>,
    /// The live children that have not been ready, and that start in order: later siblings wait for them.
    unready: BTreeSet<Key>,
    /// When the state of a child times out.
    timers: Deadlines<Duration, Key>,
    /// The times of the restarts within the period: `restarts_max` at most.
    restarts: VecDeque<Duration>,
    chance: fastrand::Rng,
    /// For the supervisor's report. Nothing starts once it is ending, so each child adds to this once at most.
    pub(super) failures: Vec<ChildFailure>,
    /// The shell takes these two. It logs the changes before it performs the outputs.
    pub(super) changes: Vec<(Arc<str>, Change)>,
    pub(super) outputs: VecDeque<Output<C, W>>,
}

impl<C, W> Machine<C, W> {
    /// Makes a machine. The caller inserts the first children, and the first input starts them.
    pub(super) fn new(settings: Settings, seed: u64) -> Self {
        Self {
            settings,
            phase: Phase::Starting { ended: Vec::new() },
            drain: Drain::NotBegun,
            now: Duration::ZERO,
            entries: BTreeMap::new(),
            keys: HashMap::new(),
            next_key: 0,
            to_stop: BTreeSet::new(),
            to_start: BTreeSet::new(),
            in_backoff: BTreeSet::new(),
            unready: BTreeSet::new(),
            timers: Deadlines::new(),
            restarts: VecDeque::new(),
            chance: fastrand::Rng::with_seed(seed),
            failures: Vec::new(),
            changes: Vec::new(),
            outputs: VecDeque::new(),
        }
    }

    /// A live child is ready. After its deadline, that is ignored.
    pub(super) fn handle_ready(&mut self, now: Duration, key: Key) {
        self.set_time(now);
        let entry = self.entry(key);
        if entry.life.ready_at.is_some() || entry.life.is_late {
            return;
        }
        entry.life.ready_at = Some(now);
        if entry.state == State::Starting {
            entry.state = State::Running;
            self.timers.clear(key);
        }
        self.forget_unready(key);
        self.emit(key, Change::Ready);
        self.answer_start(key, Reason::Returned);
        self.advance();
    }

    /// The thread of a live child was killed from outside, and has not returned. It gets its time to stop.
    pub(super) fn handle_lingering(&mut self, now: Duration, key: Key) {
        self.set_time(now);
        if self.entry(key).state != State::Stopping {
            self.ask_to_stop(key);
        }
    }

    /// A live child has ended.
    pub(super) fn handle_end(&mut self, now: Duration, key: Key, mut report: Report) {
        self.set_time(now);
        let life = self.entry(key).end_life(now, &mut report);
        let was_ready = life.ready_at.is_some();
        let failure = (!was_ready && report.reason.is_fault()).then(|| report.reason.clone());
        let was_in_order = self.forget_unready(key);
        self.to_stop.remove(&key);
        self.timers.clear(key);
        self.emit(key, Change::Ended(report));
        if let Phase::Stopping(_) = self.phase {
            self.note_failures(key);
        }

        // A caller whose start was cut short waits for the next start, if there is one.
        let has_failed = failure.is_some();
        let result = failure.unwrap_or(Reason::Returned);
        let after_failure = if life.is_cut_short { None } else { self.answer_start(key, result) };

        let is_independent = self.settings.strategy == Strategy::OneForOne;
        match (after_failure.filter(|_| has_failed).max(life.then), &mut self.phase) {
            (Some(then), _) => self.settle(key, then),
            (None, Phase::Starting { .. }) if has_failed && was_in_order => {
                let (child, cause) = self.entry(key).blame();
                self.shut_down(Err(Reason::StartFailed { child, cause }));
            }
            (None, Phase::Starting { ended })
                if !(is_independent && self.entries[&key].needs_restart()) =>
            {
                ended.push(key);
            }
            (None, _) => self.react_to_end(key),
        }
        self.advance();
    }

    /// Time has passed.
    pub(super) fn handle_time(&mut self, now: Duration) {
        self.set_time(now);
        while let Some(key) = self.timers.take_due(now) {
            let entry = self.entry(key);
            match entry.state {
                State::Waiting if entry.is_backoff_counted => self.count_restart(key),
                State::Waiting => self.settle(key, Then::Start),
                State::Starting => {
                    entry.life.is_late = true;
                    self.ask_to_stop(key);
                }
                State::Stopping if entry.life.is_killed => {
                    self.outputs.push_back(Output::Abandon(key));
                }
                State::Stopping => {
                    entry.life.is_killed = true;
                    self.outputs.push_back(Output::Kill(key));
                    self.set_timer(key, KILL_GRACE);
                }
                State::Running | State::Ended => unreachable!("these states have no timer"),
            }
        }
        if self.drain.deadline().is_some_and(|until| until <= now) {
            self.continue_stop(Drain::Over);
        }
        self.advance();
    }

    /// The supervisor is asked to stop.
    pub(super) fn handle_stop(&mut self, now: Duration) {
        self.set_time(now);
        self.shut_down(Ok(()));
        self.advance();
    }

    /// The supervisor has ended, perhaps without an exit. Answers every caller.
    ///
    /// The only further input is `handle_end_after_close`, for each child that `runs`.
    pub(super) fn close(&mut self, runs: impl Fn(&C) -> bool) {
        self.phase = Phase::Ended;
        for entry in self.entries.values_mut() {
            entry.state = if runs(&entry.child) { State::Stopping } else { State::Ended };
            let starter = entry.start_waiter.take().map(|(waiter, _)| waiter);
            let waiters = entry.stop_waiters.drain(..).chain(starter);
            self.outputs.extend(waiters.map(|waiter| Output::Answer(waiter, Reason::Cancelled)));
        }
    }

    /// A child that still ran at `close` has ended.
    pub(super) fn handle_end_after_close(&mut self, key: Key, report: Report) {
        let entry = self.entry(key);
        (entry.state, entry.last) = (State::Ended, Some(report.clone()));
        self.emit(key, Change::Ended(report));
        self.note_failures(key);
    }

    /// When `handle_time` has something to do.
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.timers.first().into_iter().chain(self.drain.deadline()).min()
    }

    pub(super) fn drain(&self) -> Drain {
        self.drain
    }

    pub(super) fn state(&self) -> State {
        match self.phase {
            Phase::Starting { .. } => State::Starting,
            Phase::Running => State::Running,
            Phase::Stopping(_) => State::Stopping,
            Phase::Ended => State::Ended,
        }
    }

    pub(super) fn entries(&mut self) -> impl Iterator<Item = &mut Entry<C, W>> {
        self.entries.values_mut()
    }

    #[inline]
    pub(super) fn entry(&mut self, key: Key) -> &mut Entry<C, W> {
        self.entries.get_mut(&key).expect("a child is removed only after its end")
    }

    pub(super) fn get(&self, key: Key) -> Option<&Entry<C, W>> {
        self.entries.get(&key)
    }

    pub(super) fn find(&self, name: &str) -> Option<&Entry<C, W>> {
        self.get(*self.keys.get(name)?)
    }

    /// Returns whether later siblings have waited for the child. For most restarts, the set is empty.
    fn forget_unready(&mut self, key: Key) -> bool {
        !self.unready.is_empty() && self.unready.remove(&key)
    }

    /// Inputs of several threads may come with their times out of order.
    fn set_time(&mut self, now: Duration) {
        self.now = self.now.max(now);
    }
}
