//! The sending side of a topic on one node.
//!
//! The log has to tell the order of the sequence numbers. So one message is sent at a time, and earlier messages get
//! their numbers before the route changes. Otherwise the checker asks for no number that the step does not ask for.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use mainspring::node::{Publisher, Topic, Undelivered};
use mainspring::{Address, Broadcaster, Engine, GroupTarget, Outbox, Reason, Receiver};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::log::{self, Entry, Report, Sent};
use crate::message::{Flaw, Job, JobId};
use crate::step::{Burst, Route, Run, Stamp, Sub, TopicName};

/// How long a `Publisher` waits before the program cancels the send.
const PATIENCE: Duration = Duration::from_secs(1);

pub struct Outlet {
    pub topic: Topic<Job>,
    node: Run,
    name: TopicName,
    handles: tokio::sync::Mutex<Handles>,
    undelivered: Mutex<Receiver<Undelivered<Job>>>,
    /// The node of each member of the group, by the id of its address.
    homes: Mutex<BTreeMap<u64, Run>>,
}

struct Handles {
    engine: Engine,
    broadcaster: Broadcaster<Job>,
    publisher: Publisher<Job>,
    outbox: Outbox,
    target: GroupTarget<Job>,
    last_route: Route,
}

impl Handles {
    fn change_route(&mut self, route: Route) {
        if std::mem::replace(&mut self.last_route, route) != route {
            self.engine.run_until_idle();
        }
    }

    /// The error has no reason if the time is up.
    async fn send(&mut self, route: Route, job: Job) -> Result<(), Option<Reason>> {
        let sent = match route {
            Route::Broadcast => self.broadcaster.send_async(job).await,
            Route::Publish => {
                timeout(PATIENCE, self.publisher.send_async(job)).await.or(Err(None))?
            }
            Route::PublishOrReturn => self.publisher.send_or_return_async(job).await,
            Route::All => self.outbox.send_all_async(self.target, job).await,
            Route::Keyed => self.outbox.send_keyed_async(self.target, &(job.id % 5), job).await,
            Route::Turn => self.outbox.send_next_async(self.target, job).await,
        };
        sent.map_err(|error| Some(error.reason))
    }
}

impl Outlet {
    pub fn new(node: Run, name: TopicName, topic: Topic<Job>, engine: &Engine) -> Self {
        log::add(Entry::Opened { node, topic: name, subscribers: topic.group().len() });
        let mut outbox = engine.outbox();
        let handles = Handles {
            engine: engine.clone(),
            broadcaster: topic.broadcaster(),
            publisher: topic.publisher(),
            target: outbox.add_group(topic.group()).unwrap(),
            outbox,
            last_route: Route::Broadcast,
        };
        let undelivered = Mutex::new(topic.undelivered());
        Self { topic, node, name, handles: handles.into(), undelivered, homes: Mutex::default() }
    }

    /// Returns the node of a member. Asks once only, because the statistics behind `subscribers` may run a pass.
    fn home(&self, member: &Address<Job>) -> Run {
        *self.homes.lock().entry(member.id()).or_insert_with(|| {
            let subscribers = self.topic.subscribers();
            subscribers.iter().find(|it| it.address == *member).unwrap().node.life()
        })
    }

    async fn send(
        &self,
        handles: &mut Handles,
        route: Route,
        job: Job,
        answer_of: Option<Sub>,
    ) -> Option<JobId> {
        let Self { node, name: topic, .. } = *self;
        handles.change_route(route);

        // A send takes effect in its last poll, and no other task runs during a poll.
        let mut members = Vec::new();
        let mut sending = pin!(handles.send(route, job.clone()));
        let sent = poll_fn(|cx| {
            members = self.topic.group().members().iter().map(|it| self.home(it)).collect();
            sending.as_mut().poll(cx)
        });
        if let Err(reason) = sent.await {
            log::add(Entry::Refused { node, answer_of, reason });
            return None;
        }
        let id = job.id;
        log::add(Entry::Sent(Sent { job, node, topic, route, members, answer_of }));
        Some(id)
    }

    /// Sends a short and sound message.
    pub async fn send_one(&self, route: Route, answer_of: Option<Sub>) {
        let mut handles = self.handles.lock().await;
        self.send(&mut handles, route, Job::new(8, Flaw::None), answer_of).await;
    }

    /// Sends the messages of a burst, until one is refused.
    pub async fn send_burst(self: Arc<Self>, burst: Burst) {
        for nth in 1..=burst.count {
            let mut handles = self.handles.lock().await;
            let job = match fastrand::u8(..3) {
                0 => Job::new(burst.odd_len, burst.odd_flaw),
                _ => Job::new(fastrand::usize(..40), Flaw::None),
            };
            let Some(job) = self.send(&mut handles, burst.route, job, None).await else { return };
            if burst.is_stamped
                && nth == burst.count
                && let Ok(seq) = handles.broadcaster.stamped_async().await
            {
                log::add(Entry::Stamped(Stamp { node: self.node, topic: self.name, job, seq }));
            }
            drop(handles);
            if burst.pause_ms > 0 {
                sleep(Duration::from_millis(burst.pause_ms)).await;
            }
        }
    }

    pub fn remove(&self, nth: usize, through_group: bool) {
        let members = self.topic.group().members();
        let Some(member) = members.iter().cycle().nth(nth) else { return };
        let on = self.home(member);
        let is_removed = match through_group {
            true => self.topic.group().remove(member),
            false => self.topic.remove(member),
        };
        if is_removed {
            log::add(Entry::Removed { topic: self.name, on, through_group });
        }
    }

    /// Logs what is undelivered by now, and the topic's counts.
    pub fn read_reports(&self) {
        while let Ok((_, report)) = self.undelivered.lock().try_recv() {
            let Undelivered { message: job, node, reason, seq, .. } = report;
            log::add(Entry::Undelivered(Report { job, to: node.life(), reason, seq }));
        }
        let stats = self.topic.stats();
        log::add(Entry::Counted {
            node: self.node,
            topic: self.name,
            undelivered: stats.undelivered,
            unheard: stats.unheard,
        });
    }
}
