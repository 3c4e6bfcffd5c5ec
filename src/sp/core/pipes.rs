//! The pipes of a socket from handshake to linger: which may be read, which written, and which must end.
//!
//! Nothing here calls the protocol or the endpoints. What they need to know waits in `events` and `ended`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::link::{Link, Origin, Phase, Writing};
use super::schedule::Schedule;
use super::window::RAW_REPLIES_MAX;
use crate::base::log;
use crate::sp::error::Fault;
use crate::sp::mailbox::Key;
use crate::sp::message::{Message, PipeId};
use crate::sp::protocol::{Event, Protocol, Rotation, Step};
use crate::sp::stats::Stats;
use crate::sp::transport::{Incoming, Pipe};

/// The thread that queues writes a batch of this many bytes at once.
const BATCH: usize = 64 << 10;
/// Deadlines of pipes are found by a scan. It is repeated no sooner than this.
const SCAN_PAUSE: Duration = Duration::from_millis(10);
/// An incomplete frame gets a new deadline whenever this many more bytes have arrived.
const FRAME_PROGRESS: u64 = 4 << 10;
/// The `patience` of a lossless protocol. It is long because a peer that reads in bursts looks idle between them.
const LOSSLESS_PATIENCE: Duration = Duration::from_secs(30);

pub(super) struct Pipes {
    links: BTreeMap<PipeId, Link>,
    /// The pipes in their handshake, oldest first.
    handshakes: BTreeSet<(Instant, PipeId)>,
    /// The pipes that may have input.
    pub(super) readable: Rotation,
    gathering: Vec<PipeId>,
    open: usize,
    peers_max: usize,
    is_replier: bool,
    /// A default linger with unsent messages goes on until the peer has taken nothing for this time.
    pub(super) patience: Duration,
    pub(super) events: VecDeque<Event>,
    /// The endpoint of each pipe that has ended, and whether the pipe was open.
    pub(super) ended: Vec<(Key, bool)>,
    pub(super) totals: Stats,
    pub(super) schedule: Schedule,
}

impl Pipes {
    pub(super) fn new(schedule: Schedule, protocol: &dyn Protocol) -> Self {
        Self {
            links: BTreeMap::new(),
            handshakes: BTreeSet::new(),
            readable: Rotation::default(),
            gathering: Vec::new(),
            open: 0,
            peers_max: protocol.peers_max(),
            is_replier: protocol.is_replier(),
            patience: if protocol.is_lossless() { LOSSLESS_PATIENCE } else { Duration::ZERO },
            events: VecDeque::new(),
            ended: Vec::new(),
            totals: Stats::default(),
            schedule,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.links.is_empty()
    }

    pub(super) fn stats(&self) -> Stats {
        let open = self.links.values().filter(|link| link.phase == Phase::Open);
        let (pipes, handshakes) = (open.map(Link::stats).collect(), self.handshakes.len());
        Stats { pipes, handshakes, ..self.totals.clone() }
    }

    fn select(&self, wanted: impl Fn(&Link) -> bool) -> Vec<PipeId> {
        self.links.values().filter(|link| wanted(link)).map(Link::id).collect()
    }

    pub(super) fn add(&mut self, mut pipe: Box<dyn Pipe>, origin: &Arc<Origin>, step: &mut Step) {
        let watcher = self.schedule.watcher();
        let watched = pipe.watch(&watcher);
        let mut link = Link::new(pipe, watcher, Arc::clone(origin), step.now);
        link.deadline = self.schedule.after(step.now, origin.options.handshake_timeout);
        let id = link.id();
        self.links.insert(id, link);
        self.handshakes.insert((step.now, id));
        match watched {
            Ok(()) => self.handle_ready(id, step),
            Err(error) => self.close(id, Some(error.into()), step),
        }
        if self.handshakes.len() > step.options.max_handshakes {
            self.evict(Duration::ZERO, step);
        }
    }

    /// Closes the oldest handshake if it has at least this age. Returns whether it did.
    pub(super) fn evict(&mut self, age: Duration, step: &mut Step) -> bool {
        let oldest = self.handshakes.first().filter(|(since, _)| step.now - *since >= age);
        let Some(&(_, id)) = oldest else { return false };
        self.close(id, Some(Fault::TooMany), step);
        true
    }

    /// Goes on with a pipe that may have become readable or writable.
    pub(super) fn handle_ready(&mut self, id: PipeId, step: &mut Step) {
        let Some(link) = self.links.get_mut(&id) else { return };
        if let Phase::Handshake { since } = link.phase {
            match link.pipe.handshake() {
                Ok(false) => return,
                Ok(true) if self.open < self.peers_max.min(step.options.max_pipes) => {}
                Ok(true) => return self.close(id, Some(Fault::TooMany), step),
                Err(fault) => return self.close(id, Some(fault), step),
            }
            self.handshakes.remove(&(since, id));
            (link.phase, link.deadline, link.is_writable) = (Phase::Open, None, true);
            step.writable.insert(id, link.origin.options.send_priority);
            self.open += 1;
            self.totals.opened += 1;
            log!(INFO, url = link.origin.url, peer = link.peer(); "a pipe is open");
            self.events.push_back(Event::Opened(id));
        }
        if !mem::replace(&mut link.is_readable, true) {
            self.readable.insert(id, link.origin.options.recv_priority);
        }
        link.flush();
        self.events.extend(update_writable(link, step));
    }

    /// Returns whether the requests of a pipe must wait until some replies have been sent or read.
    #[inline]
    pub(super) fn is_held(&self, id: PipeId) -> bool {
        self.is_replier && self.links.get(&id).is_some_and(Link::is_held)
    }

    /// Notes that the user of a raw socket has received a message of this pipe.
    pub(super) fn count_request(&mut self, id: PipeId, now: Instant) {
        if self.is_replier
            && let Some(link) = self.links.get_mut(&id)
        {
            link.window.count_request(&mut self.schedule, now);
        }
    }

    /// Reads a replier's pipe again, which has space now. No readiness reports the input that came meanwhile.
    pub(super) fn resume(&mut self, id: PipeId) {
        if self.is_replier
            && let Some(link) = self.links.get_mut(&id)
            && !mem::replace(&mut link.is_readable, true)
        {
            self.readable.insert(id, link.origin.options.recv_priority);
        }
    }

    /// Reads once from a readable pipe.
    #[inline]
    pub(super) fn read(&mut self, id: PipeId, step: &mut Step) -> Option<Message> {
        let link = self.links.get_mut(&id)?;
        let is_open = link.phase == Phase::Open;
        // A held pipe counts as empty, so the rest of a frame has no deadline either.
        let is_held = self.is_replier && link.is_held();
        match if is_held { Ok(Incoming::Blocked { is_partial: false }) } else { link.pipe.read() } {
            Ok(Incoming::Frame(frame)) if is_open => {
                link.deadline = None;
                link.received.add(frame.len());
                self.totals.received.add(frame.len());
                return Some(Message { pipe: Some(id), ..frame.into() });
            }
            Ok(Incoming::Frame(_) | Incoming::Progress) => {}
            Ok(Incoming::Blocked { is_partial }) => {
                link.is_readable = false;
                self.readable.remove(id);
                if is_open && is_partial {
                    watch_progress(link, &mut self.schedule, step.now);
                } else if is_open {
                    link.deadline = None;
                }
            }
            Err(fault) => {
                if is_open && fault == Fault::TooLarge {
                    self.events.push_back(Event::TooLarge(id, link.pipe.refused_head()));
                }
                self.close(id, Some(fault), step);
            }
        }
        None
    }

    /// Queues a message. A full pipe takes it only if it `must`, or if it is a reply.
    pub(super) fn write(&mut self, id: PipeId, message: &Message, must: bool, step: &mut Step) {
        let Some(link) = self.links.get_mut(&id).filter(|link| link.phase == Phase::Open) else {
            self.totals.dropped += 1;
            return;
        };
        if step.is_raw
            && self.is_replier
            && link.window.count_reply(message.size(), &mut self.schedule, step.now)
            && !link.is_full()
        {
            self.events.push_back(Event::Writable(id));
        }
        let is_taken = link.is_writable || must || (self.is_replier && takes_reply(link, step));
        if !is_taken {
            link.dropped += 1;
            self.totals.dropped += 1;
            return;
        }
        link.pipe.write(message);
        link.has_unsent = true;
        link.sent.add(message.size());
        self.totals.sent.add(message.size());
        if link.pipe.queued() >= BATCH.min(link.origin.options.send_buffer) {
            if link.writing != Writing::Blocked || !link.has_space() {
                link.flush();
            }
            self.events.extend(update_writable(link, step));
        } else if link.writing == Writing::Idle {
            link.writing = Writing::Gathering;
            self.gathering.push(id);
        }
    }

    pub(super) fn broadcast(&mut self, message: &Message, step: &mut Step) {
        for id in self.select(|link| link.phase == Phase::Open && Some(link.id()) != message.pipe) {
            self.write(id, message, false, step);
        }
    }

    pub(super) fn is_gathering(&self) -> bool {
        !self.gathering.is_empty()
    }

    /// Writes the batches that have gathered.
    pub(super) fn flush(&mut self, step: &mut Step) {
        for id in self.gathering.drain(..) {
            if let Some(link) = self.links.get_mut(&id) {
                link.flush();
                self.events.extend(update_writable(link, step));
            }
        }
    }

    /// Closes the pipes whose deadline has passed, opens the windows that have expired, and sets the next alarm.
    pub(super) fn expire(&mut self, step: &mut Step) {
        for id in self.select(|link| link.deadline.is_some_and(|at| at <= step.now)) {
            let Some(link) = self.links.get_mut(&id) else { continue };
            match link.phase {
                Phase::Handshake { .. } => self.close(id, Some(Fault::HandshakeTimeout), step),
                // The rest may have arrived: backpressure is not the peer's fault.
                Phase::Open if link.is_readable => link.deadline = None,
                Phase::Open => self.close(id, Some(Fault::FrameTimeout), step),
                Phase::Linger => {
                    if !step.options.is_linger_set && link.is_sending(self.patience, step.now) {
                        link.deadline = step.now.checked_add(step.options.linger);
                    } else {
                        self.close(id, None, step);
                    }
                }
            }
        }
        for link in self.links.values_mut() {
            if link.window.expire(step.now) && link.phase == Phase::Open && !link.is_full() {
                self.events.push_back(Event::Writable(link.id()));
            }
        }
        let times = self.links.values().flat_map(|link| [link.deadline, link.window.expiry]);
        if let Some(next) = times.flatten().min() {
            self.schedule.at(next.max(step.now + SCAN_PAUSE));
        }
    }

    /// Takes the pipes of an endpoint from the protocol. Those that were written to linger.
    pub(super) fn linger(&mut self, endpoint: Key, step: &mut Step) {
        for id in self.select(|link| link.origin.key == endpoint) {
            let Some(link) = self.links.get_mut(&id) else { continue };
            let has_sent = link.sent.messages > 0;
            if link.phase == Phase::Open {
                link.phase = Phase::Linger;
                link.deadline = self.schedule.after(step.now, step.options.linger);
                link.bytes_then = link.unsent_bytes();
                link.taken_at = step.now;
                self.open -= 1;
                self.events.push_back(Event::Closed(id));
                self.handle_ready(id, step);
            }
            if !has_sent {
                self.close(id, None, step);
            }
        }
        self.schedule.soon();
    }

    /// Reads once from each lingering pipe that has input. Such a pipe needs no space in the receive queue.
    pub(super) fn discard_input(&mut self, step: &mut Step) {
        if self.links.len() > self.open + self.handshakes.len() {
            for id in self.select(|link| link.phase == Phase::Linger && link.is_readable) {
                self.read(id, step);
                self.schedule.soon();
            }
        }
    }

    pub(super) fn close(&mut self, id: PipeId, fault: Option<Fault>, step: &mut Step) {
        let Some(mut link) = self.links.remove(&id) else { return };
        if link.is_readable {
            self.readable.remove(id);
        }
        if link.is_writable {
            step.writable.remove(id);
        }
        let unsent = link.unsent_bytes();
        self.totals.unsent_bytes += unsent;
        link.log_end(fault, unsent);
        match link.phase {
            Phase::Handshake { since } => _ = self.handshakes.remove(&(since, id)),
            Phase::Open => {
                self.open -= 1;
                self.events.push_back(Event::Closed(id));
            }
            Phase::Linger => return,
        }
        if let Some(fault) = fault {
            link.pipe.refuse(fault);
            self.totals.count(fault);
        }
        self.ended.push((link.origin.key, link.phase == Phase::Open));
    }

    /// Drops all pipes without a call to them.
    pub(super) fn clear(&mut self) {
        // Only a pipe knows its amount, so each counts one byte.
        self.totals.unsent_bytes += self.select(|link| link.has_unsent).len() as u64;
        (self.links, self.handshakes, self.readable, self.events) = Default::default();
    }
}

/// Sets the deadline of an incomplete frame, and moves it while the frame makes progress.
fn watch_progress(link: &mut Link, schedule: &mut Schedule, now: Instant) {
    let arrived = link.pipe.partial_bytes() as u64;
    if link.deadline.is_none() || arrived.saturating_sub(link.bytes_then) >= FRAME_PROGRESS {
        link.bytes_then = arrived;
        link.deadline = schedule.after(now, link.origin.options.frame_timeout);
    }
}

/// Returns whether a pipe without space takes the reply to a request that was received before the pipe filled.
fn takes_reply(link: &Link, step: &Step) -> bool {
    let excess = link.pipe.queued().saturating_sub(link.origin.options.send_buffer);
    link.is_full() && (!step.is_raw || excess < RAW_REPLIES_MAX)
}

/// Keeps a pipe in the rotation exactly while it has space. Returns the event if it has space again.
fn update_writable(link: &mut Link, step: &mut Step) -> Option<Event> {
    let has_space = link.has_space();
    if mem::replace(&mut link.is_writable, has_space) == has_space {
        None
    } else if has_space {
        step.writable.insert(link.id(), link.origin.options.send_priority);
        Some(Event::Writable(link.id()))
    } else {
        step.writable.remove(link.id());
        None
    }
}
