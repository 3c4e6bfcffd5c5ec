//! Seeds: the addresses to join, which a node dials for as long as it runs.
//!
//! One task looks a seed's name up, again and again. Each address that it finds gets a task of its own, so the
//! addresses are dialled side by side. Those that have not answered take turns, or they would fill the node's socket.
//!
//! A seed that was killed and started again knows no other node, and ignores the packets of its earlier connections.
//! So a node dials the address again as soon as the connection falls silent, and keeps that connection meanwhile.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::{sleep, sleep_until, timeout};

use super::dial::{ANSWER, DialError, PAUSE_MAX, PAUSE_MIN, dial, in_turn, jitter};
use super::lookup::{Host, LOOKUP_PAUSE_MAX, LOOKUP_PAUSE_MIN};
use crate::base::{RetryPauses, log};
use crate::node::core::Core;
use crate::node::peers::Peer;
use crate::node::quic::{Counts, FirstDial, Silence};
use crate::node::time::now;
use crate::node::{Ended, Event};

/// The longest time from one dial of a silent seed to the next. A dial that takes longer is followed at once.
const SILENT_PAUSE_MAX: Duration = Duration::from_secs(1);
/// How long the first dial of a seed keeps its turn. So addresses without a node delay the others only a little.
const SEED_TURN: Duration = Duration::from_millis(200);
/// How often the connection to a seed is checked for silence, besides its round trip.
const SILENCE_CHECK: Duration = Duration::from_millis(250);

type IsRunning = Box<dyn Fn() -> bool + Send + Sync>;

struct Seed {
    core: Arc<Core>,
    /// The address, as it was given.
    text: String,
    /// For a node of the state folder: whether it still runs. Such a node does not return to its address.
    neighbour: Option<IsRunning>,
    state: Mutex<State>,
}

struct State {
    /// What the last successful lookup has found.
    addresses: HashSet<SocketAddr>,
    /// The addresses that have a task.
    dialled: HashSet<SocketAddr>,
    /// At how many of them a node answers.
    answering: usize,
    silent_since: Instant,
    /// The last failure that was an event. The same one is no event again.
    told: Option<String>,
}

/// Joins the nodes at all addresses of a host.
pub(in crate::node) fn join(core: &Arc<Core>, host: Host) {
    let seed = Seed::new(core, host.text.clone(), None);
    let first_dial = core.transport.add_first_dial();
    core.tasks.spawn(seed.follow(host, first_dial));
}

/// Joins a node of the state folder.
pub(crate) fn join_neighbour(core: &Arc<Core>, address: SocketAddr, is_running: IsRunning) {
    Seed::new(core, address.to_string(), Some(is_running)).set_addresses(vec![address], true);
}

/// Advertises the addresses of a name, and follows their changes.
pub(in crate::node) async fn advertise(core: Arc<Core>, host: Host) {
    let mut pauses = RetryPauses::new(LOOKUP_PAUSE_MIN, LOOKUP_PAUSE_MAX);
    let mut is_told = false;
    loop {
        match look_up(&host, || core.address.set_ready(true)).await {
            Ok(found) => {
                core.advertise(found);
                is_told = false;
                pauses.skip_to_longest();
            }
            Err(error) if !std::mem::replace(&mut is_told, true) => {
                let reason = format!("this node cannot advertise that name: {error}");
                core.tell(&Event::Unreachable { address: host.text.clone(), reason });
            }
            Err(_) => {}
        }
        core.address.set_ready(true);
        sleep(jitter(pauses.take())).await;
    }
}

/// Looks a host up. Calls `on_delay` if that takes as long as a node may take to answer.
async fn look_up(host: &Host, on_delay: impl FnOnce()) -> std::io::Result<Vec<SocketAddr>> {
    let mut lookup = host.look_up();
    let found = match timeout(ANSWER, &mut lookup).await {
        Ok(found) => found,
        Err(_) => {
            on_delay();
            lookup.await
        }
    };
    found.inspect_err(|error| log!(DEBUG, host = host.text, cause = error; "the lookup has failed"))
}

impl Seed {
    fn new(core: &Arc<Core>, text: String, neighbour: Option<IsRunning>) -> Arc<Self> {
        let state = State {
            addresses: HashSet::new(),
            dialled: HashSet::new(),
            answering: 0,
            silent_since: now(),
            told: None,
        };
        Arc::new(Self { core: core.clone(), text, neighbour, state: Mutex::new(state) })
    }

    /// Keeps the addresses up to date. A lookup that fails leaves them as they are.
    async fn follow(self: Arc<Self>, host: Host, first_dial: FirstDial) {
        let mut first_dial = Some(first_dial);
        let mut pauses = RetryPauses::new(LOOKUP_PAUSE_MIN, LOOKUP_PAUSE_MAX);
        loop {
            let on_delay = || {
                first_dial = None;
                self.note_silence("the lookup of the name does not end".to_owned());
            };
            match look_up(&host, on_delay).await {
                Ok(found) => self.set_addresses(found, first_dial.is_some()),
                Err(error) => self.note_silence(error.to_string()),
            }
            first_dial = None;
            if !host.is_name() {
                return;
            }

            // One lookup comes when the silence becomes an event.
            let due = self.state.lock().silent_since + ANSWER;
            let next = now() + jitter(pauses.take());
            sleep_until(if due > now() { due.min(next) } else { next }.into()).await;
        }
    }

    fn set_addresses(self: &Arc<Self>, mut found: Vec<SocketAddr>, is_first: bool) {
        found.retain(|address| !self.core.is_at(*address));
        let mut state = self.state.lock();
        state.addresses = found.iter().copied().collect();
        found.retain(|address| state.dialled.insert(*address));
        drop(state);

        for address in found {
            let first_dial = is_first.then(|| self.core.transport.add_first_dial());
            self.core.tasks.spawn(self.clone().keep_joined(address, first_dial));
        }
    }

    /// Whether a node may be at this address. If not, the task of the address has to end.
    fn keeps(&self, address: SocketAddr) -> bool {
        let mut state = self.state.lock();
        let is_kept = state.addresses.contains(&address)
            && self.neighbour.as_ref().is_none_or(|is_running| is_running());
        if !is_kept {
            state.dialled.remove(&address);
        }
        is_kept
    }

    /// Connects to the node at an address, and again whenever that node has ended or is silent.
    async fn keep_joined(self: Arc<Self>, address: SocketAddr, mut first_dial: Option<FirstDial>) {
        let mut pauses = RetryPauses::new(PAUSE_MIN, SILENT_PAUSE_MAX);
        let mut silent: Option<Silent> = None;
        let mut is_first = true;
        let mut is_absent = false;
        loop {
            let turn = if is_absent { Some(self.core.peers.wait_to_redial().await) } else { None };
            if !self.keeps(address) {
                return;
            }
            let began = now();
            let reached = self.reach(address, silent.as_ref(), is_first).await;
            drop((turn, first_dial.take()));
            is_first = false;
            // A member that is silent may return at any moment, and its subscriptions wait for that.
            is_absent = matches!(reached, Err(DialError::NoAnswer(_)))
                && silent.as_ref().is_none_or(|it| it.peer.is_over());

            let next = match reached {
                Ok(Some(peer)) => {
                    silent = self.stay(peer).await;
                    pauses.reset();
                    now() + jitter(pauses.take())
                }
                Ok(None) => began + jitter(pauses.take()),
                Err(DialError::NoAnswer(cause)) => {
                    let is_given = self.text == address.to_string();
                    self.note_silence(if is_given { cause } else { format!("{address}: {cause}") });
                    began + jitter(pauses.take())
                }
                Err(DialError::Refused(reason)) => {
                    let told = Some(reason.to_string());
                    if std::mem::replace(&mut self.state.lock().told, told.clone()) != told {
                        self.core.tell(&Event::Refused { address, has_asked: true, reason });
                    }
                    now() + jitter(PAUSE_MAX)
                }
                // A load balancer may lead to another node the next time.
                Err(DialError::Itself) => now() + jitter(PAUSE_MAX),
            };
            sleep_until(next.into()).await;
        }
    }

    /// Returns the node at an address, and dials it if need be. None if the node that answers cannot be used now.
    async fn reach(
        &self,
        address: SocketAddr,
        silent: Option<&Silent>,
        is_first: bool,
    ) -> Result<Option<Arc<Peer>>, DialError> {
        let core = &self.core;
        let _dialling = core.peers.wait_to_dial(address).await;
        let is_silent = |peer: &Peer| silent.is_some_and(|it| it.peer.id == peer.id && it.lasts());
        let reaching = async {
            let known = silent.map(|it| it.peer.clone()).filter(|it| it.connection().is_some());
            let mut known = core.peers.connected_at(address).into_iter().chain(known);
            if let Some(peer) = known.find(|peer| !is_silent(peer)) {
                return Ok::<_, DialError>(Some(peer));
            }
            let id = dial(core, address, silent.map(|it| &*it.peer)).await?;
            Ok(core.peers.get(&id.name).filter(|peer| !is_silent(peer)))
        };
        let reached = match self.neighbour {
            Some(_) => in_turn(core, ANSWER, reaching).await?,
            None if is_first => in_turn(core, SEED_TURN, reaching).await?,
            None => reaching.await?,
        };

        // Two nodes cannot have one address, so the silent one has ended. Its subscriptions need not wait for it.
        if let (Some(peer), Some(Silent { peer: old, .. })) = (&reached, silent)
            && is_silent(old)
            && peer.id.life > old.id.life
            && peer.latest_address() == old.latest_address()
        {
            core.peers.end(&old.id.name, old.id.life, Ended::Down);
        }
        Ok(reached)
    }

    /// Waits until a node has ended, or is silent.
    async fn stay(&self, peer: Arc<Peer>) -> Option<Silent> {
        self.state.lock().answering += 1;
        let silent = tokio::select! {
            biased;
            _ = peer.over() => None,
            silent = Silent::wait_for(&peer), if self.neighbour.is_none() => Some(silent),
        };

        let mut state = self.state.lock();
        state.answering -= 1;
        state.silent_since = now();
        state.told = None;
        silent
    }

    /// An attempt has failed. That is an event if no address of the seed has answered for some time.
    fn note_silence(&self, reason: String) {
        let mut state = self.state.lock();
        if state.answering == 0 && state.told.is_none() && now() - state.silent_since >= ANSWER {
            state.told = Some(reason.clone());
            drop(state);
            self.core.tell(&Event::Unreachable { address: self.text.clone(), reason });
        }
    }
}

/// A node that has no connection, or does not acknowledge what is sent to it.
struct Silent {
    peer: Arc<Peer>,
    silence: Mutex<Silence>,
}

impl Silent {
    async fn wait_for(peer: &Arc<Peer>) -> Self {
        let silent = Self { peer: peer.clone(), silence: Mutex::default() };
        while !silent.lasts() {
            let round_trip = peer.connection().map(|connection| connection.rtt());
            sleep(SILENCE_CHECK + round_trip.unwrap_or_default()).await;
        }
        silent
    }

    fn lasts(&self) -> bool {
        let Some(connection) = self.peer.connection() else { return true };
        // The first look that misses an acknowledgement may come right after the packet.
        self.silence.lock().look(Some(Counts::of(&connection))) >= 2
    }
}
