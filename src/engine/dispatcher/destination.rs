//! One destination: a receiver's inbox, and the sources that wait for a free entry in it, in the order in which they
//! came.
//!
//! **One entry is kept for broadcasts.** A broadcast needs a free entry in several inboxes at once. If the sources of
//! each inbox filled every entry as soon as it is free, that would never happen. So where a source broadcasts to this
//! receiver among others, other sources go on only while two entries are free. The last entry is for the broadcast that
//! has waited longest, at whichever inbox it waits. A broadcast, in turn, does not overtake sources that have waited
//! here for longer.

use std::collections::VecDeque;

use super::absorb::NewIds;
use super::source::{Phase, SourceState};
use super::sources::Sources;
use crate::engine::lane::{Inbox, InboxWriter, Run};
use crate::engine::wait::Parker;
use crate::sync::Arc;

pub(super) struct Destination {
    id: usize,
    writer: InboxWriter,
    /// The sources that wait, by ticket. A source that has another ticket now, or none, no longer waits.
    waiting: VecDeque<Waiting>,
    /// The sources that broadcast to this receiver among others. A source is listed once for each of its lanes.
    broadcasters: Vec<usize>,
    /// How many entries only broadcasters may use.
    kept: u64,
    /// How many lanes have joined and not ended.
    sources: usize,
    /// Whether there ever was a source.
    had_source: bool,
    /// How many lanes in the dispatcher's tables refer to this destination, ended or not.
    pub(super) references: usize,
    /// Whether the receiver has left.
    pub(super) gone: bool,
    /// How many entries are reserved for sources that have waited, and take their turns in this pass.
    pub(super) granted: u64,
    /// How many entries the current window of an outbox needs.
    pub(super) reserved: u64,
    /// Whether the list of full destinations has this one.
    pub(super) is_full: bool,
    /// Whether the list of receivers to wake has this one.
    is_to_wake: bool,
}

#[derive(Clone, Copy)]
struct Waiting {
    source: usize,
    ticket: u64,
    is_broadcast: bool,
}

impl Destination {
    pub(super) fn new(id: usize, inbox: Arc<Inbox>) -> Self {
        let writer = InboxWriter::new(inbox);
        Self {
            id,
            kept: writer.reserved(),
            writer,
            waiting: VecDeque::new(),
            broadcasters: Vec::new(),
            sources: 0,
            had_source: false,
            references: 0,
            gone: false,
            granted: 0,
            reserved: 0,
            is_full: false,
            is_to_wake: false,
        }
    }

    pub(super) fn inbox(&self) -> &Arc<Inbox> {
        self.writer.inbox()
    }

    pub(super) fn prepare_for_spinning(&mut self) {
        self.inbox().set_serves_spinning();
        // The queue can still have a source from an earlier wait.
        self.waiting.reserve(2 * self.sources);
    }

    /// Gives the destination its id in the shard that has absorbed it. `tickets` were drawn there before.
    pub(super) fn renumber(&mut self, id: usize, sources: &NewIds, tickets: u64) {
        self.id = id;
        if !self.gone {
            self.inbox().move_destination(super::to_id(id));
        }
        let renumber =
            |source: &mut usize| sources.find(*source).map(|new| *source = new).is_some();
        self.broadcasters.retain_mut(renumber);
        self.waiting.retain_mut(|waiting| {
            waiting.ticket += tickets;
            renumber(&mut waiting.source)
        });
    }

    // Sources come and go.

    /// A lane to this receiver has joined.
    pub(super) fn add_source(&mut self) {
        self.sources += 1;
        self.had_source = true;
        self.references += 1;
    }

    /// A lane to this receiver has ended. True if it was the last.
    pub(super) fn end_source(&mut self) -> bool {
        self.sources -= 1;
        self.references -= 1;
        self.sources == 0
    }

    /// Whether the receiver has to close: it is there, had a source, and has none now.
    pub(super) fn is_abandoned(&self) -> bool {
        self.had_source && self.sources == 0 && !self.gone
    }

    /// A source broadcasts to this receiver among others.
    pub(super) fn add_broadcaster(&mut self, source: usize) {
        self.broadcasters.push(source);
        self.kept = 1;
    }

    pub(super) fn remove_broadcaster(&mut self, source: usize) {
        if let Some(at) = self.broadcasters.iter().position(|&listed| listed == source) {
            self.broadcasters.swap_remove(at);
        }
        if self.broadcasters.is_empty() {
            self.kept = self.writer.reserved();
        }
    }

    /// Takes the list of broadcasters, when the receiver has gone.
    pub(super) fn take_broadcasters(&mut self) -> Vec<usize> {
        std::mem::take(&mut self.broadcasters)
    }

    // Free entries.

    /// How many entries are free, for any purpose. Reads the inbox's head if they seem fewer than `least`.
    pub(super) fn free_entries(&mut self, least: u64) -> u64 {
        self.writer.free_entries(least)
    }

    /// Whether an entry is free for a run that is no broadcast, beside the entries that are granted to sources.
    fn has_ungranted_entry(&mut self) -> bool {
        let taken = self.kept + self.granted;
        self.free_entries(taken + 1) > taken
    }

    /// Whether a source has to wait: other sources wait, or every free entry is kept or granted. A source that was
    /// granted an entry itself ignores both.
    pub(super) fn must_wait(&mut self, is_granted: bool) -> bool {
        let taken = self.reserved + if is_granted { 0 } else { self.granted + self.kept };
        (!is_granted && self.has_waiting())
            || self.free_entries(taken + 1) <= taken && !self.inbox().allows_overflow()
    }

    /// Whether a broadcast of a source has to wait here.
    pub(super) fn must_broadcast_wait(&mut self, source: usize, sources: &Sources) -> bool {
        if self.inbox().skips() {
            return false;
        }
        self.remove_stale(sources);
        let ticket = sources[source].ticket.unwrap_or(u64::MAX);
        let others_first = self.waiting.front().is_some_and(|first| first.ticket < ticket);
        others_first || self.free_for_broadcast(source, ticket, sources) == 0
    }

    /// How many entries are free for broadcasts of a source.
    fn free_for_broadcast(&mut self, source: usize, ticket: u64, sources: &Sources) -> u64 {
        let free = self.free_entries(self.granted + 2).saturating_sub(self.granted);
        let waits_longer =
            |other: &SourceState| other.ticket.is_some_and(|other_ticket| other_ticket < ticket);
        let mut others = self.broadcasters.iter().filter(|&&other| other != source);
        let is_kept = |other: &usize| sources.get(*other).is_some_and(waits_longer);
        if free == 1 && others.any(is_kept) { 0 } else { free }
    }

    // Handing out.

    /// Hands out a run. If its lane has `ended`, it must not wait: it goes to the overflow queue if the inbox is full.
    /// So does a broadcast to a skipping member, and any run if the inbox allows that. For other runs, the caller has
    /// found a free entry.
    pub(super) fn hand_out(&mut self, run: Run, ended: bool, is_broadcast: bool) {
        let is_skippable = is_broadcast && self.inbox().skips();
        let may_overflow = ended || is_skippable || self.inbox().allows_overflow();
        if may_overflow && !self.has_entry_for(is_broadcast) {
            self.writer.push_overflow(Run { is_skippable, ..run });
        } else {
            self.writer.write(run);
        }
    }

    /// In a follower: whether an entry is free for a run. If not, the receiver will request a pass when one is.
    pub(super) fn has_or_requests_entry(&mut self, is_broadcast: bool) -> bool {
        self.has_entry_for(is_broadcast) || {
            self.writer.request_capacity();
            self.has_entry_for(is_broadcast)
        }
    }

    fn has_entry_for(&mut self, is_broadcast: bool) -> bool {
        let kept = if is_broadcast { 0 } else { self.kept };
        self.free_entries(kept + 1) > kept
    }

    // Sources that wait.

    /// Makes a source wait: behind all others, unless it is a broadcast that has waited at another inbox before.
    pub(super) fn enqueue(
        &mut self,
        source: usize,
        state: &mut SourceState,
        ticket: u64,
        is_broadcast: bool,
    ) {
        state.phase = Phase::Blocked { ticket, destination: self.id };
        state.state().stalls.begin_wait(self.inbox().id());
        let at = self.waiting.partition_point(|waiting| waiting.ticket < ticket);
        // The queue may still have the same broadcast, from an earlier wait.
        if self.waiting.get(at).is_none_or(|waiting| waiting.ticket != ticket) {
            self.waiting.insert(at, Waiting { source, ticket, is_broadcast });
        }
    }

    /// The sources that wait, and some that no longer wait.
    pub(super) fn waiting_sources(&self) -> impl Iterator<Item = usize> {
        self.waiting.iter().map(|waiting| waiting.source)
    }

    /// Takes the source that has waited longest.
    pub(super) fn pop_waiting(&mut self, sources: &Sources) -> Option<usize> {
        self.remove_stale(sources);
        self.waiting.pop_front().map(|waiting| waiting.source)
    }

    /// Takes the source that has waited longest, and grants it an entry, if one is free.
    pub(super) fn grant_next(&mut self, sources: &Sources) -> Option<usize> {
        self.remove_stale(sources);
        if !self.can_grant(sources) {
            return None;
        }
        self.granted += 1;
        self.waiting.pop_front().map(|waiting| waiting.source)
    }

    /// Whether an entry is free for the source that has waited longest.
    fn can_grant(&mut self, sources: &Sources) -> bool {
        let Some(&Waiting { source, ticket, is_broadcast }) = self.waiting.front() else {
            return false;
        };
        if is_broadcast {
            self.free_for_broadcast(source, ticket, sources) > 0
        } else {
            self.has_ungranted_entry()
        }
    }

    /// Removes sources that no longer wait from the front of the queue.
    fn remove_stale(&mut self, sources: &Sources) {
        while let Some(&Waiting { source, ticket, .. }) = self.waiting.front() {
            let phase = Phase::Blocked { ticket, destination: self.id };
            if sources.get(source).is_some_and(|source| source.phase == phase) {
                return;
            }
            self.waiting.pop_front();
        }
    }

    /// Whether a source waits. The first in the queue may no longer do so; then the next pass serves the second.
    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Asks the receiver to request a pass when an entry is free. True if one is free already for the first source.
    pub(super) fn request_capacity(&mut self, sources: &Sources) -> bool {
        self.writer.request_capacity();
        self.can_grant(sources)
    }

    // Waking the receiver.

    /// Adds this destination to a list of receivers to wake, unless the list has it.
    #[inline]
    pub(super) fn add_to_wake(&mut self, receivers_to_wake: &mut Vec<usize>) {
        if !std::mem::replace(&mut self.is_to_wake, true) {
            receivers_to_wake.push(self.id);
        }
    }

    /// Notes that the list no longer has this destination. Returns the receiver's parker, if the receiver may be
    /// parked.
    pub(super) fn take_to_wake(&mut self) -> Option<&Arc<Parker>> {
        self.is_to_wake = false;
        Some(self.inbox().parker()).filter(|parker| parker.has_waiter())
    }

    /// Closes the inbox when the engine has ended, and wakes the receiver.
    pub(super) fn close(&self) {
        close_inbox(self.inbox());
    }
}

/// Closes an inbox when the engine has ended, and wakes its receiver.
pub(super) fn close_inbox(inbox: &Inbox) {
    inbox.close();
    inbox.parker().wake();
}
