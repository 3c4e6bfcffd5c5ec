//! A pool repeats a job only for a lost or failing worker, and keeps the order of a key through planned changes.

use std::collections::BTreeMap;

use super::Verdict;
use super::record::{Message, Receipt, Record, Visit};
use crate::check::facts::NEVER;
use crate::log::Line;
use crate::services::Team;
use crate::step::Run;

pub fn check(record: &Record<'_>) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for pool in record.pools() {
        verdicts.extend(record.published.values().map(|message| repeats(record, pool, message)));
        verdicts.extend(successions(record, pool).into_iter().map(|pair| order(record, pair)));
        verdicts.push(one_worker(record, pool));
    }
    verdicts
}

/// How often a pool may have lost a worker between two lines.
pub fn losses(record: &Record<'_>, pool: Team, at: Run, from: Line, to: Line) -> usize {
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
            (repeats as usize).saturating_sub(record.failures(pool, message, line))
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
                earlier.finished == NEVER
                    || record.may_be_overdue((message, earlier), line)
                    || may_break(earlier)
                    || may_break(receipt),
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

/// The jobs of a key begin in their order. Only a repeat can come after a later job.
fn order(record: &Record<'_>, [(first, before), (second, after)]: [Visit<'_>; 2]) -> Verdict {
    // The handles of a shared worker wake in any order, but their numbers have that of the hand-out.
    let is_shared = before.sub == after.sub && record.players[&after.sub].role.is_shared_worker();
    demand!(
        if is_shared { before.seq < after.seq } else { before.line < after.line },
        "order of a key",
        "line {}: job {:?} comes before job {:?}",
        after.line,
        second.job,
        first.job
    );
    Ok(())
}

/// A worker begins a job only when no other worker has one of that key and publisher, within its time limit.
fn one_worker(record: &Record<'_>, pool: Team) -> Verdict {
    let mut visits: Vec<_> = record.team(Some(pool)).flat_map(|it| record.visits(it)).collect();
    visits.sort_by_key(|(_, receipt)| receipt.line);
    let mut open = BTreeMap::<_, Vec<Visit<'_>>>::new();
    for (second, after) in visits {
        let Some(key) = second.key else { continue };
        let open = open.entry((second.node, key)).or_default();
        open.retain(|(_, it)| after.line < it.ended());
        for &(first, before) in open.iter().filter(|(_, it)| it.sub != after.sub) {
            let from = first.line.min(second.line);
            let may_lose =
                |sub| record.may_lose(&record.players[&sub], first.node, from, after.line);
            demand!(
                may_lose(before.sub)
                    || may_lose(after.sub)
                    || record.may_be_overdue((first, before), after.line),
                "one worker for a key",
                "line {}: job {:?} begins while sub {} has job {:?}",
                after.line,
                second.job,
                before.sub,
                first.job
            );
        }
        open.push((second, after));
    }
    Ok(())
}
