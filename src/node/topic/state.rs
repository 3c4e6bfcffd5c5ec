//! What the handles of a topic share with the tasks of its links.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use super::audience::{Audience, Census};
use super::feed::{Replay, Retained, Slow};
use super::local::Local;
use super::loss::{Gap, Undeliverable, Undelivered};
use super::pool::{AskError, Job, Orphans, Pool};
use super::remote::{Command, Remote};
use super::reports::Reports;
use super::subscription::Phase;
use crate::engine::MemberOptions;
use crate::node::codec::{Agreed, AnyEncoding, Encoding, Message, Mismatch};
use crate::node::core::Core;
use crate::node::event::Event;
use crate::node::identity::NodeId;
use crate::node::peers::remember;
use crate::node::reason::{Ended, Refusal};
use crate::node::registry::PastLink;
use crate::node::stats::Earlier;
use crate::node::wire::{AnswerTerms, LinkEnd};
use crate::{Address, Broadcaster, Group, Notice, Receiver, Seq, Ticket};

/// The default of how many jobs may wait for a worker.
const POOL_CAPACITY: usize = 1024;

pub(super) struct TopicState<T: Message> {
    pub(super) core: Arc<Core>,
    pub(super) name: String,
    pub(super) settings: Arc<Settings<T>>,
    /// No message of an earlier topic of this name has a higher number.
    pub(super) sent_earlier: Seq,
    pub(super) group: Group<T>,
    /// Keeps the members open while the node runs, also if there is no other source.
    pub(super) source: Mutex<Option<Broadcaster<T>>>,
    /// Subscribers on other nodes.
    pub(super) remotes: Mutex<Vec<Arc<Remote<T>>>>,
    /// Their last links that have ended. A subscriber without a connection asks later.
    pub(super) past_links: Mutex<VecDeque<PastLink>>,
    /// The last nodes that take this topic for a service, or this service for a topic.
    pub(super) strangers: Mutex<VecDeque<NodeId>>,
    /// What was sent to those that have ended. It changes only under the lock of `remotes`.
    pub(super) earlier: Mutex<Earlier>,
    /// Subscribers on this node.
    pub(super) locals: Mutex<Vec<Arc<Local<T>>>>,
    /// The pools that have a worker or a handle, with their names.
    pub(super) pools: Mutex<Vec<(String, Weak<Pool<T>>)>>,
    pub(super) retained: Arc<Retained<T>>,
    pub(super) audience: Audience,
    pub(super) undelivered: Reports<Undelivered<T>>,
    pub(super) undelivered_count: AtomicU64,
    /// How many messages of other nodes have arrived, counted once for each subscription.
    pub(super) received: AtomicU64,
    pub(super) census: Census,
}

pub(super) struct Settings<T> {
    /// What both ends of a subscription call the messages' type, if they do.
    pub(super) schema: Option<String>,
    pub(super) encoding: Encoding<T>,
    pub(super) message_max: usize,
    /// How many messages the lanes to a subscriber hold.
    pub(super) capacity: Option<usize>,
    pub(super) slow: Slow,
    pub(super) patience: Duration,
    /// How many broadcasts are kept for late subscribers.
    pub(super) retain: usize,
    /// How often a job of a lost worker goes to another one.
    pub(super) repeats_max: u32,
    /// The node forgets these settings with the topic.
    pub(super) is_temporary: bool,
    /// Of a service.
    pub(super) answers: Option<Arc<dyn AnyEncoding>>,
}

impl<T: Message> TopicState<T> {
    /// Creates a receiver with the topic's name and sizes. Its lanes hold at least so many messages, and its inbox so
    /// many runs.
    pub(super) fn new_receiver<U: Send + 'static>(
        &self,
        messages: usize,
        runs: Option<usize>,
    ) -> Receiver<U> {
        let options = self.core.engine.options().name(&self.name);
        let options = options.capacity(self.group.capacity().max(messages).min(1 << 31));
        let options = match runs {
            Some(runs) => options.inbox(runs.next_power_of_two().min(1 << 20) * 2),
            None => options,
        };
        options.receiver().expect("the sizes are in range")
    }

    pub(super) fn is_service(&self) -> bool {
        self.settings.answers.is_some()
    }

    /// Returns the lower one of this node's limit for a message, and that of another node.
    pub(super) fn message_max_with(&self, theirs: Option<u64>) -> usize {
        let theirs = theirs.and_then(|bytes| usize::try_from(bytes).ok());
        self.settings.message_max.min(theirs.unwrap_or(usize::MAX))
    }

    /// What this end of a service says of its answers.
    pub(super) fn answer_terms(&self) -> Option<AnswerTerms> {
        let offer = self.settings.answers.as_ref()?.offer();
        Some(AnswerTerms { message_max: self.settings.message_max as u64, offer })
    }

    pub(super) fn agree_on_answers(&self, theirs: &AnswerTerms) -> Result<Agreed, Refusal> {
        let ours = self.settings.answers.as_ref();
        let ours = ours.ok_or_else(|| Refusal::Service { topic: self.name.clone() })?;
        let agreed = ours.agree(&theirs.offer, self.message_max_with(Some(theirs.message_max)));
        agreed.map_err(|mismatch| self.other_codec(mismatch))
    }

    /// Adds a member with a name and a share of the keys. It begins `after` a number, or with the next message.
    pub(super) fn admit(
        &self,
        (name, share): (String, u64),
        after: Option<Seq>,
    ) -> (Receiver<T>, Replay<T>) {
        if let Some(after) = after {
            return self.retained.admit(&self.group, (name, share), after);
        }
        let (member, joined_at) = self.group.admit(name, share, MemberOptions::default());
        let lacks = self.group.last_broadcast().min(joined_at);
        (member, Replay { begins_after: joined_at, lacks, messages: VecDeque::new() })
    }

    /// Returns the pool of this name.
    pub(super) fn pool(&self, name: &str) -> Arc<Pool<T>> {
        let mut pools = self.pools.lock();
        pools.retain(|(_, pool)| pool.strong_count() > 0);
        let known =
            pools.iter().filter(|(known, _)| known == name).find_map(|(_, it)| it.upgrade());
        known.unwrap_or_else(|| {
            let pool = Arc::new(Pool::new(self.settings.capacity.unwrap_or(POOL_CAPACITY)));
            pools.push((name.to_owned(), Arc::downgrade(&pool)));
            pool
        })
    }

    pub(super) fn all_pools(&self) -> Vec<Arc<Pool<T>>> {
        self.pools.lock().iter().filter_map(|(_, pool)| pool.upgrade()).collect()
    }

    /// Lets workers drain or end. A pool without an active worker leaves the group, and gets what was sent before.
    pub(super) fn change_workers(&self, pool: &Pool<T>, change: impl FnOnce()) {
        let mut inlets = pool.inlets.lock();
        let before = pool.count_active();
        change();
        let active = pool.count_active();
        self.census.add_workers(active as isize - before as isize);
        if let Some(member) = inlets.member.take_if(|_| active == 0) {
            self.dismiss_member(&member);
        }
        drop(inlets);
        self.count_subscribers();
    }

    /// Sends a gap to a subscriber. None if its receiver has gone.
    pub(super) fn tell_gap<U: Send + 'static>(
        &self,
        subscriber: &Address<U>,
        gap: Gap,
    ) -> Option<Ticket> {
        let missed = gap.missed();
        self.core.engine.notify(subscriber, Notice::gap(gap, missed)).ok()
    }

    pub(super) fn other_codec(&self, Mismatch { publisher, subscriber }: Mismatch) -> Refusal {
        Refusal::OtherCodec { topic: self.name.clone(), expected: publisher, found: subscriber }
    }

    pub(super) fn count_received(&self, messages: u64) {
        // Relaxed: a count.
        self.received.fetch_add(messages, Relaxed);
    }

    /// Counts the undelivered messages of a subscriber on `node`, and passes them on. Each has its number if there is
    /// one, and its value if there is a copy.
    pub(super) fn report(
        &self,
        messages: impl Iterator<Item = (Option<Seq>, Option<T>)>,
        node: &NodeId,
        reason: &Undeliverable,
    ) {
        let undelivered = |(seq, message): (_, Option<T>)| {
            Some(Undelivered { message: message?, node: node.clone(), reason: reason.clone(), seq })
        };
        let messages: Vec<_> = messages.map(undelivered).collect();
        if !messages.is_empty() {
            self.core.topics.note_loss();
            // Relaxed: a count.
            self.undelivered_count.fetch_add(messages.len() as u64, Relaxed);
            self.undelivered.send(messages);
        }
    }

    /// No worker gets these jobs any more. Messages are undelivered for the reason, and requests end with the error.
    pub(super) fn give_up(
        &self,
        jobs: Vec<Job<T>>,
        node: &NodeId,
        reason: &Undeliverable,
        error: &AskError,
    ) {
        if self.is_service() {
            // An ask may be abandoned.
            let askers = jobs.into_iter().filter_map(|job| job.asker);
            askers.for_each(|asker| drop(asker.send(Err(error.clone()))));
        } else {
            self.report(jobs.into_iter().map(|job| (job.seq, Some(job.message))), node, reason);
        }
    }

    pub(super) fn give_up_orphans(&self, pool: &Pool<T>, orphans: Orphans<T>) {
        let Some((jobs, node, reason)) = orphans else { return };
        let tags: Vec<_> = jobs.iter().map(|job| job.tag).collect();
        let error = if pool.is_closed() { AskError::Left } else { AskError::NoServer };
        self.give_up(jobs, &node, &Undeliverable::Ended(reason), &error);
        pool.settle(&tags);
    }

    /// The subscribers may have changed.
    pub(super) fn count_subscribers(&self) {
        self.census.recount(&self.group);
    }

    /// Takes a subscriber of another node out of the group. Its account gets what was sent before.
    pub(super) fn dismiss(&self, remote: &Remote<T>) {
        remote.stop_listening();
        match &remote.post {
            Some(post) => self.change_workers(&post.pool, || post.drain()),
            None => self.dismiss_member(&remote.address),
        }
    }

    /// A subscriber of this node takes nothing new from this node. It gets what was sent before.
    pub(super) fn dismiss_local(&self, local: &Local<T>) {
        *local.listener.lock() = None;
        match local.post() {
            Some(post) => self.change_workers(&post.pool, || post.drain()),
            None => self.dismiss_member(&local.member),
        }
    }

    fn dismiss_member(&self, member: &Address<T>) {
        let census = self.census.clone();
        self.group.dismiss(member, move |group| census.recount(group));
    }

    /// A link has ended, and has reported so many messages.
    pub(super) fn forget(&self, remote: &Arc<Remote<T>>, end: LinkEnd, undelivered: u64) {
        remote.end.get_or_init(|| end);
        let past = PastLink { subscription: remote.subscription, link: remote.link, end };
        // In this order: a subscriber that asks again finds the link in one of the lists.
        remember(&mut self.past_links.lock(), past);
        let mut remotes = self.remotes.lock();
        remotes.retain(|known| !Arc::ptr_eq(known, remote));
        self.earlier.lock().add(&remote.peer.id, remote.counts().0);
        drop(remotes);
        let (node, topic) = (remote.peer.id.clone(), self.name.clone());
        self.core.tell(&Event::Unsubscribed { node, topic, reason: end.reason, undelivered });
    }

    /// Removes the subscriber with this receiver, `at_once` or after what was sent to it. False if there is none.
    pub(super) fn remove(&self, receiver: u64, at_once: bool) -> bool {
        let is_member =
            |it: &Arc<Pool<T>>| it.inlets.lock().member.as_ref().map(Address::id) == Some(receiver);
        if let Some(pool) = self.all_pools().into_iter().find(is_member) {
            pool.workers().into_iter().for_each(|worker| _ = self.remove(worker, at_once));
            return true;
        }

        let remote = self.remotes.lock().iter().find(|it| it.address.id() == receiver).cloned();
        let Some(remote) = remote else {
            if at_once {
                return self.end_subscription(receiver, Ended::Removed);
            }
            // A subscriber of this node that only leaves the group goes on with the other nodes.
            let is_member = |it: &Arc<Local<T>>| {
                it.member.id() == receiver
                    && (it.post().is_some() || self.group.members().contains(&it.member))
            };
            let local = self.local(receiver).filter(is_member);
            return local.inspect(|local| self.dismiss_local(local)).is_some();
        };
        // First the command: the task must not take its closed receiver for the end of the node.
        remote.tell(if at_once { Command::End } else { Command::Stop }(Ended::Removed));
        self.dismiss(&remote);
        true
    }

    /// Finds the subscriber of this node with this receiver.
    pub(super) fn local(&self, receiver: u64) -> Option<Arc<Local<T>>> {
        self.locals.lock().iter().find(|local| local.has_id(receiver)).cloned()
    }

    /// Ends a subscription of this node, with all its links. Returns false if there is none.
    pub(super) fn end_subscription(&self, receiver: u64, reason: Ended) -> bool {
        let found = self.locals.lock().extract_if(.., |local| local.has_id(receiver)).next();
        let Some(local) = found else { return false };
        local.enter(Phase::Ended(reason));
        if let (Some(post), Ended::Dropped | Ended::Removed) = (local.post(), reason) {
            *local.listener.lock() = None;
            self.change_workers(&post.pool, || post.end(reason));
        } else if reason == Ended::Removed {
            *local.listener.lock() = None;
            self.group.expel(&local.member);
            self.count_subscribers();
        } else {
            self.dismiss_local(&local);
        }
        true
    }
}
