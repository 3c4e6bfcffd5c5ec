//! The log of the history of this process: all steps, and all that the public API has told the programs.
//!
//! One thread runs all nodes, so a cause stands before its effects.

use std::fmt;

use mainspring::node::{Event, Gap, ReachedError, Undeliverable};
use mainspring::{Reason, Seq};
use parking_lot::Mutex;

use crate::message::{Job, JobId};
use crate::progress::Scene;
use crate::services::Note;
use crate::step::{Call, Habits, Route, Run, Stamp, Step, Sub, TopicName};

/// The number of an entry.
pub type Line = usize;

#[derive(Debug)]
pub enum Entry {
    Step(Step),
    Opened {
        node: Run,
        topic: TopicName,
        subscribers: usize,
    },
    Subscribed {
        node: Run,
        topic: TopicName,
        sub: Sub,
        habits: Habits,
    },
    /// A subscriber on the node `on` was removed. The API does not tell which one.
    Removed {
        topic: TopicName,
        on: Run,
        through_group: bool,
    },
    Sent(Sent),
    /// A send has returned its value or, without a reason, was given up.
    Refused {
        node: Run,
        answer_of: Option<(Sub, JobId)>,
        reason: Option<Reason>,
    },
    Stamped(Stamp),
    Received(Receipt),
    Handled {
        sub: Sub,
        job: JobId,
    },
    /// A handle of a shared receiver is dropped with this job.
    Abandoned {
        sub: Sub,
        job: JobId,
    },
    Gap {
        sub: Sub,
        gap: Gap,
    },
    /// The receiver's count has changed.
    Missed {
        sub: Sub,
        total: u64,
    },
    Closed {
        sub: Sub,
    },
    Undelivered(Report),
    /// The statistics of a topic, right after its reports were read.
    Counted {
        node: Run,
        topic: TopicName,
        undelivered: u64,
        unheard: u64,
    },
    /// `known` has the nodes that were members both at the call and at its return.
    Returned {
        node: Run,
        call: Call,
        called: Line,
        answer: Answer,
        known: Vec<Run>,
    },
    Event {
        node: Run,
        event: Event,
    },
    Note(Note),
    Exited {
        node: Run,
    },
    Settled,
    Played(Scene),
    Stuck(String),
    Panicked(String),
}

/// A message that was accepted.
#[derive(Debug)]
pub struct Sent {
    pub job: Job,
    pub node: Run,
    pub topic: TopicName,
    pub route: Route,
    /// The node of each member of the topic's group at that moment.
    pub members: Vec<Run>,
    pub answer_of: Option<(Sub, JobId)>,
}

#[derive(Debug)]
pub struct Receipt {
    pub sub: Sub,
    pub job: Job,
    pub seq: Seq,
    pub origin: Option<(Run, Seq)>,
    /// Where the call has begun, if it can return a batch, or runs beside others.
    pub asked: Option<Line>,
}

#[derive(Debug)]
pub struct Report {
    pub job: Job,
    pub to: Run,
    pub reason: Undeliverable,
    pub seq: Option<Seq>,
}

#[derive(Debug, PartialEq)]
pub enum Answer {
    Yes,
    No,
    /// The count of a flush that has failed.
    Undelivered(u64),
    Reached(Result<Seq, ReachedError>),
}

impl From<bool> for Answer {
    fn from(is_yes: bool) -> Self {
        if is_yes { Self::Yes } else { Self::No }
    }
}

#[derive(Default)]
pub struct Log {
    now_ms: u64,
    entries: Vec<(u64, Entry)>,
}

static LOG: Mutex<Log> = Mutex::new(Log { now_ms: 0, entries: Vec::new() });

pub fn add(entry: Entry) -> Line {
    let Log { now_ms, entries } = &mut *LOG.lock();
    entries.push((*now_ms, entry));
    entries.len() - 1
}

/// Returns the line of the last entry.
pub fn last_line() -> Line {
    LOG.lock().entries.len() - 1
}

pub fn set_time(now_ms: u64) {
    LOG.lock().now_ms = now_ms;
}

/// Returns the time since the last entry.
pub fn quiet_ms() -> u64 {
    let log = LOG.lock();
    log.now_ms - log.entries.last().map_or(0, |(ms, _)| *ms)
}

pub fn last_stamp(topic: TopicName) -> Option<Stamp> {
    LOG.lock().entries.iter().rev().find_map(|(_, entry)| match entry {
        Entry::Stamped(stamp) if stamp.topic == topic => Some(*stamp),
        _ => None,
    })
}

/// Returns what `select` makes of the entries so far.
pub fn select<T>(select: impl Fn(&Entry) -> Option<T>) -> Vec<T> {
    LOG.lock().entries.iter().filter_map(|(_, entry)| select(entry)).collect()
}

pub fn take() -> Log {
    std::mem::take(&mut LOG.lock())
}

impl Log {
    pub fn entries(&self) -> impl Iterator<Item = (Line, &Entry)> {
        self.entries.iter().map(|(_, entry)| entry).enumerate()
    }

    pub fn entries_mut(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.entries.iter_mut().map(|(_, entry)| entry)
    }

    pub fn time_ms(&self, line: Line) -> u64 {
        self.entries[line].0
    }

    /// Returns the last line that is at least so much older than `line`, or the first line.
    pub fn before(&self, line: Line, ms: u64) -> Line {
        self.entries.partition_point(|(at, _)| at + ms <= self.time_ms(line)).saturating_sub(1)
    }
}

impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (line, entry) in self.entries() {
            write!(f, "{line:5} {:6} ms  ", self.time_ms(line))?;
            match entry {
                Entry::Step(step) => writeln!(f, "> {step:?}"),
                Entry::Sent(sent) => writeln!(f, "    {sent:?}"),
                Entry::Note(note) => writeln!(f, "    {note:?}"),
                Entry::Event { node, event } => writeln!(f, "    node {node}: {event}"),
                Entry::Opened { node, topic, subscribers } => {
                    writeln!(f, "    node {node} opens {topic:?} with {subscribers} subscribers")
                }
                other => writeln!(f, "    {other:?}"),
            }?;
        }
        Ok(())
    }
}
