//! `Site`: the exchange of one node in a cluster, as a state machine without I/O.
//!
//! # The choice of the home
//!
//! Each node tells its peers the highest office that it has known, and whether that office still serves it.
//!
//! 1. A node follows the peer with the highest office, and never a lower office than before. A home, too, follows a
//!    higher one: that heals a partition.
//! 2. A node keeps its home over a broken connection, until the membership gives the home up.
//! 3. A node takes the office if neither it nor any peer has a home, and no peer has a better offer. So a node that
//!    alone holds the home for down starts no second one.
//! 4. A home takes a new term if a peer cannot follow it by rule 1.
//!
//! A new term is above all that the node has heard of.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::task::Waker;
use std::time::{Duration, Instant};

use super::session::{Phase, Session};
use super::uplink::{Hold, Uplink};
use super::wire::{Frame, HomeOffer, Status, Violation};
use crate::object::shared::Shared;
use crate::object::state::{DataBytes, Office};
use crate::object::table::Table;

/// How long a new node looks for a home before it takes the office itself.
const DISCOVERY: Duration = Duration::from_millis(300);
/// How long a new home waits for the contracts of its peers before it elects.
const GATHERING: Duration = Duration::from_secs(2);
/// How many bytes of answers may wait for a peer that does not read.
const UNREAD_MAX: usize = 8 << 20;

/// The exchange of one node in a cluster. Its owner names each peer by a key, and carries the bytes.
pub struct Site {
    shared: Arc<Shared>,
    /// Names this node in versions. Of equal offers, the higher id wins.
    id: u64,
    offer: HomeOffer,
    /// The highest office that this node has held or followed.
    office: Office,
    seat: Seat,
    /// The end of the discovery while there is no home, and of the gathering at a home.
    deadline: Option<Instant>,
    peers: BTreeMap<u64, Peer>,
    /// The objects from before a change of the home, until it is known which ones go on.
    held: Vec<Hold>,
    pings: u64,
    is_leaving: bool,
    rng: fastrand::Rng,
}

/// Where the home is.
enum Seat {
    Vacant,
    Here,
    /// At this peer. There is no uplink while there is no connection.
    At(u64, Option<Box<Uplink>>),
}

struct Peer {
    id: u64,
    name: String,
    waker: Waker,
    link: Option<Link>,
    session: Option<Session>,
}

/// The stream to a peer, for as long as one connection lasts.
#[derive(Default)]
struct Link {
    status: Option<Status>,
    /// The beginning of a frame whose end has yet to arrive.
    partial: Vec<u8>,
    out: Vec<u8>,
    /// How many bytes of `out` are answers.
    answers: usize,
    has_said_bye: bool,
}

impl Peer {
    fn status(&self) -> Option<Status> {
        self.link.as_ref()?.status
    }
}

/// What a [`Site`] has for a peer.
#[derive(Debug)]
pub struct Transmit {
    /// Bytes for the stream of the link.
    pub stream: Vec<u8>,
    /// A large update, in two parts, for a stream of its own.
    pub large: Option<(Vec<u8>, DataBytes)>,
}

impl Site {
    pub(in crate::object) fn new(
        shared: Arc<Shared>,
        id: u64,
        name: &str,
        offer: HomeOffer,
    ) -> Self {
        shared.with(|table| {
            table.set_name(name);
            table.follow();
        });
        Self {
            deadline: Some(shared.now() + DISCOVERY),
            shared,
            id,
            offer,
            office: Office::default(),
            seat: Seat::Vacant,
            peers: BTreeMap::new(),
            held: Vec::new(),
            pings: 0,
            is_leaving: false,
            rng: fastrand::Rng::with_seed(id),
        }
    }

    // ── peers ──────────────────────────────────────────────────────────────────────────────────────────────

    /// There is a new stream to a peer. `waker` is woken when there is something to [transmit](Self::transmit).
    pub fn connect(&mut self, key: u64, id: u64, name: &str, waker: &Waker) {
        let mut link = Link::default();
        Frame::Status(self.status()).write(&mut link.out);
        let new =
            || Peer { id, name: name.to_owned(), waker: waker.clone(), link: None, session: None };
        self.peers.entry(key).or_insert_with(new).link = Some(link);
    }

    /// The stream to a peer has broken.
    pub fn disconnect(&mut self, key: u64) {
        let Some(peer) = self.peers.get_mut(&key) else { return };
        peer.link = None;
        if let Some(session) = &mut peer.session {
            session.phase = Phase::Detached;
        }
        if matches!(self.seat, Seat::At(home, Some(_)) if home == key) {
            self.move_to(Seat::At(key, None), self.office);
        }
        self.review();
    }

    /// A peer has left, or is held for down.
    pub fn remove(&mut self, key: u64) {
        self.peers.remove(&key);
        self.review();
    }

    /// Whether a peer has a stream, and has not said that it leaves.
    pub fn is_connected(&self, key: u64) -> bool {
        self.peers.get(&key).is_some_and(|peer| peer.link.is_some())
    }

    /// How many connected peers have sent their status.
    pub(super) fn peers_heard(&self) -> usize {
        self.peers.values().filter_map(Peer::status).count()
    }

    /// The home, if it is a peer.
    pub(super) fn home(&self) -> Option<u64> {
        if let Seat::At(key, _) = self.seat { Some(key) } else { None }
    }

    /// Asks the home to answer the contracts that this node has now. Returns the number of the question.
    pub(super) fn ping(&mut self) -> u64 {
        self.pings += 1;
        self.wake_links();
        self.pings
    }

    /// The last ping that is answered.
    pub(super) fn answered(&self) -> u64 {
        match &self.seat {
            _ if self.is_leaving => u64::MAX,
            Seat::Here if self.deadline.is_none() => self.pings,
            Seat::At(_, Some(uplink)) => uplink.answered,
            _ => 0,
        }
    }

    /// Ends the sinks of this node. Each link sends its last states, and says goodbye.
    pub fn leave(&mut self) {
        self.is_leaving = true;
        self.shared.with(Table::leave);
        self.wake_links();
    }

    /// A node whose engine is closed can write no state. It must not stay the home.
    fn leave_if_closed(&mut self) {
        if !self.is_leaving && self.shared.engine.is_closed() {
            self.leave();
        }
    }

    /// Whether all peers have answered the goodbye, by the end of their streams.
    pub fn has_left(&self) -> bool {
        self.is_leaving && self.peers_heard() == 0
    }

    /// Whether a home has answered the last state of each sink that has ended, and no arrival is awaited.
    pub fn has_delivered(&self) -> bool {
        self.shared.with(|table| table.last_states().next().is_none())
            && !self.shared.arrival.is_open()
    }

    // ── time ───────────────────────────────────────────────────────────────────────────────────────────────

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Does what is due at this time.
    pub fn handle_time(&mut self, now: Instant) {
        if let Some(simulated) = &self.shared.simulated {
            *simulated.lock() = now;
            self.shared.with(Table::handle_timers);
        }
        if self.deadline.take_if(|deadline| *deadline <= now).is_some() {
            if let Seat::Here = self.seat {
                self.preside();
            }
            self.review();
        }
    }

    // ── bytes ──────────────────────────────────────────────────────────────────────────────────────────────

    /// Handles bytes of a peer's stream. After an error, the caller [removes](Self::remove) the peer.
    pub fn handle_stream(&mut self, key: u64, bytes: &[u8]) -> Result<(), Violation> {
        self.leave_if_closed();
        let Some(link) = self.link(key) else { return Ok(()) };
        let mut arrived = std::mem::take(&mut link.partial);
        arrived.extend_from_slice(bytes);
        let mut rest = &arrived[..];
        while let Some(frame) = Frame::take(&mut rest)? {
            self.handle_frame(key, frame)?;
        }
        arrived.drain(..arrived.len() - rest.len());
        if let Some(link) = self.link(key) {
            link.partial = arrived;
        }
        Ok(())
    }

    /// Handles all bytes of a stream with a large update.
    pub fn handle_large(&mut self, key: u64, mut bytes: &[u8]) -> Result<(), Violation> {
        match Frame::take(&mut bytes)? {
            Some((frame @ Frame::Large { len, .. }, _)) if len == bytes.len() => {
                self.handle_frame(key, (frame, bytes))
            }
            // The stream was cut short, because the sender's link has ended.
            Some((Frame::Large { .. }, _)) | None => Ok(()),
            Some(_) => Err(Violation::Malformed),
        }
    }

    fn link(&mut self, key: u64) -> Option<&mut Link> {
        self.peers.get_mut(&key)?.link.as_mut()
    }

    fn handle_frame(&mut self, key: u64, frame: (Frame, &[u8])) -> Result<(), Violation> {
        let Some(Peer { name, waker, link: Some(link), session, .. }) = self.peers.get_mut(&key)
        else {
            return Ok(());
        };
        let written = link.out.len();
        let concerns_seat = matches!(frame.0, Frame::Status(_) | Frame::Ready);
        if !matches!(frame.0, Frame::Update(_)) {
            waker.wake_by_ref();
        }
        match (&frame.0, &mut self.seat) {
            (Frame::Status(status), _) => {
                status.check(self.shared.limits)?;
                link.status = Some(*status);
                session.take_if(|_| status.office.home != self.id);
            }
            (Frame::Bye, _) => {
                self.remove(key);
                return Ok(());
            }
            (_, Seat::Here) => {
                let session =
                    session.get_or_insert_with(|| Session::new(&self.shared, name, waker));
                let is_late = matches!(frame.0, Frame::Attach(_)) && self.deadline.is_none();
                session.handle(frame, (!self.is_leaving).then_some(self.office), &mut link.out)?;
                if is_late && session.is_new() {
                    Frame::Unknown.write(&mut link.out);
                }
            }
            (_, Seat::At(home, Some(uplink))) if *home == key => {
                uplink.handle(frame, &mut link.out)?;
                if uplink.is_ready {
                    self.held = Vec::new();
                }
            }
            _ => {} // the peer has yet to hear that the home has changed
        }
        link.answers += link.out.len() - written;
        if link.answers > UNREAD_MAX {
            return Err(Violation::Unread);
        }
        if concerns_seat {
            self.review();
        }
        Ok(())
    }

    /// Returns what is to be sent to a peer next. To be called only when the stream has taken what came before: until
    /// then, newer states replace older ones.
    pub fn transmit(&mut self, key: u64) -> Option<Transmit> {
        self.leave_if_closed();
        let Peer { link, session, .. } = self.peers.get_mut(&key)?;
        let link = link.as_mut().filter(|link| !link.has_said_bye)?;
        let (large, is_done) = match (&mut self.seat, &mut *session) {
            (Seat::Here, Some(session)) if session.phase >= Phase::Answering => {
                session.write(self.deadline.is_some(), &mut link.out);
                (session.transfer.next_large(), self.is_leaving && session.is_idle())
            }
            (Seat::At(home, Some(uplink)), _) if *home == key => {
                uplink.write(self.pings, &mut link.out);
                (uplink.transfer.next_large(), self.is_leaving && uplink.is_idle())
            }
            _ => (None, self.is_leaving),
        };
        if is_done && link.out.is_empty() {
            link.has_said_bye = true;
            session.iter().for_each(|session| session.write_accepted(&mut link.out));
            Frame::Bye.write(&mut link.out);
        }
        link.answers = 0;
        let stream = std::mem::take(&mut link.out);
        (!stream.is_empty() || large.is_some()).then_some(Transmit { stream, large })
    }

    fn wake_links(&self) {
        self.peers.values().for_each(|peer| peer.waker.wake_by_ref());
    }

    // ── the home ───────────────────────────────────────────────────────────────────────────────────────────

    fn status(&self) -> Status {
        let has_home = !matches!(self.seat, Seat::Vacant);
        Status { limits: self.shared.limits, offer: self.offer, office: self.office, has_home }
    }

    /// Applies the rules of the module's documentation.
    fn review(&mut self) {
        if self.is_leaving {
            return;
        }
        let known =
            self.peers.iter().filter_map(|(key, peer)| Some((*key, peer.id, peer.status()?)));
        let known: Vec<_> = known.collect();
        let homes = known.iter().filter(|(_, id, it)| it.has_home && it.office.home == *id);
        let best = homes.map(|(key, _, it)| (it.office, *key)).max();
        if let Some((office, key)) = best.filter(|(office, _)| *office >= self.office) {
            if office > self.office || !matches!(self.seat, Seat::At(home, Some(_)) if home == key)
            {
                self.follow(key, office);
            }
            return;
        }
        if let Seat::At(home, _) = self.seat {
            if self.peers.get(&home).is_some_and(|home| home.status().is_none()) {
                return;
            }
            self.move_to(Seat::Vacant, self.office);
        }
        let takes_office = if let Seat::Here = self.seat {
            known.iter().any(|(.., it)| !it.has_home && it.office > self.office)
        } else {
            self.deadline.is_none()
                && self.offer != HomeOffer::Never
                && known
                    .iter()
                    .all(|(_, id, it)| !it.has_home && (it.offer, *id) < (self.offer, self.id))
        };
        if takes_office {
            let highest =
                known.iter().map(|(.., it)| it.office.term).fold(self.office.term, u64::max);
            self.move_to(Seat::Here, Office { term: highest + 1, home: self.id });
        }
        let has_declared = |(key, ..): &(u64, _, _)| {
            self.peers[key].session.as_ref().is_some_and(|it| it.phase >= Phase::Answering)
        };
        if matches!(self.seat, Seat::Here)
            && self.deadline.is_some()
            && known.iter().all(has_declared)
        {
            self.preside();
        }
    }

    fn follow(&mut self, key: u64, office: Office) {
        self.move_to(Seat::At(key, None), office);
        if let Some(Peer { link: Some(link), waker, .. }) = self.peers.get_mut(&key) {
            let uplink =
                Uplink::new(&self.shared, self.rng.u64(..), &self.held, waker, &mut link.out);
            self.seat = Seat::At(key, Some(Box::new(uplink)));
        }
    }

    /// Changes the seat, and tells the table and the peers.
    fn move_to(&mut self, seat: Seat, office: Office) {
        self.held = Hold::all(&self.shared);
        (self.seat, self.office, self.deadline) = (seat, office, None);
        if let Seat::Here = self.seat {
            self.shared.with(|table| table.gather(office));
            self.deadline = Some(self.shared.now() + GATHERING);
        } else {
            self.shared.with(Table::follow);
            self.peers.values_mut().for_each(|peer| peer.session = None);
        }
        let status = Frame::Status(self.status());
        for link in self.peers.values_mut().filter_map(|peer| peer.link.as_mut()) {
            status.write(&mut link.out);
        }
        self.wake_links();
    }

    fn preside(&mut self) {
        (self.deadline, self.held) = (None, Vec::new());
        self.shared.with(Table::preside);
        self.wake_links();
    }
}

impl fmt::Debug for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Site").field("id", &self.id).field("status", &self.status()).finish()
    }
}
