//! What a `try_` method does before it reports that it has found nothing: a pass, or a wait for one.
//!
//! A `try_` method has to see everything that was sent before it was called. If a lane has such a message, that takes
//! a pass which begins after the call. If another thread holds the shard, the caller *takes a ticket* and requests a
//! pass. Then it waits until a pass has ended that had seen the ticket when it began, or until it can run one itself.
//!
//! ```text
//!   caller                          thread that runs passes
//!     under the list's lock:          begin: a ticket was taken? → under the lock, read the last one
//!       take a ticket                 the pass
//!     request a pass                  end: under the lock, remove the tickets up to there; then wake their owners
//!     the shard is free? → run a pass
//!     park
//! ```
//!
//! The wait is short, because the thread that holds the shard runs no user code until it has released it. After
//! that it runs wakers, and only then the pass that was requested. A waker can take long, or wait for the caller. So
//! the caller does not rely on that pass: it also looks for a free shard, now and then.

use super::mode::Drive;
use super::{Caller, Condition, Shard, WaitFor};
use crate::engine::wait::Parker;
use crate::sync::atomic::AtomicBool;
use crate::sync::{Arc, Mutex, Ordering::Relaxed, back_off, pause};

/// The callers that wait for a pass.
#[derive(Default)]
pub(super) struct PassTickets {
    /// Whether there are any.
    is_waited_for: AtomicBool,
    list: Mutex<TicketList>,
}

#[derive(Default)]
struct TicketList {
    /// The number of the last ticket.
    last: u64,
    waiting: Vec<(u64, Arc<Parker>)>,
}

impl PassTickets {
    fn take(&self, parker: &Arc<Parker>) -> u64 {
        let mut list = self.list.lock();
        list.last += 1;
        let ticket = list.last;
        list.waiting.push((ticket, parker.clone()));
        // Relaxed: the request for a pass, which follows, passes it on. A pass that sees it earlier takes the lock.
        self.is_waited_for.store(true, Relaxed);
        ticket
    }

    fn is_served(&self, ticket: u64) -> bool {
        self.list.lock().waiting.first().is_none_or(|(oldest, _)| *oldest > ticket)
    }

    /// A pass begins. Returns the last ticket that it will serve.
    #[inline]
    pub(super) fn begin_pass(&self) -> Option<u64> {
        // Relaxed: see `take`.
        self.is_waited_for.load(Relaxed).then(|| self.list.lock().last)
    }

    /// A pass has ended that has served the tickets up to `last`. Wakes their owners.
    #[cold]
    pub(super) fn end_pass(&self, last: u64) {
        let mut list = self.list.lock();
        let served: Vec<_> = list.waiting.extract_if(.., |(ticket, _)| *ticket <= last).collect();
        // Relaxed: see `take`.
        self.is_waited_for.store(!list.waiting.is_empty(), Relaxed);
        drop(list);
        for (_, parker) in served {
            parker.wake();
        }
    }
}

impl Shard {
    /// Runs a pass for a call that has taken all that was handed out.
    pub(crate) fn pass_for(&self, caller: Caller, is_needed: impl FnOnce() -> bool) {
        match caller {
            Caller::Thread => self.pass_for_try(is_needed),
            Caller::Task if self.is_sharded() || is_needed() => self.try_pass_beside_thread(),
            Caller::Task => {}
        }
    }

    /// Whether a `try_` method needs no pass if the lanes to its receiver have no news. It needs one if a member has
    /// left, if the hook has to be called, or if only the callers' passes move a follower's clock.
    #[inline]
    pub(crate) fn may_skip_pass(&self) -> bool {
        let others_run_passes = self.is_sharded() || matches!(self.engine.drive, Drive::Thread(_));
        others_run_passes && !self.live().board.has_changes()
    }

    /// Whether the shard still runs, has handed out all that it has claimed, and no change of its topology
    /// waits for a pass.
    #[inline(always)]
    pub(crate) fn is_settled(&self) -> bool {
        // A shard that was absorbed takes the long way, which keeps this free of calls.
        self.board.lock.is_in_use() && !self.board.has_changes() && self.board.has_handed_out_all()
    }

    /// Whether the shard has no work that the lanes of a receiver would not show. The caller reads its inbox next.
    ///
    /// A message can get its number before its sender has rung. So all claimed numbers have to be handed out, unless
    /// the receiver reads the tails of all its lanes.
    #[inline]
    pub(crate) fn is_at_rest(&self) -> bool {
        self.may_skip_pass() && (!self.is_sharded() || self.live().board.has_handed_out_all())
    }

    /// Runs a pass for a `try_` method that has found nothing.
    ///
    /// With a dispatcher thread, or if another thread holds the shard, that happens only if `is_needed`: there is
    /// something that a pass can find. Then the call may wait, until a pass has begun and ended.
    pub(crate) fn pass_for_try(&self, is_needed: impl FnOnce() -> bool) {
        match &self.engine.drive {
            Drive::Manual(hook) => return self.call_hook(hook),
            Drive::Callers => {
                if let Some(held) = self.try_lock() {
                    self.run_passes_and_callbacks(held);
                    return;
                }
            }
            Drive::Thread(_) => {}
        }
        if is_needed() {
            self.complete_pass();
        }
    }

    /// Runs passes as a `try_` method does, until `is_done`, or until no further pass is due.
    ///
    /// Asks only once if the program runs the passes, or if they wait for forwarders.
    pub(crate) fn pass_until(&self, is_done: impl Fn() -> bool) {
        let may_help = || !(self.is_manual() || self.is_follower() || self.is_poisoned());
        loop {
            self.pass_for_try(|| true);
            let is_due = may_help() && self.live().board.description.needs_pass();
            if !is_due || is_done() {
                return;
            }
        }
    }

    /// Returns when a pass has ended that has begun after the call, or when the engine is closed.
    #[cold]
    fn complete_pass(&self) {
        if self.spins() || self.live().board.serves_spinning() {
            return self.spin_for_pass();
        }
        let mut shard = self.live();
        // A shard that is absorbed ends its tickets without a pass.
        while !shard.pass_or_wait() && shard.board.lock.is_retired() {
            shard = shard.live();
        }
    }

    /// Runs a pass as soon as the shard is free. A spinning thread must neither take a ticket nor serve one.
    fn spin_for_pass(&self) {
        let mut attempts = 0_u32;
        while !self.is_poisoned() {
            if let Some(held) = self.try_lock() {
                self.run_passes_and_callbacks(held);
                return;
            }
            if self.spins() {
                pause();
            } else {
                back_off(attempts);
            }
            attempts = attempts.saturating_add(1);
        }
    }

    /// Runs a pass, and returns true. Or waits until a ticket of this shard is served, or can never be.
    fn pass_or_wait(&self) -> bool {
        if let Some(held) = self.try_lock() {
            self.run_passes_and_callbacks(held);
            return true;
        }
        if self.is_poisoned() {
            return false;
        }
        let parker = Arc::default();
        let ticket = self.pass_tickets.take(&parker);
        self.request_pass();
        if self.is_poisoned() || self.board.lock.is_retired() {
            // The end of a shard wakes only the callers that had their ticket before.
            return false;
        }
        let mut passed = Passed { shard: self, ticket, parker, has_run_pass: false };
        self.wait(&mut passed, None).is_ok() && passed.has_run_pass
    }
}

/// A pass has served a ticket, or the waiter has found the shard free and has run a pass itself.
///
/// The thread that ends the pass publishes that under the lock of the tickets, and wakes the waiter.
struct Passed<'a> {
    shard: &'a Shard,
    ticket: u64,
    parker: Arc<Parker>,
    has_run_pass: bool,
}

impl Condition for Passed<'_> {
    fn kind(&self) -> WaitFor {
        WaitFor::Pass
    }

    fn look(&mut self) -> bool {
        if self.shard.pass_tickets.is_served(self.ticket) {
            return true;
        }
        let Some(held) = self.shard.try_lock() else { return false };
        self.shard.run_passes_and_callbacks(held);
        self.has_run_pass = true;
        true
    }

    fn parker(&self) -> Option<&Arc<Parker>> {
        Some(&self.parker)
    }
}
