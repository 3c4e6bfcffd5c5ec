//! A job is sent to workers only a few times before it begins. This holds for requests and servers, too.

use std::collections::BTreeMap;
use std::ops::Range;

use super::Verdict;
use super::record::{DELAY_MS, Message, Player, Receipt, Record, Visit};
use crate::log::Line;
use crate::message::JobId;
use crate::services::{Link, Note, Team, Ticket};

/// After so many moves, a job stays at its worker.
pub const MOVES_MAX: usize = 2;
/// It still leaves a worker that begins no job for this time. Each further move makes the time four times as long.
const STALL_MS: u64 = 2000;

/// The time for which a job has waited at one worker.
pub struct Stay {
    pub link: Link,
    /// From the send until the job has begun, or was sent again.
    pub lines: Range<Line>,
    /// How often the job was recalled since it last began.
    pub recalls: usize,
}

/// The stays of each job in each pool, in their order.
pub type Stays = BTreeMap<(JobId, Ticket), Vec<Stay>>;

pub fn gather(record: &Record<'_>) -> Stays {
    let mut stays = Stays::new();
    for (line, note) in record.notes {
        let Note::Sent { job, ticket, link } = *note else { continue };
        let receipts = || record.message(job).receipts.iter().filter(|it| it.ticket == ticket);
        let begun = receipts().map(|it| it.line).find(|begun| line < begun);
        let end = begun.unwrap_or_else(|| record.facts.settled_after(*line));

        let stays = stays.entry((job, ticket)).or_default();
        let recalls = stays.last_mut().filter(|last| *line < last.lines.end).map_or(0, |last| {
            last.lines.end = *line;
            last.recalls + 1
        });
        stays.push(Stay { link, lines: *line..end, recalls });
    }
    stays
}

/// Returns the stays of a job before a worker has begun it. The last one is at that worker.
pub fn stays<'r>(record: &'r Record<'_>, (message, receipt): Visit<'_>) -> &'r [Stay] {
    let stays = record.stays.get(&(message.job.id, receipt.ticket)).map_or(&[][..], Vec::as_slice);
    &stays[..stays.partition_point(|it| it.lines.start < receipt.line)]
}

pub fn check(record: &Record<'_>) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for worker in record.players.values() {
        let Some(team) = worker.role.part.team() else { continue };
        verdicts.extend(record.visits(worker).map(|visit| few_sends(record, team, visit)));
    }
    verdicts
}

fn few_sends(record: &Record<'_>, team: Team, visit @ (message, receipt): Visit<'_>) -> Verdict {
    let Message { node, job, .. } = *message;
    let Receipt { line, .. } = *receipt;
    let sends = stays(record, visit).len();
    // Without this, the other checks could pass because the log has no sends.
    demand!(sends > 0, "few sends", "line {line}: job {job:?} begins without a send");
    demand!(
        sends <= 1 + MOVES_MAX
            || record.may_break(team, node, message.line, line)
            || sends <= sends_max(record, team, visit, usize::MAX),
        "few sends",
        "line {line}: job {job:?} was sent {sends} times"
    );
    Ok(())
}

/// Returns how often a job may be sent before a visit, if each worker exceeds the time limit `hangs_max` times at most.
pub fn sends_max(
    record: &Record<'_>,
    team: Team,
    (message, receipt): Visit<'_>,
    hangs_max: usize,
) -> usize {
    let (node, from, to) = (message.node, message.line, receipt.line);
    // A recall for a key also withdraws the other jobs of its worker.
    let window = record.facts.window(from, to);
    let has_keys = record
        .messages(team)
        .any(|it| it.node == node && it.key.is_some() && window.contains(&it.line));

    let recalls = |worker: &Player<'_>| {
        let joins = has_keys && !record.is_steady(worker, node, from, from);
        let ends = record.ending(worker) < to;
        // The keys of a worker that hangs move away, and later back.
        let hangs = record.hangs(worker, node, from, to).min(hangs_max);
        usize::from(joins)
            + usize::from(ends)
            + hangs * (1 + usize::from(has_keys))
            + stalls(record, worker, from, to)
    };
    let workers = record.team(Some(team)).filter(|it| record.is_around(it, from, to));
    (1 + MOVES_MAX) * (1 + receipt.repeats as usize) + workers.map(recalls).sum::<usize>()
}

/// Returns the time for which a worker has to stall before it loses a job that was moved so often.
fn stall_ms(moves: usize) -> u64 {
    STALL_MS.saturating_mul(4_u64.saturating_pow((moves - MOVES_MAX) as u32))
}

/// How often a worker may have lost a job between two lines, because it has begun none for a long time.
fn stalls(record: &Record<'_>, worker: &Player<'_>, from: Line, to: Line) -> usize {
    let since = record.facts.log.before(from, DELAY_MS);
    let spans = record.full_spans(worker).into_iter().filter(|it| since < it.end && it.start < to);
    let lengths = spans.map(|it| record.ms(it.start, it.end.min(to)) + DELAY_MS);
    lengths.map(|ms| (MOVES_MAX..).take_while(|moves| stall_ms(*moves) <= ms).count()).sum()
}

/// Whether a job may have had to stay at a worker, at some time between two lines. That needs a job of the same
/// publisher that waits there after two moves. A stall of the worker ends it, at most `late_ms` too late.
pub fn may_be_pinned(
    record: &Record<'_>,
    team: Team,
    visit @ (message, _): Visit<'_>,
    lines: Range<Line>,
    late_ms: u64,
) -> bool {
    let overlaps = |stay: &&Stay| stay.lines.start < lines.end && lines.start < stay.lines.end;
    let pins = |stay: &Stay, pin: &Stay| {
        let patience_ms = stall_ms(pin.recalls).saturating_add(late_ms);
        let has_begun = |worker: &Player<'_>| {
            let mut begun = record.visits(worker).map(|(_, it)| it.line);
            begun.any(|line| line < lines.end && record.ms(line, lines.end) < patience_ms)
        };
        record.ms(stay.lines.start.max(pin.lines.start), lines.end) < patience_ms
            || record
                .team(Some(team))
                .any(|it| may_have(record, it, message, stay) && has_begun(it))
    };
    stays(record, visit).iter().filter(overlaps).any(|stay| {
        let mut neighbours = record.stays.values().flatten().filter(overlaps);
        neighbours.any(|it| it.link == stay.link && it.recalls >= MOVES_MAX && pins(stay, it))
    })
}

/// Whether a worker that polls had a job of the same publisher between two lines, and lost it before its next look.
/// Under a backlog the other workers overtake it, so the pool has not left it idle.
pub fn misses_its_job(
    record: &Record<'_>,
    worker: &Player<'_>,
    message: &Message<'_>,
    lines: Range<Line>,
) -> bool {
    let own = record.stays.iter().filter(|((job, _), _)| record.message(*job).node == message.node);
    let pairs = own.flat_map(|(_, stays)| stays.windows(2));
    let mut recalled = pairs.filter(|pair| pair[1].recalls > 0).map(|pair| &pair[0]);
    worker.role.style.poll_ms() > 0
        && recalled.any(|stay| {
            lines.contains(&stay.lines.start) && may_have(record, worker, message, stay)
        })
}

/// Whether a stay may be at a worker. Only a job that begins shows where its link leads.
fn may_have(record: &Record<'_>, worker: &Player<'_>, message: &Message<'_>, stay: &Stay) -> bool {
    let mut visits = record.visits(worker).filter(|(it, _)| it.node == message.node).peekable();
    visits.peek().is_none()
        || visits.any(|visit| stays(record, visit).last().is_some_and(|it| it.link == stay.link))
}
