//! The scenarios. Each is a function that is generic over the contender, and returns nanoseconds.
//!
//! | file | has |
//! |---|---|
//! | `table` | all scenarios, with their parameters and their peers |
//! | `flow` | the threads of a stream, which most scenarios share |
//! | `streams`, `groups` | throughput to one receiver each, and to a group |
//! | `orders` | throughput with sequence numbers: total orders and states |
//! | `gateways` | senders into a merge, and senders that wait for the sequence number of each message |
//! | `trips`, `wakeups`, `under_load` | latencies |
//! | `disturbed` | a stream beside a waiter, idle lanes, or clones |
//! | `bystander` | what a channel costs a thread that does not use it; Linux only |
//! | `polling` | loops over the calls that do not block |
//! | `tasks` | throughput and round trips between tasks |
//! | `mesh` | single messages between many tasks |
//! | `singles`, `actors` | single messages through merges, groups and stages: in threads, and in tasks |
//!
//! To add a scenario, write its function and add it to the table. A test demands that the manual, a target or
//! `cargo perf barrier` uses it.

mod actors;
#[cfg(target_os = "linux")]
mod bystander;
mod disturbed;
mod flow;
mod gateways;
mod groups;
mod mesh;
mod orders;
mod polling;
mod singles;
mod streams;
mod table;
mod tasks;
mod trips;
mod under_load;
mod wakeups;

use std::time::Duration;

pub(crate) use self::table::ALL;
use crate::contenders::{ContenderId, Wait};
use crate::effort::Effort;
use crate::failure::{Failure, Result};
use crate::load::Load;

/// Senders, receivers and the channels between them.
pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    /// Whether it has several threads, so that the distance between the cores matters.
    pub(crate) has_threads: bool,
    /// It has exactly two threads, so these can spin without a yield.
    has_two_threads: bool,
    /// The messages of a run.
    messages: u64,
    /// The messages that are sent at once.
    batch: usize,
    calls: Calls,
    runs: Runs,
}

/// The calls in which the contenders of a scenario wait.
#[derive(Clone, Copy)]
enum Calls {
    /// The blocking calls, before which a peer may poll.
    Blocking,
    /// Only the calls that do not block. Mainspring, too, gets its fastest wait between them.
    Polled,
    /// The contender's own calls, with nothing before them: in tasks, on one thread, and where a receiver has to sleep.
    Own,
}

/// Mainspring and then each peer, with its run.
type Runs = &'static [(ContenderId, fn(&Load) -> Result<f64>)];

impl Scenario {
    /// # Panics
    ///
    /// If there is no such scenario. The command line refuses unknown names.
    pub(crate) fn named(name: &str) -> &'static Self {
        let found = ALL.iter().find(|scenario| scenario.name == name);
        found.unwrap_or_else(|| panic!("no scenario is called {name}"))
    }

    pub(crate) fn peers(&self) -> impl Iterator<Item = ContenderId> {
        self.runs[1..].iter().map(|(id, _)| *id)
    }

    pub(crate) fn load(&self, effort: Effort) -> Load {
        let mut load = Load::SINGLE;
        load.messages = (self.messages / effort.choose(1, 100)).max(1);
        load.batch = self.batch;
        load.spin_up = Duration::from_millis(effort.choose(20, 0));
        load
    }

    /// The waits that a contender can have in this scenario.
    pub(crate) fn waits(&self, id: ContenderId) -> Vec<Wait> {
        let mut waits = Vec::from(match self.calls {
            Calls::Blocking => id.waits(),
            Calls::Polled => Wait::POLLING,
            Calls::Own => &[Wait::Own],
        });
        let has_two_cores = std::thread::available_parallelism().is_ok_and(|cores| cores.get() > 1);
        if self.has_two_threads && has_two_cores && waits.contains(&Wait::Spin) {
            waits.push(Wait::Busy);
        }
        waits
    }

    /// Runs once. Returns the nanoseconds for a message, or those of a latency.
    pub(crate) fn run(&self, id: ContenderId, wait: Wait, mut load: Load) -> Result<f64> {
        let run = self.runs.iter().find(|(known, _)| *known == id);
        let (_, run) = run.ok_or_else(|| Failure::set_up("the contender does not support this"))?;
        load.variant = id.variant();
        if id == ContenderId::ClockedDispatch {
            // It is so slow that a whole run would take seconds.
            load.messages /= 100;
        }
        wait.set();
        run(&load)
    }
}

/// The nanoseconds for one of `count` operations.
fn per(took: Duration, count: u64) -> f64 {
    took.as_nanos() as f64 / count as f64
}
