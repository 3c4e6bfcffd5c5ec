//! What a close of the engine waits for at one receiver, and what wakes it.
//!
//! A close waits for one thing at a time, so the other lanes and receivers pay nothing for it.
//!
//! | the close waits until | it is woken by |
//! |---|---|
//! | a lane is read | the receiver, where that would wake a blocked sender (`lane/state/stall.rs`) |
//! | | a pass that applies a change or a fence: a lane can lose messages by these |
//! | | for a skipping member, the clock: later broadcasts can overwrite all that it has left |
//! | a shared receiver has passed its messages on | the call that gets one |
//! | the messages are handled | the progress, the end of a job, `into_shared`, or the drop of a `Progress` |
//! | any of these | the drop of the receiver; the end of the engine; a request for a manual pass |

use std::any::Any;

use super::{Endpoint, Incoming, TableState};
use crate::engine::driver::{Condition, OnClock, Policy, Shard};
use crate::engine::receive::progress::ProgressCell;
use crate::engine::wait::{Parker, WaiterId};
use crate::sync::{Arc, Ordering::Relaxed, back_off_while};

impl Endpoint {
    /// Returns the receivers of an engine. Some may have been dropped.
    pub(crate) fn all(shard: &Shard) -> Vec<Arc<Self>> {
        let downcast = |it| {
            Arc::<dyn Any + Send + Sync>::downcast(it as _).expect("each receiver has an endpoint")
        };
        shard.engine.receivers.all().into_iter().map(downcast).collect()
    }

    /// Whether the receiver has gone, or has received everything that was sent to it. With a `Progress`, it also has to
    /// have handled everything.
    pub(crate) fn is_drained(&self) -> bool {
        let state = self.table.lock();
        state.unread_lane().is_none() && self.is_done_with_received(&state)
    }

    /// Returns something that a close has to wait for. None if the receiver [is drained](Self::is_drained).
    pub(crate) fn remainder(self: &Arc<Self>) -> Option<Remainder> {
        let state = self.table.lock();
        let lane = state.unread_lane().cloned();
        if lane.is_none() && self.is_done_with_received(&state) {
            return None;
        }
        Some(Remainder {
            shard: self.shard.upgrade()?,
            endpoint: self.clone(),
            lane,
            id: None,
            at_progress: None,
        })
    }

    /// Returns how many messages a close leaves unread, and how many of them have sequence numbers.
    pub(crate) fn left_unread(&self) -> (u64, u64) {
        let state = self.table.lock();
        if state.has_left || state.is_internal {
            return (0, 0);
        }
        let (mut unread, mut numbered) = (0, 0);
        for lane in state.lanes.values() {
            let counts = lane.counts(&|| true);
            unread += counts.depth();
            numbered += counts.assigned.saturating_sub(counts.received).min(counts.depth());
        }
        let held = self.held(&state);
        (unread + held, numbered + held)
    }

    /// Whether nothing is left to do about the messages that are out of the lanes.
    fn is_done_with_received(&self, state: &TableState) -> bool {
        if state.has_left {
            return state.discards_counted;
        }
        let is_done =
            |cell: &Arc<ProgressCell>| !self.has_open_job().unwrap_or_else(|| !cell.is_caught_up());
        state.is_internal || self.held(state) == 0 && state.watched_progress().is_none_or(is_done)
    }

    /// Whether the receiver may still work on a message, of which no `Progress` tells: it has had one, and does not
    /// wait for the next.
    pub(crate) fn may_be_at_work(&self) -> bool {
        let state = self.table.lock();
        let is_unwatched =
            !state.has_left && !state.is_internal && state.watched_progress().is_none();
        let is_idle = self.is_lent.get() == 0 && self.inbox.parker().has_waiter();
        is_unwatched && state.received() > 0 && !is_idle
    }

    /// Whether the program holds a `Progress` of the receiver, and that has not handled all its messages.
    pub(crate) fn is_unfinished(&self) -> bool {
        let state = self.table.lock();
        let cell = state.watched_progress().filter(|_| state.is_progress_public && !state.has_left);
        cell.is_some_and(|cell| self.has_open_job().unwrap_or_else(|| cell.has_unhandled_message()))
    }

    /// Whether a worker of a shared receiver has not finished its job. None if the receiver counts no jobs: then its
    /// progress decides.
    fn has_open_job(&self) -> Option<bool> {
        // Relaxed: the caller has found that the receiver holds no message, so this count has them all.
        self.jobs.get().map(|jobs| jobs.ended() < self.passed_on.load(Relaxed))
    }

    /// If the receiver is being dropped, waits until it has counted its unread messages. It needs no shard for that.
    pub(crate) fn wait_until_discards_counted(&self) {
        back_off_while(|| self.table.lock().is_counting_discards());
    }
}

impl TableState {
    /// Returns a lane with a message for which a close waits. The newest one, which tends to be read last.
    fn unread_lane(&self) -> Option<&Incoming> {
        self.lanes.values().rev().find(|lane| self.has_unread(lane))
    }

    fn has_unread(&self, lane: &Incoming) -> bool {
        !self.has_left && !self.is_internal && lane.counts(&|| true).depth() > 0
    }

    fn is_counting_discards(&self) -> bool {
        self.has_left && !self.discards_counted
    }

    /// Returns the receiver's progress if there is a `Progress` of it. Then a message counts only when it is handled.
    fn watched_progress(&self) -> Option<&Arc<ProgressCell>> {
        self.progress.as_ref().filter(|cell| cell.handles.get() > 0)
    }
}

/// A part of a receiver's work is done, or the engine has ended. The module's documentation lists the wake-ups.
pub(crate) struct Remainder {
    shard: Arc<Shard>,
    endpoint: Arc<Endpoint>,
    /// The lane to be read. Without one, the close waits for the messages that are out of the lanes.
    lane: Option<Incoming>,
    /// The place among the closes of the engine. Dropping the condition frees it.
    id: Option<WaiterId>,
    /// The place among the waiters for the receiver's progress.
    at_progress: Option<(Arc<ProgressCell>, WaiterId)>,
}

impl Condition for Remainder {
    fn policy(&self) -> Policy {
        // The look runs the passes.
        Policy { on_clock: OnClock::End, outlasts_engine: true, ..Policy::PLAIN }
    }

    fn look(&mut self) -> bool {
        self.shard.run_until_idle();
        let state = self.endpoint.table.lock();
        let is_done = match &self.lane {
            Some(lane) => !state.has_unread(lane),
            None => self.endpoint.is_done_with_received(&state),
        };
        is_done || self.shard.is_poisoned()
    }

    fn needs_clock(&mut self) -> bool {
        self.lane.is_some() && self.endpoint.inbox.skips()
    }

    fn announce(&mut self, parker: &Arc<Parker>) -> bool {
        self.withdraw();
        let closes = &self.shard.engine.drain_waiters;
        self.id = Some(closes.add(parker, 0));

        if let Some(lane) = &self.lane {
            lane.state().announce_close(closes, lane.cursor().is_some());
        } else {
            let progress = self.endpoint.table.lock().progress.clone();
            self.at_progress = progress.map(|cell| {
                let id = cell.add_waiter(parker, self.endpoint.inbox.last_known_seq());
                (cell, id)
            });
        }
        // Receivers pass only a light barrier.
        true
    }

    fn withdraw(&mut self) {
        let Some(id) = self.id.take() else { return };
        self.shard.engine.drain_waiters.remove(id);
        if let Some(incoming) = &self.lane {
            incoming.state().withdraw_close();
        }
        if let Some((cell, id)) = self.at_progress.take() {
            cell.waiters.remove(id);
        }
    }
}

impl Drop for Remainder {
    fn drop(&mut self) {
        self.withdraw();
    }
}
