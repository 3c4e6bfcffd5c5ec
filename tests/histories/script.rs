//! Chooses the steps of a history.
//!
//! Each history leaves out some kinds of steps. A fault excuses outcomes that are otherwise violations, so histories
//! with few kinds are checked most strictly.

use fastrand::Rng;

use crate::log;
use crate::message::{FLAWS, Flaw, LIMITS, LONG_TEXTS};
use crate::step::{
    AMPLE_MS, Burst, Call, Fault, Habits, Route, Run, Settings, Step, Style, Sub, TOPICS, TopicName,
};
use crate::world::World;

const NAMES: [char; 4] = ['a', 'b', 'c', 'd'];
const ROUTES: [Route; 7] = [
    Route::Broadcast,
    Route::Broadcast,
    Route::Publish,
    Route::PublishOrReturn,
    Route::All,
    Route::Keyed,
    Route::Turn,
];

/// Outlasts connections, and the subscriptions that wait for them.
pub const LONG_CUT_MS: u64 = 60_000;

/// Chooses a step of one kind for a node, if there is one.
type Kind = fn(&mut Script, Run) -> Option<Step>;

/// Each kind, the percentage of the histories that have it, and its weight there.
const KINDS: &[(Kind, u8, usize)] = &[
    (Script::send, 100, 14),
    (Script::subscribe, 100, 5),
    (|script, _| script.start(), 100, 2),
    (|_, _| Some(Step::Settle), 50, 1),
    (|script, node| Some(Step::Noise { node, ms: script.pick([20, 300]) }), 60, 3),
    (|script, node| Some(Step::Unsubscribe { node, sub: script.sub(node)? }), 60, 3),
    (Script::remove, 35, 2),
    (Script::ask, 85, 8),
    (|script, node| Some(Step::Call { node, call: Call::Drain { sub: script.sub(node)? } }), 50, 2),
    (Script::leave, 55, 2),
    (|_, node| Some(Step::DropNode { node }), 25, 1),
    (|_, node| Some(Step::Kill { node }), 30, 1),
    (|script, node| script.sub(node).and_then(|sub| script.fault(Fault::Stall { sub })), 50, 2),
    (|script, node| script.fault(Fault::Pause { node }), 20, 2),
    (Script::cut, 35, 3),
    (Script::cut_link, 20, 2),
    (|script, node| script.fault(Fault::Move { node }), 20, 2),
    (Script::lose, 20, 2),
];

/// The further kinds of the even seeds. A test names an odd seed, so the odd ones keep their steps.
const EVEN_KINDS: &[(Kind, u8, usize)] = &[
    (Script::subscribe_in_batches, 100, 7),
    (Script::start_and_publish, 70, 2),
    (Script::drop_busy, 50, 2),
    (Script::abort, 30, 1),
    (Script::open_again, 30, 1),
];

pub struct Script {
    pub rng: Rng,
    pub world: World,
    pub flaws: Vec<Flaw>,
    pub lens: Vec<usize>,
}

/// Plays the history of a seed into the log.
pub fn play(seed: u64) {
    let mut rng = Rng::with_seed(seed);
    // The nodes, the programs and the network draw from the generator of the thread.
    fastrand::seed(rng.u64(..));
    let further = if seed.is_multiple_of(2) { EVEN_KINDS } else { &[] };
    let chosen = KINDS.iter().chain(further).filter(|(_, percent, _)| rng.u8(..100) < *percent);
    let kinds: Vec<_> = chosen.flat_map(|&(kind, _, weight)| vec![kind; weight]).collect();
    let mut script = Script::new(rng);

    script.begin();
    for _ in 0..script.rng.usize(15..70) {
        let kind = script.pick(kinds.iter().copied());
        script.take(kind);
        if script.world.members().len() < 2 {
            script.take(|script, _| script.start());
            script.take(Script::subscribe);
        }
        script.wait();
    }
    script.end();
}

impl Script {
    pub fn new(mut rng: Rng) -> Self {
        Self {
            world: World::new(rng.u64(1..=8)),
            flaws: FLAWS.map(|flaw| if rng.u8(..3) == 0 { flaw } else { Flaw::None }).into(),
            lens: LONG_TEXTS
                .into_iter()
                .filter(|_| rng.u8(..3) == 0)
                .chain([0, 100, 500])
                .collect(),
            rng,
        }
    }

    fn begin(&mut self) {
        for _ in 0..self.pick([2, 2, 3]) {
            self.take(|script, _| script.start());
        }
        for _ in 0..self.rng.usize(1..5) {
            self.take(Self::subscribe);
        }
        if self.rng.u8(..4) > 0 {
            self.world.take(Step::Settle);
        }
    }

    /// After all faults, each subscriber gets the messages of each node again, and all nodes can leave.
    fn end(&mut self) {
        self.world.take(Step::Settle);
        let burst = Burst {
            route: Route::Broadcast,
            count: 2,
            pause_ms: 0,
            odd_len: 0,
            odd_flaw: Flaw::None,
            is_stamped: false,
        };
        for node in self.world.members() {
            for topic in TOPICS {
                self.world.take(Step::Send { node, topic, burst });
            }
        }
        self.world.take(Step::Settle);

        for node in self.world.members() {
            self.take(Self::send);
            self.wait();
            self.world
                .take(Step::Call { node, call: Call::Leave { within_ms: AMPLE_MS, exits: false } });
        }
        self.world.take(Step::Settle);
    }

    /// Chooses mostly a member, but a program also goes on after the end of its node.
    pub fn node(&mut self) -> Option<Run> {
        let mut nodes = self.world.members().repeat(3);
        nodes.extend(self.world.programs.keys());
        nodes.retain(|node| !self.world.is_paused(*node));
        self.rng.choice(nodes).filter(|_| !self.world.members().is_empty())
    }

    fn take(&mut self, kind: Kind) {
        let step = match self.node() {
            Some(node) => kind(self, node),
            None => self.start(),
        };
        if let Some(step) = step {
            self.world.take(step);
        }
    }

    pub fn wait(&mut self) {
        let ms_max = match self.rng.u8(..100) {
            // Without time, a fault would seldom break a connection.
            0..15 if self.world.has_fault() => 8000,
            0..30 => return,
            30..65 => 10,
            65..88 => 100,
            88..96 => 1000,
            _ => 12_000,
        };
        self.world.take(Step::Wait { ms: self.rng.u64(1..=ms_max) });
    }

    pub fn pick<T>(
        &mut self,
        choices: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
    ) -> T {
        self.rng.choice(choices).unwrap()
    }

    fn topic(&mut self) -> TopicName {
        self.pick([TopicName::Jobs, TopicName::Jobs, TopicName::Answers])
    }

    fn sub(&mut self, node: Run) -> Option<Sub> {
        let all = self.world.programs[&node].subscriptions.iter();
        let open: Vec<_> =
            all.filter(|(_, it)| !it.task.is_finished()).map(|(sub, _)| *sub).collect();
        self.rng.choice(open)
    }

    /// Starts a node under the first free name: a restart if an earlier process had it, at its address or another one.
    pub fn start(&mut self) -> Option<Step> {
        let is_free =
            |name: &char| self.world.programs.values().all(|it| it.settings.name != *name);
        let name = NAMES.into_iter().find(is_free)?;
        let settings = Settings {
            name,
            port: 10 * name as u16 + self.pick([0, 0, 1]),
            joins: true,
            message_max: self.pick(LIMITS),
            capacity: self.pick([2, 8, 64, 1024]),
            inbox: self.pick([2, 256, 256]),
            unhandled_max: self.pick([1, 2000, 1 << 20, 1 << 20]),
            idle_timeout_ms: self.pick([1000, 15_000, 15_000]),
        };
        Some(Step::Start { node: self.world.ids.len() as Run + 1, settings })
    }

    fn subscribe(&mut self, node: Run) -> Option<Step> {
        let topic = self.topic();
        let pool = Style::Pool { is_stage: self.rng.bool() };
        let route = self.pick([Route::Broadcast, Route::PublishOrReturn, Route::Turn]);
        let habits = Habits {
            style: self.pick([Style::Plain, Style::Events, Style::Stage, pool]),
            with_origin: self.rng.u8(..3) == 0,
            work_ms: self.pick([0, 2, 10, 40]),
            answers: (topic == TopicName::Jobs && self.rng.u8(..3) == 0).then_some(route),
        };
        self.world.programs[&node].is_member().then_some(Step::Subscribe { node, topic, habits })
    }

    /// Chooses a subscriber that receives batches, or shares its receiver.
    fn subscribe_in_batches(&mut self, node: Run) -> Option<Step> {
        let Step::Subscribe { topic, habits, .. } = self.subscribe(node)? else { return None };
        let [single, batches] = [1, 3].map(|batch_max| Style::Shared { batch_max });
        let style = self.pick([Style::Batches, Style::Batches, Style::Handler, single, batches]);
        Some(Step::Subscribe { node, topic, habits: Habits { style, ..habits } })
    }

    /// Drops a subscriber that hangs in its work.
    fn drop_busy(&mut self, node: Run) -> Option<Step> {
        let sub = self.sub(node)?;
        self.world.take(Step::Fault { fault: Fault::Stall { sub }, ms: 100 });
        self.take(Self::send);
        self.world.take(Step::Wait { ms: 50 });
        self.world.programs.contains_key(&node).then_some(Step::Unsubscribe { node, sub })
    }

    /// Starts a node that publishes at once. It may be cut off from another one, and may leave soon.
    fn start_and_publish(&mut self, other: Run) -> Option<Step> {
        let start @ Step::Start { node, .. } = self.start()? else { return None };
        self.world.take(start);
        if self.rng.u8(..4) == 0 {
            let fault = Fault::Cut { node, other: Some(other), both_ways: true };
            let ms = self.rng.u64(1..6000);
            self.world.take(Step::Fault { fault, ms });
        }
        for _ in 0..self.pick([1, 3]) {
            let Step::Send { topic, burst, .. } = self.send(node)? else { return None };
            let burst = Burst { route: Route::Publish, is_stamped: false, ..burst };
            self.world.take(Step::Send { node, topic, burst });
            self.wait();
        }
        self.leave(node).filter(|_| self.rng.bool())
    }

    pub fn abort(&mut self, node: Run) -> Option<Step> {
        self.world.programs[&node].node.is_some().then_some(Step::Abort { node })
    }

    fn open_again(&mut self, node: Run) -> Option<Step> {
        let Settings { capacity, message_max, .. } = self.world.programs[&node].settings;
        let call = Call::Open {
            topic: self.topic(),
            capacity: self.pick([None, Some(capacity), Some(8)]),
            message_max: self.pick([None, Some(message_max), Some(1 << 20)]),
        };
        Some(Step::Call { node, call })
    }

    fn send(&mut self, node: Run) -> Option<Step> {
        let route = self.pick(ROUTES);
        let topic = self.topic();
        let flaw = self.pick(self.flaws.clone());
        let needs_serde = flaw.stops_encoding() || flaw.stops_decoding();
        let burst = Burst {
            route,
            count: self.pick([1, 1, 3, 3, 10, 10, 20, 60]),
            pause_ms: self.pick([0, 0, 0, 0, 1, 5, 50, 500]),
            odd_len: self.pick(self.lens.clone()),
            odd_flaw: if needs_serde && topic == TopicName::Answers { Flaw::None } else { flaw },
            is_stamped: route == Route::Broadcast && self.rng.bool(),
        };
        Some(Step::Send { node, topic, burst })
    }

    fn remove(&mut self, node: Run) -> Option<Step> {
        Some(Step::Remove {
            node,
            topic: self.topic(),
            nth: self.rng.usize(..12),
            through_group: self.rng.bool(),
        })
    }

    /// Chooses a call that only waits.
    fn ask(&mut self, node: Run) -> Option<Step> {
        let within_ms = self.pick([5, 2000, AMPLE_MS]);
        let call = match self.rng.u8(..5) {
            0 => Call::Flush { topic: self.topic() },
            1 => Call::Running { topic: self.topic(), within_ms },
            2 => Call::Attached { sub: self.sub(node)?, within_ms },
            _ => {
                let sub = self.sub(node)?;
                let topic = self.world.programs[&node].subscriptions[&sub].topic;
                Call::Reached { sub, stamp: log::last_stamp(topic)? }
            }
        };
        Some(Step::Call { node, call })
    }

    pub fn leave(&mut self, node: Run) -> Option<Step> {
        let call = Call::Leave {
            within_ms: self.pick([0, 30, 1000, AMPLE_MS, AMPLE_MS, AMPLE_MS]),
            exits: self.rng.bool(),
        };
        Some(Step::Call { node, call })
    }

    pub fn cut(&mut self, node: Run) -> Option<Step> {
        let other = self.rng.choice(self.world.members()).filter(|other| *other != node);
        let both_ways = self.rng.u8(..4) > 0;
        self.fault(Fault::Cut { node, other, both_ways })
    }

    /// Cuts one link for long, in one direction or both. A third node keeps the two in the cluster.
    fn cut_link(&mut self, node: Run) -> Option<Step> {
        let mut others = self.world.members();
        others.retain(|other| *other != node);
        if others.len() < 2 {
            return self.start();
        }
        let fault = Fault::Cut { node, other: self.rng.choice(others), both_ways: self.rng.bool() };
        self.world.take(Step::Fault { fault, ms: LONG_CUT_MS });
        self.take(Self::send);
        Some(Step::Wait { ms: self.rng.u64(1..=LONG_CUT_MS) })
    }

    pub fn lose(&mut self, _: Run) -> Option<Step> {
        let percent = self.pick([3, 15, 40]);
        self.fault(Fault::Loss { percent })
    }

    /// The times are those of a delay, of a broken connection, and of a node that is declared dead.
    pub fn fault(&mut self, fault: Fault) -> Option<Step> {
        Some(Step::Fault { fault, ms: self.pick([100, 2500, 20_000]) })
    }
}
