//! A message that an outbox sends by key or by turn goes to one pool or plain subscriber, and keeps its order.

use std::collections::BTreeMap;

use super::Verdict;
use super::record::{DELAY_MS, Message, Player, Record};
use crate::check::facts::NEVER;
use crate::services::Team;

pub fn check(record: &Record<'_>) -> Vec<Verdict> {
    let messages = record.published.values().filter(|it| record.sends_to_one(it.node));
    let mut verdicts: Vec<_> = messages.map(|message| recipient(record, message)).collect();
    verdicts.extend(record.team(None).map(|player| order(record, player)));
    verdicts
}

/// Whether a message may have gone to a plain subscriber on its own node, which has no account.
pub fn may_be_local(record: &Record<'_>, message: &Message<'_>) -> bool {
    let Message { line, node, .. } = *message;
    let mut locals = record.team(None).filter(|it| it.node == node && it.began < line);
    let stops_early = |it: &Player<'_>| {
        let gone = record.gone(it);
        (it.closed == NEVER || record.aborted(it) < gone)
            && record.facts.window(line, record.facts.settled_after(line)).contains(&gone)
    };
    match message.receipts.first() {
        Some(receipt) => locals.any(|it| it.sub == receipt.sub),
        None => locals.any(stops_early),
    }
}

/// Whether the publisher surely had no active worker of a pool, and had another subscriber.
pub fn passes_over(record: &Record<'_>, pool: Team, message: &Message<'_>) -> bool {
    let Message { line, node, .. } = *message;
    let known = record.facts.log.before(line, DELAY_MS);
    record.team(Some(pool)).all(|it| line < it.began || it.drained.min(record.gone(it)) <= known)
        && !record.may_break(pool, node, known, line)
        && record.players.values().any(|it| record.is_steady(it, node, line, line))
}

fn recipient(record: &Record<'_>, message: &Message<'_>) -> Verdict {
    let Some((first, others)) = message.receipts.split_first() else { return Ok(()) };
    let pool_of = |sub| record.players[&sub].role.part.team();
    let pool = pool_of(first.sub);
    for other in others {
        demand!(
            pool.is_some() && pool == pool_of(other.sub),
            "one recipient",
            "line {}: sub {} has got job {:?} before",
            other.line,
            first.sub,
            message.job
        );
    }
    demand!(
        pool.is_none_or(|pool| !passes_over(record, pool, message)),
        "no turn without a worker",
        "line {}: job {:?} goes to {pool:?}",
        message.line,
        message.job
    );
    Ok(())
}

fn order(record: &Record<'_>, player: &Player<'_>) -> Verdict {
    let mut latest = BTreeMap::new();
    for (message, receipt) in record.visits(player).filter(|(it, _)| record.sends_to_one(it.node)) {
        demand!(
            latest.insert(message.node, message.line).unwrap_or(player.began) < message.line,
            "order of an outbox",
            "line {}: job {:?} is older than the last one, or than the subscription",
            receipt.line,
            message.job
        );
    }
    Ok(())
}
