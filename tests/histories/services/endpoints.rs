//! The topic and the service of one program. The methods are called inside the node's runtime.
//!
//! The program sends one message at a time, through one handle. So the log has the order of the sequence numbers.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use mainspring::node::{Node, Publisher, Service, Topic, Undelivered};
use mainspring::{Broadcaster, GroupTarget, Outbox, Receiver};
use tokio::sync::{Mutex, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use super::parcel::Parcel;
use super::player::{Player, Task};
use super::{
    Act, Batch, Fill, Key, Note, Outcome, Part, Policy, Position, Role, Route, Start, note,
};
use crate::log::Line;
use crate::message::{Flaw, Job};
use crate::program::Ids;
use crate::step::{Fault, Run, Settings, Sub};

/// How long a send waits before the program cancels it, and the rest of its batch.
const PATIENCE: Duration = Duration::from_secs(2);

pub struct Endpoints {
    pub players: BTreeMap<Sub, PlayerHandle>,
    node: Run,
    topic: Topic<Parcel>,
    service: Service<Parcel, Fill>,
    outlet: Arc<Mutex<Outlet>>,
    /// A task holds the lock until its runtime ends.
    undelivered: Arc<Mutex<Receiver<Undelivered<Parcel>>>>,
}

/// A player, as its program sees it.
pub struct PlayerHandle {
    pub role: Role,
    pub is_draining: bool,
    task: JoinHandle<()>,
    is_stalled: watch::Sender<bool>,
    drain: Drain,
}

/// Begins to drain a receiver, whatever the type of its items.
type Drain = Box<dyn Fn() -> BoxFuture<'static, bool>>;

enum Outlet {
    Broadcaster(Broadcaster<Parcel>),
    Publisher(Publisher<Parcel>),
    OutboxToAll(Outbox, GroupTarget<Parcel>),
    OutboxToOne(Outbox, GroupTarget<Parcel>),
}

impl Endpoints {
    pub fn new(node: &Node, settings: Settings, policy: Policy) -> Self {
        let options = || node.topic_options().message_max(settings.message_max);
        let service = options().capacity(policy.waiting_max).open_service("orders").unwrap();
        let mut options = options()
            .capacity(settings.capacity)
            .slow(policy.slow)
            .patience(Duration::from_millis(policy.patience_ms))
            .retain(policy.retain)
            .redeliver(policy.redeliver)
            .linger(Duration::from_millis(policy.linger_ms));
        if let Some(ms) = policy.job_timeout_ms {
            options = options.job_timeout(Duration::from_millis(ms));
        }
        let topic = options.open("work").unwrap();
        let outlet = Outlet::new(node, &topic, policy.route);

        let undelivered = Arc::new(Mutex::new(topic.undelivered()));
        let mut reports = undelivered.clone().try_lock_owned().unwrap();
        tokio::spawn(async move {
            while let Ok((_, report)) = reports.recv_async().await {
                note_report(report);
            }
        });
        Self {
            players: BTreeMap::new(),
            node: node.id().life(),
            topic,
            service,
            outlet: Arc::new(Mutex::new(outlet)),
            undelivered,
        }
    }

    /// Returns the players that have not ended.
    pub fn open(&self) -> impl Iterator<Item = Sub> {
        self.players.iter().filter(|(_, player)| !player.task.is_finished()).map(|(sub, _)| *sub)
    }

    pub fn stall(&self, faults: &[Fault]) {
        for (&sub, player) in &self.players {
            let is_stalled = faults.contains(&Fault::Stall { sub });
            player
                .is_stalled
                .send_if_modified(|it| std::mem::replace(it, is_stalled) != is_stalled);
        }
    }

    /// Notes what has become undelivered at the end of the runtime.
    pub fn read_reports(&self) {
        let mut reports = self.undelivered.try_lock().unwrap();
        while let Ok((_, report)) = reports.try_recv() {
            note_report(report);
        }
    }

    /// Begins an act. Returns the rest of it, which has to end.
    pub fn begin(&mut self, line: Line, act: Act, ids: &Ids) -> Option<BoxFuture<'static, ()>> {
        let node = self.node;
        match act {
            Act::Open(_) => unreachable!("the endpoints are open"),
            Act::Join { sub, role } => {
                let player = self.join(sub, role, ids);
                self.players.insert(sub, player);
                None
            }
            Act::Drop { sub } => {
                self.players[&sub].task.abort();
                None
            }
            Act::Drain { sub } => {
                let player = self.players.get_mut(&sub).unwrap();
                player.is_draining = true;
                let drained = (player.drain)();
                Some(drained.map(move |is_whole| note(Note::Drained { sub, is_whole })).boxed())
            }
            Act::Publish(batch) => {
                Some(publish(node, self.topic.clone(), self.outlet.clone(), batch).boxed())
            }
            Act::Ask { batch, patience_ms } => {
                Some(ask(node, self.service.clone(), batch, patience_ms).boxed())
            }
            Act::Flush => {
                let flushed = self.topic.flush();
                Some(Box::pin(async move {
                    let undelivered = flushed.await.map_or_else(|it| it.undelivered, |()| 0);
                    note(Note::Flushed { node, called: line, undelivered });
                }))
            }
            Act::Forget { pool } => {
                let is_forgotten = self.topic.forget_pool(&pool.to_string());
                note(Note::Forgot { node, pool, is_forgotten });
                None
            }
        }
    }

    fn join(&self, sub: Sub, role: Role, ids: &Ids) -> PlayerHandle {
        let options = self.topic.subscribe_options();
        let mut options = match role.part {
            Part::Server { .. } => return self.serve(sub, role),
            Part::Worker { pool } => options.pool(pool.to_string()).prefetch(role.prefetch),
            Part::Subscriber(Start::Now) => options,
            Part::Subscriber(Start::After(it)) => options.after(&ids[&it.node], it.seq),
            Part::Subscriber(Start::Retained) => options.retained(),
        };
        if let Some(id) = role.id {
            options = options.id(id.to_string());
        }
        let receiver = options.open_deliveries().unwrap();
        let (topic, address) = (self.topic.clone(), receiver.address());
        self.spawn(sub, role, receiver, Box::new(move || topic.drain(address.clone()).boxed()))
    }

    fn serve(&self, sub: Sub, role: Role) -> PlayerHandle {
        let mut options = self.service.serve_options().prefetch(role.prefetch);
        if let Some(id) = role.id {
            options = options.id(id.to_string());
        }
        let receiver = options.open().unwrap();
        let (service, address) = (self.service.clone(), receiver.address());
        self.spawn(sub, role, receiver, Box::new(move || service.drain(address.clone()).boxed()))
    }

    fn spawn(
        &self,
        sub: Sub,
        role: Role,
        receiver: Receiver<impl Task>,
        drain: Drain,
    ) -> PlayerHandle {
        let is_stalled = watch::Sender::new(false);
        let (topic, address) = (self.topic.clone(), receiver.address());
        let give_back = Box::new(move |seq| topic.give_back(address.clone(), seq));
        let player = Player { sub, role, is_stalled: is_stalled.subscribe(), give_back };
        let task = tokio::spawn(player.run(receiver));
        PlayerHandle { role, is_draining: false, task, is_stalled, drain }
    }
}

impl Outlet {
    fn new(node: &Node, topic: &Topic<Parcel>, route: Route) -> Self {
        let with_outbox = match route {
            Route::Broadcaster => return Self::Broadcaster(topic.broadcaster()),
            Route::Publisher => return Self::Publisher(topic.publisher()),
            Route::OutboxToAll => Self::OutboxToAll,
            Route::OutboxToOne => Self::OutboxToOne,
        };
        let mut outbox = node.engine().outbox();
        let target = outbox.add_group(topic.group()).unwrap();
        with_outbox(outbox, target)
    }

    /// Returns whether the message is accepted.
    async fn send(&mut self, key: Option<Key>, job: Job) -> bool {
        let job = Parcel::to_publish(job);
        match (self, key) {
            (Self::Broadcaster(it), _) => it.send_async(job).await.is_ok(),
            (Self::Publisher(it), Some(key)) => it.send_keyed_async(&key, job).await.is_ok(),
            (Self::Publisher(it), None) => it.send_async(job).await.is_ok(),
            (Self::OutboxToAll(it, to), _) => it.send_all_async(*to, job).await.is_ok(),
            (Self::OutboxToOne(it, to), Some(key)) => {
                it.send_keyed_async(*to, &key, job).await.is_ok()
            }
            (Self::OutboxToOne(it, to), None) => it.send_next_async(*to, job).await.is_ok(),
        }
    }
}

impl Batch {
    fn next(self) -> (Option<Key>, Job) {
        let job = match fastrand::u8(..3) {
            0 => Job::new(self.odd_len, self.odd_flaw),
            _ => Job::new(fastrand::usize(..40), Flaw::None),
        };
        (fastrand::choice(0..self.keys), job)
    }

    async fn pause(self) {
        if self.pause_ms > 0 {
            // Simulated time: this is the pace of the load, not a wait for an event.
            sleep(Duration::from_millis(self.pause_ms)).await;
        }
    }
}

/// Sends the messages of a batch, until one is refused.
async fn publish(node: Run, topic: Topic<Parcel>, outlet: Arc<Mutex<Outlet>>, batch: Batch) {
    for nth in 1..=batch.count {
        let mut outlet = outlet.lock().await;
        let (key, job) = batch.next();
        let key = key.filter(|_| matches!(*outlet, Outlet::Publisher(_) | Outlet::OutboxToOne(..)));

        // A send takes effect in its last poll, and no other task runs during a poll.
        let began = Instant::now();
        let mut members = 0;
        let mut was_alone = false;
        let is_sent = {
            let mut sending = pin!(timeout(PATIENCE, outlet.send(key, job.clone())));
            let sent = poll_fn(|cx| {
                members = topic.group().len();
                // A pool that lingers is a member, and no subscriber.
                was_alone |= members == 0 || topic.subscribers().is_empty();
                sending.as_mut().poll(cx)
            });
            sent.await == Ok(true)
        };
        if !was_alone && !began.elapsed().is_zero() {
            note(Note::Blocked { node, ms: began.elapsed().as_millis() as u64 });
        }
        if !is_sent {
            return;
        }

        let id = job.id;
        note(Note::Published { node, job, key, members });
        if let Outlet::Broadcaster(broadcaster) = &mut *outlet
            && nth == batch.count
            && let Ok(seq) = broadcaster.stamped_async().await
        {
            note(Note::Numbered(Position { node, job: id, seq }));
        }
        drop(outlet);
        batch.pause().await;
    }
}

async fn ask(node: Run, service: Service<Parcel, Fill>, batch: Batch, patience_ms: Option<u64>) {
    let mut open = JoinSet::new();
    for _ in 0..batch.count {
        let (key, job) = batch.next();
        note(Note::Asked { node, job: job.clone(), key });
        let id = job.id;
        let job = Parcel::for_pool(job);
        let ask = match key {
            Some(key) => service.ask_keyed(&key, job),
            None => service.ask(job),
        };
        open.spawn(async move {
            let result = match patience_ms {
                Some(ms) => timeout(Duration::from_millis(ms), ask).await.ok(),
                None => Some(ask.await),
            };
            let outcome = match result {
                Some(Ok(fill)) => Outcome::Answered(fill),
                Some(Err(error)) => Outcome::Failed(error),
                None => Outcome::Abandoned,
            };
            note(Note::Ended { job: id, outcome });
        });
        batch.pause().await;
    }
    open.join_all().await;
}

fn note_report(report: Undelivered<Parcel>) {
    let Undelivered { message, node, reason, .. } = report;
    note(Note::Undelivered { job: message.job.id, to: node.life(), reason });
}
