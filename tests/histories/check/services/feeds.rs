//! What a plain subscriber sees of each publisher, from its starting place on; and that it does not block a feed.
//!
//! The messages of a publisher have the indices 0, 1, 2 and so on. The check follows the index that is due next. That
//! is a range, because the moment at which a subscription begins is unknown, and so is the size of some gaps.

use mainspring::node::{Gap, Slow, Undeliverable};

use super::Verdict;
use super::record::{DELAY_MS, Message, Player, Record, Seen};
use crate::check::start_up::{self, START_UP_MS};
use crate::log::{Entry, Line};
use crate::services::{Note, Part, Route, Start};
use crate::step::{Run, Step};

/// The longest wait of a send on a feed. The longer stalls and cuts of the histories last 2.5 s or more.
const BLOCKED_MS_MAX: u64 = 1000;

/// The messages of one publisher, as one subscriber follows them.
struct Walk<'a> {
    record: &'a Record<'a>,
    player: &'a Player<'a>,
    publisher: Run,
    messages: Vec<&'a Message<'a>>,
    /// The least and the greatest index that may be due next.
    least: usize,
    most: usize,
    /// The subscriber has asked for this index, and has seen nothing of it yet.
    wanted: Option<usize>,
}

pub fn check(record: &Record<'_>) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for player in record.team(None) {
        let publishers = record.policies.keys().filter(|node| !record.sends_to_one(**node));
        verdicts.extend(publishers.map(|node| Walk::new(record, player, *node).run()));
    }
    for (line, note) in record.notes {
        if let Note::Blocked { node, ms } = *note {
            verdicts.push(not_blocked(record, node, ms, *line));
        }
    }
    verdicts
}

fn not_blocked(record: &Record<'_>, node: Run, ms: u64, line: Line) -> Verdict {
    let window = record.facts.window(line, line);
    let is_paused = record.facts.log.entries().any(|(line, entry)| {
        let is_pause = matches!(entry, Entry::Step(Step::Fault { fault, .. }) if fault.stops(node));
        is_pause && window.contains(&line)
    });
    // The publisher of a new node waits for a silent member.
    let age_ms = record.ms(record.facts.nodes[&node].started, line);
    let is_starting = record.policies[&node].route == Route::Publisher
        && age_ms <= START_UP_MS + DELAY_MS
        && start_up::is_disturbed(&record.facts, node, line);
    demand!(
        ms <= BLOCKED_MS_MAX
            || is_starting
            || record.policies[&node].slow == Slow::Wait
            || is_paused,
        "a feed is not blocked",
        "line {line}: a send of node {node} has waited for {ms} ms"
    );
    Ok(())
}

impl<'a> Walk<'a> {
    fn new(record: &'a Record<'a>, player: &'a Player<'a>, publisher: Run) -> Self {
        let messages: Vec<_> =
            record.published.values().filter(|it| it.node == publisher).collect();
        let is_sure = |it: &&Message<'_>| record.is_steady(player, publisher, it.line, it.line);
        let earliest = messages.partition_point(|it| it.line < player.began);
        let latest = messages.iter().position(is_sure).unwrap_or(messages.len());

        let retain = record.policies[&publisher].retain;
        let name = |node: Run| record.facts.nodes[&node].name;
        let is_earlier_run = |node: Run| node < publisher && name(node) == name(publisher);
        let (least, most, wanted) = match player.role.part {
            Part::Subscriber(Start::After(start)) if start.node == publisher => {
                let next = messages.partition_point(|it| it.job.id <= start.job);
                (next, next, Some(next))
            }
            // All messages of a later run come after the starting number.
            Part::Subscriber(Start::After(start)) if is_earlier_run(start.node) => (0, 0, Some(0)),
            Part::Subscriber(Start::Retained) => {
                (earliest.saturating_sub(retain), latest.saturating_sub(retain), None)
            }
            _ => (earliest, latest, None),
        };
        Self { record, player, publisher, messages, least, most, wanted }
    }

    /// How many messages the publisher had sent at a line.
    fn sent_at(&self, line: Line) -> usize {
        self.messages.partition_point(|it| it.line < line)
    }

    fn run(mut self) -> Verdict {
        let Self { record, player, publisher, .. } = self;
        let mut rests = record.facts.settled.iter().copied().peekable();
        for sight in player.sights.iter().filter(|it| it.from == publisher) {
            while let Some(rest) = rests.next_if(|rest| *rest < sight.line) {
                self.rest(rest)?;
            }
            match sight.what {
                Seen::Job(job) => {
                    self.message(sight.line, self.messages.partition_point(|it| it.job.id < job))?;
                }
                Seen::Gap(gap) => self.gap(sight.line, gap)?,
            }
        }
        rests.try_for_each(|rest| self.rest(rest))
    }

    fn message(&mut self, line: Line, index: usize) -> Verdict {
        let job = self.messages[index].job;
        demand!(
            index >= self.least,
            "no duplicate",
            "line {line}: job {job:?} is before the starting place, out of order, or counted in a gap"
        );
        demand!(
            index <= self.most,
            "gaps are told",
            "line {line}: {} or more messages before job {job:?} are missing",
            index - self.most
        );
        (self.least, self.most, self.wanted) = (index + 1, index + 1, None);
        Ok(())
    }

    fn gap(&mut self, line: Line, gap: &Gap) -> Verdict {
        let policy = self.record.policies[&self.publisher];
        let sent = self.sent_at(line);
        if gap.reason == Undeliverable::TooOld {
            let oldest = sent.saturating_sub(policy.retain);
            demand!(
                self.wanted.take().is_some_and(|wanted| wanted < oldest),
                "too old",
                "line {line}: the starting place is retained, or there is none"
            );
            // The oldest retained message follows.
            self.least += 1;
            self.most = oldest;
            return Ok(());
        }

        let Some(count) = gap.count.map(|count| count as usize) else {
            // A new link begins at an unknown moment, and surely before the cluster settles.
            self.most = self.most.max(self.sent_at(self.record.facts.settled_after(line)));
            return Ok(());
        };
        let nodes = [self.publisher, self.player.node];
        let mut candidates = self.messages.iter().take(self.most + count).skip(self.least);
        let has_cause = match &gap.reason {
            Undeliverable::Skipped => policy.slow == Slow::Skip,
            // The account checks these.
            Undeliverable::Ended(_) => true,
            reason => candidates.any(|it| self.record.deserves(it.job, nodes, reason)),
        };
        demand!(
            has_cause && count > 0 && self.least + count <= sent,
            "no false gap",
            "line {line}: nothing explains {gap:?}"
        );
        self.least += count;
        self.most += count;
        Ok(())
    }

    /// In a settled cluster, a subscriber has each message or its gap: all so far, or all before an end in order.
    fn rest(&self, line: Line) -> Verdict {
        let Self { record, player, publisher, .. } = *self;
        let ending = record.ending(player);
        let life = &record.facts.nodes[&publisher];
        let stopped = record.aborted(player).min(record.facts.nodes[&player.node].exited);
        let due = if line < player.began || stopped < line.min(player.closed) {
            0
        } else if line < ending && line < life.ending {
            self.sent_at(line)
        } else {
            let is_sure = |it: &&Message<'_>| {
                it.line < line && record.is_steady(player, publisher, it.line, it.line)
            };
            self.messages.iter().rposition(is_sure).map_or(0, |index| index + 1)
        };
        demand!(
            due <= self.most,
            "gaps are told",
            "line {line}: sub {} lacks the last {} messages of node {publisher}",
            player.sub,
            due - self.most
        );
        Ok(())
    }
}
