//! Changes of the topology: sources and receivers that join, end and leave.
//!
//! The dispatcher releases lazily what has gone. A source whose receiver has left skips the messages to that receiver,
//! and stays until it ends itself. A destination is removed with the last route to it.

use std::collections::VecDeque;

use super::Dispatcher;
use super::destinations::close_inbox;
use super::outbox;
use super::source::{Broadcast, OutboxState, OutboxTarget, Recipients, SourceKind, TopologyCheck};
use super::sources::Sources;
use crate::engine::board::{Change, Claims, NewWriter, Post, Readers, Topology};
use crate::engine::lane::Inboxes;
use crate::engine::lane::{ExplicitSeqs, Inbox, LaneState, TargetLog};
use crate::sync::Arc;

/// One pass applies at most this many changes. The threads that make changes never wait, so they could keep the thread
/// that runs the pass busy for ever. Between two passes they find the dispatcher free, and apply their changes
/// themselves.
const CHANGES_MAX: usize = 256;

/// How an engine ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shutdown {
    /// A pass has panicked, so the state of the dispatcher is unknown.
    Panic,
    /// The engine was closed between two passes.
    Closed,
}

impl Shutdown {
    pub(crate) fn close_lane(self, lane: &LaneState) {
        match self {
            Self::Panic => lane.poison(),
            Self::Closed => lane.close(),
        }
    }

    /// Closes the ends that a post names, which no pass will apply any more.
    fn close_post(self, post: &Post) {
        if let Post::Join { lane, inbox, .. } = post {
            self.close_lane(lane);
            close_inbox(inbox);
        }
    }

    /// Closes the ends that a change names, which no pass will apply any more.
    fn close_change(self, change: &Change) {
        match change {
            Change::AddReceiver { inbox, .. } | Change::RemoveReceiver { inbox } => {
                close_inbox(inbox);
            }
            Change::AddMembers { .. }
            | Change::RemoveMembers { .. }
            | Change::EndStreams { .. }
            | Change::RemoveGroup { .. } => {}
            Change::AddWriter { writer, readers } => {
                self.close_lane(match writer {
                    NewWriter::Lane { lane, .. } | NewWriter::Target { lane, .. } => lane,
                    NewWriter::Forwarder(explicit_seqs) => explicit_seqs.state(),
                    NewWriter::Outbox(log) => log.state(),
                });
                if let Readers::One { inbox, .. } = readers {
                    close_inbox(inbox);
                }
            }
            Change::EndSource { source } => self.close_lane(source.state()),
            Change::RetireTarget { log, .. } | Change::RemoveTarget { log, .. } => {
                self.close_lane(log.state());
            }
        }
    }
}

/// How far the dispatcher has applied the changes.
#[derive(Default)]
pub(super) struct Changes {
    /// The generation of the topology that the dispatcher has applied.
    generation: u64,
    /// Changes that the dispatcher has taken from the shared list, and not applied yet.
    pending: VecDeque<Change>,
    /// The generation once all of `pending` is applied.
    pending_generation: u64,
}

impl Changes {
    pub(super) fn generation(&self) -> u64 {
        self.generation
    }

    /// The changes that were taken from the shared list, and not applied yet.
    pub(super) fn taken(&mut self) -> &mut VecDeque<Change> {
        &mut self.pending
    }

    /// Makes sure that every change is applied that came before the messages of a source: a member that had joined a
    /// group when a message was sent gets it, and an outbox's target is known.
    ///
    /// A message that a newer change may precede is left to the next pass, which applies that change, and then goes on
    /// whatever changes meanwhile. Returns whether this pass can assign any numbers.
    pub(super) fn check(&self, topology: &Topology, id: usize, sources: &mut Sources) -> bool {
        let source = &mut sources[id];
        let generation = topology.generation();
        let now = TopologyCheck { tail: source.tail, ended: source.ended, generation };
        let before = std::mem::replace(&mut source.checked, now);
        if generation == self.generation {
            return true;
        }
        let is_applied = before.generation <= self.generation;
        if is_applied && (before.tail, before.ended) == (now.tail, now.ended) {
            return true;
        }
        let has_checked = is_applied && before.tail > source.assigned;
        if has_checked {
            (source.tail, source.ended) = (before.tail, false);
        } else {
            source.postpone();
        }
        sources.request_pass();
        has_checked
    }
}

impl Dispatcher {
    /// Whether all changes are applied.
    pub(crate) fn is_current(&self) -> bool {
        self.board.topology.generation() == self.changes.generation
    }

    /// Returns how many changes of the topology were applied, as of the last list that was finished.
    #[inline]
    pub(crate) fn generation(&self) -> u64 {
        self.changes.generation
    }

    /// Applies the changes that were listed, up to the limit of a pass.
    pub(super) fn apply_changes(&mut self) {
        let changes = &mut self.changes;
        let is_rest = !changes.pending.is_empty();
        if !is_rest {
            changes.pending_generation = self.board.topology.take(&mut changes.pending);
        }
        // A change can name a sender that has joined just before it.
        self.apply_posts();
        for _ in 0..CHANGES_MAX {
            let Some(change) = self.changes.pending.pop_front() else { break };
            self.apply(change);
        }
        if self.changes.pending.is_empty() {
            self.changes.generation = self.changes.pending_generation;
            self.changes.pending.shrink_to(CHANGES_MAX);
        }
        // A pass that finishes an earlier list has used up the requests for the changes that came since.
        if !self.changes.pending.is_empty() || is_rest && !self.is_current() {
            self.sources.request_pass();
        }
    }

    fn apply(&mut self, change: Change) {
        match change {
            Change::AddReceiver { inbox, join } => {
                self.destinations.add(&inbox);
                self.add_join(join, Some(inbox));
            }
            Change::AddWriter { writer, readers } => self.add_writer(writer, &readers),
            Change::AddMembers { join } => self.add_join(join, None),
            Change::RemoveMembers { leave } => self.add_leave(*leave),
            Change::RemoveGroup { backlog } => backlog.abandon(&mut self.destinations),
            Change::EndStreams { backlog } => self.end_streams(&backlog),
            Change::EndSource { source } => self.reactivate(source.state()),
            Change::RemoveTarget { log, target } => self.remove_target(&log, target),
            Change::RetireTarget { log, lane } => self.retire_target(&log, &lane),
            Change::RemoveReceiver { inbox } => self.remove_receiver(&inbox),
        }
        if self.serves_spinning() {
            self.prepare_for_spinning();
        }
    }

    fn add_writer(&mut self, writer: NewWriter, readers: &Readers) {
        // If the receiver has gone, a lane joins all the same, and its messages are skipped.
        let (route, group) = match readers {
            Readers::None => (None, None),
            Readers::One { inbox, key } => (self.destinations.connect(inbox, *key), None),
            Readers::Group(group) => (None, Some(group)),
        };
        let broadcast = |lane: &Arc<LaneState>, after| {
            group.map(|group| Broadcast::new(lane.clone(), after, group.clone()))
        };

        match writer {
            NewWriter::Lane { lane, after } => self.add_source(match broadcast(&lane, after) {
                Some(broadcast) => SourceKind::Broadcast(broadcast),
                None => SourceKind::Lane { lane, route, new: None },
            }),
            NewWriter::Forwarder(seqs) => match (broadcast(seqs.state(), None), route) {
                (Some(broadcast), _) => self.add_forwarder(seqs, Recipients::Group(broadcast)),
                (None, Some(route)) => self.add_forwarder(seqs, Recipients::One(route)),
                (None, None) => seqs.state().release(),
            },
            NewWriter::Outbox(log) => self.add_source(SourceKind::Outbox(OutboxState::new(log))),
            NewWriter::Target { log, index, lane } => {
                let broadcast = broadcast(&lane, None).map(Box::new);
                self.add_target(&log, index, OutboxTarget::new(lane, route, broadcast));
            }
        }
    }

    /// Applies the posts.
    #[inline]
    pub(super) fn apply_posts(&mut self) {
        if !self.board.posts.is_empty() {
            self.apply_all(self.board.posts.take());
        }
    }

    /// Applies the posts, and refuses further ones. Then goes on as each holder [begins](Self::begin_hold).
    pub(crate) fn seal_posts(&mut self) {
        self.apply_all(self.board.posts.seal());
        self.begin_hold();
    }

    #[cold]
    fn apply_all(&mut self, posts: impl Iterator<Item = Post>) {
        for post in posts {
            match post {
                Post::Join { lane, .. } if lane.is_known() => {}
                Post::Join { lane, inbox, new } => {
                    self.destinations.add(&inbox);
                    let route = self.destinations.connect(&inbox, new.key);
                    route.inspect(|_| inbox.add_lane(new.capacity));
                    self.add_source(SourceKind::Lane { lane, route, new: Some(new) });
                }
                Post::End { lane } => self.reactivate(&lane),
                Post::Close { inbox } => {
                    self.destinations.add(&inbox);
                    self.destinations.close_if_abandoned(&inbox);
                }
            }
        }
        if self.serves_spinning() {
            self.prepare_for_spinning();
        }
    }

    fn add_source(&mut self, kind: SourceKind) {
        let is_broadcaster = matches!(kind, SourceKind::Broadcast(_));
        let id = self.sources.add(kind, &self.board.ready);
        // Now, since the first pass that finds a message of the source can come much later.
        self.work.reserve(1);
        self.served.reserve(1);
        if self.serves_spinning() || is_broadcaster {
            // The sweeper learns of the source now, and not with the first message that a pass finds: that allocates.
            self.served.push(id);
        }
    }

    /// Prepares the shard for passes without a system call or an allocation.
    pub(super) fn prepare_for_spinning(&mut self) {
        // Each reservation with numbers becomes a run. Each source can have a few without.
        let broadcasts = self.sources.iter().flat_map(|(_, source)| source.broadcasts());
        let of_groups: usize = broadcasts.map(|it| it.group.backlog.prepare_for_spinning()).sum();
        let reservations =
            of_groups + self.destinations.prepare_for_spinning() + 2 * self.sources.len();
        // `Claims` would free memory that is no larger than its own.
        self.claims.reserve(reservations + Claims::new().capacity() + 1);
        self.work.reserve(self.sources.len());
        // A source can be served for a reservation, and then in its turn.
        self.served.reserve(2 * self.sources.len());
    }

    fn add_forwarder(&mut self, explicit: Arc<ExplicitSeqs>, recipients: Recipients) {
        let Some(merge) = &mut self.merge else { unreachable!("only a follower has forwarders") };
        merge.add(explicit, recipients, &mut self.sources, &self.board.ready);
    }

    fn add_target(&mut self, log: &TargetLog, index: u16, target: OutboxTarget) {
        let Some(id) = log.state().id() else {
            // The outbox was revoked, and its writer does not know that yet.
            target.lane.revoke_at(0);
            target.lane.release();
            if let Some(route) = target.route {
                self.destinations.end_source(route.destination);
            }
            if let Some(broadcast) = target.broadcast {
                broadcast.group.release(&mut self.destinations);
            }
            return;
        };
        target.lane.set_id(u32::from(index));
        let outbox = self.sources[id as usize].outbox_mut();
        outbox.broadcasts |= target.broadcast.is_some();
        let index = usize::from(index);
        if outbox.targets.len() <= index {
            outbox.targets.resize_with(index + 1, || None);
        }
        outbox.targets[index] = Some(target);
    }

    /// Polls a source that has ended, also if it was idle.
    fn reactivate(&mut self, state: &LaneState) {
        if let Some(id) = state.id() {
            self.sources.reactivate(id as usize);
        }
    }

    fn remove_target(&mut self, log: &TargetLog, index: u16) {
        let Some(id) = log.state().id() else { return };
        let (id, index) = (id as usize, usize::from(index));
        let assigned = self.sources[id].assigned;
        let targets = &mut self.sources[id].outbox_mut().targets;
        let Some(Some(target)) = targets.get_mut(index) else { return };
        target.removed = true;
        // The log may still name a message that the writer has taken back. The pass that skips it ends the target.
        let is_named = |position| usize::from(log.target(position)) == index;
        let is_in_log = target.retires && (assigned..log.state().published().0).any(is_named);
        if target.is_finished() && !is_in_log {
            let Self { sequencer, sources, destinations, .. } = self;
            outbox::finish_target(id, index, sequencer, sources, destinations);
        }
    }

    fn retire_target(&mut self, log: &TargetLog, lane: &LaneState) {
        let (Some(id), Some(index)) = (log.state().id(), lane.id()) else { return };
        let Self { sequencer, sources, destinations, .. } = self;
        outbox::try_retire(id as usize, index as usize, sequencer, sources, destinations);
    }

    fn remove_receiver(&mut self, inbox: &Inbox) {
        let Self { sources, destinations, .. } = self;
        let Some(id) = inbox.destination_id() else { return };
        inbox.clear_destination();
        destinations[id].gone = true;
        if let Some(merge) = &mut self.merge {
            merge.abandon(id, sources);
        }
        destinations.remove_if_unused(id);
    }

    /// Closes every end that the dispatcher knows, when the engine has ended, so that none of them waits for a pass.
    pub(crate) fn close_all(&mut self, shutdown: Shutdown) {
        // A panic may have come while the pass applied changes, so `pending` may have some.
        let mut listed = VecDeque::new();
        self.board.topology.take_last(&mut listed);
        for change in self.changes.pending.drain(..).chain(listed) {
            shutdown.close_change(&change);
        }
        self.board.posts.seal().for_each(|post| shutdown.close_post(&post));
        self.lanes().for_each(|lane| shutdown.close_lane(lane));
        self.destinations.close_all();
        self.close_marks();
    }
}
