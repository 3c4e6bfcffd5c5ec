//! A new subscriber on another node: what the two ends agree on, and the task of their link.

use std::sync::Arc;

use super::{Publishing, Source};
use crate::node::codec::Agreed;
use crate::node::link::hub::{Command, Hub, Remote, Route, other_codec};
use crate::node::link::record::Outgoing;
use crate::node::peers::remember;
use crate::node::quic::Limits;
use crate::node::registry::Arrived;
use crate::node::wire::readiness::Readiness;
use crate::node::wire::{LinkEnd, PublisherTerms, Subscribe, Subscribed, encode_frame};
use crate::node::{Ended, Event, NodeId, Refusal};
use crate::{Address, Seq};

/// Gives a subscriber on another node its route, and its link an account.
pub(crate) trait Admission: Send + Sync {
    /// Whether a node that leaves still has messages for this subscriber.
    fn is_needed(&self, _: &Subscribe) -> bool {
        false
    }

    /// Adds the subscriber. The hub's list of remote subscribers is locked meanwhile.
    fn admit<'a>(&self, hub: &'a Arc<Hub>, applicant: Applicant<'a>) -> Admitted<'a>;
}

/// A subscriber on another node, whose terms this node has accepted.
pub(crate) struct Applicant<'a> {
    pub(crate) node: &'a NodeId,
    pub(crate) request: &'a Subscribe,
    pub(crate) format: Agreed,
    pub(crate) answers: Option<Agreed>,
    /// It has waited for the topic, so it has missed nothing since its arrival.
    pub(crate) has_waited: bool,
    /// An earlier link of this subscription had a message.
    pub(crate) had_message: bool,
}

/// A subscriber with a route, before it has a link.
pub(crate) struct Admitted<'a> {
    pub(crate) address: Address<()>,
    pub(crate) route: Box<dyn Route>,
    /// Is called when the hub has the subscriber, outside of its lock.
    pub(crate) open: Box<dyn FnOnce(Arc<Remote>) -> Opened + 'a>,
}

pub(crate) struct Opened {
    pub(crate) account: Box<dyn Source>,
    /// The link has everything for the subscriber above this number.
    pub(crate) joined_at: Seq,
    /// No broadcast that the subscriber lacks has a higher number.
    pub(crate) lacks: Seq,
}

impl Hub {
    /// Begins a link to a subscriber, or lets its link go on over a new stream.
    pub(crate) fn serve(self: &Arc<Self>, arrived: Arrived, admission: &dyn Admission) {
        let agreed = self.agree(&arrived);
        let Arrived { peer, request, mut send, recv, has_waited } = arrived;
        let (format, answers) = match agreed {
            Ok(agreed) => agreed,
            Err(reason) => return self.core.refuse(&peer, send, reason),
        };

        let received = request.received;
        let _link = self.core.tasks.begin_link();
        let mut remotes = self.remotes.lock();
        // The link of an earlier peer is about to end. It drops the stream, and the subscriber asks again.
        let is_it = |it: &&Arc<Remote>| it.peer.id == peer.id && it.link == request.link;
        if let Some(known) = remotes.iter().find(is_it) {
            return known.tell(Command::Attach { received, send, recv });
        }
        if let Some(end) = self.find_end(&request, admission) {
            return drop(send.reset(end.code()));
        }
        let Some(place) = peer.take_place(self.core.limits.subscriptions) else {
            let reason = Refusal::TooManySubscriptions { max: self.core.limits.subscriptions };
            return self.core.refuse(&peer, send, reason);
        };

        let had_message = self.end_earlier(&remotes, request.subscription);
        let node = &peer.id;
        let applicant =
            Applicant { node, request: &request, format, answers, has_waited, had_message };
        let Admitted { address, route, open } = admission.admit(self, applicant);
        let (remote, commands) =
            Remote::new(peer.clone(), &request, address, route, self.presence.add(true));
        remote.tell(Command::Attach { received, send, recv });
        remotes.push(remote.clone());
        drop(remotes);

        let Opened { account, joined_at, lacks } = open(remote.clone());
        self.count_subscribers();
        self.core.tell(&Event::Subscribed { node: node.clone(), topic: self.name.clone() });
        peer.begin_link();
        let link = Publishing {
            hub: self.clone(),
            remote,
            account,
            answer: self.accept(joined_at, lacks),
            commands,
            has_command: Readiness::new(),
            stopping: None,
            subscribers_reason: Ended::Dropped,
            is_confirmed: false,
            place,
        };
        self.core.tasks.spawn_link(Box::new(link).run());
    }

    /// Finds the format for a subscriber, and that of its answers.
    fn agree(
        &self,
        Arrived { peer, request, .. }: &Arrived,
    ) -> Result<(Agreed, Option<Agreed>), Refusal> {
        let answers = self.terms.agree_on_answers(&self.name, request.answer_terms());
        if let Err(refusal @ Refusal::Service { .. }) = answers {
            remember(&mut self.strangers.lock(), peer.id.clone());
            return Err(refusal);
        }
        if let (Some(expected), Some(found)) = (&self.terms.schema, &request.schema)
            && expected != found
        {
            let (topic, expected, found) = (self.name.clone(), expected.clone(), found.clone());
            return Err(Refusal::OtherSchema { topic, expected, found });
        }

        let encoding = &self.terms.encoding;
        let format =
            encoding.agree(&request.offer, self.terms.message_max_with(request.message_max));
        let format =
            format.ok_or_else(|| other_codec(&self.name, &encoding.offer(), &request.offer))?;
        Ok((format, answers?))
    }

    /// Why the link that is asked for cannot begin. It is not running.
    fn find_end(&self, request: &Subscribe, admission: &dyn Admission) -> Option<LinkEnd> {
        if let Some(end) = self.past_links.lock().iter().find_map(|past| past.end_for(request)) {
            return Some(end);
        }
        if request.received > 0 {
            return Some(LinkEnd::uncounted(Ended::Down));
        }
        let is_leaving = self.source.lock().is_none();
        let has_left = is_leaving && !admission.is_needed(request) || self.core.engine.is_closed();
        has_left.then(|| LinkEnd::uncounted(Ended::Left))
    }

    /// Ends the links that a subscription has given up. Returns whether any of its earlier links had a message.
    fn end_earlier(&self, remotes: &[Arc<Remote>], subscription: u64) -> bool {
        let mut had_message = false;
        for earlier in remotes.iter().filter(|it| it.subscription == subscription) {
            earlier.tell(Command::End(Ended::Down));
            self.dismiss(earlier);
            had_message |= earlier.address.assign_sent() > Seq::ZERO;
        }
        let past_links = self.past_links.lock();
        let mut earlier = past_links.iter().filter(|past| past.subscription == subscription);
        had_message || earlier.any(|past| past.end.messages != Some(0))
    }

    /// Returns what the subscriber is told on each stream of its link.
    fn accept(&self, joined_at: Seq, sent_before: Seq) -> bytes::Bytes {
        let offer = self.terms.encoding.offer();
        let terms = PublisherTerms { sent_before, offer, answers: self.terms.answer_terms() };
        let answer = encode_frame(&Subscribed::Accepted { joined_at, terms });
        let mut answer = answer.expect("two offers fit into a frame");
        let limit = self.core.limits.unhandled_bytes;
        if limit > Limits::DEFAULT.unhandled_bytes {
            answer.extend(Outgoing::limit(limit as u64));
        }
        answer.into()
    }
}
