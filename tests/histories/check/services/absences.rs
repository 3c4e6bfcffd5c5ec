//! A pool without a worker reports each job that it misses, until its node forgets it.
//!
//! No history lasts an hour or frees its topic, so only `forget_pool` ends that.

use mainspring::node::{Event, Undeliverable};

use super::Verdict;
use super::record::{Message, Player, Record, Report};
use crate::log::{Entry, Line};
use crate::services::{Note, Team};
use crate::step::Run;
use crate::world::TICK_MS_MAX;

pub fn check(record: &Record<'_>) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for message in record.published.values() {
        for pool in record.pools() {
            verdicts.push(missed_once(record, pool, message));
        }
    }
    for (line, note) in record.notes {
        if let Note::Forgot { node, pool, is_forgotten } = *note {
            verdicts.push(forget(record, Team::Pool(pool), node, is_forgotten, *line));
        }
    }
    for &node in record.policies.keys() {
        verdicts.extend(record.pools().into_iter().map(|pool| events(record, pool, node)));
    }
    verdicts
}

/// Returns the pool that has missed a job, as a report says.
pub fn missed_by(report: &Report<'_>) -> Option<Team> {
    let Undeliverable::NoWorker { pool } = report.reason else { return None };
    pool.parse().ok().map(Team::Pool)
}

fn forgettings<'a>(record: &'a Record<'_>, pool: Team, at: Run) -> &'a [Line] {
    record.forgotten.get(&(at, pool)).map_or(&[], Vec::as_slice)
}

/// Returns the line since which a node has not forgotten a pool.
pub fn remembered_since(record: &Record<'_>, pool: Team, at: Run, line: Line) -> Line {
    let last = forgettings(record, pool, at).iter().rfind(|it| **it < line);
    last.copied().unwrap_or_else(|| record.facts.nodes[&at].started)
}

/// Whether a node surely knows a pool at a line: it has had an active worker, and was not forgotten since.
pub fn is_known(record: &Record<'_>, pool: Team, at: Run, line: Line) -> bool {
    let since = remembered_since(record, pool, at, line);
    let earlier = || record.published.values().filter(|it| it.node == at && since < it.line);
    let was_active = |message: &Message<'_>| {
        record.receipts(message, pool).any(|it| it.line < line)
            || record
                .team(Some(pool))
                .any(|it| record.is_steady(it, at, message.line, message.line))
    };
    line < record.facts.nodes[&at].ending && earlier().filter(|it| it.line < line).any(was_active)
}

/// Whether a node may know a pool at some time between two lines.
fn may_be_known(record: &Record<'_>, pool: Team, at: Run, from: Line, to: Line) -> bool {
    let since = remembered_since(record, pool, at, from);
    record.team(Some(pool)).any(|it| record.is_around(it, since, to))
}

/// Whether a pool may have been known, without a worker and beyond its linger, when a job was sent.
pub fn may_miss(record: &Record<'_>, pool: Team, message: &Message<'_>, reported: Line) -> bool {
    let Message { line, node, .. } = *message;
    let stays = |worker: &Player<'_>| {
        let ending = record.ending(worker).min(line);
        // An entry has the time at which its tick has begun.
        let lingers = record.ms(ending, line) + TICK_MS_MAX < record.policies[&node].linger_ms;
        record.is_steady(worker, node, ending - 1, ending - 1)
            && remembered_since(record, pool, node, line) < ending
            && !record.facts.may_break([node, worker.node], ending, line)
            && (lingers || ending == line)
    };
    may_be_known(record, pool, node, line, reported)
        && !record.sends_to_one(node)
        && !record.team(Some(pool)).any(stays)
}

/// A job that a pool has missed is reported once, and reaches none of its workers.
fn missed_once(record: &Record<'_>, pool: Team, message: &Message<'_>) -> Verdict {
    let reports = message.reports.iter().filter(|it| missed_by(it) == Some(pool)).count();
    demand!(
        reports <= usize::from(record.receipts(message, pool).next().is_none()),
        "missed once",
        "job {:?} of line {} has {reports} reports of {pool:?}",
        message.job,
        message.line
    );
    Ok(())
}

/// `forget_pool` succeeds for a known pool without an active worker, and for no other one.
fn forget(record: &Record<'_>, pool: Team, at: Run, is_forgotten: bool, line: Line) -> Verdict {
    let workers = || record.team(Some(pool));
    let has_cause = match is_forgotten {
        true => {
            may_be_known(record, pool, at, line, line)
                && !workers().any(|it| record.is_steady(it, at, line, line))
        }
        false => {
            !is_known(record, pool, at, line)
                || workers().any(|it| record.is_around(it, line, line))
        }
    };
    demand!(has_cause, "forget_pool", "line {line}: the result for {pool:?} is {is_forgotten}");
    Ok(())
}

/// A node has one event for each time that it forgets a pool.
fn events(record: &Record<'_>, pool: Team, at: Run) -> Verdict {
    let is_event = |(_, entry): &(Line, &Entry)| match entry {
        Entry::Event { node, event: Event::PoolForgotten { pool: name, .. } } => {
            *node == at && name.parse().map(Team::Pool) == Ok(pool)
        }
        _ => false,
    };
    let events = record.facts.log.entries().filter(is_event).count();
    let calls = forgettings(record, pool, at);
    // A process that ends does not read its last events.
    let exited = record.facts.nodes[&at].exited;
    let read = calls.iter().filter(|it| record.facts.settled_after(**it) < exited).count();
    demand!(
        (read..=calls.len()).contains(&events),
        "forgotten with an event",
        "node {at} has {events} events of {pool:?}, for the calls in the lines {calls:?}"
    );
    Ok(())
}
