//! Each ask ends once, with its own answer or with an error that is true. No request reaches servers twice.
//!
//! An ask that hangs keeps the cluster from settling, which violates the promise of liveness.

use mainspring::node::{AskError, Undeliverable};

use super::Verdict;
use super::record::{Message, Player, Record};
use crate::check::facts::NEVER;
use crate::log::Line;
use crate::services::{Fill, Outcome, Team};

/// On a healthy network, a server learns within this time that an ask is abandoned.
pub const NOTICE_MS: u64 = 1000;

pub fn check(record: &Record<'_>) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for request in record.asked.values() {
        verdicts.extend([once(record, request), reply(record, request)]);
        for &(line, outcome) in &request.ends {
            match outcome {
                Outcome::Answered(fill) => verdicts.push(answer(request, line, fill)),
                Outcome::Failed(error) => {
                    verdicts
                        .extend([truth(request, line, error), cause(record, request, line, error)]);
                }
                Outcome::Abandoned => {}
            }
        }
    }
    verdicts.extend(record.team(Some(Team::Servers)).map(|server| backlog(record, server)));
    verdicts
}

fn once(record: &Record<'_>, request: &Message<'_>) -> Verdict {
    let Message { line, node, job, ref ends, ref receipts, .. } = *request;
    let has_exited = record.facts.nodes[&node].exited < record.facts.settled_after(line);
    demand!(
        ends.len() == 1 || ends.is_empty() && has_exited,
        "ends once",
        "request {job:?} of line {line} ends {} times",
        ends.len()
    );
    demand!(
        receipts.len() <= 1,
        "runs at most once",
        "line {}: request {job:?} comes again",
        receipts[1].line
    );
    Ok(())
}

fn answer(request: &Message<'_>, line: Line, fill: &Fill) -> Verdict {
    demand!(
        request.receipts.iter().any(|it| it.finished < line && it.fill == Some(fill)),
        "its own answer",
        "line {line}: no server has sent {fill:?} for request {:?}",
        request.job
    );
    Ok(())
}

fn truth(request: &Message<'_>, line: Line, error: &AskError) -> Verdict {
    demand!(
        error.may_have_run() || request.receipts.is_empty(),
        "has not run",
        "line {line}: {error:?}, but a server has request {:?} in line {}",
        request.job,
        request.receipts[0].line
    );
    Ok(())
}

/// An error has a cause among the steps. In particular, a planned change fails no ask while a server stays.
fn cause(record: &Record<'_>, request: &Message<'_>, end: Line, error: &AskError) -> Verdict {
    let Message { line, node, job, .. } = *request;
    let servers = || record.team(Some(Team::Servers));
    let receipt = request.receipts.first();
    // The server that has the request, or any one if none has read it.
    let suspects = |on| {
        let is_suspect =
            move |it: &&Player<'_>| receipt.is_none_or(|receipt| receipt.sub == it.sub);
        servers().filter(move |it| it.node == on).filter(is_suspect)
    };
    let may_lose = |on| suspects(on).any(|it| record.may_lose(it, node, line, end));

    let has_cause = match error {
        AskError::NoServer => !servers().any(|it| record.is_steady(it, node, line, end)),
        AskError::Busy => open_asks(record, request) >= record.policies[&node].waiting_max,
        AskError::Left => record.facts.nodes[&node].ending < end,
        AskError::Undeliverable(Undeliverable::Ended(_)) => servers().any(|it| may_lose(it.node)),
        AskError::Undeliverable(reason) => {
            servers().any(|it| record.deserves(job, [node, it.node], reason))
        }
        AskError::Lost { node: on, .. } => may_lose(on.life()),
        AskError::Unanswered { node: on } => {
            may_lose(on.life()) || receipt.is_some_and(|it| it.finished < end && it.fill.is_none())
        }
        AskError::BadAnswer { node: on, reason } => {
            let fill = receipt.and_then(|it| it.fill);
            fill.is_some_and(|it| record.deserves(&it.load, [node, on.life()], reason))
        }
        _ => false,
    };
    demand!(has_cause, "no needless error", "line {end}: nothing explains {error:?} of {job:?}");

    let has_server = servers().any(|it| record.is_around(it, line, end));
    demand!(
        has_server || record.ms(line, end) == 0 || record.facts.has_fault(line, end),
        "no server, no wait",
        "line {end}: request {job:?} has waited without a server"
    );
    Ok(())
}

/// How many earlier asks of the same node may have been open when a request was refused.
fn open_asks(record: &Record<'_>, request: &Message<'_>) -> usize {
    let earlier =
        record.asked.values().filter(|it| it.node == request.node && it.line < request.line);
    // The node frees the place of an abandoned ask in a task of its own.
    let is_open = |it: &&Message<'_>| {
        it.ends.iter().all(|(end, _)| *end > request.line || record.ms(*end, request.line) == 0)
    };
    earlier.filter(is_open).count()
}

/// Abandoned requests do not pile up at a server that does not read: at most its prefetch from each node.
fn backlog(record: &Record<'_>, server: &Player<'_>) -> Verdict {
    // Each request that was abandoned before the server has read it: its node, and these two lines.
    let mut unread = Vec::new();
    for request in record.asked.values() {
        if let ([(end, Outcome::Abandoned)], [receipt]) = (&*request.ends, &*request.receipts)
            && receipt.sub == server.sub
            && !record.facts.has_fault(request.line, receipt.line)
        {
            unread.push((request.node, *end..receipt.line));
        }
    }
    for (node, lines) in &unread {
        let line = lines.start;
        let count = unread.iter().filter(|(at, lines)| at == node && lines.contains(&line)).count();
        demand!(
            count <= server.role.prefetch,
            "no pile of abandoned asks",
            "line {line}: {count} wait at sub {}",
            server.sub
        );
    }
    Ok(())
}

/// A reply closes when its ask is abandoned, and only when nothing waits for it.
fn reply(record: &Record<'_>, request: &Message<'_>) -> Verdict {
    let Message { line, node, job, .. } = *request;
    let Some(receipt) = request.receipts.first().filter(|it| it.finished != NEVER) else {
        return Ok(());
    };
    let server = &record.players[&receipt.sub];
    let replied = receipt.finished;
    let may_break = record.facts.may_break([node, server.node], line, replied);
    let abandoned = request.ends.iter().find(|(_, it)| matches!(it, Outcome::Abandoned));
    let abandoned = abandoned.map(|(end, _)| *end).filter(|end| *end < replied);

    demand!(
        receipt.was_closed
            || may_break
            || abandoned.is_none_or(|end| record.ms(end, replied) < NOTICE_MS),
        "abandoned asks close",
        "line {replied}: the reply to {job:?} is still open"
    );
    let is_over = request.ends.iter().any(|(end, _)| *end < replied)
        || record.facts.nodes[&node].exited < replied;
    demand!(
        !receipt.was_closed || may_break || is_over,
        "open asks stay open",
        "line {replied}: the reply to {job:?} is closed"
    );
    Ok(())
}
