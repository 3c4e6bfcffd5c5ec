//! The monitor's side: `Following` has the monitors of this node at one other node, over all connections.
//!
//! A monitor ends when it is dropped, which runs the program's wakers. So it is taken out of the table first.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::Arc;

use quinn::{Connection, SendStream};
use tokio::sync::{oneshot, watch};
use tokio::time::sleep;

use super::PAUSE;
use super::error::MonitorError;
use super::frames::{Answer, Opening, Request, read_report};
use crate::node::codec::{Codec, Postcard};
use crate::node::peers::Peer;
use crate::node::quic::Limits;
use crate::node::wire::{FrameError, MONITOR, Reader, read_frame, write_frame};
use crate::supervise::{Line, Reason, StandIn};
use crate::sync::unique_id;

type Attachment = Result<Line, MonitorError>;

/// Its task owns it. The end of that task ends the monitors that are left, as lost.
pub(super) struct Following {
    peer: Arc<Peer>,
    table: watch::Sender<Table>,
}

#[derive(Default)]
struct Table {
    /// By their numbers, which are never used twice.
    monitors: BTreeMap<u64, Stage>,
    /// The present stream owes `Attach` for those of these numbers that are in `monitors`, and `Forget` for the others.
    unsent: BTreeSet<u64>,
}

/// How far a monitor has come.
enum Stage {
    Asking { name: String, result: oneshot::Sender<Attachment> },
    Attached(StandIn),
}

impl Stage {
    fn is_unused(&self) -> bool {
        match self {
            Self::Asking { result, .. } => result.is_closed(),
            Self::Attached(stand_in) => !stand_in.is_watched(),
        }
    }

    fn refuse(self, error: MonitorError) {
        if let Self::Asking { result, .. } = self {
            result.send(Err(error)).ok();
        }
    }
}

impl Table {
    fn remove(&mut self, monitor: u64) -> Option<Stage> {
        let stage = self.monitors.remove(&monitor)?;
        // A monitor whose `Attach` is unsent needs no `Forget`.
        if !self.unsent.remove(&monitor) {
            self.unsent.insert(monitor);
        }
        Some(stage)
    }

    /// A new stream asks again for the monitors without an answer. Returns the others, which it resumes.
    fn begin_stream(&mut self) -> BTreeSet<u64> {
        let is_asking = |monitor: &u64| matches!(self.monitors[monitor], Stage::Asking { .. });
        let resumed;
        (self.unsent, resumed) = self.monitors.keys().copied().partition(is_asking);
        resumed
    }

    fn next_request(&mut self) -> Option<Request> {
        let monitor = self.unsent.pop_first()?;
        Some(match self.monitors.get(&monitor) {
            Some(Stage::Asking { name, .. }) => Request::Attach { monitor, name: name.clone() },
            _ => Request::Forget { monitor },
        })
    }
}

impl Following {
    pub(super) fn new(peer: Arc<Peer>) -> Self {
        Self { peer, table: watch::Sender::default() }
    }

    /// Adds a monitor. There is no result if the task ends first.
    pub(super) fn ask(&self, name: &str) -> oneshot::Receiver<Attachment> {
        let (result, attachment) = oneshot::channel();
        self.change(|table| {
            let monitor = unique_id();
            table.monitors.insert(monitor, Stage::Asking { name: name.to_owned(), result });
            table.unsent.insert(monitor);
        });
        attachment
    }

    pub(super) fn free_unused(&self) {
        drop(self.remove_if(Stage::is_unused));
    }

    /// Ends all monitors, as lost.
    pub(super) fn end(&self) {
        drop(self.remove_if(|_| true));
    }

    fn remove_if(&self, is_due: impl Fn(&Stage) -> bool) -> Vec<Stage> {
        self.change(|table| {
            let due = table.monitors.iter().filter(|(_, stage)| is_due(stage));
            let due: Vec<u64> = due.map(|(&monitor, _)| monitor).collect();
            due.into_iter().filter_map(|monitor| table.remove(monitor)).collect()
        })
    }

    fn change<R>(&self, work: impl FnOnce(&mut Table) -> R) -> R {
        let mut result = None;
        self.table.send_modify(|table| result = Some(work(table)));
        result.expect("the closure has run")
    }

    /// Uses one stream after the other, until the peer has gone, or knows that no monitor is left.
    pub(super) async fn run(self: Arc<Self>) {
        while let Ok(connection) = self.peer.connected().await {
            if let Err(FrameError::Malformed) = self.follow_stream(&connection).await {
                return self.peer.reject();
            }
            if connection.close_reason().is_none() && self.table.borrow().monitors.is_empty() {
                return;
            }
            sleep(PAUSE).await;
        }
    }

    async fn follow_stream(&self, connection: &Connection) -> Result<!, FrameError> {
        let (mut send, recv) = connection.open_bi().await.map_err(|_| FrameError::Broken)?;
        let mut recv = Reader::new(recv, connection, Limits::DEFAULT.read_ahead());
        let resumed = self.change(Table::begin_stream);
        let writing = async {
            // However this half ends, the other one ends, too, and tells why.
            self.write_requests(&mut send, resumed).await.ok();
            send.finish().ok();
            pending().await
        };
        tokio::select! {
            biased;
            end = self.read_answers(&mut recv) => end,
            never = writing => never,
        }
    }

    /// Returns when no monitor is left.
    async fn write_requests(
        &self,
        send: &mut SendStream,
        resumed: BTreeSet<u64>,
    ) -> Result<(), FrameError> {
        send.write_all(&[MONITOR]).await?;
        write_frame(send, &Opening { stream: unique_id(), resumed: resumed.len() }).await?;
        for monitor in resumed {
            write_frame(send, &monitor).await?;
        }

        let mut table = self.table.subscribe();
        loop {
            drop(table.wait_for(|it| it.monitors.is_empty() || !it.unsent.is_empty()).await);
            if table.borrow().monitors.is_empty() {
                return Ok(());
            }
            if let Some(request) = self.change(Table::next_request) {
                write_frame(send, &request).await?;
            }
        }
    }

    /// An answer for a monitor that has gone meanwhile has no effect.
    async fn read_answers(&self, recv: &mut Reader) -> Result<!, FrameError> {
        let remove = |monitor| self.change(|table| table.remove(monitor));
        let refuse = |monitor, error| remove(monitor).map_or((), |stage| stage.refuse(error));
        loop {
            let (monitor, answer) = read_frame(recv).await?;
            match answer {
                Answer::Attached => self.attach(monitor),
                Answer::Unknown => refuse(monitor, MonitorError::Unknown),
                Answer::TooMany => refuse(monitor, MonitorError::TooMany),
                Answer::Lost => drop(remove(monitor)),
                Answer::Ended { report_bytes } => {
                    let report = read_report(recv, report_bytes).await?;
                    if let Some(Stage::Attached(stand_in)) = remove(monitor) {
                        end_with(stand_in, &report);
                    }
                }
            }
        }
    }

    fn attach(&self, monitor: u64) {
        let stand_in = StandIn::new(self.peer.id.name());
        let line = stand_in.line();
        let before = self.change(|table| {
            let stage = table.monitors.get_mut(&monitor);
            let asking = stage.filter(|stage| matches!(stage, Stage::Asking { .. }))?;
            Some(std::mem::replace(asking, Stage::Attached(stand_in)))
        });
        if let Some(Stage::Asking { result, .. }) = before {
            result.send(Ok(line)).ok();
        }
    }
}

fn end_with(stand_in: StandIn, report: &[u8]) {
    // The codec limits the nesting.
    match Postcard.decode(report) {
        Ok(report) => stand_in.end_like(report),
        // A reason of a later version. All such reasons are faults.
        Err(error) => stand_in.end(Reason::error(format!("the reason cannot be read: {error}"))),
    }
}
