//! The merge of a follower: instead of assigning sequence numbers, it hands out forwarded messages in the order of the
//! numbers that they have, as far as no lower number can still come.
//!
//! ```text
//!   forwarder    messages     passed
//!       A        4  5  9          9        the limit: the lowest number that all live forwarders have passed
//!       B        7               12        handed out: 4 5 (of A), 7 (of B), 9 (of A); the clock: 9
//!       C        10  11          11        held back: A may still forward 10, to another receiver
//! ```
//!
//! **The limit.** A forwarder has *passed* the highest number that it has forwarded or advanced to, as of the last
//! poll. Everything up to the lowest number that a live forwarder has passed is complete. The merge hands it out, and
//! the clock goes there, over gaps. Forwarders that have ended do not limit the merge. If none is left, the limit is
//! the highest number that any of them has passed.
//!
//! **Joining.** A forwarder starts at the limit that was promised last. A pass promises a limit under the lock of the
//! list of changes, and only if no forwarder has joined that it does not know ([`Topology::promise`]). A joining
//! forwarder reads the promised limit under the same lock. So the merge never passes a number that a live forwarder can
//! still use.
//!
//! **Wake-up flags.** A parked receiver of a follower may wait for any forwarder, so each counts as waiting for the
//! clock. A pass that can move the clock, and so wakes them, first clears the flags of the active forwarders that have
//! published since the clock last moved. A pass that has moved nothing while a receiver is parked sets all flags.
//!
//! [`Topology::promise`]: crate::engine::board::Topology::promise

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use super::destinations::Destinations;
use super::sequencer::Sequencer;
use super::source::{Broadcast, ForwarderState, Phase, Recipients, Route, SourceKind};
use super::sources::Sources;
use crate::engine::lane::{ExplicitSeqs, Run, SeqSpan};
use crate::engine::wait::ReadySet;
use crate::sync::Arc;

pub(super) struct OrderedMerge {
    /// The merge will hand out everything up to this sequence number, whatever comes.
    promised: u64,
    /// The highest number that any forwarder has passed, as seen before its receiver left.
    highest: u64,
    /// How many forwarders have ever joined.
    joined: u64,
    /// Live forwarders, by the number that they had passed at the last look.
    limits: Queue,
    /// Forwarders with messages, by the number of the next.
    heads: Queue,
    /// Forwarders that have published since the clock last moved.
    recent: Vec<usize>,
    /// Forwarders whose receiver has gone.
    abandoned: Vec<usize>,
}

/// Forwarders by a sequence number, the lowest first. `limits` can contain forwarders that were released.
type Queue = BinaryHeap<Reverse<Ranked>>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Ranked {
    seq: u64,
    id: usize,
    ticket: u64,
}

impl Ranked {
    /// The forwarder. None if it was released.
    fn find<'a>(&self, sources: &'a Sources) -> Option<&'a ForwarderState> {
        match &sources.get(self.id)?.kind {
            SourceKind::Forwarder(forwarder) if forwarder.ticket == self.ticket => Some(forwarder),
            _ => None,
        }
    }
}

impl OrderedMerge {
    pub(super) fn new(start: u64) -> Self {
        Self {
            promised: start,
            highest: start,
            joined: 0,
            limits: Queue::new(),
            heads: Queue::new(),
            recent: Vec::new(),
            abandoned: Vec::new(),
        }
    }

    /// Hands out what is complete, and advances the sequencer over it. `work` has the forwarders that have published.
    ///
    /// `promise` promises a limit. It returns false if a forwarder may have joined that the merge does not know.
    pub(super) fn run(
        &mut self,
        work: &mut Vec<usize>,
        sequencer: &mut Sequencer,
        sources: &mut Sources,
        destinations: &mut Destinations,
        promise: impl FnOnce(u64) -> bool,
    ) {
        self.release_abandoned(sources, destinations);
        for id in work.drain(..) {
            self.add_messages(id, sequencer, sources, destinations);
        }
        let limit = self.raise_limit(sources, promise);
        if limit > sequencer.last() {
            self.clear_flags(sources);
        }
        self.hand_out_up_to(limit, sources, destinations);
        sequencer.advance_to(limit);
    }

    /// Clears the wake-up flags of forwarders. The receivers that wait are woken, and set the flags again.
    fn clear_flags(&mut self, sources: &mut Sources) {
        let keeps_flags = sources.keeps_flags();
        for id in self.recent.drain(..) {
            let Some(source) = sources.get_mut(id) else { continue };
            let SourceKind::Forwarder(forwarder) = &mut source.kind else { continue };
            forwarder.is_recent = false;
            // An idle forwarder keeps its flag, and so does one that becomes idle.
            if source.phase == Phase::Active {
                source.state().clear_needs_pass(keeps_flags);
            }
        }
    }

    /// Takes in what a forwarder has published.
    fn add_messages(
        &mut self,
        id: usize,
        sequencer: &Sequencer,
        sources: &mut Sources,
        destinations: &mut Destinations,
    ) {
        let Some(source) = sources.get_mut(id) else { return };
        let SourceKind::Forwarder(forwarder) = &mut source.kind else { return };
        // After many changes, only a later pass applies the one that says that the receiver has left.
        if !forwarder.explicit.state().has_receiver_left() {
            self.highest = self.highest.max(forwarder.passed);
        }
        if !std::mem::replace(&mut forwarder.is_recent, true) {
            self.recent.push(id);
        }
        if source.assigned == source.tail {
            if source.ended {
                finish(id, sequencer, sources, destinations);
            }
        } else if !std::mem::replace(&mut forwarder.is_queued, true) {
            let seq = forwarder.explicit.seq(source.assigned);
            self.heads.push(Reverse(Ranked { seq, id, ticket: forwarder.ticket }));
        }
    }

    /// Raises the limit as far as possible, and returns it.
    fn raise_limit(&mut self, sources: &mut Sources, promise: impl FnOnce(u64) -> bool) -> u64 {
        while let Some(mut lowest) = self.limits.peek_mut() {
            let ranked = &mut lowest.0;
            let forwarder = ranked.find(sources).filter(|_| !sources[ranked.id].ended);
            match forwarder.map(|forwarder| forwarder.passed) {
                None => drop(PeekMut::pop(lowest)),
                Some(passed) if passed > ranked.seq => ranked.seq = passed,
                Some(_) => break,
            }
        }
        let last = self.highest.max(self.promised);
        let limit = self.limits.peek().map_or(last, |Reverse(lowest)| lowest.seq);
        debug_assert!(limit >= self.promised, "a forwarder has joined below the promised limit");
        if limit > self.promised {
            if promise(limit) {
                self.promised = limit;
            } else {
                // The pass that applies the change decides.
                sources.request_pass();
            }
        }
        self.promised
    }

    /// Hands out messages up to `limit`.
    fn hand_out_up_to(
        &mut self,
        limit: u64,
        sources: &mut Sources,
        destinations: &mut Destinations,
    ) {
        while let Some(&Reverse(next)) = self.heads.peek() {
            if next.seq > limit {
                break;
            }
            self.heads.pop();
            let others = self.heads.peek().map(|Reverse(other)| other.seq - 1);
            let stop = others.map_or(limit, |others| others.min(limit));
            if let Some(seq) = hand_out_run(next.id, stop, sources, destinations) {
                self.heads.push(Reverse(Ranked { seq, ..next }));
            }
        }
    }

    /// Adds a forwarder.
    pub(super) fn add(
        &mut self,
        explicit: Arc<ExplicitSeqs>,
        recipients: Recipients,
        sources: &mut Sources,
        ready: &ReadySet,
    ) {
        self.joined += 1;
        let ticket = self.joined;
        // The limit is still the one that the forwarder read when it joined: no pass promises more before it has
        // applied this change.
        let seq = self.promised;
        let state = explicit.state().clone();
        let forwarder = ForwarderState {
            explicit,
            recipients,
            passed: seq,
            advanced: seq,
            ticket,
            is_queued: false,
            is_recent: false,
        };
        sources.add(SourceKind::Forwarder(Box::new(forwarder)), ready);
        if self.limits.len() > 2 * sources.len() {
            self.prune(sources);
        }
        if let Some(id) = state.id() {
            self.limits.push(Reverse(Ranked { seq, id: id as usize, ticket }));
        }
    }

    /// Notes that a receiver has gone, so that its forwarders do not limit the merge. The next [`run`](Self::run)
    /// releases them.
    pub(super) fn abandon(&mut self, destination: usize, sources: &Sources) {
        for (id, source) in sources.iter() {
            if let SourceKind::Forwarder(forwarder) = &source.kind
                && let Recipients::One(route) = &forwarder.recipients
                && route.destination == destination
            {
                self.abandoned.push(id);
            }
        }
    }

    fn release_abandoned(&mut self, sources: &mut Sources, destinations: &mut Destinations) {
        if self.abandoned.is_empty() {
            return;
        }
        for id in self.abandoned.drain(..) {
            if sources.get(id).is_some() {
                release(id, sources, destinations);
            }
        }
        self.prune(sources);
    }

    /// Removes forwarders that were released from the queues.
    fn prune(&mut self, sources: &Sources) {
        self.limits.retain(|Reverse(ranked)| ranked.find(sources).is_some());
        self.heads.retain(|Reverse(ranked)| ranked.find(sources).is_some());
    }
}

/// Hands out the next run of a forwarder, with sequence numbers up to `stop`, but at least one message.
///
/// Returns the number of the message that comes next. If there is none, a forwarder that has ended is released.
fn hand_out_run(
    id: usize,
    stop: u64,
    sources: &mut Sources,
    destinations: &mut Destinations,
) -> Option<u64> {
    let source = &mut sources[id];
    let SourceKind::Forwarder(forwarder) = &mut source.kind else { return None };
    let (explicit, start) = (&forwarder.explicit, source.assigned);
    let SeqSpan { len, first, mask, last } = explicit.span(start, source.tail, stop);
    source.assigned += len;
    let is_all = source.assigned == source.tail;
    let ends = is_all && source.ended;
    let run = Run { len: len as u32, first_seq: first, detail: mask, last: ends, ..Run::default() };
    forwarder.recipients.hand_out(run, destinations);
    explicit.state().set_assigned(source.assigned, last);
    let next = (!is_all).then(|| explicit.seq(source.assigned));
    forwarder.is_queued = next.is_some();
    if let Recipients::Group(_) = forwarder.recipients {
        // The run may be for no member. Then no receiver reports free slots to the writer.
        sources.wake_writer(id);
    }
    if ends {
        release(id, sources, destinations);
    }
    next
}

/// Ends a forwarder without messages left.
fn finish(
    id: usize,
    sequencer: &Sequencer,
    sources: &mut Sources,
    destinations: &mut Destinations,
) {
    let source = &sources[id];
    let SourceKind::Forwarder(forwarder) = &source.kind else { return };
    // The receiver does not know a forwarder that has had no message. The writer has withdrawn it.
    if source.assigned > 0 {
        let run = Run { first_seq: sequencer.last(), last: true, ..Run::default() };
        forwarder.recipients.hand_out(run, destinations);
    }
    release(id, sources, destinations);
}

fn release(id: usize, sources: &mut Sources, destinations: &mut Destinations) {
    let source = sources.release(id);
    let SourceKind::Forwarder(forwarder) = source.kind else { return };
    match forwarder.recipients {
        Recipients::One(route) => destinations.end_source(route.destination),
        Recipients::Group(broadcast) => broadcast.group.release(destinations),
    }
}

impl Recipients {
    /// Hands out a run. Its key is still missing.
    fn hand_out(&self, run: Run, destinations: &mut Destinations) {
        match self {
            Self::One(Route { destination, key }) => {
                destinations.deliver_to(*destination).push(Run { key: *key, ..run });
            }
            Self::Group(broadcast) => broadcast.forward(run, destinations),
        }
    }
}

impl Broadcast {
    /// Hands out a run in parts whose numbers are adjacent. The lane of a forwarder never streams.
    fn forward(&self, run: Run, destinations: &mut Destinations) {
        let mut mask = run.mask();
        if mask == 0 && run.len > 0 {
            self.group
                .hand_out(run.first_seq, run.len.into(), u64::MAX, true, destinations)
                .wake_all(destinations);
        }
        while mask != 0 {
            let offset = mask.trailing_zeros();
            let len = (mask >> offset).trailing_ones();
            self.group
                .hand_out(
                    run.first_seq + u64::from(offset),
                    len.into(),
                    u64::MAX,
                    true,
                    destinations,
                )
                .wake_all(destinations);
            mask &= u64::MAX.unbounded_shl(offset + len);
        }
    }
}
