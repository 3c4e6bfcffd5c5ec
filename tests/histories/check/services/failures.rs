//! A job that a worker gives back, sets aside, or runs beyond its time limit: when and where it is repeated.

use mainspring::node::Undeliverable;

use super::record::{DELAY_MS, Message, Player, Receipt, Record, Report, Visit};
use super::{Verdict, pools};
use crate::log::{Entry, Line};
use crate::services::{Note, Refusal, Team};
use crate::step::{Run, Step};

/// A worker that refuses each job gets one in this time, beside a better worker.
const THROTTLE_MS: u64 = 100;
/// For so long, a last try waits for a worker that finishes nothing.
const QUIET_MS: u64 = 5000;
/// No node is declared dead in a pause of this length.
const SHORT_PAUSE_MS: u64 = 2500;

pub fn check(record: &Record<'_>) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for pool in record.pools() {
        for worker in record.team(Some(pool)) {
            for visit in record.visits(worker) {
                verdicts.extend([time_limit, pause, next_worker].map(|it| it(record, pool, visit)));
            }
            for &node in record.policies.keys() {
                verdicts.extend([one_repeat(record, worker, node), throttle(record, worker, node)]);
            }
        }
    }
    for (line, note) in record.notes {
        if let Note::GiveBack { sub, job, repeats, is_accepted } = *note {
            let message = record.message(job);
            let receipt = message.receipts.iter().find(|it| it.sub == sub && it.repeats == repeats);
            verdicts.extend(receipt.map(|it| give_back(record, (message, it), is_accepted, *line)));
        }
    }
    verdicts
}

/// Returns the time after which a job that still runs is surely repeated: `job_timeout` says how late that can be.
pub fn overdue_ms(record: &Record<'_>, pool: Team, at: Run) -> Option<u64> {
    record.job_timeout_ms(pool, at).map(|limit| limit + limit / 100 + 400 + DELAY_MS)
}

/// Returns the least time until a worker gets a job again at which it has failed.
pub fn retry_ms(repeats: u32) -> u64 {
    100 << repeats.min(5)
}

/// Whether a worker has run a job for longer than that, over a healthy link.
pub fn is_overdue(record: &Record<'_>, pool: Team, (message, receipt): Visit<'_>) -> bool {
    let worker = &record.players[&receipt.sub];
    let end = receipt.ended().min(record.gone(worker));
    overdue_ms(record, pool, message.node).is_some_and(|ms| record.ms(receipt.line, end) > ms)
        && !record.facts.may_break([message.node, worker.node], message.line, end)
}

/// Whether a pool had a worker all the time between two lines that did not hang, and had not tried a job.
pub fn has_untried(
    record: &Record<'_>,
    pool: Team,
    message: &Message<'_>,
    from: Line,
    to: Line,
) -> bool {
    let Message { node, job, .. } = *message;
    record.team(Some(pool)).any(|worker| {
        !message.receipts.iter().any(|it| it.sub == worker.sub && it.line < to)
            && (worker.node == node || !job.flaw.stops_decoding())
            && record.is_steady(worker, node, from, to)
            && !record.may_hang(worker, node, from, to)
    })
}

/// Whether a worker of a pool has failed as a report says, and the job had no further chance.
pub fn is_final(
    record: &Record<'_>,
    pool: Team,
    message: &Message<'_>,
    report: &Report<'_>,
) -> bool {
    let Message { line, node, job, key, .. } = *message;
    let Report { line: end, to, reason } = *report;
    let redeliver = record.policies[&node].redeliver;
    let mut receipts =
        record.receipts(message, pool).filter(|it| record.players[&it.sub].node == to);
    let has_worker = record.team(Some(pool)).any(|it| it.node == to);
    let has_refused = |it: &Receipt<'_>, refusal| it.refusal() == Some(refusal) && it.ended() < end;
    let cannot_move = |from| {
        key.is_some()
            || record.facts.nodes[&node].aborted < end
            || !has_untried(record, pool, message, from, end)
    };
    let may_be_spent = || {
        let losses = pools::losses(record, pool, node, line, end);
        losses.saturating_add(record.failures(pool, message, end)) > redeliver as usize
    };

    match reason {
        Undeliverable::GivenBack => {
            // The drop of a shared worker drops its handles first.
            let is_abandoned = |it: &Receipt<'_>| {
                let worker = &record.players[&it.sub];
                worker.role.is_shared_worker() && worker.dropped < end.min(it.ended())
            };
            receipts.any(|it| {
                (has_refused(it, Refusal::GivenBack) || is_abandoned(it)) && it.repeats == redeliver
            })
        }
        Undeliverable::SetAside => receipts.any(|it| {
            has_refused(it, Refusal::SetAside)
                && (it.repeats == redeliver || cannot_move(it.ended()))
        }),
        Undeliverable::TimedOut => {
            // At a worker that cannot be reached, the time limit counts for each job.
            let is_unreachable = has_worker
                && record.job_timeout_ms(pool, node).is_some()
                && record.facts.may_break([node, to], line, end);
            is_unreachable && may_be_spent()
                || receipts
                    .any(|it| it.repeats == redeliver && record.may_be_overdue((message, it), end))
        }
        Undeliverable::NotDecodable(_) => {
            job.flaw.stops_decoding() && has_worker && (cannot_move(line) || may_be_spent())
        }
        _ => false,
    }
}

/// An overdue job is repeated, or is reported in time. `recalls` checks that a free worker gets the repeat in time.
fn time_limit(record: &Record<'_>, pool: Team, visit @ (message, receipt): Visit<'_>) -> Verdict {
    if !is_overdue(record, pool, visit) {
        return Ok(());
    }
    let has_repeats = receipt.repeats < record.policies[&message.node].redeliver;
    let is_in_time = |it: &Report<'_>| {
        *it.reason == Undeliverable::TimedOut
            && Some(record.ms(receipt.line, it.line)) <= overdue_ms(record, pool, message.node)
    };
    demand!(
        record.receipts(message, pool).any(|it| it.repeats > receipt.repeats)
            || message.reports.iter().any(|it| has_repeats || is_in_time(it)),
        "time limit",
        "line {}: job {:?} begins, and outlasts its limit without a repeat or a report",
        receipt.line,
        message.job
    );
    Ok(())
}

/// Whether a worker has finished a job in time while the publisher was paused, and nothing else has disturbed the two.
pub fn ends_in_pause(record: &Record<'_>, visit @ (message, receipt): Visit<'_>, to: Line) -> bool {
    let facts = &record.facts;
    let window = facts.window(message.line, to);
    let mut faults = facts.faults.iter().filter(|line| window.contains(line));
    let (Some(&paused), None) = (faults.next(), faults.next()) else { return false };
    let Some((_, &Entry::Step(Step::Fault { fault, ms }))) = facts.log.entries().nth(paused) else {
        unreachable!("each fault is a step")
    };

    let worker = &record.players[&receipt.sub];
    let stays_connected = |node: &Run| {
        let life = &facts.nodes[node];
        ms <= SHORT_PAUSE_MS && 2 * ms <= life.idle_timeout_ms && to < life.aborted
    };
    fault.stops(message.node)
        && worker.node != message.node
        && [message.node, worker.node].iter().all(stays_connected)
        && (paused..to).contains(&receipt.finished)
        && record.ms(paused, receipt.finished) + DELAY_MS < ms
        && !record.may_be_overdue(visit, to)
}

/// The acknowledgement of such a job waits in the publisher's socket. So the job is neither repeated nor timed out.
fn pause(record: &Record<'_>, pool: Team, visit @ (message, receipt): Visit<'_>) -> Verdict {
    let repeats = record.receipts(message, pool).filter(|it| it.repeats > receipt.repeats);
    // A report does not name its pool.
    let is_own = |report: &&Report<'_>| {
        let mut others = record.pools().into_iter().filter(|it| *it != pool);
        *report.reason == Undeliverable::TimedOut
            && others.all(|it| !record.may_have_got(it, message, report.line))
    };
    let reports = message.reports.iter().filter(is_own);
    for line in repeats.map(|it| it.line).chain(reports.map(|it| it.line)) {
        demand!(
            !ends_in_pause(record, visit, line),
            "a pause is no timeout",
            "line {line}: job {:?} was finished in time, in line {}",
            message.job,
            receipt.finished
        );
    }
    Ok(())
}

/// Whether a job's worker has finished another job since it first got this one, while no untried worker has finished a
/// job of the publisher for five seconds.
fn has_outlasted(record: &Record<'_>, pool: Team, (message, receipt): Visit<'_>) -> bool {
    let finishes = |worker: &Player<'_>| -> Vec<Line> {
        let own = record.visits(worker).filter(|(it, _)| it.node == message.node);
        let finished = own.filter(|(_, it)| it.refused.is_none()).map(|(_, it)| it.finished);
        finished.filter(|line| *line < receipt.line).collect()
    };
    let is_recent =
        |line: &Line| (DELAY_MS..QUIET_MS - DELAY_MS).contains(&record.ms(*line, receipt.line));
    record.team(Some(pool)).all(|worker| {
        match message.receipts.iter().find(|it| it.sub == worker.sub && it.line < receipt.line) {
            Some(first) => {
                worker.sub != receipt.sub || finishes(worker).iter().any(|it| first.line < *it)
            }
            None => {
                !record.is_steady(worker, message.node, message.line, receipt.line)
                    || record.ms(worker.began, receipt.line) >= QUIET_MS - DELAY_MS
                        && !finishes(worker).iter().any(is_recent)
            }
        }
    })
}

/// Beside a worker that has not tried it, a repeat without a key returns only after a delay, and for its last try only
/// if that worker is quiet. A job with a key ends when it is set aside.
fn next_worker(record: &Record<'_>, pool: Team, (message, receipt): Visit<'_>) -> Verdict {
    let Message { node, job, key, .. } = *message;
    let Receipt { line, sub, .. } = *receipt;
    let earlier = || record.receipts(message, pool).filter(|it| it.line < line);
    let Some(last) = earlier().last() else { return Ok(()) };
    if record.may_break(pool, node, message.line, line) {
        return Ok(());
    }

    if let (None, Some(own)) = (key, earlier().filter(|it| it.sub == sub).last()) {
        let has_rival = has_untried(record, pool, message, last.line, line);
        demand!(
            !has_rival
                || receipt.repeats < record.policies[&node].redeliver
                || has_outlasted(record, pool, (message, receipt)),
            "repeated elsewhere",
            "line {line}: the last try of job {job:?} returns to sub {sub}, and another worker has not tried it"
        );
        let may_return = match own.refusal() {
            Some(Refusal::GivenBack) => {
                !has_rival || record.ms(own.line, line) >= retry_ms(own.repeats)
            }
            refusal => refusal.is_none(),
        };
        demand!(
            may_return || record.may_be_overdue((message, own), line),
            "repeated later",
            "line {line}: job {job:?} returns to sub {sub}, which has refused it in line {}",
            own.ended()
        );
    }
    demand!(
        key.is_none()
            || last.refusal() != Some(Refusal::SetAside)
            || record.may_be_overdue((message, last), line),
        "set aside with a key",
        "line {line}: job {job:?} comes again"
    );
    Ok(())
}

/// A worker holds one repeated job of a node at a time. An overdue job is no longer its own.
fn one_repeat(record: &Record<'_>, worker: &Player<'_>, node: Run) -> Verdict {
    let mut latest = None;
    for (message, receipt) in
        record.visits(worker).filter(|(job, it)| job.node == node && it.repeats > 0)
    {
        let Some((first, before)) = latest.replace((message, receipt)) else { continue };
        demand!(
            before.ended() < receipt.line
                || record.may_be_overdue((first, before), receipt.line)
                || record.facts.may_break([node, worker.node], first.line, receipt.line),
            "one repeat at a time",
            "line {}: sub {} still has the repeated job {:?}",
            receipt.line,
            worker.sub,
            first.job
        );
    }
    Ok(())
}

/// Whether a worker accepts each job of a node.
pub fn never_refuses(record: &Record<'_>, worker: &Player<'_>, node: Run) -> bool {
    let is_undecodable = |it: &Message<'_>| it.node == node && it.job.flaw.stops_decoding();
    worker.role.refused_percent == 0
        && (worker.node == node || !record.published.values().any(is_undecodable))
}

/// Returns each series of jobs without a key that a worker has refused in a row, beside a worker that refuses none.
pub fn throttled(record: &Record<'_>, worker: &Player<'_>, node: Run) -> Vec<Vec<Line>> {
    if worker.role.refused_percent < 100 {
        return Vec::new();
    }
    let better: Vec<_> =
        record.team(worker.role.part.team()).filter(|it| never_refuses(record, it, node)).collect();
    let is_throttled = |from: &Line, to: &Line| {
        record.is_steady(worker, node, *from, *to)
            && !record.may_hang(worker, node, *from, *to)
            && better.iter().any(|it| record.is_steady(it, node, *from, *to))
    };
    let visits = record.visits(worker).filter(|(it, _)| it.node == node && it.key.is_none());
    let lines: Vec<_> = visits.map(|(_, receipt)| receipt.line).collect();
    lines.chunk_by(is_throttled).map(<[Line]>::to_vec).collect()
}

fn throttle(record: &Record<'_>, worker: &Player<'_>, node: Run) -> Verdict {
    for lines in throttled(record, worker, node) {
        for (index, &from) in lines.iter().enumerate() {
            for (count, &to) in (1..).zip(&lines[index..]) {
                // The first refusal frees a place. A series can begin at the end of a period.
                let periods = (record.ms(from, to) + DELAY_MS).div_ceil(THROTTLE_MS);
                demand!(
                    count <= worker.role.prefetch as u64 + 1 + periods,
                    "refusals draw no jobs",
                    "line {to}: sub {} has got {count} jobs since line {from}",
                    worker.sub
                );
            }
        }
    }
    Ok(())
}

/// `give_back` is false for a finished job, and true for a job that the publisher still waits for.
fn give_back(
    record: &Record<'_>,
    visit @ (message, receipt): Visit<'_>,
    is_accepted: bool,
    line: Line,
) -> Verdict {
    let may_be_void = record.may_be_overdue(visit, line)
        || record.may_lose(&record.players[&receipt.sub], message.node, message.line, line);
    demand!(
        if receipt.ended() < line { !is_accepted } else { is_accepted || may_be_void },
        "give_back",
        "line {line}: the result for job {:?} is {is_accepted}",
        message.job
    );
    Ok(())
}
