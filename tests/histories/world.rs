//! All nodes, the network between them, and their time.
//!
//! Each node has a runtime of its own with a paused clock, as a process has. In one tick, the network delivers what was
//! sent, and then each runtime runs to the end of the tick. A paused node skips its turns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use mainspring::node::{Node, NodeId, Secret};
use tokio::runtime::Runtime;

use crate::log::{self, Entry, Line};
use crate::network::{Network, address};
use crate::program::{Ids, Program};
use crate::sender::with_outlet;
use crate::step::{AMPLE_MS, Call, Fault, Run, Settings, Step, Sub};

/// Ticks grow up to this length while no datagram arrives.
pub const TICK_MS_MAX: u64 = 40;
/// A cluster has settled if nothing has happened for so long. After a fault, suspicions and connections have to expire.
const QUIET_MS: u64 = 500;
const QUIET_AFTER_FAULT_MS: u64 = 20_000;

pub struct World {
    pub programs: BTreeMap<Run, Program>,
    pub ids: Ids,
    /// The cluster has failed to settle. The history ends there.
    pub is_stuck: bool,
    processes: BTreeMap<Run, Process>,
    network: Network,
    secret: Secret,
    /// Each fault with the time of its end.
    faults: Vec<(Fault, u64)>,
    quiet_ms: u64,
    latency_ms: u64,
    tick_ms: u64,
    now_ms: u64,
    next_sub: Sub,
}

struct Process {
    runtime: Runtime,
    /// How far its clock is behind, because it is paused.
    behind: Duration,
}

impl World {
    pub fn new(latency_ms: u64) -> Self {
        Self {
            programs: BTreeMap::new(),
            ids: Ids::new(),
            is_stuck: false,
            processes: BTreeMap::new(),
            network: Network::default(),
            secret: Secret::generate(),
            faults: Vec::new(),
            quiet_ms: QUIET_MS,
            latency_ms,
            tick_ms: latency_ms,
            now_ms: 0,
            next_sub: 1,
        }
    }

    /// Returns the nodes that have not begun to end.
    pub fn members(&self) -> Vec<Run> {
        self.programs.iter().filter(|(_, it)| it.is_member()).map(|(node, _)| *node).collect()
    }

    pub fn has_fault(&self) -> bool {
        self.faults.iter().any(|(fault, _)| !matches!(fault, Fault::Stall { .. }))
    }

    pub fn is_paused(&self, node: Run) -> bool {
        !self.processes[&node].behind.is_zero()
    }

    pub fn take(&mut self, step: Step) {
        if self.is_stuck {
            return;
        }
        let line = log::add(Entry::Step(step));
        self.tick_ms = 1;
        match step {
            Step::Start { node, settings } => self.start(node, settings),
            Step::Kill { node } => {
                self.quiet_ms = QUIET_AFTER_FAULT_MS;
                self.exit(node);
            }
            Step::Fault { fault, ms } => {
                if !matches!(fault, Fault::Stall { .. }) {
                    self.quiet_ms = QUIET_AFTER_FAULT_MS;
                }
                self.faults.push((fault, self.now_ms + ms));
            }
            Step::Wait { ms } => {
                let end_ms = self.now_ms + ms;
                while self.now_ms < end_ms {
                    self.tick();
                }
            }
            Step::Settle => {
                let settled = self.settle();
                self.is_stuck = settled.is_err();
                log::add(settled.map_or_else(Entry::Stuck, |()| Entry::Settled));
            }
            Step::Subscribe { node, .. }
            | Step::Unsubscribe { node, .. }
            | Step::Remove { node, .. }
            | Step::Send { node, .. }
            | Step::Noise { node, .. }
            | Step::Call { node, .. }
            | Step::Act { node, .. }
            | Step::Abort { node }
            | Step::DropNode { node } => self.take_in_program(node, line, step),
        }
    }

    fn take_in_program(&mut self, node: Run, line: Line, step: Step) {
        let _entered = self.processes[&node].runtime.enter();
        let program = self.programs.get_mut(&node).unwrap();
        match step {
            Step::Subscribe { topic, habits, .. } => {
                program.subscribe(self.next_sub, topic, habits);
                self.next_sub += 1;
            }
            Step::Unsubscribe { sub, .. } => program.subscriptions[&sub].task.abort(),
            Step::Remove { topic, nth, through_group, .. } => {
                if let Some(outlet) = program.outlet(topic) {
                    with_outlet!(outlet, |it| it.remove(nth, through_group));
                }
            }
            Step::Send { topic, burst, .. } => {
                if let Some(outlet) = program.outlet(topic) {
                    with_outlet!(outlet, |it| program.spawn(line, it.send_burst(burst)));
                }
            }
            Step::Noise { ms, .. } => program.make_noise(line, ms),
            Step::Call { call, .. } => program.call(line, call, &self.ids),
            Step::Act { act, .. } => program.act(line, act, &self.ids),
            Step::DropNode { .. } => program.node = None,
            Step::Abort { .. } => Arc::into_inner(program.node.take().unwrap()).unwrap().abort(),
            _ => unreachable!("{step:?} is no step of a program"),
        }
    }

    fn start(&mut self, node: Run, settings: Settings) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap();
        let members = self.programs.values().filter(|it| settings.joins && it.is_member());
        let seeds = members.map(|it| address(it.settings.port).to_string());
        let builder = Node::builder().secret(self.secret.clone()).join(seeds);
        let socket = self.network.plug(node, settings.port);
        let program = runtime.block_on(async { Program::start(node, settings, socket, builder) });

        self.ids.extend(program.node.as_ref().map(|it| (node, it.id().clone())));
        self.programs.insert(node, program);
        self.processes.insert(node, Process { runtime, behind: Duration::ZERO });
    }

    /// Ends a process. Its reports are read afterwards: even cancelled tasks have to account for their messages.
    fn exit(&mut self, node: Run) {
        self.network.unplug(node);
        self.processes.remove(&node);
        self.programs.remove(&node).unwrap().read_reports();
        log::add(Entry::Exited { node });
    }

    fn exit_where(&mut self, is_due: impl Fn(&Program) -> bool) {
        while let Some((&node, _)) = self.programs.iter().find(|(_, it)| is_due(it)) {
            self.exit(node);
        }
    }

    fn tick(&mut self) {
        // In the first tick after a suspension, the network still does not wake the node.
        let all = self.faults.iter().map(|(fault, _)| *fault);
        let suspensions: Vec<_> = all.filter(|it| matches!(it, Fault::Suspend { .. })).collect();
        self.faults.retain(|(_, end_ms)| *end_ms > self.now_ms);
        let faults: Vec<_> = self.faults.iter().map(|(fault, _)| *fault).collect();
        for (&sub, subscription) in self.programs.values().flat_map(|it| &it.subscriptions) {
            let is_stalled = faults.contains(&Fault::Stall { sub });
            subscription
                .reader
                .is_stalled
                .send_if_modified(|it| std::mem::replace(it, is_stalled) != is_stalled);
        }
        for endpoints in self.programs.values().filter_map(|it| it.endpoints.as_ref()) {
            endpoints.stall(&faults);
        }
        if self.network.deliver(&[&faults[..], &suspensions].concat()) {
            self.tick_ms = self.latency_ms;
        }

        let tick = Duration::from_millis(self.tick_ms);
        for (&node, Process { runtime, behind }) in &mut self.processes {
            if faults.iter().any(|it| it.stops(node)) {
                *behind += tick;
                continue;
            }
            runtime.block_on(async {
                if !behind.is_zero() {
                    tokio::time::advance(std::mem::take(behind)).await;
                }
                self.network.wake(node);
                // The clock is paused: this sleep lets the tasks run, and moves the clock by one tick.
                tokio::time::sleep(tick).await;
            });
        }

        self.now_ms += self.tick_ms;
        log::set_time(self.now_ms);
        self.tick_ms = (3 * self.tick_ms).min(TICK_MS_MAX);
        self.exit_where(Program::wants_to_exit);
    }

    fn settle(&mut self) -> Result<(), String> {
        self.faults.iter_mut().for_each(|(_, end_ms)| *end_ms = 0);
        self.wait_until_quiet()?;
        self.quiet_ms = QUIET_MS;
        self.exit_where(|program| !program.is_member());
        for node in self.members() {
            for topic in self.programs[&node].open_topics() {
                self.take(Step::Call { node, call: Call::Flush { topic } });
            }
        }
        self.wait_until_quiet()
    }

    fn wait_until_quiet(&mut self) -> Result<(), String> {
        let deadline_ms = self.now_ms + 2 * AMPLE_MS;
        while self.now_ms < deadline_ms {
            self.tick();
            if log::quiet_ms() >= self.quiet_ms && self.unfinished().is_none() {
                return Ok(());
            }
        }
        Err(self.unfinished().unwrap_or_else(|| "the cluster does not come to rest".to_owned()))
    }

    /// Names something that keeps the cluster from being whole and idle.
    fn unfinished(&self) -> Option<String> {
        let members = BTreeSet::from_iter(self.members());
        let disagreement = |run: &Run| {
            let node = self.programs[run].node.as_ref()?;
            let known: BTreeSet<_> =
                node.members().iter().map(NodeId::life).chain([*run]).collect();
            (known != members)
                .then(|| format!("node {run} has the members {known:?}, not {members:?}"))
        };
        self.programs
            .values()
            .find_map(Program::unfinished)
            .or_else(|| members.iter().find_map(disagreement))
    }
}
