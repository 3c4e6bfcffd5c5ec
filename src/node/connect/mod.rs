//! Opening and accepting connections, and the greeting on each of them.
//!
//! A node dials the addresses that it was given, for ever, and each member of the cluster to which it has no
//! connection. It dials again when a connection breaks. [`peers`](super::peers) has the rule for two nodes that dial
//! each other at once. `socket` finds the addresses of the node, and `serve` answers what comes over a connection.
//! `census` waits until all nodes are reached.

mod census;
mod serve;
pub(super) mod socket;

pub use census::Unreached;
pub(super) use census::wait_for_all;
pub(super) use serve::ask_for_stats;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quinn::{Connection, ConnectionError, Incoming};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{sleep, timeout};

use crate::base::RetryPauses;
use crate::node::access::refusal_by_tls;
use crate::node::core::{Core, FirstDial};
use crate::node::event::Event;
use crate::node::identity::{Contact, NodeId};
use crate::node::peers::{Established, Peer};
use crate::node::reason::{Ended, Refusal};
use crate::node::waiting::now;
use crate::node::wire::{
    Abilities, Close, FrameError, Hello, Ready, Welcome, read_extended, read_frame, write_frame,
};
use serve::{ping, serve};

/// How long a node has to answer, and to say who it is.
const GREETING: Duration = Duration::from_secs(3);
/// The pauses between two attempts.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// How many connections may be in their handshake or greeting: all nodes of the largest cluster may dial at once.
const GREETINGS_MAX: usize = 512;

/// Why there is no connection.
enum DialError {
    NoAnswer(String),
    Refused(Refusal),
    /// The address is this node's own.
    Itself,
    /// There is another connection to the node.
    Connected(NodeId),
}

impl From<ConnectionError> for DialError {
    fn from(error: ConnectionError) -> Self {
        refusal_by_tls(&error).map_or_else(|| Self::NoAnswer(error.to_string()), Self::Refused)
    }
}

impl From<FrameError> for DialError {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Broken | FrameError::Reset(_) => {
                Self::NoAnswer("the connection has broken".to_owned())
            }
            FrameError::Malformed => Self::Refused(Refusal::OtherProtocol),
        }
    }
}

/// A pause of about this length, so that nodes that have failed together do not try again together.
fn jitter(pause: Duration) -> Duration {
    pause.mul_f64(0.75 + fastrand::f64() / 2.0)
}

// ── dialling ───────────────────────────────────────────────────────────────────────────────────────────────

/// Connects to the node at an address, and again whenever that node has ended, as long as `is_there` says that there
/// may be one.
pub(super) async fn keep_joined(
    core: Arc<Core>,
    address: String,
    first_dial: FirstDial,
    is_there: impl Fn() -> bool + Send,
) {
    let mut pauses = RetryPauses::new(PAUSE_MIN, PAUSE_MAX);
    let mut silent_since = now();
    // The last failure that was an event. The same one is no event again.
    let mut told = None;
    let mut first_dial = Some(first_dial);
    loop {
        let mut dialled = core.transport.address();
        let result = dial_any(&core, &address, &mut dialled).await;
        drop(first_dial.take());
        match result {
            Ok(id) | Err(DialError::Connected(id)) => {
                if let Some(peer) = core.peers.get(&id.name) {
                    peer.over().await;
                }
                pauses.reset();
                silent_since = now();
                told = None;
            }
            Err(DialError::Itself) => return,
            Err(DialError::Refused(reason)) => {
                if told.replace(reason.to_string()) != Some(reason.to_string()) {
                    let address = dialled;
                    core.events.send(&Event::Refused { address, has_asked: true, reason });
                }
                pauses.skip_to_longest();
            }
            Err(DialError::NoAnswer(reason)) => {
                if told.is_none() && now() - silent_since >= GREETING {
                    told = Some(reason.clone());
                    core.events.send(&Event::Unreachable { address: address.clone(), reason });
                }
            }
        }
        if !is_there() {
            return;
        }
        sleep(jitter(pauses.take())).await;
    }
}

/// Dials the addresses of a host, one after the other. `dialled` is the last of them.
async fn dial_any(
    core: &Arc<Core>,
    address: &str,
    dialled: &mut SocketAddr,
) -> Result<NodeId, DialError> {
    let found = tokio::net::lookup_host(address).await;
    let found = found.map_err(|error| DialError::NoAnswer(error.to_string()))?;
    let mut result = Err(DialError::NoAnswer("the host has no address".to_owned()));
    for address in found {
        *dialled = address;
        result = dial(core, address).await;
        if !matches!(result, Err(DialError::NoAnswer(_))) {
            break;
        }
    }
    result
}

/// Connects to members of the cluster when the membership wants to talk to them.
pub(super) async fn dial_members(core: Arc<Core>, mut wanted: mpsc::UnboundedReceiver<Contact>) {
    while let Some(contact) = wanted.recv().await {
        let is_connected =
            || core.peers.get(&contact.name).is_some_and(|peer| peer.connection().is_some());
        if contact.name != core.id.name
            && !is_connected()
            && let Some(dialling) = core.peers.begin_dialling(&contact.name)
        {
            let dialler = core.clone();
            core.tasks.spawn(async move {
                // The membership asks again if this fails.
                drop(dial(&dialler, contact.address).await);
                drop(dialling);
            });
        }
    }
}

/// Connects again to a node that may still run.
async fn reconnect(core: Arc<Core>, peer: Arc<Peer>) {
    let mut pauses = RetryPauses::new(PAUSE_MIN, PAUSE_MAX);
    loop {
        tokio::select! {
            () = sleep(jitter(pauses.take())) => {}
            _ = peer.connected() => return, // or this run of the node is over
        }
        if let Some(_dialling) = core.peers.begin_dialling(&peer.id.name) {
            drop(dial(&core, peer.address).await);
        }

        // The membership declares only members dead. A node can end between its handshake and its first gossip.
        if peer.connection().is_none() && !core.gossip.members().contains(&peer.id) {
            return core.peers.end(&peer.id.name, peer.id.life, Ended::Down);
        }
    }
}

async fn dial(core: &Arc<Core>, address: SocketAddr) -> Result<NodeId, DialError> {
    let number = core.peers.next_dial();
    let connecting = core.transport.connect(address);
    let connecting = connecting.map_err(|error| DialError::NoAnswer(error.to_string()))?;
    let no_answer = |_| DialError::NoAnswer("no answer".to_owned());
    let connection = timeout(GREETING, connecting).await.map_err(no_answer)??;
    let greeted = timeout(GREETING, greet(core, &connection, number)).await;
    let greeted = greeted.map_err(no_answer).flatten();
    if greeted.is_err() {
        // If TLS has refused this node, only the end of the connection says so.
        if let Some(refusal) = connection.close_reason().as_ref().and_then(refusal_by_tls) {
            return Err(DialError::Refused(refusal));
        }
        connection.close(Close::Replaced.into(), b"not needed");
    }
    greeted
}

async fn greet(core: &Arc<Core>, connection: &Connection, dial: u64) -> Result<NodeId, DialError> {
    let (mut send, mut recv) = connection.open_bi().await?;
    let hello = core.transport.hello(core.id.clone(), dial);
    write_frame(&mut send, &(hello, Abilities::OWN)).await?;
    let (welcome, abilities) = read_extended(&mut recv).await?;
    let abilities = abilities.unwrap_or_default();
    let (id, address) = match welcome {
        Welcome::Accepted { id, .. } if id == core.id => return Err(DialError::Itself),
        Welcome::Accepted { id, address } => (id, address),
        Welcome::Refused(reason) => return Err(DialError::Refused(reason)),
    };
    let new = Established { connection: connection.clone(), is_own: true, dial, abilities };
    let Some((peer, ready)) = core.peers.add_dialled(&core.id, (id.clone(), address), new) else {
        return Err(DialError::Connected(id));
    };
    write_frame(&mut send, &ready).await?;
    send.finish().ok();
    begin(core, peer, connection.clone());
    Ok(id)
}

// ── accepting ──────────────────────────────────────────────────────────────────────────────────────────────

/// Accepts connections for as long as the node runs.
pub(super) async fn accept(core: Arc<Core>) {
    let greetings = Arc::new(Semaphore::new(GREETINGS_MAX));
    while let Some(incoming) = core.transport.accept().await {
        // Under load, a dialler first proves its address. So forged addresses cannot take all places.
        if greetings.available_permits() < GREETINGS_MAX / 2 && incoming.may_retry() {
            incoming.retry().ok();
            continue;
        }
        let Ok(greeting) = greetings.clone().try_acquire_owned() else {
            incoming.refuse(); // the dialler tries again
            continue;
        };
        let accepting = core.clone();
        core.tasks.spawn(async move {
            let address = incoming.remote_address();
            if let Err(reason) = welcome(&accepting, incoming).await {
                accepting.events.send(&Event::Refused { address, has_asked: false, reason });
            }
            drop(greeting);
        });
    }
}

/// Learns who has opened a connection. The error is a refusal that the other side has been told, too.
async fn welcome(core: &Arc<Core>, incoming: Incoming) -> Result<(), Refusal> {
    let Ok(connecting) = incoming.accept() else { return Ok(()) };
    let connection = match timeout(GREETING, connecting).await {
        Ok(Ok(connection)) => connection,
        Ok(Err(error)) => return refusal_by_tls(&error).map_or(Ok(()), Err),
        Err(_) => return Ok(()),
    };
    let greeted = timeout(GREETING, greet_back(core, &connection)).await;
    let (close, result) = match greeted {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(GreetingError::Refused(reason))) => (Close::Refused, Err(reason)),
        Ok(Err(GreetingError::Broken)) => {
            let reason = connection.close_reason().as_ref().and_then(refusal_by_tls);
            (Close::Replaced, reason.map_or(Ok(()), Err))
        }
        Ok(Err(GreetingError::Malformed)) | Err(_) => (Close::Malformed, Ok(())),
    };
    connection.close(close.into(), b"");
    result
}

enum GreetingError {
    Refused(Refusal),
    Broken,
    Malformed,
}

impl From<FrameError> for GreetingError {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Broken | FrameError::Reset(_) => Self::Broken,
            FrameError::Malformed => Self::Malformed,
        }
    }
}

async fn greet_back(core: &Arc<Core>, connection: &Connection) -> Result<(), GreetingError> {
    let (mut send, mut recv) = connection.accept_bi().await.map_err(|_| GreetingError::Broken)?;
    let (hello, abilities): (Hello, _) = read_extended(&mut recv).await?;
    let abilities = abilities.unwrap_or_default();
    if !hello.is_valid() {
        return Err(GreetingError::Malformed);
    }
    if let Some(reason) = find_refusal(core, &hello).await {
        write_frame(&mut send, &Welcome::Refused(reason.clone())).await?;
        send.finish().ok();
        connection.closed().await; // the other side has read it
        return Err(GreetingError::Refused(reason));
    }
    let welcome = Welcome::Accepted { id: core.id.clone(), address: core.transport.address() };
    write_frame(&mut send, &(welcome, Abilities::OWN)).await?;
    let ready: Ready = read_frame(&mut recv).await?;
    let new =
        Established { connection: connection.clone(), is_own: false, dial: hello.dial, abilities };
    match core.peers.add_accepted(&core.id, (hello.id, hello.address), new, &ready) {
        Some(peer) => begin(core, peer, connection.clone()),
        None => connection.close(Close::Replaced.into(), b"there is another connection"),
    }
    Ok(())
}

async fn find_refusal(core: &Core, hello: &Hello) -> Option<Refusal> {
    if let Err(refusal) = core.transport.check_cluster(hello) {
        return Some(refusal);
    }
    let owner = if hello.id.name == core.id.name {
        (hello.id != core.id).then_some(core.transport.address())
    } else {
        // A process that was killed and started again gets in at once: its old life does not answer.
        let old = core.peers.get(&hello.id.name).filter(|peer| peer.id.life != hello.id.life);
        match old.as_ref().and_then(|old| old.connection()) {
            Some(connection) if ping(&connection).await => old.map(|old| old.address),
            _ => None,
        }
    };
    owner.map(|address| Refusal::NameTaken { name: hello.id.name.to_string(), address })
}

/// Uses a new connection until it ends.
fn begin(core: &Arc<Core>, peer: Arc<Peer>, connection: Connection) {
    // New keys may have come during the handshake.
    core.keys.review(&connection);
    let (node, address) = (peer.id.clone(), connection.remote_address());
    core.events.send(&Event::Connected { node, address });
    let contact = Contact { name: peer.id.name.clone(), address: peer.address };
    core.gossip.meet(&peer.id, &contact);
    for topic in core.topics.all() {
        topic.meet(&peer);
    }
    if let Some(layer) = core.topics.layer() {
        layer.meet(&peer);
    }
    let server = core.clone();
    core.tasks.spawn(async move {
        let reason = serve(&server, &peer, &connection).await;
        if !peer.remove_connection(&connection) {
            return; // another one has replaced it
        }
        let node = peer.id.clone();
        if matches!(&reason, ConnectionError::ApplicationClosed(close)
            if close.error_code == Close::Left.into())
        {
            return server.peers.end(&node.name, node.life, Ended::Left);
        }
        server.events.send(&Event::Disconnected { node, reason: reason.to_string() });
        server.gossip.check(&contact);
        reconnect(server, peer).await;
    });
}
