//! Broadcasts: one run for several receivers, and the members that join and leave.
//!
//! A broadcast needs a free entry in the inbox of every member. If one inbox is full, the source waits there, and
//! nothing is handed out. A group with an owner has other rules: see `send/owned_group.rs`.

use super::destinations::Destinations;
use super::sequencer::Sequencer;
use super::source::{Member, Recipients, Route, SourceKind, TURN_MAX};
use super::sources::Sources;
use crate::engine::board::Membership;
use crate::engine::lane::{Run, Tally};
use crate::sync::Arc;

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
    granted: Option<usize>,
    sequencer: &mut Sequencer,
    sources: &mut Sources,
    destinations: &mut Destinations,
) -> bool {
    let mut members = sources.take_members(id, None);
    let waits =
        !sources[id].never_waits() && must_wait(id, &members, granted, sources, destinations);
    if !waits {
        assign_run(id, &mut members, sequencer, sources, destinations);
    }
    sources.put_members(id, None, members);
    let source = &sources[id];
    let has_more = source.assigned < source.tail;
    if source.ended && !has_more {
        sources.release(id);
        return false;
    }
    !waits && has_more
}

fn assign_run(
    id: usize,
    members: &mut Vec<Member>,
    sequencer: &mut Sequencer,
    sources: &mut Sources,
    destinations: &mut Destinations,
) {
    let keeps_flags = sources.keeps_flags();
    let source = &mut sources[id];
    let (start, rest) = (source.assigned, source.tail - source.assigned);
    let len = if source.ended { rest } else { rest.min(TURN_MAX) };
    // Before the entries are written: a receiver that reads one may park, and set the flag again.
    source.state().clear_needs_pass(keeps_flags || skips_member(members, start + len));
    let first_seq = sequencer.assign(len);
    let run = Run { len: len as u32, first_seq, last: source.ended, ..Run::default() };
    source.assigned += len;
    if len > 0 {
        source.state().set_assigned(source.assigned, sequencer.last());
    }
    let (is_known, never_waits) = (source.assigned > 0, source.ended || source.is_reserved);
    end_wait(id, sources, destinations);
    // The numbers alone can free slots: of messages that no member gets, and of those that a skipping member can lose
    // now. No receiver reports these slots to the writer.
    let is_for_none = members.iter().all(|member| member.start > start);
    if is_for_none || members.iter().any(|member| member.cursor.skips()) {
        sources.wake_writer(id);
    }
    // No receiver knows a lane that has had no message.
    if is_known {
        match sources[id].state().tally.get() {
            Some(tally) => hand_out_counted(members, run, start, tally, destinations),
            None => hand_out(members, run, start, never_waits, destinations),
        }
    }
    if run.last {
        for member in std::mem::take(members) {
            destinations.end_broadcaster(member.route.destination, id);
        }
    }
}

/// Hands out a run that begins at `position` to the members that have begun there. Its key is still missing. If the
/// lane has not `ended`, the caller has found a free entry in each inbox.
pub(super) fn hand_out(
    members: &[Member],
    run: Run,
    position: u64,
    ended: bool,
    destinations: &mut Destinations,
) {
    for member in members {
        let Route { destination, key } = member.route;
        let run = match member.start <= position {
            true => Run { key, ..run },
            false if run.last => Run { key, len: 0, mask: 0, ..run },
            false => continue,
        };
        destinations[destination].hand_out(run, ended, true);
        destinations.wake_receiver(destination);
    }
}

/// Hands out a run in a group with an owner: to each member from its start on, whether its inbox is full or not.
pub(super) fn hand_out_counted(
    members: &[Member],
    run: Run,
    position: u64,
    tally: &Tally,
    destinations: &mut Destinations,
) {
    let len = u64::from(run.len);
    let mut unheard = len;
    for member in members {
        let skipped = member.start.saturating_sub(position).min(len);
        unheard = unheard.min(skipped);
        if skipped < len || run.last {
            let Route { destination, key } = member.route;
            let first_seq = run.first_seq + skipped;
            let run = Run { key, len: (len - skipped) as u32, first_seq, ..run };
            destinations[destination].hand_out(run, true, true);
            destinations.wake_receiver(destination);
        }
    }
    if len > 0 {
        tally.add_run(run.first_seq + len - 1, unheard);
    }
}

/// Whether a member gets nothing of a run that ends before `end`. It still relies on the lane's wake-up flag then.
pub(super) fn skips_member(members: &[Member], end: u64) -> bool {
    members.iter().any(|member| member.start >= end)
}

/// Whether a broadcast has to wait, because the inbox of a member is full. Then the source waits there.
pub(super) fn must_wait(
    id: usize,
    members: &[Member],
    granted: Option<usize>,
    sources: &mut Sources,
    destinations: &mut Destinations,
) -> bool {
    let full = members.iter().map(|member| member.route.destination).find(|&at| {
        let destination = &mut destinations[at];
        // The reserved entry may have gone to a source that has ended.
        if granted == Some(at) {
            destination.free_entries(1) == 0
        } else {
            destination.must_broadcast_wait(id, sources)
        }
    });
    let Some(full) = full else { return false };
    sources[id].state().clear_needs_pass(sources.keeps_flags());
    destinations.block(full, id, sources, true);
    true
}

/// Ends the wait of a broadcast that may have waited. The entries that were kept for it are free for other sources.
pub(super) fn end_wait(id: usize, sources: &mut Sources, destinations: &Destinations) {
    if sources[id].ticket.take().is_some() && destinations.has_full() {
        sources.request_pass();
    }
}

/// Adds a member, unless its source or its receiver has gone.
pub(super) fn add_member(
    membership: Membership,
    sources: &mut Sources,
    destinations: &mut Destinations,
) {
    let Some((id, target)) = source_of(&membership) else { return };
    if sources.broadcast_mut(id, target).is_none() {
        return; // the lane is retired
    }
    let Some(route) = destinations.connect(&membership.inbox, membership.key) else { return };
    let start = match &membership.explicit_seqs {
        Some((_, start)) => *start,
        None => assigned(id, target, sources).max(membership.not_before),
    };
    let Some(broadcast) = sources.broadcast_mut(id, target) else {
        unreachable!("the lane of a group has members")
    };
    // Before anything that follows is handed out.
    membership.cursor.join_at(start);
    // The receiver has had no run of this lane, and may be parked: it relies on the flag. See `Dispatcher::collect`.
    broadcast.lane.set_needs_pass();
    let cursor = membership.cursor;
    broadcast.members.push(Member { cursor, route, start });
    destinations[route.destination].add_broadcaster(id);
    // The writer may wait until the member has joined.
    sources.wake_writer(id);
    sources.set_members_joined();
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
    // The source may have waited for the inbox of this member.
    sources.reactivate(id);
    sources.wake_writer(id);
}

/// Tells a member that nothing from `position` on is for it.
pub(super) fn end_member(
    id: usize,
    member: Member,
    position: u64,
    sequencer: &Sequencer,
    sources: &Sources,
    destinations: &mut Destinations,
) {
    member.cursor.end_at(position);
    let Route { destination, key } = member.route;
    // A follower may have reached the highest sequence number, after which none comes.
    let is_forwarded = matches!(sources[id].kind, SourceKind::Forwarder(_));
    let first_seq = if is_forwarded { sequencer.last() } else { sequencer.next() };
    let run = Run { key, first_seq, last: true, ..Run::default() };
    destinations[destination].hand_out(run, true, true);
    destinations.wake_receiver(destination);
    destinations.end_broadcaster(destination, id);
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
        Some(broadcast.members.swap_remove(at))
    });
    if removed.next().is_some() {
        // Without the list of destinations that have lost their last source: this receiver has gone.
        destinations[destination].end_source();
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
