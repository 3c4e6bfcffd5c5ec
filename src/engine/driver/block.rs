//! How a thread waits: a receiver, a sender of a full lane, or a caller that waits for a sequence number.
//!
//! ```text
//!   check ─▶ pass, check, … ─▶ register ─▶ heavy barrier ─▶ request a pass ─▶ check ─▶ park ─▶ check …
//! ```
//!
//! The waiter passes a closure to [`wait`](Shard::wait). The closure checks for the result, and prepares for parking:
//! see [`WaitStep`]. The thread first runs a few passes, with a check after each, and pauses or yields in between. Then
//! it parks. Why it cannot sleep through a publication is explained in `wait/parker.rs`.
//!
//! `poll.rs` has the same for tasks, and uses the steps that are defined here.

use super::Shard;
use super::mode::Drive;
use crate::engine::wait::{Deadline, Parker, WaiterId};
use crate::sync::{self, Arc, LINGER, Mechanism, SPIN_ROUNDS, YIELD_ROUNDS};

/// What the closure of a waiter has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitStep {
    /// Return the result if it is there.
    Check,
    /// Set the wake-up flags of the sources that matter. The waiter is about to park.
    BeforePark,
}

/// What a thread or task waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitFor {
    /// Messages, or free slots for them.
    Message {
        /// How often a thread checks, with a pause before each, until it runs the first pass. If messages come in
        /// bursts, more of them gather meanwhile. A pass costs as much for few messages as for many, and takes the
        /// cache lines of the senders.
        polls: u32,
        /// The receiver waits for the next message of one lane, and polls that lane itself.
        one_lane: bool,
        /// The waiter asks all publishers that matter for fences, and then need not pass a heavy barrier before it
        /// parks. A thread also [lingers](Shard::linger) before it parks.
        fenced: bool,
    },
    /// Messages, or any move of the clock.
    Event,
    /// Like `Event`, for a receiver that is behind others. It also waits for its assigned messages after the engine was
    /// closed, since the others continue to handle theirs.
    DependentEvent,
    /// The sequence number of the caller's own message. The parker is that of its source.
    OwnSeq,
    /// The clock, or the progress of a receiver, to reach this sequence number.
    Seq(u64),
    /// The sequence number of a mark. No barrier is needed: the thread that assigns the number looks for the waiter
    /// under a lock. No pass has to be requested: that was done when the mark was submitted.
    Mark,
    /// The next state of a slot.
    SlotChange,
    /// The other end of a question, or the mark of its answer. The waiter is also woken when the engine closes, by a
    /// list with a lock. It runs no passes: the answering thread requests those that are needed.
    Answer,
}

impl WaitFor {
    /// Messages or free slots. The first pass runs at once.
    pub(crate) const EAGER: Self = Self::Message { polls: 0, one_lane: false, fenced: false };

    /// Whether the waiter may rely on the fences of the publishers.
    pub(crate) fn is_fenced(self) -> bool {
        matches!(self, Self::Message { fenced: true, .. })
    }

    /// Whether the publisher looks for the waiter under a lock, and has requested the pass that is needed.
    pub(super) fn is_locked(self) -> bool {
        matches!(self, Self::Mark | Self::Answer)
    }

    /// Whether the waiter runs passes although there is a dispatcher thread.
    fn runs_passes_beside_thread(self) -> bool {
        matches!(self, Self::OwnSeq | Self::Seq(_) | Self::Mark)
    }
}

/// Why a wait ended without a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unfinished {
    Timeout,
    Poisoned,
}

impl Shard {
    /// Blocks the thread until `waiter` returns a result.
    ///
    /// # Errors
    ///
    /// If the deadline has passed, or the shard's lock is poisoned.
    pub(crate) fn wait<R>(
        &self,
        parker: &Arc<Parker>,
        deadline: Option<Deadline>,
        what: WaitFor,
        mut waiter: impl FnMut(WaitStep) -> Option<R>,
    ) -> Result<R, Unfinished> {
        if let Some(found) = self.spin(what, &mut waiter) {
            return Ok(found);
        }
        if what.is_fenced()
            && let Some(found) = self.linger(parker, deadline, &mut waiter)
        {
            return Ok(found);
        }
        let mut clock_id = None;
        let result = loop {
            parker.register_thread();
            self.register_for_clock(&mut clock_id, parker, what);
            waiter(WaitStep::BeforePark);
            if what.is_fenced() && parker.has_fences() {
                // Pairs with the fences of all publishers. An earlier heavy barrier has made sure that they pass them.
                fence!("wait.fence", SeqCst);
            } else if !what.is_locked() {
                // Pairs with the light barriers of all publishers: they see the parker registered, or the last check
                // finds what they have published.
                heavy!("wait.heavy");
                if what.is_fenced() {
                    parker.confirm_fences();
                }
            }
            if !what.is_locked() {
                self.request_pass();
                self.sweep_for(what);
            }
            if let Some(found) = self.check_before_park(what, &mut waiter) {
                parker.unregister();
                break found;
            }
            let is_in_time = parker.park(deadline);
            if !is_in_time {
                parker.unregister();
            }
            if let Some(found) = waiter(WaitStep::Check) {
                break Ok(found);
            }
            if !is_in_time || deadline.is_some_and(Deadline::has_passed) {
                break Err(Unfinished::Timeout);
            }
        };
        self.unregister_from_clock(&mut clock_id);
        result
    }

    /// The part of a wait before the thread parks. With manual passes, spinning cannot help, so this checks only once.
    fn spin<R>(&self, what: WaitFor, waiter: &mut impl FnMut(WaitStep) -> Option<R>) -> Option<R> {
        if let Drive::Manual(_) = self.engine.drive {
            return waiter(WaitStep::Check);
        }
        if let WaitFor::Message { polls, .. } = what {
            for _ in 0..polls {
                (0..4).for_each(|_| sync::pause());
                if let Some(found) = waiter(WaitStep::Check) {
                    return Some(found);
                }
            }
        }
        // A receiver that polls the progress of others takes their cache line for each message. So it yields at once.
        let first = if what == WaitFor::DependentEvent { SPIN_ROUNDS } else { 0 };
        for round in first..SPIN_ROUNDS + YIELD_ROUNDS {
            self.try_pass_for(what);
            if let Some(found) = waiter(WaitStep::Check) {
                return Some(found);
            }
            // The clock often moves by other receivers' passes. A waiter for any event gives them a moment.
            let sweeps = match what {
                WaitFor::Seq(_) => round == first,
                what => what == WaitFor::Event && round == SPIN_ROUNDS,
            };
            if sweeps
                && self.sweep_for(what)
                && let Some(found) = waiter(WaitStep::Check)
            {
                return Some(found);
            }
            if round < SPIN_ROUNDS {
                (0..1 << round).for_each(|_| sync::pause());
            } else {
                sync::yield_now();
            }
        }
        None
    }

    /// Goes on polling for a short time, if that has often spared the receiver a park. To park and to be woken takes
    /// about as long, and delays the message.
    fn linger<R>(
        &self,
        parker: &Parker,
        deadline: Option<Deadline>,
        waiter: &mut impl FnMut(WaitStep) -> Option<R>,
    ) -> Option<R> {
        let time = LINGER.filter(|_| !self.is_manual() && Mechanism::Lingering.is_on())?;
        let end = parker.lingering.begin().then(|| Deadline::after(time)).flatten()?;
        let end = deadline.map_or(end, |deadline| deadline.min(end));
        while !end.has_passed() {
            self.try_pass();
            if let Some(found) = waiter(WaitStep::Check) {
                parker.lingering.succeed();
                return Some(found);
            }
            sync::yield_now();
        }
        None
    }

    /// Runs a pass for a waiter, if the drive allows that.
    pub(crate) fn try_pass_for(&self, what: WaitFor) {
        match what {
            WaitFor::Answer => {}
            what if what.runs_passes_beside_thread() => self.try_pass_beside_thread(),
            _ => self.try_pass(),
        }
    }

    /// Has the messages of other shards numbered, for a waiter that needs the clock to move. True if it is one.
    pub(super) fn sweep_for(&self, what: WaitFor) -> bool {
        let needs_clock = match what {
            WaitFor::Event | WaitFor::DependentEvent => true,
            WaitFor::Seq(seq) => seq > self.clock().now(),
            _ => false,
        };
        if needs_clock {
            self.sweep_for_waiter();
        }
        needs_clock
    }

    /// The last check before the waiter parks. Fails if the shard's lock is poisoned, because then nothing would
    /// wake the waiter.
    pub(super) fn check_before_park<R>(
        &self,
        what: WaitFor,
        waiter: &mut impl FnMut(WaitStep) -> Option<R>,
    ) -> Option<Result<R, Unfinished>> {
        if let Some(found) = waiter(WaitStep::Check) {
            return Some(Ok(found));
        }
        if !self.is_poisoned() {
            return None;
        }
        // Checks once more, for what was published between the first check and the end of the engine.
        match waiter(WaitStep::Check) {
            Some(found) => Some(Ok(found)),
            None if what == WaitFor::DependentEvent && self.global.is_closing() => None,
            None => Some(Err(Unfinished::Poisoned)),
        }
    }

    /// Registers the waiter with the clock, if it waits for the clock or for the engine's end.
    pub(super) fn register_for_clock(
        &self,
        id: &mut Option<WaiterId>,
        parker: &Arc<Parker>,
        what: WaitFor,
    ) {
        // A waiter that was woken by something else is still registered.
        self.unregister_from_clock(id);
        let clock_waiters = &self.global.clock_waiters;
        *id = match what {
            WaitFor::Message { .. } | WaitFor::Mark => None,
            WaitFor::OwnSeq => {
                parker.await_seqs();
                None
            }
            WaitFor::Event | WaitFor::DependentEvent => Some(clock_waiters.add_receiver(parker)),
            WaitFor::Seq(seq) if seq > self.keep_handed_out() => {
                Some(clock_waiters.add(parker, seq))
            }
            // These wait for something else than the clock, but the engine may close.
            WaitFor::Seq(_) | WaitFor::Answer | WaitFor::SlotChange => {
                Some(clock_waiters.add_for_close(parker))
            }
        };
    }

    #[inline]
    pub(crate) fn unregister_from_clock(&self, id: &mut Option<WaiterId>) {
        if let Some(id) = id.take() {
            self.global.clock_waiters.remove(id);
        }
    }
}
