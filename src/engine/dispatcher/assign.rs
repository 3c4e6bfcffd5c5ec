//! Turns: a pass assigns sequence numbers to one source after the other, and hands their runs out.
//!
//! A turn is one run of a lane, to its receiver or to several (`broadcast.rs`), or a bounded number of messages of an
//! outbox (`outbox.rs`). Sources take turns until everything that the pass has collected has numbers or waits.
//!
//! A source that finds no free entry in an inbox waits in the queue of that inbox. A later source does not go first,
//! also if an entry becomes free meanwhile. (If only the first source of each pass changed, one of two lanes to the
//! same inbox could get every free entry, and the other none.)
//!
//! **A source that has ended never waits.** All the rest of it gets numbers at once. Its runs go to the inbox's
//! overflow queue if the inbox is full. So do messages whose numbers a sweep has reserved.

use super::Dispatcher;
use super::broadcast;
use super::destinations::Destinations;
use super::outbox::OutboxTurn;
use super::sequencer::Sequencer;
use super::source::{Phase, SourceKind, TURN_MAX};
use super::sources::Sources;
use crate::engine::lane::Run;

impl Dispatcher {
    /// Lets the sources in `work` take turns until each of them is done or waits.
    pub(super) fn assign_messages(&mut self) {
        if self.work.is_empty() {
            return;
        }
        let mut work = std::mem::take(&mut self.work);
        work.iter().for_each(|&id| self.served.push(id));
        while !work.is_empty() {
            work.retain(|&id| self.run_turn(id));
        }
        self.work = work;
    }

    /// The first step of each holder of the shard, but for the fast path.
    ///
    /// It hands out the messages whose numbers sweeps have reserved, while the topology is as the sweeps have found
    /// it. The next pass reports the wake-ups.
    #[inline]
    pub(crate) fn begin_hold(&mut self) {
        if self.board.reservations.is_open() {
            self.run_reserved_turns();
        }
    }

    #[cold]
    fn run_reserved_turns(&mut self) {
        let Self { sequencer, sources, destinations, wake_ups, served, .. } = self;
        let window = &mut self.outbox_window;
        // The sweeper may have forgotten a source, and relies on its flag.
        let keeps_flags = sources.keeps_flags();
        sources.set_keeps_flags(true);
        sequencer.use_reservations(|sequencer, reservation| {
            let id = reservation.source as usize;
            let source = &mut sources[id];
            source.follow_fast_path();
            (source.tail, source.ended, source.is_reserved) = (reservation.end, false, true);
            while match sources[id].kind {
                SourceKind::Lane { .. } => {
                    run_lane_turn(id, false, sequencer, sources, destinations)
                }
                SourceKind::Broadcast(_) => {
                    broadcast::run_turn(id, None, sequencer, sources, destinations)
                }
                SourceKind::Outbox(_) => {
                    OutboxTurn { id, sequencer, sources, destinations, wake_ups, window }.run(None)
                }
                SourceKind::Forwarder(_) => unreachable!("a follower has no sweeps"),
            } {}
            if let Some(source) = sources.get_mut(id) {
                source.is_reserved = false;
                // Each source once, if the list must not grow.
                if !(sources.serves_spinning && served.contains(&id)) {
                    served.push(id);
                }
            }
        });
        sources.set_keeps_flags(keeps_flags);
        self.has_lifted_floor = true;
    }

    /// True if the source has more for this pass.
    #[inline]
    fn run_turn(&mut self, id: usize) -> bool {
        let Self { board, sequencer, changes, sources, destinations, .. } = self;
        let granted = take_grant(id, sources, destinations);
        match &sources[id].kind {
            SourceKind::Lane { .. } => {
                run_lane_turn(id, granted.is_some(), sequencer, sources, destinations)
            }
            SourceKind::Broadcast(_) => {
                broadcast::has_predecessor_ended(id, sources)
                    && changes.check(&board.topology, id, sources)
                    && broadcast::run_turn(id, granted, sequencer, sources, destinations)
            }
            SourceKind::Outbox(outbox) => {
                // Without a group, an outbox that has not ended finds out by itself that a target is not known yet.
                let needs_check = outbox.broadcasts || sources[id].ended;
                if needs_check && !changes.check(&board.topology, id, sources) {
                    return false;
                }
                let Self { wake_ups, outbox_window: window, .. } = self;
                OutboxTurn { id, sequencer, sources, destinations, wake_ups, window }.run(granted)
            }
            SourceKind::Forwarder(_) => unreachable!("a follower merges"),
        }
    }
}

/// Ends the wait of a source for which a free entry is reserved. Returns the destination at which it has waited.
#[inline]
fn take_grant(id: usize, sources: &mut Sources, destinations: &mut Destinations) -> Option<usize> {
    let source = &mut sources[id];
    let Phase::Granted { destination: at } = source.phase else { return None };
    source.phase = Phase::Active;
    if let Some(destination) = destinations.get_mut(at) {
        destination.granted -= 1;
    }
    Some(at)
}

/// True if the lane has more for this pass.
#[inline]
fn run_lane_turn(
    id: usize,
    is_granted: bool,
    sequencer: &mut Sequencer,
    sources: &mut Sources,
    destinations: &mut Destinations,
) -> bool {
    let keeps_flags = sources.keeps_flags();
    let source = &mut sources[id];
    let SourceKind::Lane { lane, route } = &source.kind else { unreachable!("it is a lane") };
    let is_unknown = source.ended && source.tail == 0;
    let route = route.filter(|route| !destinations[route.destination].gone && !is_unknown);
    let Some(route) = route else {
        disconnect_lane(id, sources, destinations);
        return false;
    };
    let (destination, rest) = (&mut destinations[route.destination], source.tail - source.assigned);
    // Before the entry is written: the receiver that reads it may park, and set the flag again.
    lane.clear_needs_pass(keeps_flags);
    let never_waits = source.ended || source.is_reserved;
    if !never_waits && destination.must_wait(is_granted) {
        destinations.block(route.destination, id, sources, false);
        return false;
    }
    let len = if source.ended { rest } else { rest.min(TURN_MAX) };
    let (ended, first_seq) = (source.ended, sequencer.assign(len));
    let run = Run { key: route.key, len: len as u32, first_seq, last: ended, ..Run::default() };
    destination.hand_out(run, never_waits, false);
    source.assigned += len;
    if len > 0 {
        lane.set_assigned(source.assigned, sequencer.last());
    }
    destinations.wake_receiver(route.destination);
    if ended {
        disconnect_lane(id, sources, destinations);
        return false;
    }
    len < rest
}

/// Takes a lane from its receiver: all of its messages have numbers, or the receiver has gone.
///
/// The lane stays a source until its sender ends, because gates wait for that. Its messages get no numbers.
fn disconnect_lane(id: usize, sources: &mut Sources, destinations: &mut Destinations) {
    let source = &mut sources[id];
    let SourceKind::Lane { route, .. } = &mut source.kind else { unreachable!("it is a lane") };
    let route = route.take();
    source.assigned = source.tail;
    if source.ended {
        sources.release(id);
    }
    if let Some(route) = route {
        destinations.end_source(route.destination);
    }
}
