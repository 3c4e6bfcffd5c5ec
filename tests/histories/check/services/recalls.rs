//! No job waits beside a free worker that could run it, or at a draining worker beside an active one.
//!
//! Both hold for requests and servers, too. The checks look at when and where each job begins.

use super::record::{DELAY_MS, Message, Player, Receipt, Record, Visit};
use super::teams::{self, Choice, Choices, name};
use super::{Verdict, failures, sends};
use crate::log::Line;
use crate::services::{Key, Refusal, Team};
use crate::step::Run;

/// A job waits for up to 200 ms at a busy worker, and then its recall travels.
pub const RECALL_MS: u64 = 200 + DELAY_MS;

/// A time in which a worker has asked for a job, and has neither got nor finished one.
struct Idle<'a> {
    record: &'a Record<'a>,
    choices: &'a Choices,
    team: Team,
    worker: &'a Player<'a>,
    held: &'a [Visit<'a>],
    from: Line,
    to: Line,
}

pub fn check(record: &Record<'_>) -> Vec<Verdict> {
    let choices = teams::choices(record);
    let mut verdicts = Vec::new();
    for worker in record.players.values() {
        let Some(team) = worker.role.part.team() else { continue };
        verdicts.push(never_idle(record, &choices, team, worker));
        verdicts.extend(record.visits(worker).map(|visit| not_draining(record, team, visit)));
    }
    verdicts
}

/// Where a worker has begun to drain for a node. A node that leaves keeps its own workers until its jobs are finished.
pub fn draining(record: &Record<'_>, worker: &Player<'_>, at: Run) -> Line {
    if worker.node == at {
        return worker.drained;
    }
    worker.drained.min(record.facts.nodes[&worker.node].ending)
}

fn not_draining(record: &Record<'_>, team: Team, (message, receipt): Visit<'_>) -> Verdict {
    let Message { node, job, .. } = *message;
    let Receipt { line, sub, .. } = *receipt;
    let from = record.facts.log.before(line, RECALL_MS);
    let is_active = |it: &Player<'_>| {
        record.is_steady(it, node, from, line) && !record.may_hang(it, node, from, line)
    };
    demand!(
        from < draining(record, &record.players[&sub], node)
            || record.may_break(team, node, message.line.min(from), line)
            || !record.team(Some(team)).any(is_active),
        "a drain recalls",
        "line {line}: sub {sub} drains beside an active worker, and begins job {job:?}"
    );
    Ok(())
}

fn never_idle(record: &Record<'_>, choices: &Choices, team: Team, worker: &Player<'_>) -> Verdict {
    let visits: Vec<_> = record.visits(worker).collect();
    let end = record.ending(worker).min(record.gone(worker));
    let mut changes = vec![worker.began, end];
    changes.extend(worker.sights.iter().map(|it| it.line));
    changes.extend(visits.iter().map(|(_, it)| it.ended()));
    changes.retain(|line| *line <= end);
    changes.sort_unstable();

    let late: Vec<_> = record
        .team(Some(team))
        .flat_map(|it| record.visits(it))
        .filter(|(message, receipt)| record.ms(message.line, receipt.line) >= RECALL_MS)
        .collect();
    for span in changes.windows(2).filter(|it| record.ms(it[0], it[1]) >= RECALL_MS) {
        let (from, to) = (span[0], span[1]);
        let is_held = |(_, it): &Visit<'_>| it.line <= from && from < it.ended();
        let held: Vec<_> = visits.iter().copied().filter(is_held).collect();
        if held.len() < worker.role.style.held_max() {
            let idle = Idle { record, choices, team, worker, held: &held, from, to };
            let mut waiting = late.iter().filter(|(job, it)| job.line < to && from < it.line);
            waiting.try_for_each(|visit| idle.check(*visit))?;
        }
    }
    Ok(())
}

impl Idle<'_> {
    fn check(&self, visit @ (message, receipt): Visit<'_>) -> Verdict {
        // Only the last part of the time counts in which both the worker and the job have waited.
        let to = self.to.min(receipt.line);
        let last_part = |ms| {
            let part = Self { from: self.record.facts.log.before(to, ms), to, ..*self };
            (self.from <= part.from && part.has_waited(visit, ms) && part.could_run(visit))
                .then_some(part)
        };

        // A moved job can go to another worker that was idle, too. A worker that polls is free only at its next look.
        let stops = 1 + self.rivals().count().min(sends::MOVES_MAX) as u64;
        let allowed_ms = stops * RECALL_MS + 2 * self.worker.role.style.poll_ms();
        let is_selected = last_part(allowed_ms).is_some_and(|it| match message.key {
            Some(key) => it.has_key(message, key),
            None => {
                !it.is_avoided(visit)
                    && !sends::misses_its_job(self.record, self.worker, message, it.from..to)
                    && !sends::may_be_pinned(self.record, self.team, visit, it.from..to, allowed_ms)
            }
        });
        let overdue_ms =
            message.key.and_then(|_| failures::overdue_ms(self.record, self.team, message.node));
        let inherits_key = overdue_ms
            .and_then(|ms| last_part(ms + allowed_ms))
            .is_some_and(|it| it.is_only_rival_stuck(message));
        demand!(
            !is_selected && !inherits_key,
            "no idle worker",
            "line {to}: sub {} is free since line {}, and job {:?} waits until line {}",
            self.worker.sub,
            self.from,
            message.job,
            receipt.line
        );
        Ok(())
    }

    fn rivals(&self) -> impl Iterator<Item = &Player<'_>> {
        let others = self.record.team(Some(self.team)).filter(|it| it.sub != self.worker.sub);
        others.filter(|it| it.began < self.to && self.from < self.record.gone(it))
    }

    /// Whether a job was due all the time: it was new, or its last worker had failed or gone.
    fn has_waited(&self, (message, receipt): Visit<'_>, ms: u64) -> bool {
        let Self { record, team, from, to, .. } = *self;
        let overdue_ms = failures::overdue_ms(record, team, message.node);
        let is_over = |it: &Receipt<'_>| {
            it.ended().min(record.gone(&record.players[&it.sub])) <= from
                || overdue_ms.is_some_and(|overdue_ms| record.ms(it.line, to) >= overdue_ms + ms)
        };
        message.line <= from
            && record.receipts(message, team).filter(|it| it.line < receipt.line).all(is_over)
    }

    fn could_run(&self, visit @ (message, _): Visit<'_>) -> bool {
        self.is_linked(message) && self.has_credit(visit) && !self.may_be_blocked(message)
    }

    /// Whether the publisher knows the worker, and can recall the job from each other one.
    fn is_linked(&self, message: &Message<'_>) -> bool {
        let Self { record, team, worker, from, to, .. } = *self;
        let settled = *record.facts.window(from, to).start();
        let have_met =
            [message.node, worker.node].iter().all(|it| record.facts.nodes[it].started < settled);
        (have_met || record.is_steady(worker, message.node, from, to - 1))
            && !record.may_break(team, message.node, message.line, to)
    }

    /// Whether the jobs of the same node that the worker runs leave it a claim to this one.
    fn has_credit(&self, (message, receipt): Visit<'_>) -> bool {
        let Self { record, worker, from, to, .. } = *self;
        let held = || self.held.iter().filter(|(it, _)| it.node == message.node);
        if held().count() == 0 {
            return true;
        }

        // A job with a key can wait behind a repeat of its key.
        let is_new = receipt.repeats == 0 && message.key.is_none();
        // A refusing worker is throttled, and a hung one gets no job of a rival.
        let has_claim = self.rivals().count() == 0
            || failures::never_refuses(record, worker, message.node)
                && !record.may_hang(worker, message.node, from, to);
        has_claim
            && (held().count() < worker.role.prefetch || worker.role.is_shared_worker())
            && (is_new || held().all(|(_, it)| it.repeats == 0))
    }

    /// Whether the worker may have failed at a job, so that the job waits for a worker that has not.
    fn is_avoided(&self, (message, receipt): Visit<'_>) -> bool {
        let Self { record, worker, from, .. } = *self;
        let mut own = message.receipts.iter().filter(|it| it.sub == worker.sub && it.line <= from);
        let is_due = |it: &Receipt<'_>| {
            it.refusal() == Some(Refusal::GivenBack)
                && record.ms(it.ended(), from) >= 2 * failures::retry_ms(it.repeats)
        };
        let may_return = receipt.repeats < record.policies[&message.node].redeliver
            && own.clone().all(is_due)
            && !record.may_hang(worker, message.node, from, self.to);

        let has_tried = |worker: &Player<'_>| {
            message.receipts.iter().any(|it| it.sub == worker.sub && it.line <= self.from)
        };
        message.job.flaw.stops_decoding() && self.worker.node != message.node
            || own.any(|it| it.refusal() == Some(Refusal::SetAside))
            || has_tried(self.worker) && !self.rivals().all(has_tried) && !may_return
    }

    /// Whether a key is known to prefer the worker to each active rival, and no rival runs a job of that key in time.
    fn has_key(&self, message: &Message<'_>, key: Key) -> bool {
        let Self { record, choices, team, worker, from, to, .. } = *self;
        let overdue_ms = failures::overdue_ms(record, team, message.node);
        self.rivals().all(|rival| {
            let choice = Choice { team, key, winner: name(worker), loser: name(rival) };
            let is_running = |(job, it): &Visit<'_>| {
                job.node == message.node && it.line < to && from < it.ended()
            };
            let is_overdue =
                |it: &Receipt<'_>| overdue_ms.is_some_and(|ms| record.ms(it.line, from) > ms);
            let running = || record.visits(rival).filter(is_running);

            let hangs = running().any(|(_, it)| is_overdue(it) && to <= it.ended());
            (hangs
                || draining(record, rival, message.node) <= from
                || choices.contains_key(&choice))
                && running().all(|(job, it)| job.key != Some(key) || is_overdue(it))
        })
    }

    /// Whether the worker has one rival, which hangs all the time in a job of another node.
    fn is_only_rival_stuck(&self, message: &Message<'_>) -> bool {
        let is_stuck = |rival: &Player<'_>| {
            // A worker that has hung may take longer the next time, until it finishes a job of this node.
            let has_hung = |line| {
                let own = self.record.visits(rival).filter(|(job, _)| job.node == message.node);
                let finished = own.map(|(_, it)| it.finished).filter(|it| *it < line);
                let since = finished.fold(rival.began, Line::max);
                self.record.may_hang(rival, message.node, since, line)
            };
            let lasts = |(job, it): Visit<'_>| {
                job.node != message.node
                    && it.line <= self.from
                    && self.to <= it.ended()
                    && !has_hung(it.line)
            };
            rival.role.style.held_max() == 1
                && self.record.is_steady(rival, message.node, self.from, self.to - 1)
                && self.record.visits(rival).any(lasts)
        };
        self.rivals().count() == 1 && self.rivals().all(is_stuck)
    }

    /// Whether backpressure may have kept a job out of its pool. A full pool takes jobs again when it is half empty.
    fn may_be_blocked(&self, message: &Message<'_>) -> bool {
        let Self { record, team, from, .. } = *self;
        let earlier =
            || record.messages(team).filter(|it| it.node == message.node && it.line < message.line);
        let may_wait = |it: &&Message<'_>| {
            record.receipts(it, team).any(|it| from < it.line)
                || it.reports.iter().any(|it| from < it.line)
        };
        team != Team::Servers
            && earlier().filter(may_wait).count() > record.facts.nodes[&message.node].capacity / 2
    }
}
