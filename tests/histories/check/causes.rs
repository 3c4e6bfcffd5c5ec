//! Which steps can explain a loss.
//!
//! Only the steps of the history excuse an outcome, never what a node says of itself. A step has no effect beyond the
//! next point at which the cluster has settled.

use std::ops::RangeInclusive;

use mainspring::node::Undeliverable;

use super::facts::{Facts, Message, NEVER, Subscription};
use crate::log::{Line, Sent};
use crate::message::Flaw;
use crate::step::Run;

impl Facts<'_> {
    /// The lines whose steps can affect what happens between two lines.
    pub fn window(&self, from: Line, to: Line) -> RangeInclusive<Line> {
        self.settled.iter().copied().rfind(|line| *line <= from).unwrap_or(0)..=to
    }

    /// The next point at which the cluster has settled.
    pub fn settled_after(&self, line: Line) -> Line {
        *self.settled.iter().find(|settled| **settled >= line).expect("a history ends settled")
    }

    /// Whether the network was not healthy. Any fault counts, because the gossip spreads a suspicion to all nodes.
    pub fn has_fault(&self, from: Line, to: Line) -> bool {
        let window = self.window(from, to);
        self.faults.iter().any(|line| window.contains(line))
    }

    /// Whether a link between two nodes may have ended without the last word of one of them.
    pub fn may_break(&self, nodes: [Run; 2], from: Line, to: Line) -> bool {
        let window = self.window(from, to);
        self.has_fault(from, to)
            || nodes.iter().any(|node| window.contains(&self.nodes[node].aborted))
    }

    /// Where a subscription may have begun to end, in any way.
    pub fn ending(&self, sub: &Subscription<'_>) -> Line {
        self.aborted(sub).min(sub.drained).min(self.nodes[&sub.node].ending)
    }

    /// Where a subscription may have begun an end that does not wait for its messages.
    pub fn aborted(&self, sub: &Subscription<'_>) -> Line {
        sub.dropped.min(sub.removed()).min(self.nodes[&sub.node].aborted)
    }

    /// Whether a subscription had surely begun at the publisher of a message, and had not begun to end.
    pub fn is_attached(&self, sub: &Subscription<'_>, message: &Message<'_>) -> bool {
        message.line < self.ending(sub)
            && sub
                .attached
                .iter()
                .any(|&(line, at)| at == message.sent.node && line <= message.line)
    }

    /// Whether a message may have been only for a subscriber on its own node that stopped reading before it came to it.
    pub fn may_be_abandoned(&self, message: &Message<'_>) -> bool {
        let Sent { node, topic, ref members, .. } = *message.sent;
        let later = message.line..self.settled_after(message.line);
        let window = self.window(later.start, later.end);
        let stops = |sub: &Subscription<'_>| {
            window.contains(&self.aborted(sub))
                || sub.closed == NEVER && later.contains(&self.nodes[&node].exited)
        };
        message.received.is_empty()
            && message.reports.is_empty()
            && members.contains(&node)
            && self.subs_on(node, topic).any(stops)
    }

    /// Whether the message itself gives this reason not to arrive at a node.
    pub fn deserves(&self, message: &Message<'_>, to: Run, reason: &Undeliverable) -> bool {
        let flaw = message.sent.job.flaw;
        match reason {
            Undeliverable::TooLarge { .. } => self.is_too_large(message, to),
            Undeliverable::NotEncodable(_) => flaw.stops_encoding(),
            Undeliverable::NotDecodable(_) => flaw.stops_decoding(),
            Undeliverable::SetAside => flaw == Flaw::WorkerFailsAlways,
            _ => false,
        }
    }

    pub fn can_arrive(&self, message: &Message<'_>, to: Run) -> bool {
        let flaw = message.sent.job.flaw;
        to == message.sent.node
            || !(self.is_too_large(message, to) || flaw.stops_encoding() || flaw.stops_decoding())
    }

    fn is_too_large(&self, message: &Message<'_>, to: Run) -> bool {
        [message.sent.node, to]
            .iter()
            .any(|node| message.sent.job.text.len() > self.nodes[node].message_max)
    }
}

impl Subscription<'_> {
    /// The first removal that may have meant it.
    pub fn removed(&self) -> Line {
        self.removals.first().copied().unwrap_or(NEVER)
    }
}
