//! The publisher's account: for each subscription on another node, a message is handled or reported.
//!
//! A report names a node and no subscription, so the account counts by node. It takes the subscribers of a message from
//! the publisher's group, and `audience` compares that group with what the subscribers were promised.

use std::collections::BTreeSet;

use mainspring::node::{Ended, Undeliverable};

use super::Verdict;
use super::facts::{Facts, Message};
use crate::log::{Entry, Line, Report, Sent};
use crate::step::{Route, Run};

pub fn check(facts: &Facts<'_>) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for message in facts.messages.values() {
        verdicts.extend([rule(facts, message), numbers(message)]);
        for &node in facts.nodes.keys() {
            verdicts.extend([audience(facts, message, node), exactness(facts, message, node)]);
        }
        verdicts.extend(message.reports.iter().map(|(line, it)| reason(facts, message, *line, it)));
    }
    verdicts
}

/// Whether a message is handled or reported before a line, for all of its subscribers on other nodes.
pub fn is_accounted_for(facts: &Facts<'_>, message: &Message<'_>, before: Line) -> bool {
    let Sent { node: home, route, members, .. } = message.sent;
    let outcomes = |node: Run| {
        let handled = message.handled.iter().map(|(sub, line)| (facts.subs[sub].node, *line));
        let reported = message.reports.iter().map(|(line, report)| (report.to, *line));
        handled.chain(reported).filter(|&(at, line)| at == node && line < before).count()
    };
    let mut others = members.iter().filter(|node| *node != home);
    if route.is_to_all() {
        return others.all(|&node| outcomes(node) >= message.members_on(node));
    }

    let is_local = message.received.keys().any(|sub| facts.subs[sub].node == *home);
    is_local || facts.may_be_abandoned(message) || others.any(|&node| outcomes(node) > 0)
}

fn rule(facts: &Facts<'_>, message: &Message<'_>) -> Verdict {
    let Message { line, sent: Sent { job, route, members, node, .. }, .. } = message;
    demand!(
        is_accounted_for(facts, message, facts.settled_after(*line)),
        "handled or reported",
        "job {job:?} of line {line} is neither, for a subscriber on the nodes {members:?}"
    );
    demand!(
        !members.is_empty() || matches!(route, Route::Broadcast | Route::All),
        "never unheard",
        "line {line}: {route:?} accepts job {job:?} without a subscriber"
    );
    demand!(
        *line < facts.nodes[node].left,
        "leave",
        "line {line}: job {job:?} is accepted after the leave"
    );
    // An outbox belongs to the engine. It reaches the links until they have ended, and they report what it sends.
    demand!(
        *line < facts.nodes[node].abort || route.uses_outbox(),
        "abort",
        "line {line}: job {job:?} is accepted after the abort"
    );

    let receivers = message.received.keys().map(|sub| facts.subs[sub].node);
    let nodes: BTreeSet<_> = receivers.chain(message.reports.iter().map(|(_, it)| it.to)).collect();
    demand!(
        route.is_to_all() || nodes.len() <= 1,
        "at most once",
        "job {job:?} went to the nodes {nodes:?}"
    );
    Ok(())
}

/// On a healthy network, the publisher has each subscription that is attached.
fn audience(facts: &Facts<'_>, message: &Message<'_>, node: Run) -> Verdict {
    let Message { line, sent, .. } = *message;
    let attached = facts.subs_on(node, sent.topic).filter(|sub| facts.is_attached(sub, message));
    let attached: Vec<_> = attached.map(|sub| sub.id).collect();
    demand!(
        attached.len() <= message.members_on(node) || facts.has_fault(line, line),
        "attached",
        "line {line}: job {:?} is not for all of the subs {attached:?} on node {node}",
        sent.job
    );
    Ok(())
}

/// A message has one outcome for each subscriber, unless a link has ended without the subscriber's last word.
fn exactness(facts: &Facts<'_>, message: &Message<'_>, node: Run) -> Verdict {
    let Message { line, sent: Sent { job, route, .. }, .. } = message;
    let members = message.members_on(node);
    let due = if route.is_to_all() { members } else { members.min(1) };
    let received = message.received.keys().filter(|sub| facts.subs[sub].node == node).count();
    let reports = || message.reports.iter().filter(|(_, report)| report.to == node);
    demand!(
        received.max(reports().count()) <= due,
        "nothing from before",
        "job {job:?} of line {line} was for {due} on node {node}: {received} received, {} reported",
        reports().count()
    );

    let is_certain = |(reported, report): &&(Line, &Report)| match report.reason {
        Undeliverable::Ended(Ended::Removed) => false,
        Undeliverable::Ended(_) => {
            let window = facts.window(*line, *reported);
            !facts.may_break([message.sent.node, node], *line, *reported)
                && !facts
                    .subs_on(node, message.sent.topic)
                    .any(|sub| window.contains(&sub.removed()))
        }
        _ => true,
    };
    let handled = message.handled.keys().filter(|sub| facts.subs[sub].node == node).count();
    demand!(
        handled + reports().filter(is_certain).count() <= due,
        "exact acknowledgements",
        "job {job:?} of line {line} was handled on node {node}, and comes back over a healthy link"
    );
    Ok(())
}

/// A report has a cause. In particular, a drain or a leave in order loses nothing.
fn reason(facts: &Facts<'_>, message: &Message<'_>, line: Line, report: &Report) -> Verdict {
    let window = facts.window(message.line, line);
    let mut subs = facts.subs_on(report.to, message.sent.topic);
    let may_break = facts.may_break([message.sent.node, report.to], message.line, line);
    let is_abandoned =
        message.abandoned.iter().any(|(sub, at)| facts.subs[sub].node == report.to && *at < line);
    let has_cause = match report.reason {
        Undeliverable::Ended(Ended::Dropped) if is_abandoned => true,
        Undeliverable::Ended(Ended::Removed) => {
            let is_removal = |entry: &Entry| match *entry {
                Entry::Removed { topic, on, .. } => on == report.to && topic == message.sent.topic,
                _ => false,
            };
            facts.log.entries().any(|(line, entry)| window.contains(&line) && is_removal(entry))
        }
        Undeliverable::Ended(Ended::Down | Ended::Cut) => may_break,
        Undeliverable::Ended(Ended::Dropped | Ended::Left) => {
            may_break || subs.any(|sub| window.contains(&facts.aborted(sub)))
        }
        // A pool that is stopped gives up the jobs of its workers.
        Undeliverable::SetAside if subs.any(|sub| window.contains(&sub.dropped)) => true,
        _ => facts.deserves(message, report.to, &report.reason),
    };
    demand!(has_cause, "no needless loss", "line {line}: nothing explains {report:?}");
    Ok(())
}

/// All reports and origins of a message name the same node and sequence number.
fn numbers(message: &Message<'_>) -> Verdict {
    let Sent { job, node, route, .. } = message.sent;
    let origins =
        message.received.values().filter_map(|it| it.origin).map(|(node, seq)| (node, Some(seq)));
    let reported = message.reports.iter().map(|(_, report)| (*node, report.seq));
    let named: BTreeSet<_> = origins.chain(reported).collect();
    demand!(
        named.len() <= 1
            && named.iter().all(|(at, seq)| at == node && (seq.is_some() || !route.is_to_all())),
        "origin",
        "job {job:?} of node {node} is said to be {named:?}"
    );
    Ok(())
}
