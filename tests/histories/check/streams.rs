//! What a subscriber sees: the messages of each node in order, a gap wherever some are missing, and its end.

use mainspring::node::{Gap, Undeliverable};

use super::Verdict;
use super::facts::{Facts, Message, NEVER, Subscription};
use super::start_up::is_older;
use crate::log::Line;
use crate::message::JobId;
use crate::step::{Run, Style};

/// What lies between two messages that a subscriber has received of one node, or before the first, or after the last.
struct Stretch<'a> {
    publisher: Run,
    from: Line,
    to: Line,
    /// The receiver has counted no gap of the stretch by this line. A batch counts its gaps before its first message.
    uncounted: Line,
    is_first: bool,
    /// The messages that the subscriber has surely missed here.
    missing: Vec<JobId>,
    /// Those, and the ones that may have been for another subscriber.
    candidates: Vec<&'a Message<'a>>,
}

pub fn check(facts: &Facts<'_>) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for sub in facts.subs.values() {
        verdicts.extend([order(facts, sub), end(facts, sub)]);
        let all = facts.nodes.keys().flat_map(|node| stretches(facts, sub, *node));
        let (local, remote): (Vec<_>, Vec<_>) = all.partition(|it| it.publisher == sub.node);
        verdicts.extend(local.iter().map(|stretch| no_local_loss(facts, sub, stretch)));
        if matches!(sub.habits.style, Style::Events | Style::Stage) {
            verdicts.extend(remote.iter().map(|stretch| gaps(facts, sub, stretch)));
            verdicts.push(missed_agrees_with_gaps(sub));
        } else {
            verdicts.push(missed(facts, sub, &remote));
        }
    }
    verdicts
}

fn order(facts: &Facts<'_>, sub: &Subscription<'_>) -> Verdict {
    let mut latest = std::collections::BTreeMap::new();
    for &(line, receipt) in &sub.received {
        let job = &receipt.job;
        let message = &facts.messages[&job.id];
        demand!(
            message.sent.topic == sub.topic,
            "equal values",
            "line {line}: job {job:?} is of another topic"
        );
        demand!(
            message.line > sub.began,
            "nothing from before",
            "line {line}: job {job:?} is older than sub {}",
            sub.id
        );
        demand!(facts.can_arrive(message, sub.node), "limits", "line {line}: job {job:?} arrives");
        if let Some(last) = latest.insert(message.sent.node, receipt) {
            let is_later = last.job.id < job.id
                && last.asked.is_none_or(|asked| asked < line)
                && last.seq < receipt.seq
                && (last.origin.is_none() || last.origin < receipt.origin);
            demand!(is_later, "order", "line {line}: {receipt:?} comes after {last:?}");
        }
    }
    Ok(())
}

fn end(facts: &Facts<'_>, sub: &Subscription<'_>) -> Verdict {
    let Subscription { id, closed, drained, .. } = *sub;
    demand!(
        facts.ending(sub) < closed,
        "stays open",
        "line {closed}: sub {id} closes without a cause"
    );
    let gone = closed.min(sub.dropped).min(facts.nodes[&sub.node].exited);
    demand!(
        drained == NEVER || gone < facts.settled_after(drained),
        "drain",
        "sub {id} stays open after line {drained}"
    );
    Ok(())
}

fn stretches<'a>(facts: &'a Facts<'a>, sub: &Subscription<'_>, publisher: Run) -> Vec<Stretch<'a>> {
    let begin = |from| Stretch {
        publisher,
        from,
        uncounted: from,
        to: sub.closed.min(facts.nodes[&sub.node].exited),
        is_first: from == sub.began,
        missing: Vec::new(),
        candidates: Vec::new(),
    };
    let mut stretches = Vec::new();
    let mut open = begin(sub.began);
    for message in facts.sent_by(publisher, sub.topic).filter(|it| it.line > sub.began) {
        let id = message.sent.job.id;
        if let Some(&(line, receipt)) = sub.received.iter().find(|(_, it)| it.job.id == id) {
            let next = Stretch { uncounted: receipt.asked.unwrap_or(line), ..begin(line) };
            stretches.push(Stretch { to: line, ..std::mem::replace(&mut open, next) });
            continue;
        }

        let is_to_all = message.sent.route.is_to_all();
        let is_reported = message.reports.iter().any(|(_, report)| report.to == sub.node);
        let is_candidate = is_reported && (is_to_all || message.received.is_empty());
        let is_alone =
            facts.subs_on(sub.node, sub.topic).filter(|it| it.began < message.line).count() == 1;
        let is_missing = (is_to_all || is_candidate && is_alone) && facts.is_attached(sub, message);
        if is_missing {
            open.missing.push(id);
        }
        if is_missing || is_candidate {
            open.candidates.push(message);
        }
    }

    // A subscriber that has stopped reading, or whose own node was aborted, cannot be told any more.
    if sub.closed == NEVER || facts.nodes[&sub.node].aborted < sub.closed {
        open.missing.clear();
    }
    stretches.push(open);
    stretches
}

fn no_local_loss(facts: &Facts<'_>, sub: &Subscription<'_>, stretch: &Stretch<'_>) -> Verdict {
    let Stretch { missing, to, .. } = stretch;
    demand!(
        missing.is_empty() || facts.aborted(sub) < *to,
        "no needless loss",
        "sub {} misses the jobs {missing:?} of its own node",
        sub.id
    );
    Ok(())
}

/// Whether the link of a subscription may have been cut short, so that a gap may have no count.
fn may_be_cut(
    facts: &Facts<'_>,
    sub: &Subscription<'_>,
    publisher: Run,
    from: Line,
    to: Line,
) -> bool {
    facts.may_break([publisher, sub.node], from, to) || sub.removed() < to
}

fn gaps(facts: &Facts<'_>, sub: &Subscription<'_>, stretch: &Stretch<'_>) -> Verdict {
    let Stretch { publisher, from, to, is_first, ref missing, ref candidates, .. } = *stretch;
    let is_here =
        |(line, gap): &&(Line, &Gap)| (from..to).contains(line) && gap.node.life() == publisher;
    let gaps = || sub.gaps.iter().filter(is_here);
    let place =
        || format!("sub {}, of node {publisher}, between the lines {from} and {to}", sub.id);

    for &(line, gap) in gaps() {
        let has_cause = match &gap.reason {
            Undeliverable::Ended(_) => {
                let has_sent = facts.sent_by(publisher, sub.topic).any(|it| it.line < line);
                may_be_cut(facts, sub, publisher, line, line)
                    || has_sent && is_first && is_older(facts, sub.node, sub.began, publisher)
            }
            reason => {
                gap.count.is_some()
                    && candidates.iter().any(|it| facts.deserves(it, sub.node, reason))
            }
        };
        demand!(
            has_cause && gap.count != Some(0),
            "no false gap",
            "line {line}: nothing explains {gap:?}"
        );
        demand!(
            is_first || !gap.was_silent,
            "gaps are told",
            "line {line}: node {publisher} was not silent"
        );
    }

    let counted = gaps().filter_map(|(_, gap)| gap.count).sum::<u64>() as usize;
    demand!(
        counted <= candidates.len(),
        "no false gap",
        "{}: {counted} told, at most {} missing",
        place(),
        candidates.len()
    );
    demand!(
        counted >= missing.len() || gaps().any(|(_, gap)| gap.count.is_none()),
        "gaps are told",
        "{}: {counted} told, and the jobs {missing:?} are missing",
        place()
    );
    Ok(())
}

/// A removal also counts the messages of the subscriber's own node, which have no gap.
fn missed_agrees_with_gaps(sub: &Subscription<'_>) -> Verdict {
    let weight = |gap: &Gap| gap.count.unwrap_or_else(|| u64::from(!gap.was_silent));
    let told: u64 = sub.gaps.iter().map(|(_, gap)| weight(gap)).sum();
    let missed = sub.missed_at(NEVER);
    demand!(
        missed == told || missed > told && sub.removed() != NEVER,
        "missed",
        "sub {} counts {missed}, and its gaps {told}",
        sub.id
    );
    Ok(())
}

/// A subscriber that sees no notices finds each gap in its count, by the time of the next message.
fn missed(facts: &Facts<'_>, sub: &Subscription<'_>, stretches: &[Stretch<'_>]) -> Verdict {
    let is_cut = |it: &Stretch<'_>| may_be_cut(facts, sub, it.publisher, it.uncounted, it.to);
    for stretch in stretches {
        let Stretch { uncounted: from, to, is_first, ref missing, .. } = *stretch;
        // A gap of unknown size counts as one, or as none if the node was silent.
        let least =
            if is_cut(stretch) { missing.len().min(usize::from(!is_first)) } else { missing.len() };
        let counted = sub.missed_at(to) - sub.missed_at(from);
        demand!(
            counted >= least as u64,
            "gaps are told",
            "sub {} counts {counted} between the lines {from} and {to}, and the jobs {missing:?} are missing",
            sub.id
        );
    }

    let most: usize = stretches.iter().map(|it| it.candidates.len()).sum();
    // The messages that a new node has sent before the first link count as one.
    let is_missed = |it: &&Stretch<'_>| {
        it.is_first
            && is_older(facts, sub.node, sub.began, it.publisher)
            && facts.sent_by(it.publisher, sub.topic).any(|message| message.line < it.to)
    };
    let most = most + stretches.iter().filter(is_missed).count();
    let counted = sub.missed_at(NEVER);
    demand!(
        counted <= most as u64 || stretches.iter().any(is_cut),
        "no false gap",
        "sub {} counts {counted}, and at most {most} are missing",
        sub.id
    );
    Ok(())
}
