//! The device's side: keeps the devices that other nodes monitor, and sends their reports.
//!
//! A device is kept, and with it its report, until the other node says `Forget`. That outlasts connections. Of the
//! streams of one node, only that with the highest number may change what is kept.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quinn::{Connection, SendStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use super::error::MONITORS_MAX;
use super::frames::{Answer, Opening, Request, write_report};
use super::{Names, PAUSE};
use crate::node::identity::NodeId;
use crate::node::peers::Peer;
use crate::node::wire::{FrameError, Reader, read_frame, write_frame};
use crate::supervise::{Device, DeviceID, Line, LinkMode, Message, Report};

/// How long a node has to resume its monitors, once it has a connection again.
const RESUME_TIMEOUT: Duration = Duration::from_secs(20);

/// The other nodes that monitor devices of this one.
#[derive(Default)]
pub(super) struct Watchers(watch::Sender<BTreeMap<NodeId, Watcher>>);

#[derive(Default)]
struct Watcher {
    /// The number of its latest stream.
    stream: u64,
    /// By the numbers of their monitors.
    devices: BTreeMap<u64, Line>,
}

impl Watchers {
    /// Serves a stream. If its connection breaks, keeps the devices until another stream takes over.
    pub(super) async fn serve(
        &self,
        names: &Names,
        peer: &Peer,
        connection: &Connection,
        (send, mut recv): (SendStream, Reader),
    ) -> Result<(), FrameError> {
        let (stream, resumed) = read_opening(&mut recv).await?;
        let claim = Claim::new(self, &peer.id, stream, &resumed);
        let serving =
            Serving { claim: &claim, names, send, links: Device::new(), untold: BTreeSet::new() };
        let result = serving.run(resumed, recv).await;

        // On a living connection, the end of the stream is the end of all its monitors.
        if connection.close_reason().is_some() {
            tokio::select! {
                biased;
                () = claim.lost() => {}
                () = time_to_resume(peer) => {}
            }
        }
        result
    }

    /// Waits until the other nodes have the report of each device that has ended.
    pub(super) async fn reported(&self) {
        let has_all = |watcher: &Watcher| !watcher.devices.values().any(Line::is_over);
        drop(self.0.subscribe().wait_for(|watchers| watchers.values().all(has_all)).await);
    }
}

/// Returns the number of the stream, and those of the resumed monitors.
async fn read_opening(recv: &mut Reader) -> Result<(u64, BTreeSet<u64>), FrameError> {
    let Opening { stream, resumed } = read_frame(recv).await?;
    if resumed > MONITORS_MAX {
        return Err(FrameError::Malformed);
    }
    let mut monitors = BTreeSet::new();
    for _ in 0..resumed {
        monitors.insert(read_frame(recv).await?);
    }
    Ok((stream, monitors))
}

/// Waits until the peer has gone, or has had one connection for long enough.
async fn time_to_resume(peer: &Peer) {
    while let Ok(connection) = peer.connected().await
        && timeout(RESUME_TIMEOUT, connection.closed()).await.is_ok()
    {
        sleep(PAUSE).await;
    }
}

/// The right of one stream to a node's devices. Its drop releases them, unless a later stream has taken over.
struct Claim<'a> {
    watchers: &'a watch::Sender<BTreeMap<NodeId, Watcher>>,
    node: &'a NodeId,
    stream: u64,
}

impl<'a> Claim<'a> {
    /// Takes over from earlier streams, and releases the devices whose monitors are not resumed.
    fn new(watchers: &'a Watchers, node: &'a NodeId, stream: u64, resumed: &BTreeSet<u64>) -> Self {
        watchers.0.send_modify(|watchers| {
            let watcher = watchers.entry(node.clone()).or_default();
            if watcher.stream <= stream {
                watcher.stream = stream;
                watcher.devices.retain(|monitor, _| resumed.contains(monitor));
            }
        });
        Self { watchers: &watchers.0, node, stream }
    }

    fn holds(&self, watchers: &BTreeMap<NodeId, Watcher>) -> bool {
        watchers.get(self.node).is_some_and(|watcher| watcher.stream == self.stream)
    }

    /// Calls `work` with the devices. Fails if a later stream has taken over.
    fn with<R>(&self, work: impl FnOnce(&mut BTreeMap<u64, Line>) -> R) -> Result<R, FrameError> {
        let mut result = None;
        self.watchers.send_modify(|watchers| {
            let own = watchers.get_mut(self.node).filter(|watcher| watcher.stream == self.stream);
            result = own.map(|watcher| work(&mut watcher.devices));
        });
        result.ok_or(FrameError::Broken)
    }

    /// Waits until a later stream has taken over.
    async fn lost(&self) {
        drop(self.watchers.subscribe().wait_for(|watchers| !self.holds(watchers)).await);
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.watchers.send_modify(|watchers| {
            if self.holds(watchers) {
                watchers.remove(self.node);
            }
        });
    }
}

/// One stream.
struct Serving<'a> {
    claim: &'a Claim<'a>,
    names: &'a Names,
    send: SendStream,
    /// Monitors each device of `untold`.
    links: Device,
    /// The devices whose reports this stream has not carried, each with the number of a monitor.
    untold: BTreeSet<(DeviceID, u64)>,
}

impl Serving<'_> {
    async fn run(mut self, resumed: BTreeSet<u64>, mut recv: Reader) -> Result<(), FrameError> {
        for monitor in resumed {
            match self.claim.with(|devices| devices.get(&monitor).cloned())? {
                Some(device) => self.link(monitor, &device),
                None => {
                    let answer = (monitor, Answer::Lost);
                    recv.read_ahead_during(write_frame(&mut self.send, &answer)).await?;
                }
            }
        }

        // The read of a frame is not cancel safe, so it has a loop of its own.
        let (read, requests) = mpsc::channel(16);
        let reading = async {
            loop {
                let request = read_frame(&mut recv).await?;
                if recv.read_ahead_during(read.send(request)).await.is_err() {
                    return Ok(());
                }
            }
        };
        tokio::select! {
            biased;
            result = reading => result,
            result = self.answer(requests) => result,
        }
    }

    async fn answer(&mut self, mut requests: mpsc::Receiver<Request>) -> Result<(), FrameError> {
        loop {
            tokio::select! {
                biased;
                message = self.links.recv_async() => {
                    if let Message::Disconnected(report) = message {
                        self.tell(&report).await?;
                    }
                }
                Some(request) = requests.recv() => match request {
                    Request::Attach { monitor, name } => self.attach(monitor, &name).await?,
                    Request::Forget { monitor } => self.forget(monitor)?,
                },
            }
        }
    }

    async fn attach(&mut self, monitor: u64, name: &str) -> Result<(), FrameError> {
        let (is_repeated, count) = self.claim.with(|it| (it.contains_key(&monitor), it.len()))?;
        let answer = match self.names.find(name) {
            _ if is_repeated => return Err(FrameError::Malformed),
            None => Answer::Unknown,
            Some(_) if count == MONITORS_MAX => Answer::TooMany,
            Some(device) => {
                self.link(monitor, &device);
                self.claim.with(|devices| devices.insert(monitor, device))?;
                Answer::Attached
            }
        };
        write_frame(&mut self.send, &(monitor, answer)).await
    }

    fn link(&mut self, monitor: u64, device: &Line) {
        self.untold.insert((device.device_id(), monitor));
        self.links.link(device, LinkMode::Monitor);
    }

    fn forget(&mut self, monitor: u64) -> Result<(), FrameError> {
        if let Some(device) = self.claim.with(|devices| devices.remove(&monitor))? {
            self.untold.remove(&(device.device_id(), monitor));
            if self.next_untold(device.device_id()).is_none() {
                self.links.unlink(&device, LinkMode::Monitor);
            }
        }
        Ok(())
    }

    async fn tell(&mut self, report: &Report) -> Result<(), FrameError> {
        while let Some(monitor) = self.next_untold(report.device) {
            self.untold.remove(&(report.device, monitor));
            write_report(&mut self.send, monitor, report).await?;
        }
        Ok(())
    }

    /// Returns a monitor that still waits for the report of this device.
    fn next_untold(&self, device: DeviceID) -> Option<u64> {
        self.untold.range((device, 0)..=(device, u64::MAX)).next().map(|&(_, monitor)| monitor)
    }
}
