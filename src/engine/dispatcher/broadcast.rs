//! Broadcasts: one run for several receivers, and the members that join and leave.

use super::destinations::Destinations;
use super::sequencer::Sequencer;
use super::source::{Broadcast, Member, Recipients, Route, SourceKind, TURN_MAX};
use super::sources::Sources;
use crate::engine::board::Membership;
use crate::engine::lane::{NO_POSITION, Run};
use crate::sync::{Arc, shrink_list};

/// Whether everything has its number that a broadcaster sent before, when it was a sender. If not, the next pass goes
/// on with the broadcaster.
pub(super) fn has_predecessor_ended(id: usize, sources: &mut Sources) -> bool {
    let source = &mut sources[id];
    let SourceKind::Broadcast(broadcast) = &mut source.kind else {
        unreachable!("it is a broadcaster")
    };
    if broadcast.predecessor.as_ref().is_some_and(|predecessor| !predecessor.is_released()) {
        // The sender had ended before the broadcaster began. So the next pass, at the latest, assigns all its numbers.
        source.postpone();
        sources.request_pass();
        return false;
    }
    broadcast.predecessor = None;
    true
}

/// The turn of a broadcaster. True if it has more for this pass.
pub(super) fn run_turn(
    id: usize,
    sequencer: &mut Sequencer,
    sources: &mut Sources,
    destinations: &mut Destinations,
) -> bool {
    let keeps_flags = sources.keeps_flags();
    let source = &mut sources[id];
    let SourceKind::Broadcast(broadcast) = &mut source.kind else {
        unreachable!("it is a broadcaster")
    };
    let (position, rest) = (source.assigned, source.tail - source.assigned);
    let len = if source.ended { rest } else { rest.min(TURN_MAX) };
    let run = Run { len: len as u32, last: source.ended, ..Run::default() };
    broadcast.assign(run, position, keeps_flags, sequencer, destinations);
    broadcast.wake_members(destinations);
    source.assigned += len;

    if run.last {
        for member in std::mem::take(&mut broadcast.members) {
            destinations.end_broadcaster(member.route.destination, id);
        }
        sources.release(id);
        return false;
    }
    // The numbers alone can free slots: of messages that no member gets, and of those that a skipping member can lose
    // now. No receiver reports these slots to the writer.
    let is_for_none = broadcast.members.iter().all(|member| member.start > position);
    if is_for_none || broadcast.members.iter().any(|member| member.cursor.skips()) {
        sources.wake_writer(id);
    }
    len < rest
}

impl Broadcast {
    /// Assigns sequence numbers to a run that begins at `position`, and [hands it out](Self::hand_out).
    #[inline(always)]
    pub(super) fn assign(
        &self,
        run: Run,
        position: u64,
        keeps_flags: bool,
        sequencer: &mut Sequencer,
        destinations: &mut Destinations,
    ) {
        let (len, end) = (u64::from(run.len), position + u64::from(run.len));
        // Before the entries are written: a receiver that reads one may park, and set the flag again. A member that
        // gets nothing of the run still relies on the flag.
        let is_for_all = || len > 0 && self.members.iter().all(|member| member.start < end);
        self.lane.clear_needs_pass(keeps_flags || !is_for_all());
        let first_seq = sequencer.assign(len);
        if len > 0 {
            self.lane.set_assigned(end, sequencer.last());
            if let Some(tally) = self.lane.tally.get() {
                let is_heard = self.members.iter().any(|member| member.start < end);
                tally.add_run(sequencer.last(), if is_heard { 0 } else { len });
            }
        }
        // No receiver knows a lane that has had no message.
        if len > 0 || run.last && end > 0 {
            self.hand_out(Run { first_seq, ..run }, position, destinations);
        }
    }

    /// Hands out a run that begins at `position` to the members that have begun there. Its key is still missing.
    ///
    /// The caller has to [wake](Self::wake_members) the members.
    #[inline(always)]
    pub(super) fn hand_out(&self, run: Run, position: u64, destinations: &mut Destinations) {
        for member in &self.members {
            if member.start <= position {
                member.hand_out(run, position, destinations);
            } else if run.last {
                member.hand_out_end(run.first_seq, member.start, destinations);
            }
        }
    }

    /// Whether a member may be parked. The caller has passed a fence.
    #[inline(always)]
    pub(super) fn has_parked_member(&self) -> bool {
        for member in &self.members {
            if member.parker.has_waiter() {
                return true;
            }
        }
        false
    }

    /// Has the pass wake each member that is parked.
    pub(super) fn wake_members(&self, destinations: &mut Destinations) {
        self.members.iter().for_each(|member| destinations.wake_receiver(member.route.destination));
    }
}

impl Member {
    #[inline(always)]
    fn hand_out(&self, run: Run, position: u64, destinations: &mut Destinations) {
        let Route { destination, key } = self.route;
        let writer = destinations[destination].writer();
        if writer.inbox().skips() {
            writer.push_skippable(Run { key, ..run }, position, &self.cursor);
        } else {
            writer.push(Run { key, ..run });
        }
    }

    /// Hands out the end of the lane, as a run without messages.
    #[cold]
    fn hand_out_end(&self, first_seq: u64, position: u64, destinations: &mut Destinations) {
        self.hand_out(Run { first_seq, last: true, ..Run::default() }, position, destinations);
        destinations.wake_receiver(self.route.destination);
    }

    /// The member gets the messages from this position on. To be called before one of them is handed out.
    fn begin(&mut self, position: u64) {
        self.start = position;
        self.cursor.join_at(position);
    }
}

/// Adds a member, unless its source or its receiver has gone. It gets nothing until it [begins](begin_member).
pub(super) fn add_member(
    membership: &Membership,
    sources: &mut Sources,
    destinations: &mut Destinations,
) {
    // The lane may be retired.
    let found = source_of(membership).map(|(id, target)| (id, sources.broadcast_mut(id, target)));
    let Some((id, Some(broadcast))) = found else {
        membership.cursor.end_at(0);
        membership.inbox.sources.withdraw();
        return destinations.close_if_abandoned(&membership.inbox);
    };
    let Some(route) = destinations.connect(&membership.inbox, membership.key) else { return };
    // The receiver has had no run of this lane, and may be parked: it relies on the flag. See `Dispatcher::collect`.
    broadcast.lane.set_needs_pass();
    let (cursor, parker) = (membership.cursor.clone(), membership.inbox.parker().clone());
    broadcast.members.push(Member { cursor, route, parker, start: NO_POSITION });
    destinations[route.destination].broadcasters.push(id);
    // The writer may wait until the member has joined.
    sources.wake_writer(id);
    sources.set_members_joined();
}

/// Has a member get the messages that have no sequence numbers yet; in a follower, those forwarded after it joined.
pub(super) fn begin_member(membership: &Membership, sources: &mut Sources) {
    let Some((id, target)) = source_of(membership) else { return };
    let start = match &membership.explicit_seqs {
        Some((_, start)) => *start,
        None => assigned(id, target, sources),
    };
    let members = sources.broadcast_mut(id, target).into_iter().flat_map(|it| &mut it.members);
    if let Some(member) = members.rev().find(|it| Arc::ptr_eq(&it.cursor, &membership.cursor)) {
        member.begin(start);
    }
}

/// Removes a member that leaves, or that its group has removed.
pub(super) fn remove_member(
    membership: &Membership,
    sequencer: &Sequencer,
    sources: &mut Sources,
    destinations: &mut Destinations,
) {
    let Some((id, target)) = source_of(membership) else { return };
    let Some(broadcast) = sources.broadcast_mut(id, target) else { return };
    let is_it = |member: &Member| Arc::ptr_eq(&member.cursor, &membership.cursor);
    let Some(at) = broadcast.members.iter().position(is_it) else { return };
    let member = broadcast.members.swap_remove(at);
    end_member(id, member, assigned(id, target, sources), sequencer, sources, destinations);
    sources.wake_writer(id);
}

/// Tells a member that nothing from `position` on is for it.
pub(super) fn end_member(
    id: usize,
    mut member: Member,
    position: u64,
    sequencer: &Sequencer,
    sources: &Sources,
    destinations: &mut Destinations,
) {
    if member.start == NO_POSITION {
        member.begin(position);
    }
    member.cursor.end_at(position);
    // A follower may have reached the highest sequence number, after which none comes.
    let is_forwarded = matches!(sources[id].kind, SourceKind::Forwarder(_));
    let first_seq = if is_forwarded { sequencer.last() } else { sequencer.next() };
    member.hand_out_end(first_seq, position, destinations);
    destinations.end_broadcaster(member.route.destination, id);
}

/// Removes the member whose receiver has gone.
pub(super) fn drop_member(
    id: usize,
    destination: usize,
    sources: &mut Sources,
    destinations: &mut Destinations,
) {
    let Some(source) = sources.get_mut(id) else { return };
    let broadcasts: &mut dyn Iterator<Item = _> = match &mut source.kind {
        SourceKind::Broadcast(broadcast) => &mut std::iter::once(broadcast),
        SourceKind::Outbox(outbox) => &mut outbox
            .targets
            .iter_mut()
            .flatten()
            .filter_map(|target| target.broadcast.as_deref_mut()),
        SourceKind::Forwarder(forwarder) => match &mut forwarder.recipients {
            Recipients::Group(broadcast) => &mut std::iter::once(broadcast),
            Recipients::One(_) => return,
        },
        SourceKind::Lane { .. } => return,
    };
    let mut removed = broadcasts.filter_map(|broadcast| {
        let is_it = |member: &Member| member.route.destination == destination;
        let at = broadcast.members.iter().position(is_it)?;
        broadcast.members.swap_remove(at);
        shrink_list(&mut broadcast.members, 0);
        Some(())
    });
    if removed.next().is_some() {
        destinations.end_source(destination);
        // The member may have been handed a run after its cursor had finished. It never reports those slots as free.
        sources.wake_writer(id);
    }
}

/// The source that a membership belongs to, and its target if the source is an outbox. None if the source has ended.
fn source_of(Membership { lane, target_log, .. }: &Membership) -> Option<(usize, Option<u16>)> {
    let Some(log) = target_log else { return Some((lane.id()? as usize, None)) };
    Some((log.state().id()? as usize, Some(lane.id()? as u16)))
}

/// Messages before this position of the lane have their sequence numbers.
fn assigned(id: usize, target: Option<u16>, sources: &Sources) -> u64 {
    let source = &sources[id];
    let Some(target) = target else { return source.assigned };
    let target = source.outbox().targets.get(usize::from(target)).and_then(Option::as_ref);
    target.map_or(0, |target| target.assigned)
}
