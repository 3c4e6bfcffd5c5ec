//! A new subscriber on another node: what the two ends agree on, and the task of their link.

use std::sync::Arc;

use crate::Seq;
use crate::node::codec::{Format, Message};
use crate::node::event::Event;
use crate::node::peers::remember;
use crate::node::reason::{Ended, Refusal};
use crate::node::registry::Arrived;
use crate::node::topic::feed::Input;
use crate::node::topic::pool::Rank;
use crate::node::topic::publish::{Account, Beginning, Books, Publishing, Responses, Seat, Shift};
use crate::node::topic::remote::{Command, Remote};
use crate::node::topic::state::TopicState;
use crate::node::topic::subscription::share;
use crate::node::wire::{LinkEnd, PublisherTerms, Subscribe, Subscribed, Wishes, encode_frame};

impl<T: Message> TopicState<T> {
    /// Begins a link to a subscriber, or lets its link go on over a new stream.
    pub(super) fn serve_remote(self: Arc<Self>, arrived: Arrived) {
        let agreed = self.agree(&arrived);
        let Arrived { peer, request, terms, send, recv, has_waited } = arrived;
        let (format, responses) = match agreed {
            Ok(agreed) => agreed,
            Err(reason) => return self.core.refuse(&peer, send, reason),
        };

        let received = request.received;
        let mut remotes = self.remotes.lock();
        // The link of an earlier peer is about to end. It drops the stream, and the subscriber asks again.
        let is_it = |it: &&Arc<Remote<T>>| it.peer.id == peer.id && it.link == request.link;
        if let Some(known) = remotes.iter().find(is_it) {
            return known.tell(Command::Attach { received, send, recv });
        }
        if let Some(end) = self.find_end(&request) {
            return self.core.tell_end(&peer, send, end);
        }
        let Some(place) = peer.take_place(self.core.limits.subscriptions) else {
            let reason = Refusal::TooManySubscriptions { max: self.core.limits.subscriptions };
            return self.core.refuse(&peer, send, reason);
        };

        let had_message = self.end_earlier(&remotes, request.subscription);
        let encoder =
            (format, self.message_max_with(terms.as_ref().map(|terms| terms.message_max)));
        let Wishes { id, pool, after, .. } = terms.map(|terms| terms.wishes).unwrap_or_default();
        let share = share(id.as_deref(), &peer.id, request.subscription);
        let add_remote = |address, post| {
            let (remote, commands) =
                Remote::new(peer.clone(), &request, address, post, self.audience.add_remote());
            remote.tell(Command::Attach { received, send, recv });
            remotes.push(remote.clone());
            (remote, commands)
        };

        if let Some(pool) = pool {
            let rank = Rank { share, life: peer.id.life, subscription: request.subscription };
            let seat = Seat::new(&self, &pool, &peer.id, rank);
            let (remote, commands) = add_remote(seat.address(), Some(seat.post.clone()));
            drop(remotes);
            let joined_at = self.core.engine.clock().now();
            let shift =
                Shift::new(self.clone(), remote.clone(), (seat, joined_at), encoder, responses);
            let answer = self.accept(joined_at, Seq::ZERO);
            return self.begin(shift, Beginning { remote, commands, place, answer });
        }

        let (member, replay) = self.admit((format!("{} at {}", self.name, peer.id), share), after);
        let (remote, commands) = add_remote(member.address(), None);
        drop(remotes);
        let joined_at = replay.begins_after;
        let lacks = if had_message { replay.lacks.max(joined_at) } else { replay.lacks };
        let lacks = if has_waited { lacks } else { lacks.max(self.sent_earlier) };
        let input = Input::new(member, replay.messages, self.settings.retain);
        let account = Account::new(self.clone(), remote.clone(), (input, joined_at), encoder);
        let answer = self.accept(joined_at, lacks);
        self.begin(account, Beginning { remote, commands, place, answer });
    }

    /// Finds the format for a subscriber, and that for the answers of a server.
    fn agree(
        &self,
        Arrived { peer, request, terms, .. }: &Arrived,
    ) -> Result<(Format<T>, Option<Responses>), Refusal> {
        let wishes = terms.as_ref().map(|terms| &terms.wishes);
        let of_server = wishes.and_then(|wishes| wishes.pool.as_ref().and(wishes.answers.as_ref()));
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

        let format = self.settings.encoding.sending(terms.as_ref().map(|terms| &terms.offer));
        let format = format.map_err(|mismatch| self.other_codec(mismatch))?;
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
        let has_left = self.source.lock().is_none() || self.core.engine.is_closed();
        has_left.then(|| LinkEnd::uncounted(Ended::Left))
    }

    /// Ends the links that a subscription has given up. Returns whether any of its earlier links had a message.
    fn end_earlier(&self, remotes: &[Arc<Remote<T>>], subscription: u64) -> bool {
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
        let answer = encode_frame(&(Subscribed::Accepted { joined_at }, terms));
        answer.expect("two offers fit into a frame").into()
    }

    fn begin(self: &Arc<Self>, account: impl Books<T>, start: Beginning<T>) {
        self.count_subscribers();
        let node = start.remote.peer.id.clone();
        self.core.tell(&Event::Subscribed { node, topic: self.name.clone() });
        self.core.tasks.spawn_link(Publishing::new(self.clone(), account, start).run());
    }
}
