//! The time, and what is due when. The program around a member keeps one timer: for the first task.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::{Duration, Instant};

use super::runtime::Timer;

/// Something that a member has to do at some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    /// Ask other members about the probed one if it has not answered. The number is the probe's.
    AskOthers(u32),
    /// Conclude the probe with this number, and begin the next.
    EndProbe(u32),
    /// Begin the next probe.
    Probe,
    /// Tell the member that has asked for a ping that there is no answer yet. The number is the ping's.
    AnswerForOther(u32),
    /// Conclude a round of the roll call, and begin the next.
    RollCall,
    /// Send news, and look whether suspicions are over.
    Gossip,
    Exchange,
    Reconnect,
    Join,
    Leave,
}

/// The least time between two runs of a task. So no setting makes a member busy for ever.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// The longest time for which a member asks. So new settings take effect soon.
const TIMER_MAX: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Timers {
    /// The time of the first call; all other times count from there.
    began: Option<Instant>,
    now: Duration,
    /// The time of the last look for due tasks.
    looked: Duration,
    /// A task can stand here more than once, and is never cancelled.
    tasks: BinaryHeap<Reverse<(Duration, Task)>>,
    /// When the timer comes that was asked for last, unless it has come.
    asked_for: Option<Duration>,
    /// The number of that timer.
    number: u32,
}

impl Timers {
    /// Takes the time of a call. Returns whether that is the first call.
    pub(super) fn set_time(&mut self, time: Instant) -> bool {
        let is_first = self.began.is_none();
        let began = *self.began.get_or_insert(time);
        // A clock that goes back stands still.
        self.now = self.now.max(time.saturating_duration_since(began));
        is_first
    }

    pub(super) fn now(&self) -> Duration {
        self.now
    }

    /// The time as the table stores it.
    pub(super) fn seconds(&self) -> u32 {
        self.now.as_secs() as u32
    }

    pub(super) fn add(&mut self, after: Duration, task: Task) {
        let at = (self.now + after).max(self.looked + PAUSE_MIN);
        self.tasks.push(Reverse((at, task)));
    }

    /// Lets all tasks come within this time.
    pub(super) fn hasten(&mut self, within: Duration) {
        let latest = self.now + within;
        let tasks = self.tasks.drain();
        self.tasks = tasks.map(|Reverse((at, task))| Reverse((at.min(latest), task))).collect();
    }

    /// A timer has come. One that was replaced by an earlier one, or comes again, has no effect.
    pub(super) fn take_timer(&mut self, number: u32) {
        if number == self.number {
            self.asked_for = None;
        }
    }

    /// Takes the first task that is due, with the time by which it is late.
    pub(super) fn take_due(&mut self) -> Option<(Task, Duration)> {
        self.looked = self.now;
        let &Reverse((at, task)) = self.tasks.peek()?;
        let delay = self.now.checked_sub(at)?;
        self.tasks.pop();
        Some((task, delay))
    }

    /// Returns the timer to ask for and the time until it, if the program does not have it yet.
    pub(super) fn next_timer<T>(&mut self) -> Option<(Timer<T>, Duration)> {
        let &Reverse((at, _)) = self.tasks.peek()?;
        if self.asked_for.is_some_and(|asked_for| asked_for <= at) {
            return None;
        }

        self.number = self.number.wrapping_add(1);
        self.asked_for = Some(at);
        Some((Timer::new(at, self.number), at.saturating_sub(self.now).min(TIMER_MAX)))
    }
}
