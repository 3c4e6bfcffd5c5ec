//! What calls return is true: a success has no loss behind it, and a failure has a cause.

use std::ops::Range;

use mainspring::node::ReachedError;
use mainspring::{Reason, Seq};

use super::Verdict;
use super::account::is_accounted_for;
use super::facts::{Facts, Message, Subscription};
use super::start_up;
use crate::log::{Answer, Entry, Line};
use crate::message::JobId;
use crate::step::{AMPLE_MS, Call, Run, Stamp, Sub, TopicName};

/// The lines from a call to its return.
type During = Range<Line>;

pub fn check(facts: &Facts<'_>) -> Vec<Verdict> {
    let verdict = |(line, entry): (Line, &Entry)| match *entry {
        Entry::Returned { node, call, called, ref answer, .. } => {
            returned(facts, node, call, called..line, answer)
        }
        Entry::Counted { node, topic, undelivered, unheard } => {
            let sent = || facts.sent_by(node, topic).filter(|it| it.line < line);
            let reports = sent().flat_map(|it| &it.reports).filter(|(at, _)| *at < line).count();
            demand!(
                undelivered == reports as u64,
                "undelivered count",
                "line {line}: {reports} were reported"
            );
            let alone = sent().filter(|it| it.sent.members.is_empty()).count();
            // A receiver of this node that is dropped also takes no broadcast that has yet to get its number.
            let abandoned =
                sent().filter(|it| it.sent.route.is_to_all() && facts.may_be_abandoned(it)).count();
            demand!(
                (alone..=alone + abandoned).contains(&(unheard as usize)),
                "unheard count",
                "line {line}: {alone} had no subscriber"
            );
            Ok(())
        }
        Entry::Refused { node, answer_of, reason: Some(reason) } if reason != Reason::NoMember => {
            closed(facts, node, answer_of, line)
        }
        Entry::Removed { topic, on, .. } => removal(facts, on, topic, line),
        _ => Ok(()),
    };
    facts.log.entries().map(verdict).collect()
}

fn returned(facts: &Facts<'_>, node: Run, call: Call, during: During, answer: &Answer) -> Verdict {
    let Range { start, end } = during;
    let took_ms = facts.log.time_ms(end) - facts.log.time_ms(start);
    demand!(took_ms < AMPLE_MS - 1000, "liveness", "{call:?} of line {start} takes {took_ms} ms");
    match (call, answer) {
        (Call::Flush { topic }, _) => flush(facts, node, topic, during, answer),
        (Call::Open { capacity, message_max, .. }, _) => {
            let life = &facts.nodes[&node];
            let agrees = capacity.is_none_or(|it| it == life.capacity)
                && message_max.is_none_or(|it| it == life.message_max);
            demand!(*answer == agrees.into(), "second opening", "line {end}: {answer:?}");
            Ok(())
        }
        (Call::Leave { .. }, _) => leave(facts, node, end, answer),
        (Call::Drain { sub }, _) => drain(facts, &facts.subs[&sub], during, answer),
        (Call::Reached { sub, stamp }, Answer::Reached(result)) => {
            reached(facts, &facts.subs[&sub], stamp, end, result)
        }
        (Call::Attached { sub, within_ms: AMPLE_MS }, Answer::No) => {
            demand!(
                facts.ending(&facts.subs[&sub]) < end,
                "attached",
                "line {end}: fails without a cause"
            );
            Ok(())
        }
        (Call::Running { within_ms: AMPLE_MS, .. }, Answer::No) => {
            demand!(
                facts.nodes[&node].ending < end,
                "attached",
                "line {end}: fails without a cause"
            );
            Ok(())
        }
        _ => Ok(()),
    }
}

/// A flush waits for each earlier message. It counts the reports since the last flush that returned before its call.
fn flush(
    facts: &Facts<'_>,
    node: Run,
    topic: TopicName,
    during: During,
    answer: &Answer,
) -> Verdict {
    let Range { start, end } = during;
    for message in facts.sent_by(node, topic).filter(|it| it.line < start) {
        demand!(
            is_accounted_for(facts, message, end),
            "flush",
            "line {end}: job {:?} is open",
            message.sent.job
        );
    }

    let is_flush = |entry: &Entry| match *entry {
        Entry::Returned { node: at, call: Call::Flush { topic: of }, .. } => {
            (at, of) == (node, topic)
        }
        _ => false,
    };
    let flushes = facts.log.entries().take(start).filter(|(_, entry)| is_flush(entry));
    let since = flushes.last().map_or(0, |(line, _)| line);
    let reports = facts.sent_by(node, topic).flat_map(|it| &it.reports);
    let count = reports.filter(|(line, _)| (since..end).contains(line)).count() as u64;
    demand!(
        *answer == if count == 0 { Answer::Yes } else { Answer::Undelivered(count) },
        "result of a flush",
        "line {end}: {answer:?}, after {count} reports since line {since}"
    );
    Ok(())
}

/// Finds the messages that a subscription has received after `during` began, and has not handled when that ends.
fn unfinished<'a>(
    facts: &'a Facts<'a>,
    sub: &Subscription<'_>,
    during: During,
) -> impl Iterator<Item = &'a Message<'a>> {
    let received = sub.received.iter().map(|(line, it)| (*line, &facts.messages[&it.job.id]));
    let open = received.filter(move |(line, message)| match message.handled.get(&sub.id) {
        Some(handled) => *handled > during.end,
        None => *line > during.start,
    });
    open.map(|(_, message)| message)
}

/// Whether a subscription may have lost a message while it was draining.
fn may_lose(facts: &Facts<'_>, sub: &Subscription<'_>, during: During) -> bool {
    let window = facts.window(during.start, during.end);
    let is_lost = |it: &Message<'_>| {
        let is_for_it =
            it.received.contains_key(&sub.id) || it.reports.iter().any(|(_, it)| it.to == sub.node);
        window.contains(&it.line)
            && it.sent.topic == sub.topic
            && is_for_it
            && !it.handled.contains_key(&sub.id)
    };
    window.contains(&facts.aborted(sub))
        || facts
            .nodes
            .keys()
            .any(|node| facts.may_break([*node, sub.node], during.start, during.end))
        || facts.messages.values().any(is_lost)
}

fn leave(facts: &Facts<'_>, node: Run, end: Line, answer: &Answer) -> Verdict {
    let life = &facts.nodes[&node];
    let sent = || facts.messages.values().filter(|it| it.sent.node == node);
    let mut subs = facts.subs.values().filter(|sub| sub.node == node);
    for message in sent() {
        let job = &message.sent.job;
        demand!(is_accounted_for(facts, message, end), "leave", "line {end}: job {job:?} is open");
        demand!(
            *answer == Answer::No || message.reports.is_empty(),
            "leave",
            "line {end}: true, and job {job:?} is undelivered"
        );
    }

    if *answer == Answer::No {
        let is_lost = |it: &Message<'_>| {
            !it.reports.is_empty() || it.line > life.ending && it.sent.members.is_empty()
        };
        let has_cause = life.aborted < end
            || sent().any(is_lost)
            || sent().any(|it| start_up::may_be_early(facts, it))
            || subs.any(|sub| may_lose(facts, sub, life.ending..end));
        demand!(has_cause, "leave", "line {end}: false without a cause");
        return Ok(());
    }
    for sub in subs.filter(|sub| sub.dropped.min(sub.removed()) > life.ending) {
        // A subscriber keeps the messages of its own node after the end, and `streams` checks that it gets them.
        let open = unfinished(facts, sub, life.ending..end)
            .find(|it| it.sent.node != node)
            .map(|it| &it.sent.job);
        demand!(
            open.is_none(),
            "leave",
            "line {end}: true, and sub {} has not handled job {open:?}",
            sub.id
        );
    }
    Ok(())
}

fn drain(facts: &Facts<'_>, sub: &Subscription<'_>, during: During, answer: &Answer) -> Verdict {
    let Range { start, end } = during;
    if *answer == Answer::Yes {
        let open = unfinished(facts, sub, during).next().map(|it| &it.sent.job);
        demand!(open.is_none(), "drain", "line {end}: true, and job {open:?} is not handled");
    } else {
        let has_cause = facts.ending(sub) < start || may_lose(facts, sub, during);
        demand!(has_cause, "drain", "line {end}: false without a cause");
    }
    Ok(())
}

fn reached(
    facts: &Facts<'_>,
    sub: &Subscription<'_>,
    stamp: Stamp,
    end: Line,
    result: &Result<Seq, ReachedError>,
) -> Verdict {
    let message = &facts.messages[&stamp.job];
    let has_come = message.received.contains_key(&sub.id);
    let Ok(local) = result else {
        let has_cause = !has_come
            || facts.ending(sub).min(facts.nodes[&stamp.node].ending) < end
            || facts.has_fault(message.line, end);
        demand!(has_cause, "reached", "line {end}: an error, although job {} has come", stamp.job);
        return Ok(());
    };

    // A subscriber that was aborted may have had the message, unread.
    let may_be_unread =
        facts.aborted(sub) < facts.settled_after(end) && facts.can_arrive(message, sub.node);
    let is_meant = message.line > sub.began && message.line < facts.ending(sub);
    demand!(
        has_come || may_be_unread || !is_meant,
        "reached",
        "line {end}: Ok, and job {} never comes",
        stamp.job
    );
    let earlier = facts.sent_by(stamp.node, stamp.topic).filter(|it| it.line <= message.line);
    for receipt in earlier.filter_map(|it| it.received.get(&sub.id)) {
        demand!(receipt.seq <= *local, "reached", "line {end}: {receipt:?} has a later number");
    }
    Ok(())
}

/// A topic closes only at the end of its node, and after the subscribers there have answered the other nodes.
fn closed(facts: &Facts<'_>, node: Run, answer_of: Option<(Sub, JobId)>, line: Line) -> Verdict {
    demand!(
        facts.nodes[&node].ending < line,
        "stays open",
        "line {line}: a running node refuses a send"
    );
    let is_late = answer_of.is_none_or(|(sub, job)| {
        facts.aborted(&facts.subs[&sub]) < line || facts.messages[&job].sent.node == node
    });
    demand!(is_late, "leave", "line {line}: an answer is refused during a leave in order");
    Ok(())
}

/// A removal ends a subscription, unless the word of it is lost.
fn removal(facts: &Facts<'_>, on: Run, topic: TopicName, line: Line) -> Verdict {
    let settled = facts.settled_after(line);
    let window = facts.window(line, settled);
    let has_ended = |sub: &Subscription<'_>| window.contains(&facts.ending(sub));
    demand!(
        facts.subs_on(on, topic).any(has_ended)
            || facts.nodes.keys().any(|node| facts.may_break([*node, on], line, settled)),
        "removal",
        "line {line}: no subscriber closes"
    );
    Ok(())
}
