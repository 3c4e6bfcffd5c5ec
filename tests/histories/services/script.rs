//! Chooses the steps of a history with requests, pools or feeds.
//!
//! The seeds take the themes in turn. A third of the histories have only planned changes, which lose no worker.

use fastrand::Rng;
use mainspring::node::Slow;

use super::{Act, Batch, Note, Part, Policy, Role, Route, Start, Style};
use crate::log::{self, Entry};
use crate::message::Flaw;
use crate::script::{self, LONG_CUT_MS};
use crate::step::{AMPLE_MS, Call, Fault, Run, Step, Sub};

const IDS: [char; 4] = ['p', 'q', 'r', 's'];
/// A hung player outlasts each time limit, and the time in which a free worker has to get a job.
const HANG_MS: u64 = 2500;
/// A whole batch with texts of this length needs only a few packets.
pub const SHORT_LEN_MAX: usize = 500;

#[derive(Clone, Copy, PartialEq)]
enum Theme {
    Requests,
    Pools,
    Feeds,
}

/// Chooses a step of one kind for a node, if there is one.
type Kind = fn(&mut Script, Run) -> Option<Step>;

/// Each kind, the percentage of the histories that have it, and its weight there.
const PLANNED: &[(Kind, u8, usize)] = &[
    (Script::send, 100, 14),
    (Script::join, 100, 6),
    (|script, _| script.base.start(), 100, 2),
    (|_, _| Some(Step::Settle), 70, 2),
    (|script, node| Some(Step::Noise { node, ms: script.base.pick([20, 300]) }), 40, 2),
    (|script, node| script.act(node, Act::Flush), 50, 2),
    (Script::drain, 80, 3),
    (Script::replace, 60, 2),
    (Script::leave, 50, 1),
    (Script::stall, 70, 3),
    (Script::hang, 80, 3),
    (Script::restart_pool, 50, 2),
    (Script::crowd, 40, 1),
    (Script::retire_pool, 50, 2),
    (Script::forget, 30, 2),
    (Script::start_and_send, 40, 1),
];

const UNPLANNED: &[(Kind, u8, usize)] = &[
    (|script, node| Some(Step::Act { node, act: Act::Drop { sub: script.sub(node)? } }), 60, 3),
    (Script::lose_busy, 70, 2),
    (Script::drop_hung, 50, 2),
    (|script, node| script.base.leave(node), 30, 1),
    (|_, node| Some(Step::DropNode { node }), 25, 1),
    (|script, node| script.base.abort(node), 20, 1),
    (|_, node| Some(Step::Kill { node }), 40, 1),
    (|script, node| script.base.fault(Fault::Pause { node }), 20, 2),
    (Script::suspend, 20, 2),
    (|script, node| script.base.cut(node), 35, 3),
    (Script::cut_link, 15, 1),
    (|script, node| script.base.fault(Fault::Move { node }), 15, 2),
    (|script, node| script.base.lose(node), 20, 2),
];

struct Script {
    base: script::Script,
    theme: Theme,
    /// What most nodes do about a slow subscriber.
    slow: Slow,
    pools: &'static [char],
    /// Whether some workers refuse jobs, and whether some nodes set a time limit.
    has_refusals: bool,
    has_time_limits: bool,
    next_sub: Sub,
}

/// Plays the history of a seed into the log.
pub fn play(seed: u64) {
    let mut rng = Rng::with_seed(seed);
    // The nodes, the programs and the network draw from the generator of the thread.
    fastrand::seed(rng.u64(..));
    let unplanned = if (seed / 3).is_multiple_of(3) { &[] } else { UNPLANNED };
    let chosen = PLANNED.iter().chain(unplanned).filter(|(_, percent, _)| rng.u8(..100) < *percent);
    let kinds: Vec<_> = chosen.flat_map(|&(kind, _, weight)| vec![kind; weight]).collect();

    let mut base = script::Script::new(rng);
    let theme = [Theme::Requests, Theme::Pools, Theme::Feeds][seed as usize % 3];
    let slow = match theme {
        Theme::Feeds => base.pick([Slow::Wait, Slow::Skip, Slow::Skip, Slow::Remove]),
        _ => Slow::Wait,
    };
    let pools = base.pick([&['x'][..], &['x', 'y']]);
    let has_refusals = base.rng.bool();
    let has_time_limits = base.rng.bool();
    let mut script =
        Script { base, theme, slow, pools, has_refusals, has_time_limits, next_sub: 1 };

    script.begin();
    for _ in 0..script.base.rng.usize(15..60) {
        let kind = script.base.pick(kinds.iter().copied());
        script.take(kind);
        if script.base.world.members().len() < 2 {
            script.take(|script, _| script.base.start());
            script.take(Script::join);
        }
        script.base.wait();
    }
    script.end();
}

/// Whether the network has had a fault, and the cluster has settled since the last one.
fn has_recovered() -> bool {
    let is_healthy = log::select(|entry| match entry {
        Entry::Step(Step::Fault { fault, .. }) if !matches!(fault, Fault::Stall { .. }) => {
            Some(false)
        }
        Entry::Settled => Some(true),
        _ => None,
    });
    is_healthy.contains(&false) && is_healthy.ends_with(&[true])
}

impl Script {
    fn begin(&mut self) {
        for _ in 0..self.base.pick([2, 3, 3]) {
            self.take(|script, _| script.base.start());
        }
        // Later, a fast worker would often take all the jobs.
        if self.base.rng.u8(..3) == 0 {
            self.take(Self::crowd);
        }
        for _ in 0..self.base.rng.usize(1..6) {
            self.take(Self::join);
        }
        if self.base.rng.u8(..4) > 0 {
            self.base.world.take(Step::Settle);
        }
    }

    /// After all faults, each node is served again although a player of each node may hang, and all nodes can leave.
    fn end(&mut self) {
        let is_feed = self.theme == Theme::Feeds;
        self.base.world.take(Step::Settle);
        for node in self.base.world.members() {
            self.take_on(node, |script, node| {
                let sub = script.sub(node).filter(|_| is_feed || script.base.rng.u8(..3) > 0)?;
                Some(Step::Fault { fault: Fault::Stall { sub }, ms: HANG_MS })
            });
            self.take_on(node, |script, node| {
                let batch = Batch { count: 20, pause_ms: 1, ..script.batch() };
                // A hung subscriber has to exceed the smaller limits.
                let batch = if is_feed {
                    Batch { count: 40, odd_len: SHORT_LEN_MAX, ..batch }
                } else {
                    batch
                };
                script.send_batch(node, batch)
            });
        }
        self.base.world.take(Step::Wait { ms: HANG_MS });
        self.base.world.take(Step::Settle);

        for node in self.base.world.members() {
            self.take(Self::send);
            self.base.wait();
            self.take_on(node, Self::leave);
        }
        self.base.world.take(Step::Settle);
    }

    fn take(&mut self, kind: impl FnOnce(&mut Self, Run) -> Option<Step>) {
        match self.base.node() {
            Some(node) => self.take_on(node, kind),
            None => self.take_on(0, |script, _| script.base.start()),
        }
    }

    fn take_on(&mut self, node: Run, kind: impl FnOnce(&mut Self, Run) -> Option<Step>) {
        if !self.base.world.is_stuck
            && let Some(step) = kind(self, node)
        {
            self.base.world.take(step);
        }
    }

    /// Returns the step of an act. A node opens its endpoints only now, so subscriptions of others may wait for that.
    fn act(&mut self, node: Run, act: Act) -> Option<Step> {
        let program = self.base.world.programs.get(&node)?;
        if program.endpoints.is_none() {
            program.is_member().then_some(())?;
            let act = Act::Open(self.policy());
            self.base.world.take(Step::Act { node, act });
        }
        Some(Step::Act { node, act })
    }

    fn policy(&mut self) -> Policy {
        let is_feed = self.theme == Theme::Feeds;
        let base = &mut self.base;
        Policy {
            slow: base.pick([self.slow, self.slow, self.slow, Slow::Wait]),
            patience_ms: base.pick([4, 4, 50]),
            retain: if is_feed { base.pick([0, 1, 8, 50, 1000]) } else { base.pick([0, 0, 8]) },
            redeliver: base.pick([0, 1, 1, 2]),
            // Less than the quiet time after which a cluster counts as settled.
            linger_ms: base.pick([0, 100, 400]),
            job_timeout_ms: base
                .pick([None, Some(300), Some(300), Some(1000)])
                .filter(|_| self.has_time_limits),
            route: match (is_feed, base.rng.u8(..10)) {
                (_, 0) => Route::OutboxToAll,
                (_, 1) | (false, 2) => Route::OutboxToOne,
                (true, ..7) | (false, 3) => Route::Broadcaster,
                _ => Route::Publisher,
            },
            waiting_max: base.pick([2, 16, 1024, 1024]),
        }
    }

    fn sub(&mut self, node: Run) -> Option<Sub> {
        let open: Vec<_> = self.base.world.programs[&node].endpoints.as_ref()?.open().collect();
        self.base.rng.choice(open)
    }

    fn join(&mut self, node: Run) -> Option<Step> {
        self.base.world.programs[&node].is_member().then_some(())?;
        let role = self.role();
        self.begin_role(node, role)
    }

    fn role(&mut self) -> Role {
        let pool = self.base.pick(self.pools.iter().copied());
        let part = match (self.theme, self.base.rng.u8(..6)) {
            (Theme::Requests, nth) => Part::Server { is_careless: nth == 0 },
            (Theme::Pools, 1..) | (Theme::Feeds, 0) => Part::Worker { pool },
            _ => Part::Subscriber(self.start()),
        };
        let ids = self.free_ids(part);
        let may_refuse = self.has_refusals && matches!(part, Part::Worker { .. });
        let kept = Style::Kept { loans: self.base.pick([1, 3, 3]) };
        // Less than the quiet time after which a cluster counts as settled.
        let polling = Style::Polling { ms: self.base.pick([30, 150, 350]) };
        let batches = Style::Batches { max: self.base.pick([2, 10]) };
        let shared = Style::Shared { handles: self.base.pick([2, 4]) };
        Role {
            part,
            id: self.base.rng.choice(ids).filter(|_| self.base.rng.u8(..5) > 0),
            prefetch: self.base.pick([1, 1, 2, 5, 64]),
            style: match part {
                Part::Subscriber(_) => self.base.pick([Style::Plain, Style::Greedy]),
                _ => self.base.pick([Style::Plain, Style::Greedy, kept, polling, batches, shared]),
            },
            work_ms: self.base.pick([0, 2, 10, 40]),
            refused_percent: if may_refuse { self.base.pick([0, 0, 20, 20, 100]) } else { 0 },
        }
    }

    fn begin_role(&mut self, node: Run, role: Role) -> Option<Step> {
        let sub = self.next_sub;
        self.next_sub += 1;
        self.act(node, Act::Join { sub, role })
    }

    /// Chooses where a subscriber begins: often after a message that some program has seen.
    fn start(&mut self) -> Start {
        let mut positions = log::select(|entry| match *entry {
            Entry::Note(Note::Numbered(position)) => Some(position),
            Entry::Note(Note::Received { position, .. }) => position,
            _ => None,
        });
        let recent = positions.split_off(positions.len().saturating_sub(self.base.pick([3, 40])));
        match self.base.rng.u8(..5) {
            0 => Start::Retained,
            1 => Start::Now,
            _ => self.base.rng.choice(recent).map_or(Start::Now, Start::After),
        }
    }

    /// Returns the ids that no rival has. A rival that is ending may still have it, as in a rolling restart.
    fn free_ids(&self, part: Part) -> Vec<char> {
        let programs = self.base.world.programs.values().filter(|it| it.is_member());
        let endpoints = programs.filter_map(|it| it.endpoints.as_ref());
        let players = endpoints.flat_map(|it| it.open().map(|sub| &it.players[&sub]));
        let rivals = players.filter(|it| !it.is_draining && it.role.part.team() == part.team());
        let taken: Vec<_> = rivals.filter_map(|it| it.role.id).collect();
        IDS.into_iter().filter(|id| !taken.contains(id)).collect()
    }

    fn send(&mut self, node: Run) -> Option<Step> {
        let batch = self.batch();
        self.send_batch(node, batch)
    }

    fn batch(&mut self) -> Batch {
        // After a fault, congestion control delays long texts for longer than the checks of times allow.
        let len_max = if has_recovered() { SHORT_LEN_MAX } else { usize::MAX };
        let base = &mut self.base;
        let flaw = base.pick(base.flaws.clone());
        let is_of_codec = flaw.stops_encoding() || flaw.stops_decoding();
        Batch {
            count: base.pick([1, 3, 3, 10, 10, 20, 60]),
            pause_ms: base.pick([0, 0, 0, 1, 5, 50, 300]),
            keys: base.pick([0, 0, 1, 3, 8]),
            odd_len: base.pick(base.lens.clone()).min(len_max),
            odd_flaw: if is_of_codec { flaw } else { Flaw::None },
        }
    }

    fn send_batch(&mut self, node: Run, batch: Batch) -> Option<Step> {
        let act = match self.theme {
            Theme::Requests => {
                let patience_ms = self.base.pick([None, None, None, Some(0), Some(15), Some(400)]);
                Act::Ask { batch, patience_ms }
            }
            _ => Act::Publish(batch),
        };
        self.act(node, act)
    }

    fn drain(&mut self, node: Run) -> Option<Step> {
        Some(Step::Act { node, act: Act::Drain { sub: self.sub(node)? } })
    }

    fn leave(&mut self, node: Run) -> Option<Step> {
        let call = Call::Leave { within_ms: AMPLE_MS, exits: self.base.rng.bool() };
        self.base.world.programs.contains_key(&node).then_some(Step::Call { node, call })
    }

    /// Drains a player, and begins its role again at once, on any node. Messages are under way before and after.
    fn replace(&mut self, node: Run) -> Option<Step> {
        let sub = self.sub(node)?;
        let role = self.base.world.programs[&node].endpoints.as_ref()?.players[&sub].role;
        self.take(Self::send);
        self.base.world.take(Step::Act { node, act: Act::Drain { sub } });

        let node = self.base.node().filter(|it| self.base.world.programs[it].is_member())?;
        let role = Role { id: role.id.filter(|id| self.free_ids(role.part).contains(id)), ..role };
        let step = self.begin_role(node, role)?;
        self.base.world.take(step);
        self.base.wait();
        let sender = self.base.node()?;
        self.send(sender)
    }

    fn start_and_send(&mut self, _: Run) -> Option<Step> {
        let start @ Step::Start { node, .. } = self.base.start()? else { return None };
        self.base.world.take(start);
        self.send(node)
    }

    fn forget(&mut self, node: Run) -> Option<Step> {
        let pool = self.base.pick(self.pools.iter().copied());
        self.act(node, Act::Forget { pool })
    }

    /// Drains all workers of a pool. Nodes send after its linger, and may forget it.
    fn retire_pool(&mut self, node: Run) -> Option<Step> {
        self.drain_pool(node)?;
        self.base.world.take(Step::Wait { ms: self.base.rng.u64(1..1000) });
        for _ in 0..3 {
            self.take(Self::send);
            self.base.wait();
            if self.base.rng.u8(..3) == 0 {
                self.take(Self::forget);
            }
        }
        None
    }

    /// Drains a worker and all others of its pool. Returns its role.
    fn drain_pool(&mut self, node: Run) -> Option<Role> {
        let sub = self.sub(node)?;
        let role = self.base.world.programs[&node].endpoints.as_ref()?.players[&sub].role;
        matches!(role.part, Part::Worker { .. }).then_some(())?;
        let mut nodes = self.base.world.members();
        nodes.retain(|node| !self.base.world.is_paused(*node));
        for node in nodes {
            let Some(endpoints) = &self.base.world.programs[&node].endpoints else { continue };
            let workers: Vec<_> = endpoints
                .open()
                .filter(|sub| endpoints.players[sub].role.part == role.part)
                .collect();
            for sub in workers {
                self.base.world.take(Step::Act { node, act: Act::Drain { sub } });
            }
        }
        Some(role)
    }

    /// Drains all workers of a pool. Nodes send while the pool has none, and then one worker returns.
    fn restart_pool(&mut self, node: Run) -> Option<Step> {
        let role = self.drain_pool(node)?;
        self.base.world.take(Step::Wait { ms: self.base.rng.u64(50..300) });
        for _ in 0..3 {
            self.take(|script, node| {
                let batch = Batch { count: 3, ..script.batch() };
                script.send_batch(node, batch)
            });
        }
        self.base.world.take(Step::Wait { ms: self.base.rng.u64(1..50) });
        let node = self.base.node().filter(|it| self.base.world.programs[it].is_member())?;
        self.begin_role(node, role)
    }

    /// Drops players or kills their nodes, one after the other, while messages are under way.
    fn lose_busy(&mut self, _: Run) -> Option<Step> {
        for _ in 0..2 {
            self.take(Self::join);
        }
        self.base.world.take(Step::Wait { ms: 50 });
        self.take(Self::send);
        for _ in 0..self.base.rng.usize(1..=3) {
            self.base.world.take(Step::Wait { ms: self.base.rng.u64(1..30) });
            self.take(|script, node| {
                let act = Act::Drop { sub: script.sub(node)? };
                let kills = script.base.rng.u8(..8) == 0;
                Some(if kills { Step::Kill { node } } else { Step::Act { node, act } })
            });
        }
        None
    }

    /// Drops a player that hangs in its work.
    fn drop_hung(&mut self, node: Run) -> Option<Step> {
        let sub = self.sub(node)?;
        self.base.world.take(Step::Fault { fault: Fault::Stall { sub }, ms: 100 });
        self.take(Self::send);
        self.base.world.take(Step::Wait { ms: 50 });
        self.act(node, Act::Drop { sub })
    }

    /// Stops a player, and sends at once.
    fn stall(&mut self, node: Run) -> Option<Step> {
        let sub = self.sub(node)?;
        let stall = self.base.fault(Fault::Stall { sub })?;
        self.base.world.take(stall);
        let sender = self.base.node()?;
        self.send(sender)
    }

    /// Lets a player hang with messages behind it. It may then drain or get a rival, and the others have time to help.
    fn hang(&mut self, node: Run) -> Option<Step> {
        let sub = self.sub(node)?;
        self.base.world.take(Step::Fault { fault: Fault::Stall { sub }, ms: HANG_MS });
        self.take(|script, node| {
            let keys = script.base.pick([0, 0, 8]);
            let batch = Batch { count: 12, pause_ms: 1, keys, ..script.batch() };
            script.send_batch(node, batch)
        });
        self.base.world.take(Step::Wait { ms: self.base.rng.u64(1..150) });
        match self.base.rng.u8(..4) {
            0 if self.base.world.programs.contains_key(&node) => {
                self.base.world.take(Step::Act { node, act: Act::Drain { sub } });
            }
            1 => self.take(Self::join),
            2 => self.take(Self::send),
            _ => {}
        }
        Some(Step::Wait { ms: HANG_MS })
    }

    /// One node keeps slow workers busy, and each other node sends a few messages. A worker may hang meanwhile.
    fn crowd(&mut self, busy: Run) -> Option<Step> {
        let role = self.role();
        role.part.team().filter(|_| self.theme != Theme::Feeds)?;
        let role = Role {
            id: None,
            prefetch: self.base.pick([2, 5, 8]),
            style: if role.style == Style::Greedy { Style::Plain } else { role.style },
            work_ms: self.base.pick([60, 120]),
            refused_percent: 0,
            ..role
        };
        for _ in 0..self.base.pick([1, 2, 2, 3]) {
            self.take(|script, node| {
                script.base.world.programs[&node].is_member().then_some(())?;
                script.begin_role(node, role)
            });
        }
        self.base.world.take(Step::Settle);

        // The settling has ended the programs whose nodes had ended.
        let members = self.base.world.members();
        members.contains(&busy).then_some(())?;
        let batch = Batch { count: 70, pause_ms: 0, keys: 0, odd_len: 0, odd_flaw: Flaw::None };
        self.take_on(busy, |script, node| script.send_batch(node, batch));
        if self.base.rng.u8(..3) == 0 {
            let fault = Fault::Stall { sub: self.next_sub - 1 };
            self.base.world.take(Step::Fault { fault, ms: HANG_MS });
        }
        for quiet in members.into_iter().filter(|it| *it != busy) {
            self.base.world.take(Step::Wait { ms: self.base.rng.u64(1..200) });
            self.take_on(quiet, |script, node| {
                let (count, keys) = (script.base.pick([1, 1, 3]), script.base.pick([0, 0, 0, 3]));
                script.send_batch(node, Batch { count, keys, ..batch })
            });
        }
        Some(Step::Wait { ms: HANG_MS })
    }

    /// Suspends a node while a player has one of its messages, and is about to finish it.
    fn suspend(&mut self, node: Run) -> Option<Step> {
        self.take(|script, other| {
            let fault = Fault::Stall { sub: script.sub(other)? };
            Some(Step::Fault { fault, ms: script.base.pick([150, 800]) })
        });
        self.take_on(node, |script, node| {
            let batch = Batch { count: 5, pause_ms: 0, ..script.batch() };
            script.send_batch(node, batch)
        });
        let ms = self.base.pick([20, 100, 500, 700]);
        self.base.world.take(Step::Wait { ms });
        let ms = self.base.pick([400, 1500]);
        self.base.world.take(Step::Fault { fault: Fault::Suspend { node }, ms });
        Some(Step::Wait { ms: ms + 300 })
    }

    /// Cuts one link for long. A third node keeps the two in the cluster.
    fn cut_link(&mut self, node: Run) -> Option<Step> {
        let mut others = self.base.world.members();
        others.retain(|other| *other != node);
        if others.len() < 2 {
            return self.base.start();
        }
        let other = self.base.rng.choice(others);
        let fault = Fault::Cut { node, other, both_ways: self.base.rng.bool() };
        self.base.world.take(Step::Fault { fault, ms: LONG_CUT_MS });
        self.take(Self::send);
        Some(Step::Wait { ms: self.base.rng.u64(1..=LONG_CUT_MS) })
    }
}
