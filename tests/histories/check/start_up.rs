//! A new node's `Publisher::send_async` reaches each subscriber that ran before the node, or the loss is told.

use mainspring::node::Event;

use super::Verdict;
use super::facts::{Facts, Message, NEVER, Subscription};
use crate::log::{Answer, Entry, Line, Sent};
use crate::step::{Call, Route, Run};
use crate::world::TICK_MS_MAX;

/// For so long after its node's start, a publisher waits at most.
pub const START_UP_MS: u64 = 3000;

pub fn check(facts: &Facts<'_>) -> Vec<Verdict> {
    let verdicts = |message| facts.nodes.keys().map(move |node| reaches(facts, message, *node));
    facts.messages.values().flat_map(verdicts).collect()
}

/// Returns the subscriptions that ran before the node of a message, and that its call has to wait for.
pub fn earlier_subs<'a>(
    facts: &'a Facts<'a>,
    message: &'a Message<'a>,
) -> impl Iterator<Item = &'a Subscription<'a>> {
    let Sent { node, topic, route, .. } = *message.sent;
    facts.subs.values().filter(move |sub| {
        route == Route::Publish
            && sub.topic == topic
            && sub.began < facts.nodes[&node].started
            && message.line < facts.ending(sub)
    })
}

/// Whether a member may have been silent at the start of a node, so that the node could not learn its subscriptions.
pub fn is_disturbed(facts: &Facts<'_>, node: Run, line: Line) -> bool {
    let started = facts.nodes[&node].started;
    let to = line.min(facts.settled_after(started));
    // The address of a member that has just left does not answer either.
    let has_left = |other: &Run| (started..to).contains(&facts.nodes[other].ending);
    facts.nodes.keys().any(|other| facts.may_break([node, *other], started, to) || has_left(other))
}

/// Whether a subscription counts as older than the publisher's node. A simulation orders only the lives, so that is
/// each subscription on an older node that `began` before the two had met.
pub fn is_older(facts: &Facts<'_>, node: Run, began: Line, publisher: Run) -> bool {
    let have_met = facts.log.entries().take(began).any(|(_, entry)| match entry {
        Entry::Event { node: at, event: Event::Connected { node: peer, .. } } => {
            (*at, peer.life()) == (node, publisher)
        }
        _ => false,
    });
    node < publisher && !have_met
}

/// Whether a publisher may have sent a message before all members had stated their subscriptions.
pub fn may_be_early(facts: &Facts<'_>, message: &Message<'_>) -> bool {
    let Sent { node, route, .. } = *message.sent;
    let started = facts.nodes[&node].started;
    // An entry has the time at which its tick has begun.
    let age_ms = facts.log.time_ms(message.line) - facts.log.time_ms(started);
    let is_unsure =
        message.line < facts.settled_after(started) && is_disturbed(facts, node, message.line);
    match route {
        Route::Publish => is_unsure && age_ms + TICK_MS_MAX >= START_UP_MS,
        Route::PublishOrReturn => is_unsure || age_ms < START_UP_MS,
        _ => false,
    }
}

fn reaches<'a>(facts: &'a Facts<'a>, message: &'a Message<'a>, to: Run) -> Verdict {
    let Message { line, sent, .. } = *message;
    let subs: Vec<_> = earlier_subs(facts, message).filter(|sub| sub.node == to).collect();
    if subs.len() <= message.members_on(to) {
        return Ok(());
    }
    demand!(
        facts.has_fault(line, line),
        "a new node reaches all",
        "line {line}: job {:?} misses a subscriber on node {to}, on a healthy network",
        sent.job
    );

    // After a link has ended, the gaps tell. A node that has never met the subscriber cannot know of it.
    let has_ended = facts.log.entries().take(line).any(|(_, entry)| match entry {
        Entry::Event { node, event: Event::Unsubscribed { node: at, .. } } => {
            (*node, at.life()) == (sent.node, to)
        }
        _ => false,
    });
    let life = &facts.nodes[&sent.node];
    let have_met = |sub: &&Subscription<'_>| {
        facts.settled_after(line) < facts.ending(sub).min(life.ending)
            || sub.received.iter().any(|(_, it)| facts.messages[&it.job.id].sent.node == sent.node)
    };
    let is_told = |sub: &&Subscription<'_>| {
        sub.gaps.iter().any(|(at, gap)| line < *at && gap.node.life() == sent.node)
            || sub.gaps.is_empty() && sub.missed_at(line) < sub.missed_at(NEVER)
    };
    let untold = subs.into_iter().filter(|sub| have_met(sub) && !is_told(sub)).count();
    let leaves_whole = facts.log.entries().any(|(_, entry)| match *entry {
        Entry::Returned { node, call: Call::Leave { .. }, answer: Answer::Yes, .. } => {
            node == sent.node
        }
        _ => false,
    });
    demand!(
        has_ended || untold <= message.members_on(to) || !leaves_whole,
        "a new node reaches all",
        "line {line}: job {:?} misses a subscriber on node {to}, and neither a gap nor the leave tells",
        sent.job
    );
    Ok(())
}
