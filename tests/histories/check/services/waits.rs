//! Each job and each request begins after a bounded number of others, however busy the other publishers are.

use std::collections::BTreeSet;

use super::recalls::RECALL_MS;
use super::record::{DELAY_MS, Message, Player, Record, Visit};
use super::{Verdict, failures, sends};
use crate::log::Line;
use crate::services::Team;
use crate::services::script::SHORT_LEN_MAX;

/// A job that has waited for a long time, on a healthy network.
struct Wait<'a> {
    record: &'a Record<'a>,
    team: Team,
    visit: Visit<'a>,
    /// The worker that has begun the job, and where the job was sent to it.
    worker: &'a Player<'a>,
    sent: Line,
}

pub fn check(record: &Record<'_>) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for worker in record.players.values() {
        let Some(team) = worker.role.part.team() else { continue };
        for visit @ (message, receipt) in record.visits(worker) {
            let Some(stay) = sends::stays(record, visit).last() else { continue };
            if record.ms(message.line, receipt.line) > DELAY_MS
                && !record.may_break(team, message.node, message.line, receipt.line)
            {
                let wait = Wait { record, team, visit, worker, sent: stay.lines.start };
                verdicts.extend([wait.in_turn(), wait.bounded(), wait.not_overtaken()]);
            }
        }
    }
    verdicts
}

impl Wait<'_> {
    /// A worker begins the jobs of all publishers in the order of their arrival.
    fn in_turn(&self) -> Verdict {
        let (message, receipt) = self.visit;
        let passed = self.queue_passed(self.worker, self.sent).filter(|it| *it < receipt.line);
        // Long texts take more time to arrive.
        demand!(
            passed.is_none() || self.own().any(|it| it.job.text.len() > SHORT_LEN_MAX),
            "first in, first out",
            "line {}: job {:?} was sent in line {}, and later jobs have passed it",
            receipt.line,
            message.job,
            self.sent
        );
        Ok(())
    }

    /// In a *round*, each worker gets through all that it has. For each send, a job waits less than a round for the
    /// worker's credit, and less than a round in the worker's queue. The count begins when the earlier jobs have gone.
    fn bounded(&self) -> Verdict {
        let Self { record, team, visit: (message, receipt), .. } = *self;
        if record.ms(message.line, receipt.line) < DELAY_MS * 2 * (1 + sends::MOVES_MAX as u64) {
            return Ok(());
        }

        let first = self.first_in_line();
        let ends = std::iter::successors(Some(first), |from| self.round(*from));
        let rounds = ends.count() - 1;
        let has_worker = record
            .team(Some(team))
            .any(|it| record.is_steady(it, message.node, first, receipt.line));
        // The log does not show where a job has waited before it could not be decoded.
        demand!(
            rounds <= 2 * sends::sends_max(record, team, self.visit, 1)
                || !has_worker
                || self.own().any(|it| it.job.flaw.stops_decoding()),
            "bounded wait",
            "line {}: since line {first}, each worker has got through its queue {rounds} times without job {:?}",
            receipt.line,
            message.job
        );
        Ok(())
    }

    /// A job without a key leaves a worker that hangs while the others begin more jobs than all of them can hold.
    fn not_overtaken(&self) -> Verdict {
        let Self { record, team, visit: (message, receipt), worker, .. } = *self;
        let begun = record.visits(worker).map(|(_, it)| it.line);
        let from = begun.take_while(|line| *line < receipt.line).fold(self.sent, Line::max);
        // The publisher asks the other workers when the job has waited. It needs the same time to act on the answers.
        let to = record.facts.log.before(receipt.line, 2 * RECALL_MS);
        if message.key.is_some() || record.ms(from, to) <= RECALL_MS {
            return Ok(());
        }

        let workers =
            || record.team(Some(team)).filter(|it| record.is_around(it, from, receipt.line));
        let could_help = |it: &&Player<'_>| {
            record.is_steady(it, message.node, from, receipt.line)
                && !record.may_hang(it, message.node, from, receipt.line)
                && failures::never_refuses(record, it, message.node)
                && message.receipts.iter().all(|receipt| receipt.sub != it.sub)
        };
        let others = workers().filter(could_help).flat_map(|it| record.visits(it));
        let count =
            others.filter(|(_, it)| record.ms(from, it.line) >= RECALL_MS && it.line < to).count();
        demand!(
            count <= workers().map(|it| it.role.prefetch).sum()
                || sends::may_be_pinned(
                    record,
                    team,
                    self.visit,
                    from..receipt.line,
                    2 * RECALL_MS
                ),
            "leaves a hung worker",
            "line {to}: job {:?} waits at sub {}, and the others have begun {count} jobs since line {from}",
            message.job,
            worker.sub
        );
        Ok(())
    }

    /// Returns the jobs of the same publisher that may have waited together with this one.
    fn own(&self) -> impl Iterator<Item = &Message<'_>> {
        let (message, receipt) = self.visit;
        let window = self.record.facts.window(message.line, receipt.line);
        let all = self.record.messages(self.team);
        all.filter(move |it| it.node == message.node && window.contains(&it.line))
    }

    /// Returns the line from which the job has waited for no other job of its own publisher.
    fn first_in_line(&self) -> Line {
        let Self { record, team, visit: (message, receipt), .. } = *self;
        // Another pool or subscriber can keep a job out of its pool, by backpressure.
        let is_alone = record.players.values().all(|it| it.role.part.team() == Some(team));
        let stays = sends::stays(record, self.visit);
        let first_send = stays.iter().rfind(|it| it.recalls == 0).map(|it| it.lines.start);
        let due = first_send.filter(|_| !is_alone || receipt.repeats > 0).unwrap_or(message.line);

        let mut lines = Vec::new();
        for other in self.own() {
            let is_earlier = other.line < message.line;
            let ahead = record.receipts(other, team).filter(|it| is_earlier || it.repeats > 0);
            lines.extend(ahead.flat_map(|it| [it.line, it.ended()]));
            if is_earlier {
                lines.extend(other.reports.iter().map(|it| it.line));
                lines.extend(other.ends.iter().map(|(line, _)| *line));
            }
        }
        lines.into_iter().filter(|line| *line < receipt.line).fold(due, Line::max)
    }

    /// Returns the end of the round that begins at a line, if the job still waits then.
    fn round(&self, from: Line) -> Option<Line> {
        let Self { record, team, visit: (message, receipt), .. } = *self;
        let mut end = from;
        for worker in record.team(Some(team)).filter(|it| it.began < receipt.line) {
            // The jobs of the same publisher that the worker runs use up its credit.
            let own = record
                .visits(worker)
                .filter(|(job, it)| job.node == message.node && it.line <= from);
            let start = own.map(|(_, it)| it.ended()).fold(from.max(worker.began), Line::max);
            let through = [self.queue_passed(worker, start), self.found_nothing(worker, start)];
            end = end.max(through.into_iter().flatten().fold(record.gone(worker), Line::min));
        }
        (from < end && end < receipt.line).then_some(end)
    }

    /// Returns where a worker has begun more jobs than can be ahead of one that is sent at a line: the prefetch of each
    /// publisher.
    fn queue_passed(&self, worker: &Player<'_>, sent: Line) -> Option<Line> {
        let record = self.record;
        let later = record.visits(worker).filter(|(_, it)| sent < it.line);
        let arrived = later.filter(|(_, it)| record.ms(sent, it.line) >= DELAY_MS);
        let mut publishers = BTreeSet::new();
        (1..).zip(arrived).find_map(|(count, (message, receipt))| {
            publishers.insert(message.node);
            (count > publishers.len() * worker.role.prefetch).then_some(receipt.line)
        })
    }

    /// Returns where a worker has been free for so long after a line that it has looked for a job in vain.
    fn found_nothing(&self, worker: &Player<'_>, from: Line) -> Option<Line> {
        let Self { record, visit: (_, receipt), .. } = *self;
        let ms = RECALL_MS + worker.role.style.poll_ms();
        let mut free = from;
        for busy in record.full_spans(worker).into_iter().filter(|it| from < it.end) {
            if free >= receipt.line || record.ms(free, busy.start) >= ms {
                break;
            }
            free = busy.end;
        }
        (free..receipt.line).find(|line| record.ms(free, *line) >= ms)
    }
}
