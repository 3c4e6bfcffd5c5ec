//! The log of a history, sorted by message, subscription and node.

use std::collections::BTreeMap;

use mainspring::node::Gap;

use super::{Verdict, Violation};
use crate::log::{Answer, Entry, Line, Log, Receipt, Report, Sent};
use crate::message::{Job, JobId};
use crate::step::{Call, Fault, Habits, Run, Step, Style, Sub, TopicName};
use crate::world::TICK_MS_MAX;

/// The line of something that has not happened.
pub const NEVER: Line = Line::MAX;

pub struct Facts<'a> {
    pub log: &'a Log,
    pub messages: BTreeMap<JobId, Message<'a>>,
    pub subs: BTreeMap<Sub, Subscription<'a>>,
    pub nodes: BTreeMap<Run, Life>,
    /// Where the cluster has settled.
    pub settled: Vec<Line>,
    /// Where a cut, a pause or a loss of datagrams has begun.
    pub faults: Vec<Line>,
}

pub struct Message<'a> {
    pub line: Line,
    pub sent: &'a Sent,
    pub received: BTreeMap<Sub, &'a Receipt>,
    pub handled: BTreeMap<Sub, Line>,
    /// Where a handle of a shared receiver was dropped with it.
    pub abandoned: BTreeMap<Sub, Line>,
    pub reports: Vec<(Line, &'a Report)>,
}

pub struct Subscription<'a> {
    pub id: Sub,
    pub node: Run,
    pub topic: TopicName,
    pub habits: Habits,
    pub began: Line,
    pub drained: Line,
    pub dropped: Line,
    pub closed: Line,
    /// The removals that may have meant it.
    pub removals: Vec<Line>,
    /// Where a call or a message has shown that it is attached at a node.
    pub attached: Vec<(Line, Run)>,
    pub received: Vec<(Line, &'a Receipt)>,
    pub gaps: Vec<(Line, &'a Gap)>,
    pub missed: Vec<(Line, u64)>,
}

/// One run of a node.
pub struct Life {
    pub name: char,
    pub message_max: usize,
    pub capacity: usize,
    pub idle_timeout_ms: u64,
    pub started: Line,
    /// Where it began to end, in any way.
    pub ending: Line,
    /// Where it began an end that was not in order: a kill, a drop, an abort, or a leave that ran out of time.
    pub aborted: Line,
    /// Where `abort` was called.
    pub abort: Line,
    /// Where `leave` returned.
    pub left: Line,
    pub exited: Line,
}

impl Message<'_> {
    /// How many subscribers on a node the publisher had when it sent this.
    pub fn members_on(&self, node: Run) -> usize {
        self.sent.members.iter().filter(|member| **member == node).count()
    }
}

impl Subscription<'_> {
    /// The receiver's count of missed messages at a line.
    pub fn missed_at(&self, line: Line) -> u64 {
        self.missed.iter().rfind(|(at, _)| *at <= line).map_or(0, |(_, total)| *total)
    }
}

fn keep_first(first: &mut Line, line: Line) {
    *first = line.min(*first);
}

impl<'a> Facts<'a> {
    /// Fails if the history is not complete, or has messages that were never sent.
    pub fn gather(log: &'a Log) -> Result<Self, Violation> {
        let mut facts = Self {
            log,
            messages: BTreeMap::new(),
            subs: BTreeMap::new(),
            nodes: BTreeMap::new(),
            settled: Vec::new(),
            faults: Vec::new(),
        };
        log.entries().try_for_each(|(line, entry)| facts.add(line, entry))?;
        facts.find_timeouts();
        // The workers of a shared receiver wake in any order, but their numbers have that of the hand-out.
        for sub in
            facts.subs.values_mut().filter(|it| matches!(it.habits.style, Style::Shared { .. }))
        {
            sub.received.sort_by_key(|(_, receipt)| receipt.seq);
        }
        Ok(facts)
    }

    /// Returns the messages of a node on a topic, in their order.
    pub fn sent_by(&self, node: Run, topic: TopicName) -> impl Iterator<Item = &Message<'a>> {
        self.messages.values().filter(move |it| it.sent.node == node && it.sent.topic == topic)
    }

    pub fn subs_on(&self, node: Run, topic: TopicName) -> impl Iterator<Item = &Subscription<'a>> {
        self.subs.values().filter(move |it| it.node == node && it.topic == topic)
    }

    fn sub(&mut self, sub: Sub) -> &mut Subscription<'a> {
        self.subs.get_mut(&sub).unwrap()
    }

    fn life(&mut self, node: Run) -> &mut Life {
        self.nodes.get_mut(&node).unwrap()
    }

    fn message(&mut self, line: Line, job: &Job) -> Result<&mut Message<'a>, Violation> {
        let message = self.messages.get_mut(&job.id).filter(|it| it.sent.job == *job);
        demand!(message.is_some(), "equal values", "line {line}: no such job {job:?} was accepted");
        Ok(message.unwrap())
    }

    fn add(&mut self, line: Line, entry: &'a Entry) -> Verdict {
        match entry {
            Entry::Step(step) => self.add_step(line, *step),
            &Entry::Subscribed { node, topic, sub, habits } => {
                let subscription = Subscription {
                    id: sub,
                    node,
                    topic,
                    habits,
                    began: line,
                    drained: NEVER,
                    dropped: NEVER,
                    closed: NEVER,
                    removals: Vec::new(),
                    attached: vec![(line, node)],
                    received: Vec::new(),
                    gaps: Vec::new(),
                    missed: Vec::new(),
                };
                self.subs.insert(sub, subscription);
            }
            Entry::Removed { topic, on, .. } => {
                let subs = self.subs.values_mut().filter(|it| it.node == *on && it.topic == *topic);
                subs.for_each(|sub| sub.removals.push(line));
            }
            Entry::Sent(sent) => {
                let message = Message {
                    line,
                    sent,
                    received: BTreeMap::new(),
                    handled: BTreeMap::new(),
                    abandoned: BTreeMap::new(),
                    reports: Vec::new(),
                };
                self.messages.insert(sent.job.id, message);
            }
            Entry::Received(receipt) => {
                let message = self.message(line, &receipt.job)?;
                let is_new = message.received.insert(receipt.sub, receipt).is_none();
                demand!(is_new, "at most once", "line {line}: job {:?} comes again", receipt.job);
                let proof = (message.line, message.sent.node);
                self.sub(receipt.sub).attached.push(proof);
                self.sub(receipt.sub).received.push((line, receipt));
            }
            Entry::Handled { sub, job } => {
                let is_new =
                    self.messages.get_mut(job).unwrap().handled.insert(*sub, line).is_none();
                demand!(is_new, "at most once", "line {line}: job {job} is handled again");
            }
            Entry::Abandoned { sub, job } => {
                self.messages.get_mut(job).unwrap().abandoned.insert(*sub, line);
            }
            Entry::Undelivered(report) => {
                self.message(line, &report.job)?.reports.push((line, report));
            }
            Entry::Gap { sub, gap } => self.sub(*sub).gaps.push((line, gap)),
            Entry::Missed { sub, total } => self.sub(*sub).missed.push((line, *total)),
            Entry::Closed { sub } => self.sub(*sub).closed = line,
            Entry::Returned { node, call: Call::Leave { .. }, .. } => {
                keep_first(&mut self.life(*node).left, line);
            }
            Entry::Returned { node, call, called, answer: Answer::Yes, known } => {
                self.add_attachments(*node, *call, *called..line, known);
            }
            Entry::Exited { node } => self.life(*node).exited = line,
            Entry::Settled => self.add_settled(line),
            Entry::Stuck(what) => {
                return Err(Violation { promise: "liveness", detail: what.clone() });
            }
            Entry::Panicked(what) => {
                return Err(Violation { promise: "no panic", detail: what.clone() });
            }
            _ => {}
        }
        Ok(())
    }

    fn add_step(&mut self, line: Line, step: Step) {
        match step {
            Step::Start { node, settings } => {
                let life = Life {
                    name: settings.name,
                    message_max: settings.message_max,
                    capacity: settings.capacity,
                    idle_timeout_ms: settings.idle_timeout_ms,
                    started: line,
                    ending: NEVER,
                    aborted: NEVER,
                    abort: NEVER,
                    left: NEVER,
                    exited: NEVER,
                };
                self.nodes.insert(node, life);
            }
            Step::Unsubscribe { sub, .. } => keep_first(&mut self.sub(sub).dropped, line),
            Step::Call { call: Call::Drain { sub }, .. } => {
                keep_first(&mut self.sub(sub).drained, line);
            }
            Step::Call { node, call: Call::Leave { .. } } => {
                keep_first(&mut self.life(node).ending, line);
            }
            // A leave goes on when its `Node` is dropped.
            Step::DropNode { node } if self.nodes[&node].ending < line => {}
            Step::DropNode { node } | Step::Abort { node } | Step::Kill { node }
                if self.nodes[&node].left == NEVER =>
            {
                if matches!(step, Step::Abort { .. }) {
                    self.life(node).abort = line;
                }
                keep_first(&mut self.life(node).ending, line);
                keep_first(&mut self.life(node).aborted, line);
            }
            Step::Fault { fault: Fault::Stall { .. }, .. } => {}
            Step::Fault { .. } => self.faults.push(line),
            _ => {}
        }
    }

    /// Takes a successful wait at its word. The checks of the later messages show whether it was true.
    fn add_attachments(
        &mut self,
        node: Run,
        call: Call,
        during: std::ops::Range<Line>,
        known: &[Run],
    ) {
        match call {
            Call::Attached { sub, .. } => {
                self.sub(sub).attached.extend(known.iter().map(|at| (during.end, *at)));
            }
            Call::Running { topic, .. } => {
                // The seeds of a node are all that were started before it.
                let has_seeds = !self.has_fault(during.start, during.end);
                for sub in
                    self.subs.values_mut().filter(|it| it.topic == topic && it.began < during.start)
                {
                    if known.contains(&sub.node) || has_seeds && sub.node < node {
                        sub.attached.push((during.end, node));
                    }
                }
            }
            _ => {}
        }
    }

    /// A subscription that is still open was not removed, and is attached at all nodes.
    fn add_settled(&mut self, line: Line) {
        self.settled.push(line);
        for sub in self.subs.values_mut() {
            if sub.closed.min(sub.dropped).min(self.nodes[&sub.node].exited) == NEVER {
                sub.removals.clear();
                sub.attached.extend(self.nodes.keys().map(|node| (line, *node)));
            }
        }
    }

    fn find_timeouts(&mut self) {
        let log = self.log;
        for (line, entry) in log.entries() {
            if let Entry::Step(Step::Call { node, call: Call::Leave { within_ms, .. } }) = *entry {
                let life = self.life(node);
                let end = life.left.min(life.exited);
                if line < end && log.time_ms(end) + TICK_MS_MAX >= log.time_ms(line) + within_ms {
                    keep_first(&mut life.aborted, line);
                }
            }
        }
    }
}
