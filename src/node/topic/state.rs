//! Subscribers come and go: those of this node (`here`), and those of others (`there`), whose links have tasks of their
//! own. This file has what the node asks of each of its topics.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tokio::sync::oneshot;

use crate::node::identity::NodeId;
use crate::node::link::{Command, Local, Newcomer, Phase, Remote, TopicState, is_subscriber};
use crate::node::peers::Peer;
use crate::node::pool::{Pool, WorkerHandle};
use crate::node::reason::Ended;
use crate::node::registry::{AnyTopic, Arrived, Past};
use crate::node::stats::{SubscriberStats, TopicStats};
use crate::sync::Waiting;
use crate::{Address, Progress, Seq, Ticket};

/// A subscriber of a topic. [`Topic::subscribers`](super::Topic::subscribers) returns them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Subscriber<T> {
    /// Its node.
    pub node: NodeId,
    /// Names it in the topic's group. A subscriber on another node has a receiver there that stands for it. The address
    /// of a worker is only a name.
    pub address: Address<T>,
    /// How many messages of this node it has not handled.
    pub behind: u64,
}

impl TopicState {
    /// Waits until the links and the pools have settled what was sent by now.
    pub(crate) fn flush(&self) -> Waiting<()> {
        self.flush_with(self.all_pools())
    }

    fn flush_with(&self, pools: Vec<Arc<Pool>>) -> Waiting<()> {
        self.group.assign_sent();
        let remotes = self.remotes.lock().clone();
        let wait_for = |remote: &Arc<Remote>| {
            let (done, wait) = oneshot::channel();
            remote.tell(Command::Flush(remote.address.backlog(), done));
            wait
        };
        let waits: Vec<_> = remotes.iter().map(wait_for).collect();
        let pools: Vec<_> =
            pools.into_iter().map(|pool| pool.flush(self.core.engine.clock())).collect();
        Waiting::new(async move {
            for pool in pools {
                pool.await;
            }
            for wait in waits {
                // A link that has ended has reported what is undelivered.
                drop(wait.await);
            }
        })
    }

    /// Returns the subscribers that take new messages.
    pub(crate) fn subscribers(&self) -> Vec<Subscriber<()>> {
        let (remotes, locals) = (self.remotes.lock().clone(), self.locals.lock().clone());
        let members = self.group.find_members(is_subscriber).into_iter().map(|address| {
            let remote = remotes.iter().find(|remote| remote.address == address);
            let node = remote.map_or(&self.core.id, |remote| &remote.peer.id).clone();
            let (sent, handled) = remote.map_or((0, 0), |remote| remote.counts());
            let forwarded =
                locals.iter().find(|it| it.member == address && it.forwarder().is_some());
            let behind = address.unread()
                + (sent - handled)
                + forwarded.map_or(0, |it| it.receiver.unread());
            Subscriber { node, address, behind }
        });

        let of_worker = |node: &NodeId, address: &Address<()>, worker: Option<&WorkerHandle>| {
            let behind = worker?.held_if_active()?;
            Some(Subscriber { node: node.clone(), address: address.clone(), behind })
        };
        let here = locals.iter().filter_map(|it| of_worker(&self.core.id, &it.member, it.worker()));
        let there =
            remotes.iter().filter_map(|it| of_worker(&it.peer.id, &it.address, it.worker.as_ref()));
        members.chain(here).chain(there).collect()
    }
}

impl AnyTopic for TopicState {
    fn serve(self: Arc<Self>, arrived: Arrived) {
        self.serve_remote(arrived);
    }

    fn meet(&self, peer: &Arc<Peer>) {
        let locals = self.locals.lock().clone();
        locals.iter().for_each(|local| local.meet(peer, Newcomer::Peer));
    }

    fn has_subscription(&self, id: u64) -> bool {
        self.locals.lock().iter().any(|local| local.subscription.id == id)
    }

    fn drain(&self) -> Waiting<bool> {
        let mut locals = self.locals.lock().clone();
        // A receiver that was dropped before has ended its subscription itself.
        locals.retain(|local| !self.is_dropped(local));
        locals.iter().for_each(|local| local.enter(Phase::Draining(Ended::Left)));
        Waiting::new(async move {
            let mut is_whole = true;
            for local in locals {
                is_whole &= local.subscription.links_ended().await;
            }
            is_whole
        })
    }

    fn given(&self) -> Vec<(Progress, Seq)> {
        let locals = self.locals.lock().clone();
        let readers = locals.iter().flat_map(|local| local.readers());
        readers.map(|reader| (reader.progress.clone(), reader.given())).collect()
    }

    fn close(&self) -> Ticket {
        // Without the source, there are no further links.
        let source = self.source.lock().take();
        let closed = self.group.close();
        drop(source);
        self.presence.close();
        self.all_pools().iter().for_each(|pool| self.change_workers(pool, || pool.close(None)));
        let locals = self.locals.lock().clone();
        for local in locals {
            let reason = if self.is_dropped(&local) { Ended::Dropped } else { Ended::Left };
            self.end_subscription(local.member.id(), reason);
        }
        closed
    }

    fn send_rest(&self) -> Waiting<()> {
        if self.is_service() {
            return Waiting::new(async {});
        }
        let remotes = self.remotes.lock().clone();
        let is_served_there = |pool: &Arc<Pool>| {
            remotes.iter().filter_map(|it| it.worker.as_ref()).any(|it| Arc::ptr_eq(&it.pool, pool))
        };
        let pools: Vec<_> = self.all_pools().into_iter().filter(is_served_there).collect();

        // The workers on other nodes get the jobs of those on this one.
        let locals = self.locals.lock().clone();
        for local in
            locals.iter().filter(|it| it.worker().is_some_and(|it| is_served_there(&it.pool)))
        {
            self.end_subscription(local.member.id(), Ended::Dropped);
        }
        self.flush_with(pools)
    }

    fn end_links(&self, at_once: bool) {
        let command = if at_once { Command::End } else { Command::Stop };
        // A worker goes on until its pool has finished.
        for remote in self.remotes.lock().iter().filter(|it| at_once || it.worker.is_none()) {
            remote.tell(command(Ended::Left));
        }
        for pool in self.all_pools() {
            self.change_workers(&pool, || pool.close(at_once.then_some(Ended::Left)));
        }
    }

    fn end(&self) {
        self.messages.end_reports();
    }

    fn cut(&self, peer: &Arc<Peer>) {
        for remote in self.remotes.lock().iter().filter(|it| Arc::ptr_eq(&it.peer, peer)) {
            remote.tell(Command::End(Ended::Cut));
        }
        self.locals.lock().iter().for_each(|local| local.subscription.cut(&peer.id));
    }

    fn is_unused(&self) -> bool {
        // Each broadcaster and each outbox has a handle of the group. The topic has two: its own, and the source's.
        let has_sender = Arc::strong_count(&self.group.state) > 2;
        let retains = !self.settings.is_temporary && self.messages.retains_any();
        !has_sender && !retains && self.group.is_empty() && !self.messages.has_receiver_of_reports()
    }

    fn count_absent_pools(&self) -> usize {
        self.all_pools().iter().filter(|pool| pool.is_absent()).count()
    }

    fn forget_absent_pools(&self) {
        self.all_pools().iter().for_each(|pool| _ = self.forget_pool(pool));
    }

    fn assign_sent(&self) {
        self.group.assign_sent();
    }

    fn take_past(&self) -> Past {
        let links = std::mem::take(&mut *self.past_links.lock());
        // The numbers of the messages to single subscribers are not known.
        let last_sent = match links.iter().any(|past| past.end.messages != Some(0)) {
            true => self.core.engine.clock().now(),
            false => self.group.last_broadcast(),
        };
        Past { links, last_sent }
    }

    fn stats(&self) -> TopicStats {
        self.group.assign_sent();
        let with_earlier = |it: &Arc<Remote>| (it.clone(), self.earlier.lock().of(&it.peer.id));
        let remotes: Vec<_> = self.remotes.lock().iter().map(with_earlier).collect();
        let subscribers = remotes.into_iter().map(|(remote, sent_earlier)| {
            let (sent, handled) = remote.counts();
            let waiting = remote.address.unread();
            SubscriberStats { node: remote.peer.id.clone(), sent, handled, waiting, sent_earlier }
        });
        let is_open = |it: &&Arc<Local>| it.subscription.is_open();
        // Before the lock of the subscriptions.
        let pools = self.all_pools().iter().map(|pool| pool.stats()).collect();
        TopicStats {
            name: self.name.clone(),
            subscriptions: self.locals.lock().iter().filter(is_open).count(),
            // Relaxed, both: counts.
            received: self.received.load(Relaxed),
            undelivered: self.undelivered_count.load(Relaxed),
            subscribers: subscribers.collect(),
            unheard: self.group.unheard(),
            pools,
        }
    }

    fn as_any(self: Arc<Self>) -> Arc<dyn std::any::Any + Send + Sync> {
        self
    }
}
