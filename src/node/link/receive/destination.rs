//! `Destination`: a subscriber of this node, as the tasks of its links see it.

use std::sync::Arc;

use crate::node::codec::Agreed;
use crate::node::identity::NodeId;
use crate::node::link::hub::TopicState;
use crate::node::link::subscription::{Followed, History, Sink, Start, Subscription};
use crate::node::loss::{Gap, Undeliverable};
use crate::node::reason::Refusal;
use crate::node::wire::{PublisherTerms, Subscribe};
use crate::{Address, Ticket};

/// Where the messages of other nodes go.
pub(crate) struct Destination {
    pub(crate) topic: Arc<TopicState>,
    pub(crate) subscription: Arc<Subscription>,
    pub(crate) address: Address<()>,
    /// Keeps the receiver open between two links, and for the gap after the last one.
    pub(crate) source: Box<dyn Sink>,
    /// When the subscription began, in the unit of a node's life.
    pub(crate) began: u64,
}

impl Destination {
    /// Returns the request for a link that has `received` so many messages. A new link begins at `start`, or with the
    /// next message.
    pub(super) fn request(&self, link: u64, received: u64, start: Option<Start>) -> Subscribe {
        let (settings, plan) = (&self.topic.settings, &self.subscription.plan);
        Subscribe {
            topic: self.topic.name.clone(),
            schema: settings.schema.clone(),
            subscription: self.subscription.id,
            link,
            received,
            message_max: settings.message_max as u64,
            offer: settings.encoding.offer(),
            id: plan.id.clone(),
            pool: plan.pool.clone(),
            after: start.map(|start| start.after),
            answers: self.topic.answer_terms(),
        }
    }

    /// Finds the format of a publisher's messages, and that for the answers of a server.
    pub(super) fn agree(
        &self,
        terms: &PublisherTerms,
    ) -> Result<(Agreed, Option<Agreed>), Refusal> {
        let encoding = &self.topic.settings.encoding;
        let format = encoding.agree(&terms.offer, self.topic.settings.message_max);
        let format =
            format.ok_or_else(|| self.topic.other_codec(&terms.offer, &encoding.offer()))?;
        match &terms.answers {
            Some(answers) => Ok((format, Some(self.topic.agree_on_answers(answers)?))),
            None if self.topic.is_service() => {
                Err(Refusal::Service { topic: self.topic.name.clone() })
            }
            None => Ok((format, None)),
        }
    }

    /// Sends a gap to the subscriber. None if its receiver has gone. A server is told nothing: the asker is.
    pub(super) fn tell(&self, gap: Gap) -> Option<Ticket> {
        if self.topic.is_service() { None } else { self.topic.tell_gap(&self.address, gap) }
    }

    /// Tells the subscriber of its starting numbers whose runs are over, before the first message of the later `run`.
    pub(super) async fn tell_of_earlier_runs(&self, run: &NodeId) {
        for gap in self.subscription.take_missing(|node| node.is_earlier_run_of(run)) {
            if let Some(ticket) = self.tell(gap) {
                ticket.await.ok();
            }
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

    /// Sends a gap between two links, and waits for its number. The receiver must not close before that.
    pub(super) async fn tell_gap(
        &self,
        from: &Followed,
        history: &mut History,
        count: Option<u64>,
        reason: Undeliverable,
    ) {
        if let Some(ticket) = self.send_gap(from, history, count, reason) {
            ticket.await.ok();
        }
    }
}
