//! A user's program on one node. Its methods are called inside the node's runtime.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use mainspring::node::{Node, NodeId, Topic};
use mainspring::parts::WithInbox;
use mainspring::{Engine, Receiver};
use parking_lot::Mutex;
use tokio::task::JoinHandle;

use crate::log::{self, Answer, Entry, Line};
use crate::message::Carrier;
use crate::network::Socket;
use crate::reader::{Item, Reader};
use crate::sender::{AnyOutlet, with_outlet};
use crate::services::{Act, Endpoints};
use crate::step::{Call, Habits, Route, Run, Settings, Sub, TopicName};

pub struct Program {
    pub settings: Settings,
    /// None after it was dropped. Tasks hold weak references.
    pub node: Option<Arc<Node>>,
    pub subscriptions: BTreeMap<Sub, Subscription>,
    /// None until the program opens its service and its feed.
    pub endpoints: Option<Endpoints>,
    run: Run,
    outlets: Arc<Mutex<BTreeMap<TopicName, AnyOutlet>>>,
    /// The tasks that have to end, by the lines of their steps.
    tasks: BTreeMap<Line, JoinHandle<()>>,
    is_leaving: bool,
    /// The task after which the process exits.
    last_task: Option<Line>,
}

pub struct Subscription {
    pub topic: TopicName,
    pub reader: Arc<Reader>,
    pub task: JoinHandle<()>,
    ask: Ask,
}

/// The ids of all nodes so far.
pub type Ids = BTreeMap<Run, NodeId>;
/// Begins a call that names a receiver, whatever the type of its items.
type Ask = Box<dyn Fn(Call, &Ids) -> BoxFuture<'static, Answer>>;

impl Program {
    pub fn start(
        run: Run,
        settings: Settings,
        socket: Arc<Socket>,
        builder: mainspring::node::Builder,
    ) -> Self {
        let node = builder
            .name(settings.name)
            .runtime(tokio::runtime::Handle::current())
            .simulated(socket, run)
            .unhandled_max(settings.unhandled_max)
            .idle_timeout(Duration::from_millis(settings.idle_timeout_ms))
            .start(&Engine::builder().inbox(settings.inbox).build().unwrap())
            .unwrap();
        let mut events = node.events();
        tokio::spawn(async move {
            while let Ok((_, event)) = events.recv_async().await {
                log::add(Entry::Event { node: run, event });
            }
        });
        Self {
            settings,
            node: Some(Arc::new(node)),
            subscriptions: BTreeMap::new(),
            endpoints: None,
            run,
            outlets: Arc::default(),
            tasks: BTreeMap::new(),
            is_leaving: false,
            last_task: None,
        }
    }

    /// Whether the node has not begun to end.
    pub fn is_member(&self) -> bool {
        self.node.is_some() && !self.is_leaving
    }

    pub fn wants_to_exit(&self) -> bool {
        self.last_task.is_some_and(|line| self.tasks[&line].is_finished())
    }

    /// Names something that has yet to end.
    pub fn unfinished(&self) -> Option<String> {
        if let Some((line, _)) = self.tasks.iter().find(|(_, task)| !task.is_finished()) {
            return Some(format!("the step in line {line} does not end"));
        }
        let mut open = self.subscriptions.iter().filter(|(_, it)| !it.task.is_finished());
        let sub =
            open.next().map(|(sub, _)| *sub).or_else(|| self.endpoints.as_ref()?.open().next())?;
        (!self.is_member()).then(|| format!("sub {sub} does not close at the end of its node"))
    }

    pub fn open_topics(&self) -> Vec<TopicName> {
        self.outlets.lock().keys().copied().collect()
    }

    /// Opens the topic at its first use. Returns none if the node has ended before that.
    pub fn outlet(&self, name: TopicName) -> Option<AnyOutlet> {
        if let Some(outlet) = self.outlets.lock().get(&name) {
            return Some(outlet.clone());
        }
        let node = self.node.as_ref()?;
        let Settings { message_max, capacity, .. } = self.settings;
        let options = node.topic_options().message_max(message_max).capacity(capacity);
        let opened = AnyOutlet::open(node, name, options);
        let outlet = opened.inspect_err(|error| assert!(self.is_leaving, "{error}")).ok()?;
        self.outlets.lock().insert(name, outlet.clone());
        Some(outlet)
    }

    pub fn spawn(&mut self, line: Line, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.insert(line, tokio::spawn(task));
    }

    pub fn subscribe(&mut self, sub: Sub, name: TopicName, habits: Habits) {
        let answers = habits.answers.and_then(|_| self.outlet(TopicName::Answers));
        let reader = Arc::new(Reader::new(sub, habits, answers));
        let subscription = with_outlet!(self.outlet(name).unwrap(), |outlet| {
            let topic = outlet.topic.clone();
            match habits.with_origin {
                true => {
                    Subscription::new(topic.subscribe_with_origin().unwrap(), name, topic, reader)
                }
                false => Subscription::new(topic.subscribe().unwrap(), name, topic, reader),
            }
        });
        self.subscriptions.insert(sub, subscription);
        log::add(Entry::Subscribed { node: self.run, topic: name, sub, habits });
    }

    pub fn act(&mut self, line: Line, act: Act, ids: &Ids) {
        if let Act::Open(policy) = act {
            self.endpoints =
                Some(Endpoints::new(self.node.as_ref().unwrap(), self.settings, policy));
        } else if let Some(task) = self.endpoints.as_mut().unwrap().begin(line, act, ids) {
            self.spawn(line, task);
        }
    }

    pub fn make_noise(&mut self, line: Line, ms: u64) {
        let Some(node) = &self.node else { return };
        let (mut sender, mut receiver) = node.engine().channel();
        self.spawn(line, async move {
            for _ in 0..ms {
                sender.send_async(()).await.unwrap();
                receiver.recv_async().await.unwrap();
                // Simulated time: this is the pace of the load, not a wait for an event.
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        });
    }

    /// Begins a call, and logs its result when that comes.
    pub fn call(&mut self, called: Line, call: Call, ids: &Ids) {
        let Some(answer) = self.begin(called, call, ids) else { return };
        let weak = self.node.as_ref().map(Arc::downgrade).unwrap_or_default();
        let members = move || weak.upgrade().map(|node| node.members()).unwrap_or_default();
        let before = members();
        let node = self.run;
        let outlets = self.outlets.clone();
        self.spawn(called, async move {
            let answer = answer.await;
            let outlets = outlets.lock().clone();
            match call {
                Call::Flush { topic } => outlets[&topic].read_reports(),
                Call::Leave { .. } => outlets.values().for_each(AnyOutlet::read_reports),
                _ => {}
            }
            let known =
                members().iter().filter(|id| before.contains(id)).map(NodeId::life).collect();
            log::add(Entry::Returned { node, call, called, answer, known });
            if let Call::Running { topic, .. } = call {
                outlets[&topic].send_one(Route::Broadcast, None).await;
            }
        });
    }

    fn begin(&mut self, line: Line, call: Call, ids: &Ids) -> Option<BoxFuture<'static, Answer>> {
        Some(match call {
            Call::Flush { topic } => with_outlet!(self.outlet(topic)?, |it| it.topic.flush())
                .map(|result| {
                    result.map_or_else(|it| Answer::Undelivered(it.undelivered), |()| Answer::Yes)
                })
                .boxed(),
            Call::Open { topic, capacity, message_max } => {
                let outlet = self.outlet(topic).filter(|_| self.is_member())?;
                let mut options = self.node.as_ref()?.topic_options();
                if let Some(messages) = capacity {
                    options = options.capacity(messages);
                }
                if let Some(bytes) = message_max {
                    options = options.message_max(bytes);
                }
                ready(with_outlet!(outlet, |it| it.open_again(options)).into()).boxed()
            }
            Call::Leave { within_ms, exits } => {
                let leaving = self.node.as_ref()?.leave(Duration::from_millis(within_ms));
                self.is_leaving = true;
                self.last_task = exits.then_some(line);
                leaving.map(Answer::from).boxed()
            }
            Call::Running { topic, within_ms } => {
                let within = Duration::from_millis(within_ms);
                let waiting = with_outlet!(self.outlet(topic)?, |it| {
                    it.topic.wait_for_running_subscribers(within)
                });
                waiting.map(|result| result.is_ok().into()).boxed()
            }
            Call::Drain { sub } | Call::Attached { sub, .. } | Call::Reached { sub, .. } => {
                (self.subscriptions[&sub].ask)(call, ids)
            }
        })
    }

    pub fn read_reports(&self) {
        self.outlets.lock().values().for_each(AnyOutlet::read_reports);
        self.endpoints.iter().for_each(Endpoints::read_reports);
    }
}

impl Subscription {
    fn new(
        receiver: Receiver<impl Item>,
        name: TopicName,
        topic: Topic<impl Carrier>,
        reader: Arc<Reader>,
    ) -> Self {
        let address = receiver.address();
        let ask: Ask = Box::new(move |call, ids| match call {
            Call::Drain { .. } => topic.drain(address.clone()).map(Answer::from).boxed(),
            Call::Attached { within_ms, .. } => {
                let waiting = topic.attached(address.clone(), Duration::from_millis(within_ms));
                waiting.map(|result| result.is_ok().into()).boxed()
            }
            Call::Reached { stamp, .. } => topic
                .reached(address.clone(), &ids[&stamp.node], stamp.seq)
                .map(Answer::Reached)
                .boxed(),
            _ => unreachable!("{call:?} names no receiver"),
        });
        Self { topic: name, task: tokio::spawn(reader.clone().run(receiver)), reader, ask }
    }
}
