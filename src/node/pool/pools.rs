//! `Pools`: the pools of one topic, and how a worker joins one, on this node or on another.

use std::any::Any;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::watch;

use super::feeder::join_group;
use super::handle::WorkerHandle;
use super::in_flight::InFlight;
use super::local_worker::LocalWorker;
use super::recalls::WorkerRecipient;
use super::worker::Profile;
use super::worker_link::WorkerLink;
use super::{Pool, Rules};
use crate::engine::{Outcome, Selectable};
use crate::node::identity::random;
use crate::node::link::{
    Admission, Admitted, Applicant, Handover, Hub, NewLocal, Opened, Plan, ReceiverView, Recipient,
    Route, Sink, Subscription, Verdict, Wrap, sink,
};
use crate::node::registry::Stage;
use crate::node::tasks::BoxFuture;
use crate::node::wire::{PoolTerms, Subscribe};
use crate::node::{Ended, Message};
use crate::sync::Mutex;
use crate::{Address, Receiver, Seq};

/// The default of how many jobs may wait for a worker.
pub(crate) const POOL_CAPACITY: usize = 1024;

pub(crate) struct Pools {
    rules: Rules,
    /// The names of the pools that linger for ever.
    required: Vec<String>,
    /// The pools that have a worker or a handle, or that linger.
    list: Mutex<Vec<Weak<Pool>>>,
}

impl Pools {
    /// Begins the `required` pools, before they have a worker.
    pub(crate) fn new(hub: &Arc<Hub>, rules: Rules, required: Vec<String>) -> Self {
        let pools = Self { rules, required, list: Mutex::default() };
        for pool in pools.required.iter().map(|name| pools.get(name)) {
            let Some(period) = pool.begin_lingering() else { continue };
            join_group(hub, &pool, &mut pool.inlets.lock(), Selectable::AsFallback);
            pool.linger(hub, period);
        }
        pools
    }

    /// Returns the pool of this name.
    pub(crate) fn get(&self, name: &str) -> Arc<Pool> {
        let mut list = self.list.lock();
        list.retain(|pool| pool.strong_count() > 0);
        let known = list.iter().filter_map(Weak::upgrade).find(|pool| pool.name == name);
        known.unwrap_or_else(|| {
            let is_required = self.required.iter().any(|required| required == name);
            let linger = if is_required { Some(Duration::MAX) } else { self.rules.linger };
            let pool = Arc::new(Pool::new(name.to_owned(), Rules { linger, ..self.rules }));
            list.push(Arc::downgrade(&pool));
            pool
        })
    }

    pub(crate) fn all(&self) -> Vec<Arc<Pool>> {
        self.list.lock().iter().filter_map(Weak::upgrade).collect()
    }

    /// Creates a worker on this node. None if the node leaves.
    pub(crate) fn add_worker<T: Message, U: Wrap<T>>(
        &self,
        hub: &Arc<Hub>,
        plan: Plan,
        terms: &PoolTerms,
    ) -> Option<Receiver<U>> {
        let _link = hub.core.tasks.begin_link();
        if hub.core.topics.stage() != Stage::Running {
            return None;
        }
        let mut receiver = hub.new_receiver(terms.prefetch);
        let sink = sink(hub.core.engine.sender(&receiver.address()).ok()?);

        let subscription = Subscription::new(plan, random(), &mut receiver);
        let observer = subscription.clone();
        receiver.observe_outcomes(move |seq, outcome| match outcome {
            // The worker's other threads can take the repeat.
            Outcome::Abandoned => {
                observer.note_loss();
                observer.add_outcome(seq, Verdict::GivenBack);
            }
            _ => observer.add_outcome(seq, outcome.into()),
        });
        receiver.allow_recalls();
        self.start_worker(hub, terms, subscription, ReceiverView::of(&mut receiver), sink)?;
        Some(receiver)
    }

    fn start_worker(
        &self,
        hub: &Arc<Hub>,
        terms: &PoolTerms,
        subscription: Arc<Subscription>,
        receiver: ReceiverView,
        sink: Box<dyn Sink>,
    ) -> Option<()> {
        let profile = Profile::new(&hub.core.id, subscription.id, &subscription.plan.id, terms);
        let in_flight = InFlight::new(hub, self.get(&terms.name), profile);
        let (running, ended) = watch::channel(());
        let replies = self.rules.has_replies.then(|| hub.core.engine.clone());
        let recipient = WorkerRecipient { prefetch: terms.prefetch, replies };
        let outcomes = recipient.new_outcomes(&subscription, None);
        hub.add_local(NewLocal {
            subscription: subscription.clone(),
            receiver,
            member: in_flight.address(),
            route: Box::new(InPool { worker: in_flight.worker.clone(), task: Some(ended) }),
            source: Some(sink.new_lane()),
            recipient: Box::new(recipient),
        })?;

        let worker = LocalWorker::new(hub, in_flight, Handover::new(subscription, sink, outcomes));
        hub.core.tasks.spawn_link(async move {
            worker.run().await;
            drop(running);
        });
        Some(())
    }

    /// Removes all workers of the pool that is this member of the group. False if no pool is.
    pub(crate) fn remove(&self, hub: &Hub, member: u64, at_once: bool) -> bool {
        let is_it =
            |it: &Arc<Pool>| it.inlets.lock().member.as_ref().map(Address::id) == Some(member);
        let Some(pool) = self.all().into_iter().find(is_it) else { return false };
        pool.workers().into_iter().for_each(|worker| _ = hub.remove(worker, at_once));
        pool.forget(hub);
        true
    }

    /// Takes no further jobs. The workers finish what there is, or end at once for this `reason`.
    pub(crate) fn close(&self, hub: &Hub, reason: Option<Ended>) {
        self.all().iter().for_each(|pool| pool.change_workers(hub, || pool.close(reason)));
    }

    /// Gives the jobs of this node's workers to those on other nodes. Returns the pools that have such a worker.
    pub(crate) fn hand_over(&self, hub: &Hub) -> Vec<Arc<Pool>> {
        // No asker is left to read an answer.
        if self.rules.has_replies {
            return Vec::new();
        }
        let remotes = hub.remotes.lock().clone();
        let there = || remotes.iter().filter_map(|remote| worker_of(&*remote.route));
        let is_served_there = |pool: &Arc<Pool>| there().any(|it| Arc::ptr_eq(&it.pool, pool));
        let pools = self.all().into_iter().filter(is_served_there).collect();

        let locals = hub.locals.lock().clone();
        for local in locals {
            if worker_of(&*local.route).is_some_and(|it| is_served_there(&it.pool)) {
                hub.end_subscription(local.member.id(), Ended::Dropped);
            }
        }
        pools
    }
}

impl Admission for Pools {
    /// A node that leaves still takes workers for the jobs that it has.
    fn is_needed(&self, request: &Subscribe) -> bool {
        let name = request.pool.as_ref().map(|terms| &terms.name);
        self.all().iter().any(|pool| Some(&pool.name) == name && pool.takes_workers())
    }

    fn admit<'a>(&self, hub: &'a Arc<Hub>, applicant: Applicant<'a>) -> Admitted<'a> {
        let Applicant { node, request, format, answers, .. } = applicant;
        let terms = request.pool.as_ref().expect("a worker names its pool");
        let is_first = !self.all().iter().any(|known| known.name == terms.name);
        let profile = Profile::new(node, request.subscription, &request.id, terms);
        let in_flight = InFlight::new(hub, self.get(&terms.name), profile);

        let (address, worker) = (in_flight.address(), in_flight.worker.clone());
        let open = move |remote| {
            if is_first {
                hub.check_start_up(node);
            }
            let joined_at = hub.core.engine.clock().now();
            let link =
                WorkerLink::new(hub.clone(), remote, (in_flight, joined_at), format, answers);
            // A new pool lacks what was sent so far.
            let lacks =
                if is_first { hub.group.last_broadcast().min(joined_at) } else { Seq::ZERO };
            Opened { account: Box::new(link), joined_at, lacks }
        };
        Admitted { address, route: Box::new(InPool { worker, task: None }), open: Box::new(open) }
    }
}

/// The route to a worker: its pool is the member of the group.
struct InPool {
    worker: WorkerHandle,
    /// Closes with the task of a worker on this node.
    task: Option<watch::Receiver<()>>,
}

/// Returns the worker at the end of a route, if a pool has made that route.
pub(crate) fn worker_of(route: &dyn Route) -> Option<&WorkerHandle> {
    (route as &dyn Any).downcast_ref().map(|route: &InPool| &route.worker)
}

impl Route for InPool {
    fn dismiss(&self, hub: &Hub) {
        self.worker.pool.change_workers(hub, || self.worker.drain());
    }

    fn end(&self, hub: &Hub, reason: Ended) {
        self.worker.pool.change_workers(hub, || self.worker.end(reason));
    }

    fn is_member(&self, _: &Hub) -> bool {
        true
    }

    /// A worker goes on until its pool has finished.
    fn outlasts_leave(&self) -> bool {
        true
    }

    fn outlasts_receiver(&self) -> bool {
        self.worker.pool.rules.has_replies
    }

    fn ended(&self) -> BoxFuture<'_, bool> {
        Box::pin(async {
            if let Some(mut task) = self.task.clone() {
                task.changed().await.ok();
            }
            true
        })
    }
}
