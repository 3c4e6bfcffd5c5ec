//! A pool repeats a job only for a lost or refusing worker, and keeps the order of a key through planned changes.

use std::collections::BTreeMap;

use super::Verdict;
use super::record::{Message, Receipt, Record};
use crate::check::facts::NEVER;
use crate::log::Line;
use crate::services::Team;
use crate::step::Run;

/// A job at a worker.
pub type Visit<'a> = (&'a Message<'a>, &'a Receipt<'a>);

pub fn check(record: &Record<'_>) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for pool in record.pools() {
        verdicts.extend(record.published.values().map(|message| repeats(record, pool, message)));
        verdicts.extend(successions(record, pool).into_iter().map(order));
    }
    verdicts
}

/// How often a pool may have lost a worker between two lines.
fn losses(record: &Record<'_>, pool: Team, at: Run, from: Line, to: Line) -> usize {
    match record.facts.has_fault(from, to) {
        true => usize::MAX,
        false => record.team(Some(pool)).filter(|it| record.may_lose(it, at, from, to)).count(),
    }
}

fn repeats(record: &Record<'_>, pool: Team, message: &Message<'_>) -> Verdict {
    let Message { node, job, .. } = *message;
    let receipts: Vec<_> = record.receipts(message, pool).collect();
    for (index, receipt) in receipts.iter().enumerate() {
        let Receipt { line, repeats, .. } = **receipt;
        demand!(
            repeats <= record.policies[&node].redeliver,
            "bounded repeats",
            "line {line}: job {job:?} has {repeats} repeats"
        );
        demand!(
            (repeats as usize).saturating_sub(record.refusals(pool, message))
                <= losses(record, pool, node, message.line, line),
            "no needless repeat",
            "line {line}: job {job:?} has {repeats} repeats"
        );

        for earlier in &receipts[..index] {
            // A worker that is cut off may read its copy after the repeat has come to another one.
            let may_break = |it: &Receipt<'_>| {
                record.facts.may_break([node, record.players[&it.sub].node], message.line, line)
            };
            demand!(
                earlier.repeats < repeats || earlier.repeats > repeats && may_break(receipt),
                "repeats are marked",
                "line {line}: job {job:?} comes again, after line {}",
                earlier.line
            );
            demand!(
                earlier.finished == NEVER || may_break(earlier) || may_break(receipt),
                "no needless repeat",
                "line {line}: job {job:?} is finished in line {}",
                earlier.finished
            );
        }
    }
    Ok(())
}

/// Returns each two successive jobs of a key and publisher, if the pool has had only planned changes around them.
pub fn successions<'a>(record: &'a Record<'a>, pool: Team) -> Vec<[Visit<'a>; 2]> {
    let mut latest = BTreeMap::new();
    let mut pairs = Vec::new();
    for message in record.published.values() {
        let Some(key) = message.key else { continue };
        let Some(receipt) = record.receipts(message, pool).next() else { continue };
        if let Some(first) = latest.insert((message.node, key), (message, receipt)) {
            let end = receipt.line.max(first.1.line);
            if losses(record, pool, message.node, first.0.line, end) == 0 {
                pairs.push([first, (message, receipt)]);
            }
        }
    }
    pairs
}

/// A worker finishes its jobs in the order of their arrival, so that order counts within one worker.
fn order([(first, before), (second, after)]: [Visit<'_>; 2]) -> Verdict {
    demand!(
        before.line < after.line,
        "order of a key",
        "line {}: job {:?} comes before job {:?}",
        after.line,
        second.job,
        first.job
    );
    demand!(
        before.sub == after.sub || before.finished < after.line,
        "one worker for a key",
        "line {}: job {:?} begins while sub {} has job {:?}",
        after.line,
        second.job,
        before.sub,
        first.job
    );
    Ok(())
}
