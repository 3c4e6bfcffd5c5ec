//! The membership of a node: hands it what arrives, and does what it asks for.
//!
//! Datagrams go over the connections to the other nodes. For a node without a connection, the newest one is kept until
//! there is one.
//!
//! The membership has only the short forms of names. So the event of a new member with a long name waits for the
//! handshake with it, or for the failure of the first dial.
//!
//! A run of a node keeps its id, but its membership [raises its life](crate::cluster) if the cluster knows a later run
//! of that name. Raised lives do not leave this module: all other parts of a node know a member by the id of its
//! handshake. Each message of the membership states its sender's life, and arrives over the connection of one run. That
//! shows which run has a raised life.

use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, mpsc, watch};

use super::event::{Event, Feed};
use super::identity::{Contact, Name, NodeId, may_be_shortened};
use super::peers::{Peers, remember};
use super::reason::{Down, Ended};
use super::time::now;
use crate::base::{Deadlines, log};
use crate::cluster::{self, Cause, Membership, Notification, Runtime, Timer};

/// How long members have to confirm that this node leaves.
const FAREWELL: Duration = Duration::from_millis(200);

pub(super) struct Gossip {
    state: Mutex<State>,
    /// There may be an earlier timer than before.
    timers_changed: Notify,
    peers: Arc<Peers>,
    events: Arc<Feed>,
    runtime: Handle,
    /// Nodes to which there should be a connection.
    wanted: mpsc::UnboundedSender<Wanted>,
    /// Members have confirmed that this node leaves.
    left: watch::Sender<bool>,
}

/// A node to which there should be a connection.
pub(super) struct Wanted {
    pub(super) contact: Contact,
    /// It is a new member that has started after this node.
    pub(super) is_newcomer: bool,
}

/// A member whose name may be a short form.
struct Shortened {
    /// With the full name, as soon as that is known.
    id: NodeId,
    /// [`Event::MemberUp`] was sent.
    is_told: bool,
}

/// A run whose life in the membership is not that of its id.
struct Raised {
    run: NodeId,
    life: u64,
}

struct State {
    members: Membership<Contact>,
    timers: Deadlines<Instant, Timer<Contact>>,
    shortened: HashMap<Name, Shortened>,
    /// The latest last. An entry outlasts its member, which may return.
    raised: VecDeque<Raised>,
    /// This node has said that it leaves.
    is_leaving: bool,
}

impl State {
    /// Returns the id of the run that has this life in the membership, as far as this node knows.
    fn run_with(&self, name: &Name, life: u64) -> NodeId {
        let raised = self.raised.iter().rfind(|it| it.life == life && it.run.name == *name);
        NodeId::new(name, raised.map_or(life, |it| it.run.life))
    }

    /// Returns the id of the run that the membership knows under this name, also if it is down.
    fn run_of(&self, contact: &Contact) -> Option<NodeId> {
        self.members.get(contact).map(|member| self.run_with(&contact.name, member.life()))
    }

    fn named(&self, id: NodeId) -> NodeId {
        match self.shortened.get(&id.name) {
            Some(member) => id.with_name(member.id.name()),
            None => id,
        }
    }
}

/// What the membership has asked for during a call.
#[derive(Default)]
struct Wishes {
    datagrams: Vec<(Contact, Bytes)>,
    streams: Vec<(Contact, Bytes)>,
    timers: Vec<(Instant, Timer<Contact>)>,
    news: Vec<News>,
}

enum News {
    Up(Contact),
    Ended { contact: Contact, life: u64, cause: Cause },
    Left,
    Replaced,
}

impl Runtime<Contact> for Wishes {
    fn notify(&mut self, notification: Notification<'_, Contact>) {
        match notification {
            Notification::MemberUp(member) | Notification::Rename(_, member) => {
                self.news.push(News::Up(member.clone()));
            }
            Notification::Defunct => self.news.push(News::Replaced),
            _ => {}
        }
    }

    fn send_to(&mut self, to: Contact, data: &[u8]) {
        self.datagrams.push((to, Bytes::copy_from_slice(data)));
    }

    fn send_stream(&mut self, to: Contact, data: &[u8]) {
        self.streams.push((to, Bytes::copy_from_slice(data)));
    }

    fn submit_after(&mut self, timer: Timer<Contact>, after: Duration) {
        self.timers.push((self.now() + after, timer));
    }

    fn now(&self) -> Instant {
        now()
    }

    fn notify_more(&mut self, event: cluster::Event<'_, Contact>) {
        match event {
            cluster::Event::LifeEnded { id, life, cause } => {
                self.news.push(News::Ended { contact: id.clone(), life, cause });
            }
            cluster::Event::Left { .. } => self.news.push(News::Left),
            _ => {}
        }
    }
}

impl Gossip {
    pub(super) fn new(
        members: Membership<Contact>,
        peers: Arc<Peers>,
        events: Arc<Feed>,
        runtime: Handle,
        wanted: mpsc::UnboundedSender<Wanted>,
    ) -> Self {
        Self {
            state: Mutex::new(State {
                members,
                timers: Deadlines::new(),
                shortened: HashMap::new(),
                raised: VecDeque::new(),
                is_leaving: false,
            }),
            timers_changed: Notify::new(),
            peers,
            events,
            runtime,
            wanted,
            left: watch::Sender::new(false),
        }
    }

    /// Returns the other members.
    pub(super) fn members(&self) -> Vec<NodeId> {
        let state = self.state.lock();
        let members = state.members.members();
        members.map(|it| state.named(state.run_with(&it.id().name, it.life()))).collect()
    }

    /// Adds the full name to the id of a member, if it is known.
    pub(super) fn named(&self, id: NodeId) -> NodeId {
        self.state.lock().named(id)
    }

    /// Tells the members that this node has this address, if that is new.
    pub(super) fn set_address(&self, address: impl FnOnce() -> SocketAddr) {
        self.call(|members, wishes| {
            // Read under the lock: of two changes at once, the later one stays.
            let (me, address) = (members.me().id().clone(), address());
            if me.address != address {
                log!(INFO, address = address; "this node has a new address");
                members.update_identity(Contact { address, ..me }, wishes);
            }
        });
    }

    /// A dial of a member has ended. Sends the event that has waited for its full name.
    pub(super) fn note_dialled(&self, name: &str) {
        let peer = self.peers.get(name);
        let mut state = self.state.lock();
        let Some(member) = state.shortened.get_mut(name) else { return };
        if let Some(peer) = peer {
            member.id = member.id.clone().with_name(peer.id.name());
        }
        if !std::mem::replace(&mut member.is_told, true) {
            let up = Event::MemberUp(member.id.clone());
            drop(state);
            self.events.send(&up);
        }
    }

    /// There is a connection to this node. If it is new to the cluster, or this one is, they become members of one.
    pub(super) fn meet(&self, other: &NodeId, contact: &Contact) {
        self.note_dialled(&other.name);
        if let Some(data) = self.peers.take_datagram(&other.name) {
            self.send(contact, data);
        }
        self.exchange_if_unknown(other, contact);
    }

    /// Begins an exchange with a peer, unless the membership knows this run of it.
    fn exchange_if_unknown(&self, peer: &NodeId, contact: &Contact) {
        if self.state.lock().run_of(contact).as_ref() == Some(peer) {
            return;
        }
        self.call(|members, wishes| {
            // The peer has raised its life, or has to. Only its answer shows that, so it is asked once more.
            if members.get(contact).is_some_and(|member| member.life() > peer.life) {
                members.forget_contact(contact);
            }
            members.announce(contact.clone(), wishes);
        });
    }

    /// This node has left. Only the task of a seed goes on dialling its address.
    pub(super) fn forget_contact(&self, contact: &Contact) {
        self.state.lock().members.forget_contact(contact);
    }

    /// Whether the run of a node that the membership knows is over. The membership may not have heard of that.
    pub(super) fn has_left(&self, contact: &Contact) -> bool {
        let run = self.state.lock().run_of(contact);
        run.is_some_and(|run| self.peers.is_past(&run))
    }

    /// The connection to this node has broken: probes it at once.
    pub(super) fn check(&self, contact: &Contact) {
        self.call(|members, _| members.check(contact));
    }

    /// Handles a datagram of a peer, or a message that came as a stream.
    pub(super) fn handle_data(&self, from: &NodeId, data: &[u8]) {
        self.note_life(from, data);
        self.call(|members, wishes| {
            // What is refused is as good as lost.
            if let Err(error) = members.handle_data(data, wishes) {
                log!(DEBUG, cause = error; "a message of the membership is refused");
            }
        });
    }

    /// Learns from a message of a peer whether it has raised its life.
    fn note_life(&self, from: &NodeId, data: &[u8]) {
        let mut state = self.state.lock();
        let Some((contact, life)) = state.members.sender_of(data) else { return };
        let assumed = state.run_with(&contact.name, life);
        if contact.name != from.name || assumed == *from {
            return;
        }
        remember(&mut state.raised, Raised { run: from.clone(), life });
        let is_member = state.members.members().any(|it| *it.id() == contact && it.life() == life);
        drop(state);

        // Another member has told of this life first, so the program knows the node under a wrong id.
        if is_member {
            let node = self.take_name(assumed);
            self.events.send(&Event::MemberDown { node, cause: Down::Replaced });
            self.tell_up(&contact);
        }
    }

    /// Leaves the cluster. Waits until members have confirmed it, but not for long: the end of the connections tells
    /// them, too.
    pub(super) async fn leave(&self) {
        self.state.lock().is_leaving = true;
        self.call(|members, wishes| members.leave(wishes));
        let mut left = self.left.subscribe();
        drop(tokio::time::timeout(FAREWELL, left.wait_for(|has_left| *has_left)).await);
    }

    /// Handles timers for as long as the node runs.
    pub(super) async fn run_timers(self: Arc<Self>) {
        self.call(|_, _| ());
        loop {
            let next = self.state.lock().timers.first();
            let Some(next) = next else {
                self.timers_changed.notified().await;
                continue;
            };
            tokio::select! {
                () = self.timers_changed.notified() => {}
                () = tokio::time::sleep_until(next.into()) => {
                    let due = self.state.lock().timers.take_due(next);
                    if let Some(timer) = due {
                        self.call(|members, wishes| members.handle_timer(timer, wishes));
                    }
                }
            }
        }
    }

    /// Lets the membership work, and then does what it has asked for.
    fn call(&self, work: impl FnOnce(&mut Membership<Contact>, &mut Wishes)) {
        let mut wishes = Wishes::default();
        let mut state = self.state.lock();
        work(&mut state.members, &mut wishes);
        let Wishes { datagrams, streams, timers, news } = wishes;
        if !timers.is_empty() {
            for (at, timer) in timers {
                state.timers.set(timer, at);
            }
            self.timers_changed.notify_one();
        }
        drop(state);
        news.into_iter().for_each(|news| self.tell(news));
        for (to, data) in datagrams {
            self.send(&to, data);
        }
        for (to, data) in streams {
            self.send_stream(&to, data);
        }
    }

    fn send(&self, to: &Contact, data: Bytes) {
        match self.peers.get(&to.name).and_then(|peer| peer.connection()) {
            // It may be lost, as any datagram.
            Some(connection) => drop(connection.send_datagram(data)),
            None if self.has_left(to) => {}
            None => {
                self.peers.keep_datagram(&to.name, data);
                self.want(to, false);
            }
        }
    }

    fn send_stream(&self, to: &Contact, data: Bytes) {
        let Some(connection) = self.peers.get(&to.name).and_then(|peer| peer.connection()) else {
            // The membership asks again, over the connection that there is by then.
            return self.want(to, false);
        };
        self.runtime.spawn(async move {
            let mut stream = connection.open_uni().await?;
            stream.set_priority(1)?;
            stream.write_chunk(data).await?;
            stream.finish()?;
            Ok::<(), Box<dyn std::error::Error + Send + Sync>>(())
        });
    }

    fn want(&self, node: &Contact, is_newcomer: bool) {
        // The dialling task takes these wishes, and ends with the node.
        drop(self.wanted.send(Wanted { contact: node.clone(), is_newcomer }));
    }

    fn tell_up(&self, contact: &Contact) {
        let mut state = self.state.lock();
        let life = state.members.get(contact).map_or(0, |member| member.life());
        let is_newcomer = life > state.members.me().life();
        let id = state.run_with(&contact.name, life);
        let is_shortened = may_be_shortened(&contact.name);
        if is_shortened {
            state
                .shortened
                .insert(contact.name.clone(), Shortened { id: id.clone(), is_told: false });
        }
        drop(state);

        self.want(contact, is_newcomer);
        let peer = self.peers.get(&contact.name);
        if !is_shortened {
            self.events.send(&Event::MemberUp(id));
        } else if peer.is_some() {
            self.note_dialled(&contact.name);
        }
        if let Some(peer) = peer.filter(|peer| peer.id.life < life) {
            self.exchange_if_unknown(&peer.id, contact);
        }
    }

    fn tell_down(&self, contact: &Contact, life: u64, cause: Cause) {
        if cause == Cause::Left {
            self.forget_contact(contact);
        }
        let (cause, ended) = match cause {
            Cause::Left => (Down::Left, Ended::Left),
            Cause::Replaced => (Down::Replaced, Ended::Down),
            _ => (Down::Failed, Ended::Down),
        };
        let state = self.state.lock();
        let run = state.run_with(&contact.name, life);
        let successor = state.run_of(contact).filter(|_| cause == Down::Replaced);
        drop(state);

        // A successor with a raised life has an earlier id than the run that it replaces, and must not end with it.
        let node = self.take_name(run);
        if self.peers.get(&node.name).is_none_or(|peer| Some(&peer.id) != successor.as_ref()) {
            self.peers.end(&node.name, node.life, ended);
        }
        self.events.send(&Event::MemberDown { node, cause });
    }

    /// Adds the full name to the id of a member that ends, and forgets it. Sends the event that has waited for it.
    fn take_name(&self, id: NodeId) -> NodeId {
        self.note_dialled(&id.name);
        let mut state = self.state.lock();
        let id = state.named(id);
        state.shortened.remove(&id.name);
        id
    }

    fn tell(&self, news: News) {
        match news {
            News::Up(contact) => self.tell_up(&contact),
            News::Ended { contact, life, cause } => self.tell_down(&contact, life, cause),
            News::Left => {
                self.left.send_replace(true);
            }
            // A node that has left is no member any more, either.
            News::Replaced if self.state.lock().is_leaving => {}
            News::Replaced => self.events.send(&Event::Replaced),
        }
    }
}
