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

use crate::engine::dispatcher::{
    Destinations, ExplicitOrder, Phase, Route, ShardParts, SourceKind, Sources,
};
use crate::engine::lane::{ExplicitSeqs, GroupLane, Readers, Run, SeqSpan};
use crate::sync::{Arc, shrink_list};

/// Returns the order of a follower whose clock stands at `start`.
pub(crate) fn order(start: u64) -> Box<dyn ExplicitOrder> {
    Box::new(OrderedMerge { promised: start, highest: start, ..OrderedMerge::default() })
}

/// The forwarders of a follower, ranked by how far they have come.
#[derive(Default)]
struct OrderedMerge {
    /// The merge will hand out everything up to this sequence number, whatever comes.
    promised: u64,
    /// The highest number that any forwarder has passed, as seen before its receiver left.
    highest: u64,
    /// How many forwarders have ever joined.
    joined: u64,
    forwarders: Forwarders,
    /// Live forwarders, by the number that they had passed at the last look.
    limits: Queue,
    /// Forwarders with messages, by the number of the next.
    heads: Queue,
    /// Forwarders that have published since the clock last moved.
    recent: Vec<usize>,
    /// Forwarders whose receiver has gone.
    abandoned: Vec<usize>,
}

/// Each forwarder, by the id of its source. A follower has one shard, so the ids never change.
#[derive(Default)]
struct Forwarders(Vec<Option<Box<ForwarderState>>>);

/// What the merge knows of a forwarder, beyond its source.
struct ForwarderState {
    seqs: Arc<ExplicitSeqs>,
    recipients: Recipients,
    /// The forwarder will forward nothing up to this sequence number any more.
    passed: u64,
    /// Tells this forwarder from an earlier one with the same id.
    ticket: u64,
    /// Whether `heads` has it.
    is_queued: bool,
    /// Whether `recent` has it.
    is_recent: bool,
}

/// The receivers of a forwarder.
enum Recipients {
    One(Route),
    Group(GroupLane),
}

/// Forwarders by a sequence number, the lowest first. `limits` can contain forwarders that were released.
type Queue = BinaryHeap<Reverse<Ranked>>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Ranked {
    seq: u64,
    id: usize,
    ticket: u64,
}

impl ExplicitOrder for OrderedMerge {
    fn add(&mut self, seqs: Arc<ExplicitSeqs>, readers: Readers, shard: &mut ShardParts<'_>) {
        let recipients = match readers {
            Readers::Group(group) => Recipients::Group(group),
            Readers::One(recipient) => match shard.destinations.connect(&recipient) {
                Some(route) => Recipients::One(route),
                None => return seqs.state().release(),
            },
        };
        self.joined += 1;
        let ticket = self.joined;
        // The limit is still the one that the forwarder read when it joined: no pass promises more before it has
        // applied this change.
        let seq = self.promised;

        let kind = SourceKind::Explicit { advanced: seq };
        let id = shard.sources.add(seqs.state().clone(), kind, &shard.board.ready);
        let forwarder = ForwarderState {
            seqs,
            recipients,
            passed: seq,
            ticket,
            is_queued: false,
            is_recent: false,
        };
        self.forwarders.insert(id, forwarder);
        if self.limits.len() > 2 * shard.sources.len() {
            self.prune();
        }
        self.limits.push(Reverse(Ranked { seq, id, ticket }));
    }

    /// The forwarders of that receiver do not limit the merge any more. The next [`run`](Self::run) releases them.
    fn abandon(&mut self, destination: usize, sources: &Sources) {
        for (id, _) in sources.iter() {
            if let Some(forwarder) = self.forwarders.get_mut(id)
                && let Recipients::One(route) = &forwarder.recipients
                && route.destination == destination
            {
                self.abandoned.push(id);
            }
        }
    }

    fn run(&mut self, work: &mut Vec<usize>, shard: &mut ShardParts<'_>) {
        self.release_abandoned(shard);
        for id in work.drain(..) {
            self.add_messages(id, shard);
        }
        let limit = self.raise_limit(shard);
        if limit > shard.sequencer.last() {
            self.clear_flags(shard.sources);
        }
        self.hand_out_up_to(limit, shard);
        shard.sequencer.advance_to(limit);
    }
}

impl OrderedMerge {
    /// Clears the wake-up flags of forwarders. The receivers that wait are woken, and set the flags again.
    fn clear_flags(&mut self, sources: &Sources) {
        for id in self.recent.drain(..) {
            let Some(forwarder) = self.forwarders.get_mut(id) else { continue };
            forwarder.is_recent = false;
            // An idle forwarder keeps its flag, and so does one that becomes idle.
            if sources[id].phase == Phase::Active {
                sources[id].state.clear_needs_pass(sources.keeps_flags());
            }
        }
    }

    /// Takes in what the pass has found at a forwarder.
    fn add_messages(&mut self, id: usize, shard: &mut ShardParts<'_>) {
        let Some(forwarder) = self.forwarders.get_mut(id) else { return };
        let source = &shard.sources[id];
        let has_messages = source.assigned < source.tail;
        if let SourceKind::Explicit { advanced } = source.kind {
            forwarder.passed = forwarder.passed.max(advanced);
        }
        if has_messages {
            forwarder.passed = forwarder.passed.max(forwarder.seqs.seq(source.tail - 1));
        }
        // After many changes, only a later pass applies the one that says that the receiver has left.
        if !source.state.has_receiver_left() {
            self.highest = self.highest.max(forwarder.passed);
        }

        if !std::mem::replace(&mut forwarder.is_recent, true) {
            self.recent.push(id);
        }
        if !has_messages {
            if source.ended {
                self.finish(id, shard);
            }
        } else if !std::mem::replace(&mut forwarder.is_queued, true) {
            let seq = forwarder.seqs.seq(source.assigned);
            self.heads.push(Reverse(Ranked { seq, id, ticket: forwarder.ticket }));
        }
    }

    /// Raises the limit as far as possible, and returns it.
    fn raise_limit(&mut self, shard: &mut ShardParts<'_>) -> u64 {
        while let Some(mut lowest) = self.limits.peek_mut() {
            let ranked = &mut lowest.0;
            let forwarder =
                self.forwarders.find(ranked).filter(|_| !shard.sources[ranked.id].ended);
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
            if shard.board.topology.promise(limit, shard.generation) {
                self.promised = limit;
            } else {
                // A forwarder may have joined. The pass that applies the change decides.
                shard.sources.request_pass();
            }
        }
        self.promised
    }

    /// Hands out messages up to `limit`.
    fn hand_out_up_to(&mut self, limit: u64, shard: &mut ShardParts<'_>) {
        while let Some(&Reverse(next)) = self.heads.peek() {
            if next.seq > limit {
                break;
            }
            self.heads.pop();
            let others = self.heads.peek().map(|Reverse(other)| other.seq - 1);
            let stop = others.map_or(limit, |others| others.min(limit));
            if let Some(seq) = self.hand_out_run(next.id, stop, shard) {
                self.heads.push(Reverse(Ranked { seq, ..next }));
            }
        }
    }

    /// Hands out the next run of a forwarder, with sequence numbers up to `stop`, but at least one message.
    ///
    /// Returns the number of the message that comes next. If there is none, a forwarder that has ended is released.
    fn hand_out_run(&mut self, id: usize, stop: u64, shard: &mut ShardParts<'_>) -> Option<u64> {
        let (forwarder, source) = (self.forwarders.get_mut(id)?, &mut shard.sources[id]);
        let SeqSpan { len, first, mask, last } =
            forwarder.seqs.span(source.assigned, source.tail, stop);
        source.assigned += len;
        let is_all = source.assigned == source.tail;
        let ends = is_all && source.ended;
        let run =
            Run { len: len as u32, first_seq: first, detail: mask, last: ends, ..Run::default() };
        forwarder.recipients.hand_out(run, shard.destinations);
        source.state.set_assigned(source.assigned, last);

        let next = (!is_all).then(|| forwarder.seqs.seq(source.assigned));
        forwarder.is_queued = next.is_some();
        if let Recipients::Group(_) = forwarder.recipients {
            // The run may be for no member. Then no receiver reports free slots to the writer.
            shard.sources.wake_writer(id);
        }
        if ends {
            self.release(id, shard);
        }
        next
    }

    /// Ends a forwarder without messages left.
    fn finish(&mut self, id: usize, shard: &mut ShardParts<'_>) {
        let Some(forwarder) = self.forwarders.get_mut(id) else { return };
        // The receiver does not know a forwarder that has had no message. The writer has withdrawn it.
        if shard.sources[id].assigned > 0 {
            let run = Run { first_seq: shard.sequencer.last(), last: true, ..Run::default() };
            forwarder.recipients.hand_out(run, shard.destinations);
        }
        self.release(id, shard);
    }

    fn release_abandoned(&mut self, shard: &mut ShardParts<'_>) {
        if self.abandoned.is_empty() {
            return;
        }
        for id in std::mem::take(&mut self.abandoned) {
            self.release(id, shard);
        }
        self.prune();
    }

    fn release(&mut self, id: usize, shard: &mut ShardParts<'_>) {
        let Some(forwarder) = self.forwarders.remove(id) else { return };
        shard.sources.release(id);
        match forwarder.recipients {
            Recipients::One(route) => shard.destinations.end_source(route.destination),
            Recipients::Group(group) => group.release(shard.destinations),
        }
    }

    /// Removes forwarders that were released from the queues.
    fn prune(&mut self) {
        self.limits.retain(|Reverse(ranked)| self.forwarders.find(ranked).is_some());
        self.heads.retain(|Reverse(ranked)| self.forwarders.find(ranked).is_some());
    }
}

impl Forwarders {
    fn insert(&mut self, id: usize, forwarder: ForwarderState) {
        self.0.resize_with(self.0.len().max(id + 1), || None);
        self.0[id] = Some(Box::new(forwarder));
    }

    fn remove(&mut self, id: usize) -> Option<Box<ForwarderState>> {
        let forwarder = self.0.get_mut(id)?.take();
        while self.0.pop_if(|last| last.is_none()).is_some() {}
        shrink_list(&mut self.0, 0);
        forwarder
    }

    fn get_mut(&mut self, id: usize) -> Option<&mut ForwarderState> {
        self.0.get_mut(id)?.as_deref_mut()
    }

    /// Returns the forwarder of an entry in a queue. None if it was released.
    fn find(&self, ranked: &Ranked) -> Option<&ForwarderState> {
        self.0.get(ranked.id)?.as_deref().filter(|forwarder| forwarder.ticket == ranked.ticket)
    }
}

impl Recipients {
    /// Hands out a run. Its key is still missing.
    fn hand_out(&self, run: Run, destinations: &mut Destinations) {
        match self {
            Self::One(Route { destination, key }) => {
                destinations.deliver_to(*destination).push(Run { key: *key, ..run });
            }
            Self::Group(group) => hand_out_to_group(group, run, destinations),
        }
    }
}

/// Hands out a run in parts whose numbers are adjacent. The lane of a forwarder never streams.
fn hand_out_to_group(group: &GroupLane, run: Run, destinations: &mut Destinations) {
    let mut hand_out = |first_seq, len: u32| {
        group.hand_out(first_seq, len.into(), u64::MAX, true, destinations).wake_all(destinations);
    };
    let mut mask = run.mask();
    if mask == 0 && run.len > 0 {
        hand_out(run.first_seq, run.len);
    }
    while mask != 0 {
        let offset = mask.trailing_zeros();
        let len = (mask >> offset).trailing_ones();
        hand_out(run.first_seq + u64::from(offset), len);
        mask &= u64::MAX.unbounded_shl(offset + len);
    }
}
