//! `Destination`: a subscriber of this node, as the tasks of its links see it.

use std::sync::Arc;

use super::reception::Recipient;
use crate::node::codec::Agreed;
use crate::node::link::hub::{Hub, other_codec};
use crate::node::link::subscription::{Followed, History, Sink, Start, Subscription};
use crate::node::wire::{PublisherTerms, Subscribe};
use crate::node::{Gap, NodeId, Refusal, Undeliverable};
use crate::{Address, Ticket};

/// Where the messages of other nodes go.
pub(super) struct Destination {
    pub(super) hub: Arc<Hub>,
    pub(super) subscription: Arc<Subscription>,
    pub(super) recipient: Box<dyn Recipient>,
    pub(super) address: Address<()>,
    /// Keeps the receiver open between two links, and for the gap after the last one.
    pub(super) source: Box<dyn Sink>,
    /// When the subscription began, in the unit of a node's life.
    pub(super) began: u64,
}

impl Destination {
    /// Returns the request for a link that has `received` so many messages. A new link begins at `start`, or with the
    /// next message.
    pub(super) fn request(&self, link: u64, received: u64, start: Option<Start>) -> Subscribe {
        let (terms, plan) = (&self.hub.terms, &self.subscription.plan);
        Subscribe {
            topic: self.hub.name.clone(),
            schema: terms.schema.clone(),
            subscription: self.subscription.id,
            link,
            received,
            message_max: terms.message_max as u64,
            offer: terms.encoding.offer(),
            id: plan.id.clone(),
            pool: plan.pool.clone(),
            after: start.map(|start| start.after),
            answers: terms.answer_terms(),
        }
    }

    /// Finds the format of a publisher's messages, and that of the answers.
    pub(super) fn agree(
        &self,
        terms: &PublisherTerms,
    ) -> Result<(Agreed, Option<Agreed>), Refusal> {
        let Hub { name, terms: ours, .. } = &*self.hub;
        let format = ours.encoding.agree(&terms.offer, ours.message_max);
        let format =
            format.ok_or_else(|| other_codec(name, &terms.offer, &ours.encoding.offer()))?;
        Ok((format, ours.agree_on_answers(name, terms.answers.as_ref())?))
    }

    /// Sends a gap to the subscriber. None if its receiver has gone, or takes no gaps.
    pub(super) fn tell(&self, gap: Gap) -> Option<Ticket> {
        if self.recipient.takes_gaps() { self.hub.tell_gap(&self.address, gap) } else { None }
    }

    /// Tells the subscriber of its starting numbers whose runs are over, before the first message of the later `run`.
    pub(super) async fn tell_of_earlier_runs(&self, run: &NodeId) {
        for gap in self.subscription.take_missing(|node| node.is_earlier_run_of(run)) {
            placed(self.tell(gap)).await;
        }
    }

    /// Sends a gap between two links, unless the subscriber knows of it.
    pub(super) fn send_gap(
        &self,
        from: &Followed,
        history: &mut History,
        count: Option<u64>,
        reason: Undeliverable,
    ) -> Option<Ticket> {
        let was_silent = !history.has_sent;
        if !was_silent {
            self.subscription.note_loss();
        }
        if history.is_in_gap {
            return None;
        }
        history.is_in_gap = count.is_none() && !was_silent;
        self.tell(Gap { node: from.peer.id.clone(), count, reason, was_silent })
    }
}

/// Waits until a gap has its number. The receiver must not close before that.
pub(super) async fn placed(gap: Option<Ticket>) {
    if let Some(ticket) = gap {
        ticket.await.ok();
    }
}
