//! The scenarios. Each is a function that is generic over the contender and the message.
//!
//! | file | has |
//! |---|---|
//! | `table` | all scenarios, with their forms and their contenders |
//! | `flow` | the threads of a stream, which most scenarios share |
//! | `streams`, `groups` | throughput to one receiver each, and to a group |
//! | `orders` | throughput with sequence numbers: total orders, marks and states |
//! | `gateways` | senders that wait for the sequence number of each message |
//! | `trips`, `wakeups`, `under_load` | latencies |
//! | `disturbed`, `background` | a stream beside a disturbance, and the threads that disturb |
//! | `suspended` | a latency beside a thread that is suspended; Linux only |
//! | `bystander` | what a channel costs a thread that does not use it; Linux only |
//! | `polling` | loops over the calls that do not block |
//! | `tasks` | throughput and round trips between tasks |
//! | `mesh` | single messages between many tasks |
//! | `singles`, `actors` | single messages through merges, groups and stages: in threads, and in tasks |
//!
//! To add a scenario, write its function and add it to the table.

mod actors;
mod background;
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
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "a signal whose handler sleeps")]
mod suspended;
mod table;
mod tasks;
mod trips;
mod under_load;
mod wakeups;

use std::time::Duration;

pub(crate) use self::table::ALL;
pub(crate) use self::trips::warm_up;
use crate::contenders::ContenderId;
use crate::failure::{Failure, Result};
use crate::load::Load;
use crate::message::Payload;

/// Messages sent at once in the batched form.
pub(crate) const BATCH: usize = 32;
/// Messages received at once in the batched form, at most.
const BATCH_RECEIVED: usize = 64;

/// The setting without a disturbance. It is the first of several settings, or the only one.
pub(crate) const ALONE: &str = "alone";
/// The settings of `latency-under-load`: [`gauge::RATES`], in million messages a second.
pub(crate) const AT_RATE: [&str; 4] = ["at 0.1 M/s", "at 1 M/s", "at 5 M/s", "at 20 M/s"];
/// The second setting of `beside-clock`.
pub(crate) const BESIDE_WAITER: &str = "beside a waiter";
/// The measure of a throughput: the time for one message.
pub(crate) const MESSAGE: &str = "message";

/// Senders, receivers and the channels between them.
pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    /// The messages of a run, unless `--messages` says otherwise.
    pub(crate) messages: u64,
    pub(crate) batches: &'static [usize],
    /// The disturbances, after [`ALONE`]; or different loads, without it.
    pub(crate) settings: &'static [&'static str],
    /// Whether the ends are tasks. No contender is so slow there that it needs shorter runs.
    has_tasks: bool,
    runs: Runs,
}

/// Each contender of a scenario, with a function for each [`Payload`] or for the first one only.
type Runs = &'static [(ContenderId, &'static [fn(&Load) -> Figures])];

impl Scenario {
    /// # Panics
    ///
    /// If there is no such scenario. The command line refuses unknown names.
    pub(crate) fn named(name: &str) -> &'static Self {
        let found = ALL.iter().find(|scenario| scenario.name == name);
        found.unwrap_or_else(|| panic!("no scenario is called {name}"))
    }

    pub(crate) fn contenders(&self) -> impl Iterator<Item = ContenderId> {
        self.runs.iter().map(|(id, _)| *id)
    }

    pub(crate) fn payloads(&self) -> &'static [Payload] {
        &Payload::ALL[..self.runs[0].1.len()]
    }

    /// Runs once, from the moment when all threads are ready until the receivers have everything.
    pub(crate) fn run(&self, id: ContenderId, payload: Payload, load: &Load) -> Figures {
        let runs = self.runs.iter().find(|(known, _)| *known == id);
        let run = runs.and_then(|(_, runs)| runs.get(payload as usize));
        let run = run.ok_or_else(|| Failure::set_up("the contender does not support this"))?;
        let messages = if self.has_tasks { load.messages } else { id.shorten(load.messages) };
        run(&Load { messages, thread: id.thread(), spins: id.spins(), ..*load })
    }
}

/// A result of one run: the name of a measure, such as `trip p50`, and its nanoseconds.
pub(crate) type Figure = (&'static str, f64);
pub(crate) type Figures = Result<Vec<Figure>>;

/// The time for one of `count` operations.
fn per(measure: &'static str, took: Duration, count: u64) -> Figure {
    (measure, took.as_nanos() as f64 / count as f64)
}
