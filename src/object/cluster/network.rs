//! `Network`: runs a [`Site`] on the connections of a node.
//!
//! Each pair of nodes has one stream for its link, which the node with the smaller id opens. A large update and a
//! request for a snapshot have streams of their own. The second byte of a stream says which of the three it is.

use std::sync::Arc;
use std::task::{Wake, Waker};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use quinn::{Connection, RecvStream, SendStream};
use slab::Slab;
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until, timeout};

use super::site::{Site, Transmit};
use crate::node::{
    Core, Event, LAYER, Layer, Node, NodeId, Peer, Reader, Refusal, UNKNOWN_STREAM, Waiting,
};
use crate::object::link::transfer::LARGE_MAX;
use crate::object::link::wire::{HomeOffer, Violation};
use crate::object::shared::Shared;
use crate::object::state::DataBytes;
use crate::object::table::{ExchangeSnapshot, Table};

const LINK: u8 = 1;
const LARGE: u8 = 2;
const SNAPSHOT: u8 = 3;

/// The pause before a link is opened again, and before a snapshot is asked for again.
const PAUSE: Duration = Duration::from_millis(50);
/// A node without an exchange never sends its status.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(3);
const SNAPSHOT_MAX: usize = 256 << 20;

type Streams = (SendStream, Reader);

pub(in crate::object) struct Network {
    pub(in crate::object) shared: Arc<Shared>,
    /// Two settings that a later opening compares. `shared` has the others.
    pub(in crate::object) offer: HomeOffer,
    pub(in crate::object) linger: Duration,
    core: Arc<Core>,
    site: Mutex<Site>,
    neighbours: Mutex<Slab<Arc<Neighbour>>>,
    deadline: watch::Sender<Option<Instant>>,
    peers_heard: watch::Sender<usize>,
    has_left: watch::Sender<bool>,
}

/// Another node, until the membership gives it up.
struct Neighbour {
    key: u64,
    peer: Arc<Peer>,
    /// The site has something to transmit.
    news: Notify,
    /// The streams for the link that the other node has opened.
    links: mpsc::Sender<Streams>,
    /// What was wrong with a large update.
    violation: watch::Sender<Option<Violation>>,
    /// Bounds the memory of its other streams.
    requests: Semaphore,
}

impl Wake for Neighbour {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.news.notify_one();
    }
}

/// The id of a node's site. An older node has a higher one, and the name parts nodes of the same microsecond.
fn site_id(node: &NodeId) -> u64 {
    let name = node.short_name().bytes().fold(0, |sum, byte| (sum * 31 + u64::from(byte)) % 4093);
    !node.life() << 12 | name
}

impl Network {
    /// Returns the network of a node, and starts it if it is new.
    pub(in crate::object) fn of(
        node: &Node,
        offer: HomeOffer,
        linger: Duration,
        shared: impl FnOnce() -> Arc<Shared>,
    ) -> Arc<Self> {
        node.layer(|core| {
            let shared = shared();
            let site = Site::new(shared.clone(), site_id(node.id()), node.id().name(), offer);
            let network = Arc::new(Self {
                shared,
                offer,
                linger,
                core: core.clone(),
                deadline: watch::Sender::new(site.deadline()),
                site: Mutex::new(site),
                neighbours: Mutex::default(),
                peers_heard: watch::Sender::new(0),
                has_left: watch::Sender::new(false),
            });
            core.tasks.spawn(network.clone().keep_time());
            network
        })
    }

    fn with<R>(&self, work: impl FnOnce(&mut Site) -> R) -> R {
        let mut site = self.site.lock();
        let result = work(&mut site);
        self.deadline.send_if_modified(|it| std::mem::replace(it, site.deadline()) != *it);
        if site.deadline().is_some() {
            self.peers_heard.send_replace(site.peers_heard());
        }
        if site.has_left() && !self.has_left.send_replace(true) {
            self.shared.with(Table::close);
        }
        result
    }

    async fn keep_time(self: Arc<Self>) {
        // The discovery does not end while a node that may be the home has yet to answer.
        self.core.transport.first_dials_ended().await;
        let mut peers_heard = self.peers_heard.subscribe();
        let all_heard = async {
            while self.neighbours.lock().len() > *peers_heard.borrow_and_update() {
                peers_heard.changed().await.ok();
            }
        };
        timeout(STATUS_TIMEOUT, all_heard).await.ok();
        let mut deadline = self.deadline.subscribe();
        while let Ok(Some(at)) = deadline.wait_for(Option::is_some).await.map(|it| *it) {
            tokio::select! {
                () = sleep_until(at.into()) => self.with(|site| site.handle_time(at)),
                _ = deadline.changed() => {}
            }
        }
    }

    /// Returns what belongs to a peer, and starts its task if it is new.
    fn neighbour(self: &Arc<Self>, peer: &Arc<Peer>) -> Arc<Neighbour> {
        let mut neighbours = self.neighbours.lock();
        if let Some((_, known)) = neighbours.iter().find(|(_, it)| Arc::ptr_eq(&it.peer, peer)) {
            return known.clone();
        }
        let (key, (links, opened)) = (neighbours.vacant_key(), mpsc::channel(4));
        let new = Arc::new(Neighbour {
            key: key as u64,
            peer: peer.clone(),
            news: Notify::new(),
            links,
            violation: watch::Sender::new(None),
            requests: Semaphore::new(LARGE_MAX + 1),
        });
        neighbours.insert(new.clone());
        let (network, neighbour) = (self.clone(), new.clone());
        self.core.tasks.spawn(async move {
            tokio::select! {
                _ = neighbour.peer.over() => {}
                () = network.keep_link(&neighbour, opened) => {}
            }
            network.with(|site| site.remove(neighbour.key));
            // A peer that has left, or was refused, gets no second link.
            neighbour.peer.over().await;
            network.neighbours.lock().remove(key);
        });
        new
    }

    /// Runs the link to a peer over one connection after the other, until the peer leaves or is refused.
    async fn keep_link(&self, neighbour: &Arc<Neighbour>, mut opened: mpsc::Receiver<Streams>) {
        let Neighbour { key, peer, .. } = &**neighbour;
        let (waker, mut violation) =
            (Waker::from(neighbour.clone()), neighbour.violation.subscribe());
        while let Ok(connection) = peer.connected().await {
            let streams = if self.core.id < peer.id {
                open(&connection, LINK)
                    .await
                    .map(|(send, recv)| (send, self.core.reader(recv, &connection)))
            } else {
                opened.recv().await
            };
            if let Some((send, recv)) = streams {
                self.with(|site| site.connect(*key, site_id(&peer.id), peer.id.name(), &waker));
                let violation = tokio::select! {
                    biased; // a peer that is refused for its status has got this node's status, too
                    _ = self.write_link(neighbour, send) => None,
                    read = self.read_link(*key, recv) => read.err(),
                    Ok(found) = violation.wait_for(Option::is_some) => *found,
                };
                if let Some(violation) = violation {
                    // A newcomer is refused by a cluster that works, and not by another newcomer.
                    let has_asked = matches!(
                        violation,
                        Violation::OtherLimit { has_home: true, .. }
                            | Violation::OtherQuorum { has_home: true }
                    ) && self.core.id.life() > peer.id.life();
                    let reason = Refusal::Objects(violation.to_string());
                    return self.core.tell(&Event::Refused {
                        address: peer.address,
                        has_asked,
                        reason,
                    });
                }
                if !self.with(|site| site.is_connected(*key)) {
                    return;
                }
                self.with(|site| site.disconnect(*key));
            }
            sleep(PAUSE).await;
        }
    }

    async fn read_link(&self, key: u64, mut stream: Reader) -> Result<(), Violation> {
        let mut buffer = vec![0; 32 << 10];
        while let Ok(len) = stream.read(&mut buffer).await
            && self.with(|site| {
                site.handle_stream(key, &buffer[..len]).map(|()| site.is_connected(key))
            })?
        {}
        Ok(())
    }

    /// Returns when a large update has failed: its channel would rest for ever.
    async fn write_link(&self, neighbour: &Neighbour, mut send: SendStream) -> Option<!> {
        let mut sending = JoinSet::<Option<()>>::new();
        loop {
            let Some(Transmit { stream, large }) = self.site.lock().transmit(neighbour.key) else {
                tokio::select! {
                    () = neighbour.news.notified() => {}
                    Some(sent) = sending.join_next() => sent.ok()??,
                }
                continue;
            };
            if send.write_all(&stream).await.is_err() {
                // The reading half ends, too, after the last words of the peer.
                return std::future::pending().await;
            }
            if let Some(large) = large {
                if sending.len() > 2 * LARGE_MAX {
                    sending.join_next().await?.ok()??;
                }
                sending.spawn(send_large(neighbour.peer.connection()?, large));
            }
            // The connection sends, and the next batch gathers.
            tokio::task::yield_now().await;
        }
    }

    async fn answer(&self, neighbour: &Neighbour, (mut send, mut recv): Streams) -> Option<()> {
        let mut kind = [0];
        recv.read_exact(&mut kind).await.ok()?;
        if kind == [LINK] {
            return neighbour.links.try_send((send, recv)).ok();
        }
        if kind != [SNAPSHOT] && kind != [LARGE] {
            recv.stop(UNKNOWN_STREAM);
            return send.reset(UNKNOWN_STREAM).ok();
        }
        let _place = neighbour.requests.acquire().await;
        if kind == [SNAPSHOT] {
            let snapshot = self.shared.with(|table| table.snapshot());
            return send.write_chunk(postcard::to_vec(&snapshot).ok()?.into()).await.ok();
        }
        let violation =
            match recv.read_to_end(self.shared.limits.state_max + (64 << 10)).await.ok()? {
                Some(bytes) => self.with(|site| site.handle_large(neighbour.key, &bytes)).err()?,
                None => Violation::TooLarge,
            };
        neighbour.violation.send_replace(Some(violation));
        None
    }

    pub(in crate::object) fn snapshot(self: &Arc<Self>) -> Waiting<Option<ExchangeSnapshot>> {
        let network = self.clone();
        let asking = async move {
            loop {
                match network.ask_home().await {
                    Some(snapshot) if snapshot.is_home => return snapshot,
                    _ => sleep(PAUSE).await,
                }
            }
        };
        let asked =
            self.core.tasks.spawn_detached(async move { timeout(SNAPSHOT_TIMEOUT, asking).await });
        Waiting::new(async move { asked.await.ok()?.ok() })
    }

    async fn ask_home(&self) -> Option<ExchangeSnapshot> {
        let Some(home) = self.with(|site| site.home()) else {
            return Some(self.shared.with(|table| table.snapshot()));
        };
        let connection = self.neighbours.lock().get(home as usize)?.peer.connection()?;
        let (_send, mut recv) = open(&connection, SNAPSHOT).await?;
        postcard::from_bytes(&recv.read_to_end(SNAPSHOT_MAX).await.ok()?).ok()
    }
}

async fn open(connection: &Connection, kind: u8) -> Option<(SendStream, RecvStream)> {
    let (mut send, recv) = connection.open_bi().await.ok()?;
    send.write_all(&[LAYER, kind]).await.ok()?;
    Some((send, recv))
}

async fn send_large(connection: Connection, (frame, data): (Vec<u8>, DataBytes)) -> Option<()> {
    let (mut send, _) = open(&connection, LARGE).await?;
    send.write_all(&frame).await.ok()?;
    send.write_chunk(Bytes::from_owner(Lent(data))).await.ok()
}

/// Lets quinn send a state without a copy of it. No send window limits what quinn buffers for all streams.
struct Lent(DataBytes);

impl AsRef<[u8]> for Lent {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Layer for Network {
    fn meet(self: Arc<Self>, peer: &Arc<Peer>) {
        self.neighbour(peer);
    }

    fn serve(self: Arc<Self>, peer: &Arc<Peer>, streams: Streams) {
        let (network, neighbour) = (self.clone(), self.neighbour(peer));
        self.core.tasks.spawn(async move { _ = network.answer(&neighbour, streams).await });
    }

    fn leave(&self) {
        self.with(Site::leave);
        let mut has_left = self.has_left.subscribe();
        self.core.tasks.spawn_link(async move { _ = has_left.wait_for(|it| *it).await });
    }

    fn has_delivered(&self) -> bool {
        self.site.lock().has_delivered()
    }

    fn end(&self) {
        self.with(Site::leave);
        self.shared.with(Table::close);
        self.has_left.send_replace(true);
    }
}
