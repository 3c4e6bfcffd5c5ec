//! The sending side of a topic on one node.
//!
//! The log has to tell the order of the sequence numbers. So one message is sent at a time, and earlier messages get
//! their numbers before the handle changes. Otherwise the checker asks for no number that the step does not ask for.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mainspring::node::{Node, Publisher, Topic, TopicError, TopicOptions, Undelivered};
use mainspring::{Address, Broadcaster, Engine, GroupTarget, Outbox, Reason, Receiver};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::log::{self, Entry, Report, Sent};
use crate::message::{Carrier, Flaw, Job, JobId};
use crate::step::{Burst, Route, Run, Stamp, Sub, TopicName};

/// How long a `Publisher` waits before the program cancels the send.
const PATIENCE: Duration = Duration::from_secs(1);
const KEYS: u64 = 5;

#[derive(Clone)]
pub enum AnyOutlet {
    Jobs(Arc<Outlet<Job>>),
    Answers(Arc<Outlet<Bytes>>),
}

/// Evaluates an expression with the outlet of either type.
macro_rules! with_outlet {
    ($any:expr, |$outlet:ident| $body:expr) => {
        match $any {
            $crate::sender::AnyOutlet::Jobs($outlet) => $body,
            $crate::sender::AnyOutlet::Answers($outlet) => $body,
        }
    };
}
pub(crate) use with_outlet;

impl AnyOutlet {
    pub fn open(
        node: &Node,
        name: TopicName,
        options: TopicOptions<'_>,
    ) -> Result<Self, TopicError> {
        Ok(match name {
            TopicName::Jobs => Self::Jobs(Outlet::new(node, name, options.open("Jobs")?).into()),
            TopicName::Answers => {
                Self::Answers(Outlet::new(node, name, options.open("Answers")?).into())
            }
        })
    }

    /// Sends a short and sound message.
    pub async fn send_one(&self, route: Route, answer_of: Option<(Sub, JobId)>) {
        with_outlet!(self, |outlet| {
            let mut handles = outlet.handles.lock().await;
            outlet.send(&mut handles, route, Job::new(8, Flaw::None), answer_of).await;
        });
    }

    pub fn read_reports(&self) {
        with_outlet!(self, |outlet| outlet.read_reports());
    }
}

pub struct Outlet<M: Carrier> {
    pub topic: Topic<M>,
    node: Run,
    name: TopicName,
    handles: tokio::sync::Mutex<Handles<M>>,
    undelivered: Mutex<Receiver<Undelivered<M>>>,
    /// The node of each member of the group, by the id of its address.
    homes: Mutex<BTreeMap<u64, Run>>,
}

struct Handles<M: Carrier> {
    engine: Engine,
    broadcaster: Broadcaster<M>,
    publisher: Publisher<M>,
    outbox: Outbox,
    target: GroupTarget<M>,
    last_route: Route,
}

impl<M: Carrier> Handles<M> {
    fn change_route(&mut self, route: Route) {
        let last = std::mem::replace(&mut self.last_route, route);
        if last != route && !(last.uses_outbox() && route.uses_outbox()) {
            self.engine.run_until_idle();
        }
    }

    /// The error has no reason if the time is up.
    async fn send(&mut self, route: Route, job: &Job) -> Result<(), Option<Reason>> {
        let key = job.id % KEYS;
        let job = M::pack(job);
        let sent = match route {
            Route::Broadcast => self.broadcaster.send_async(job).await,
            Route::Publish => {
                timeout(PATIENCE, self.publisher.send_async(job)).await.or(Err(None))?
            }
            Route::PublishOrReturn => self.publisher.send_or_return_async(job).await,
            Route::All => self.outbox.send_all_async(self.target, job).await,
            Route::Keyed => self.outbox.send_keyed_async(self.target, &key, job).await,
            Route::Turn => self.outbox.send_next_async(self.target, job).await,
        };
        sent.map_err(|error| Some(error.reason))
    }
}

impl<M: Carrier> Outlet<M> {
    fn new(node: &Node, name: TopicName, topic: Topic<M>) -> Self {
        let engine = node.engine();
        let node = node.id().life();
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
    fn home(&self, member: &Address<M>) -> Run {
        *self.homes.lock().entry(member.id()).or_insert_with(|| {
            let subscribers = self.topic.subscribers();
            subscribers.iter().find(|it| it.address == *member).unwrap().node.life()
        })
    }

    async fn send(
        &self,
        handles: &mut Handles<M>,
        route: Route,
        job: Job,
        answer_of: Option<(Sub, JobId)>,
    ) -> Option<JobId> {
        let Self { node, name: topic, .. } = *self;
        handles.change_route(route);

        // A send takes effect in its last poll, and no other task runs during a poll.
        let mut members = Vec::new();
        let mut sending = pin!(handles.send(route, &job));
        let sent = poll_fn(|cx| {
            members = self.topic.group().members().iter().map(|it| self.home(it)).collect();
            sending.as_mut().poll(cx)
        });
        if let Err(reason) = sent.await {
            log::add(Entry::Refused { node, answer_of, reason });
            return None;
        }
        log::add(Entry::Sent(Sent { job: job.clone(), node, topic, route, members, answer_of }));
        Some(job.id)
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

    /// Returns false if the node refuses the settings.
    pub fn open_again(&self, options: TopicOptions<'_>) -> bool {
        match options.open::<M>(self.topic.name()) {
            Ok(_) => true,
            Err(TopicError::OtherSettings { .. }) => false,
            Err(error) => panic!("{error}"),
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
            let Undelivered { message, node, reason, seq, .. } = report;
            log::add(Entry::Undelivered(Report {
                job: message.unpack(),
                to: node.life(),
                reason,
                seq,
            }));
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
