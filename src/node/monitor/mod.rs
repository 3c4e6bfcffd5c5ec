//! Monitors across nodes: a device has a name on its node, and a stand-in on each node that monitors it.
//!
//! ```text
//!   Line ◀── StandIn ◀── Following ── Attach, Forget ──▶ Watchers ──▶ Names ──▶ Device
//!                                  ◀─ Attached, Ended ──
//! ```
//!
//! All monitors of one node at another share one stream. A name is looked up once. After a broken connection, a new
//! stream resumes each monitor by its number, so the monitor stays with its device.
//!
//! In reading order: `error`, `frames` (the wire), `serve` (the device's side), `follow` (the monitor's side).

mod error;
mod follow;
mod frames;
mod serve;

pub use error::{MonitorError, RegisterError};

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use quinn::{Connection, SendStream};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::base::RetryPauses;
use crate::node::Node;
use crate::node::identity::{NodeId, is_name};
use crate::node::peers::Peer;
use crate::node::registry::Stage;
use crate::node::tasks::Tasks;
use crate::node::wire::{FrameError, Reader};
use crate::supervise::Line;
use crate::sync::Waiting;
use follow::Following;
use serve::Watchers;

/// The pause after a stream has ended. A peer can still show the connection that has just closed.
const PAUSE: Duration = Duration::from_millis(50);
/// The pauses between two lookups of a name.
const LOOKUP_PAUSE_MIN: Duration = Duration::from_millis(2);
const LOOKUP_PAUSE_MAX: Duration = Duration::from_millis(200);

/// Both sides of the monitors of a node.
#[derive(Default)]
pub(super) struct Monitors {
    names: Names,
    watchers: Watchers,
    following: Mutex<BTreeMap<NodeId, Weak<Following>>>,
}

impl Monitors {
    /// Serves a stream of the kind `MONITOR`.
    pub(super) async fn serve(
        &self,
        peer: &Peer,
        connection: &Connection,
        streams: (SendStream, Reader),
    ) -> Result<(), FrameError> {
        self.watchers.serve(&self.names, peer, connection, streams).await
    }

    /// Waits until the other nodes have the reports of the devices that have ended. False if the time is up.
    pub(super) async fn report_within(&self, time: Duration) -> bool {
        timeout(time, self.watchers.reported()).await.is_ok()
    }

    /// Frees the names of devices that have ended, and the monitors that the program has dropped.
    pub(super) fn free_unused(&self) {
        self.names.free_unused();
        self.following.lock().retain(|_, following| following.strong_count() > 0);
        self.all_following().iter().for_each(|following| following.free_unused());
    }

    /// Ends the monitors at a node, because the way to it stays cut.
    pub(super) fn cut(&self, peer: &Peer) {
        let following = self.following.lock().get(&peer.id).and_then(Weak::upgrade);
        following.inspect(|following| following.end());
    }

    /// Ends the monitors at all nodes, without the help of a task.
    pub(super) fn end(&self) {
        self.all_following().iter().for_each(|following| following.end());
    }

    /// Adds a monitor at a peer. The first one starts the task for that peer.
    fn ask(
        &self,
        tasks: &Tasks,
        peer: Arc<Peer>,
        name: &str,
    ) -> oneshot::Receiver<Result<Line, MonitorError>> {
        let mut all = self.following.lock();
        let entry = all.entry(peer.id.clone()).or_default();
        let running = entry.upgrade();
        let following = running.clone().unwrap_or_else(|| Arc::new(Following::new(peer)));
        *entry = Arc::downgrade(&following);
        drop(all);

        let attachment = following.ask(name);
        if running.is_none() {
            tasks.spawn(following.run());
        }
        attachment
    }

    fn all_following(&self) -> Vec<Arc<Following>> {
        self.following.lock().values().filter_map(Weak::upgrade).collect()
    }
}

impl Node {
    /// Gives a device a name on this node, by which all nodes can [monitor](Self::monitor) it.
    ///
    /// The name is free again when the device ends. So a supervised child registers in each life. A device can have
    /// several names, and repeating a call does nothing.
    ///
    /// # Errors
    ///
    /// If the name is not valid or is taken, the device has ended, or the node has left.
    pub fn register(&self, name: &str, device: &Line) -> Result<(), RegisterError> {
        if !is_name(name) {
            return Err(RegisterError::Name);
        }
        if self.core.topics.stage() == Stage::Closed {
            return Err(RegisterError::Left);
        }
        self.core.monitors.names.add(name, device)
    }

    /// Monitors the device that is [registered](Self::register) as `name` on the node with the name `node`.
    ///
    /// The call waits up to `within` for the node and for the name. Its result is there when the monitor is attached.
    ///
    /// The line stands for the device. It ends once: with the device's reason, or as
    /// [`NodeLost`](crate::supervise::Reason::NodeLost). Requests to stop and kills do not reach the other node. For a
    /// device of this node, the result is the device's own line.
    ///
    /// The monitor lasts while a clone of the line, a link to it, or a receiver's monitor of it exists.
    /// [Supervision](crate::supervise#monitors-across-nodes) has an example.
    ///
    /// # Cancel safety
    ///
    /// Dropping the result ends the attempt, and leaves no monitor behind.
    ///
    /// # Errors
    ///
    /// If a name is not valid, the time is up, the other node refuses the monitor, or this node has left.
    pub fn monitor(
        &self,
        node: &str,
        name: &str,
        within: Duration,
    ) -> Waiting<Result<Line, MonitorError>> {
        if !is_name(node) || !is_name(name) {
            return Waiting::new(async { Err(MonitorError::Name) });
        }

        let (core, node, name) = (self.core.clone(), NodeId::new(node, 0).name, name.to_owned());
        let (mut done, result) = oneshot::channel();
        self.core.tasks.spawn(async move {
            let look_up = || async {
                if node == core.id.name {
                    return Some(core.monitors.names.find(&name).ok_or(MonitorError::Unknown));
                }
                core.monitors.ask(&core.tasks, core.peers.get(&node)?, &name).await.ok()
            };
            tokio::select! {
                biased;
                () = done.closed() => {}
                attachment = attach(look_up, within) => drop(done.send(attachment)),
            }
        });
        Waiting::new(async move { result.await.unwrap_or(Err(MonitorError::Left)) })
    }
}

/// Repeats a lookup while the node or the name is missing. A lookup returns none if it ends without an answer.
async fn attach<F>(look_up: impl Fn() -> F, within: Duration) -> Result<Line, MonitorError>
where
    F: Future<Output = Option<Result<Line, MonitorError>>>,
{
    let mut missing = MonitorError::Unreached;
    let lookups = async {
        let mut pauses = RetryPauses::new(LOOKUP_PAUSE_MIN, LOOKUP_PAUSE_MAX);
        loop {
            missing = match look_up().await {
                None => MonitorError::Unreached,
                Some(Err(MonitorError::Unknown)) => MonitorError::Unknown,
                Some(attachment) => return attachment,
            };
            sleep(pauses.take()).await;
        }
    };
    timeout(within, lookups).await.unwrap_or(Err(missing))
}

/// The devices of this node that have a name.
#[derive(Default)]
struct Names(Mutex<BTreeMap<String, Line>>);

impl Names {
    fn add(&self, name: &str, device: &Line) -> Result<(), RegisterError> {
        if device.is_over() {
            return Err(RegisterError::Ended);
        }
        let mut names = self.0.lock();
        // Not the report: it may still wait for a fence when the next life of a child begins.
        if names.get(name).is_some_and(|holder| holder != device && !holder.is_over()) {
            return Err(RegisterError::Taken);
        }
        names.insert(name.to_owned(), device.clone());
        Ok(())
    }

    /// Returns the device that has this name now.
    fn find(&self, name: &str) -> Option<Line> {
        self.0.lock().get(name).filter(|device| !device.is_over()).cloned()
    }

    fn free_unused(&self) {
        self.0.lock().retain(|_, device| !device.is_over());
    }
}
