//! A new subscriber on another node: what the two ends agree on, and the task of their link.

use std::sync::Arc;

use super::source::Source;
use super::{Beginning, Publishing};
use crate::Seq;
use crate::node::codec::Agreed;
use crate::node::event::Event;
use crate::node::identity::NodeId;
use crate::node::link::hub::{Command, Remote, TopicState};
use crate::node::link::record::Outgoing;
use crate::node::link::subscription::share;
use crate::node::peers::remember;
use crate::node::pool::{InFlight, Profile, Responses, WorkerLink};
use crate::node::quic::Limits;
use crate::node::reason::{Ended, Refusal};
use crate::node::registry::Arrived;
use crate::node::topic::NewAccount;
use crate::node::wire::{LinkEnd, PublisherTerms, Subscribe, Subscribed, encode_frame};

impl TopicState {
    /// Begins a link to a subscriber, or lets its link go on over a new stream.
    pub(crate) fn serve_remote(self: Arc<Self>, arrived: Arrived) {
        let agreed = self.agree(&arrived);
        let Arrived { peer, request, mut send, recv, has_waited } = arrived;
        let (format, responses) = match agreed {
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
        if let Some(end) = self.find_end(&request) {
            return drop(send.reset(end.code()));
        }
        let Some(place) = peer.take_place(self.core.limits.subscriptions) else {
            let reason = Refusal::TooManySubscriptions { max: self.core.limits.subscriptions };
            return self.core.refuse(&peer, send, reason);
        };

        let had_message = self.end_earlier(&remotes, request.subscription);
        let share = share(request.id.as_deref(), &peer.id, request.subscription);
        let add_remote = |address, worker| {
            let (remote, commands) =
                Remote::new(peer.clone(), &request, address, worker, self.presence.add_remote());
            remote.tell(Command::Attach { received, send, recv });
            remotes.push(remote.clone());
            (remote, commands)
        };

        if let Some(pool) = &request.pool {
            let profile = Profile {
                node: peer.id.clone(),
                name: request.id.clone(),
                subscription: request.subscription,
                share,
                prefetch: pool.prefetch,
            };
            let is_first = !self.all_pools().iter().any(|known| known.name == pool.name);
            let in_flight = InFlight::new(&self, &pool.name, profile);
            let (remote, commands) =
                add_remote(in_flight.address(), Some(in_flight.worker.clone()));
            drop(remotes);
            if is_first {
                self.check_start_up(&peer.id);
            }
            let joined_at = self.core.engine.clock().now();
            let link = WorkerLink::new(
                self.clone(),
                remote.clone(),
                (in_flight, joined_at),
                format,
                responses,
            );
            // A new pool lacks what was sent so far.
            let lacks =
                if is_first { self.group.last_broadcast().min(joined_at) } else { Seq::ZERO };
            let answer = self.accept(joined_at, lacks);
            return self.begin(Box::new(link), Beginning { remote, commands, place, answer });
        }

        let member = (format!("{} at {}", self.name, peer.id), share);
        let NewAccount { address, begins_after: joined_at, lacks, open } =
            self.messages.admit_remote(&self, member, request.after, format);
        let (remote, commands) = add_remote(address, None);
        drop(remotes);
        if request.after.is_none() {
            self.check_start_up(&peer.id);
        }
        let lacks = if had_message { lacks.max(joined_at) } else { lacks };
        let lacks = if has_waited { lacks } else { lacks.max(self.sent_earlier) };
        let account = open(remote.clone());
        let answer = self.accept(joined_at, lacks);
        self.begin(account, Beginning { remote, commands, place, answer });
    }

    /// A subscriber on this node has joined. It is a loss if a publisher has not waited for it at the node's start.
    fn check_start_up(&self, node: &NodeId) {
        if self.core.start_up.may_have_missed(node, &self.core.id) {
            self.group.assign_sent();
            if self.group.last_broadcast() > Seq::ZERO {
                self.core.topics.note_loss();
            }
        }
    }

    /// Finds the format for a subscriber, and that for the answers of a server.
    fn agree(
        &self,
        Arrived { peer, request, .. }: &Arrived,
    ) -> Result<(Agreed, Option<Responses>), Refusal> {
        let of_server = request.pool.as_ref().and(request.answers.as_ref());
        if of_server.is_some() != self.is_service() {
            remember(&mut self.strangers.lock(), peer.id.clone());
            return Err(Refusal::Service { topic: self.name.clone() });
        }
        if let (Some(expected), Some(found)) = (&self.settings.schema, &request.schema)
            && expected != found
        {
            let (topic, expected, found) = (self.name.clone(), expected.clone(), found.clone());
            return Err(Refusal::OtherSchema { topic, expected, found });
        }

        let encoding = &self.settings.encoding;
        let format = encoding.agree(&request.offer, self.message_max_with(request.message_max));
        let format = format.ok_or_else(|| self.other_codec(&encoding.offer(), &request.offer))?;
        let answers = of_server.map(|terms| self.agree_on_answers(terms)).transpose()?;
        Ok((format, answers.map(|answers| Responses::new(answers.format, answers.wire_max))))
    }

    /// Why the link that is asked for cannot begin. It is not running.
    fn find_end(&self, request: &Subscribe) -> Option<LinkEnd> {
        if let Some(end) = self.past_links.lock().iter().find_map(|past| past.end_for(request)) {
            return Some(end);
        }
        if request.received > 0 {
            return Some(LinkEnd::uncounted(Ended::Down));
        }
        // A node that leaves still takes workers for the jobs that it has.
        let pool = request.pool.as_ref().map(|pool| &*pool.name);
        let is_needed =
            || self.all_pools().iter().any(|it| Some(&*it.name) == pool && it.takes_workers());
        let is_leaving = self.source.lock().is_none();
        let has_left = is_leaving && !is_needed() || self.core.engine.is_closed();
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
        let offer = self.settings.encoding.offer();
        let terms = PublisherTerms { sent_before, offer, answers: self.answer_terms() };
        let answer = encode_frame(&Subscribed::Accepted { joined_at, terms });
        let mut answer = answer.expect("two offers fit into a frame");
        let limit = self.core.limits.unhandled_bytes;
        if limit > Limits::DEFAULT.unhandled_bytes {
            answer.extend(Outgoing::limit(limit as u64));
        }
        answer.into()
    }

    fn begin(self: &Arc<Self>, account: Box<dyn Source>, start: Beginning) {
        self.count_subscribers();
        let node = start.remote.peer.id.clone();
        self.core.tell(&Event::Subscribed { node, topic: self.name.clone() });
        self.core.tasks.spawn_link(Box::new(Publishing::new(self.clone(), account, start)).run());
    }
}
