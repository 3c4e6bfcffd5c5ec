//! Waits: their limits, their ends from other threads, and event loops.
//!
//! Each wait is a future of the public API, which the calling thread polls. If its time is up, the waker stays
//! registered, and tells the event loop when to call again. A sender keeps its future for that, and never polls it.
//!
//! `alarm` wakes the event loop. `inlet` has the waits of a receiver.

mod alarm;
mod inlet;

pub(super) use inlet::Inlet;

use std::cell::{RefCell, RefMut};
use std::ffi::{c_int, c_void};
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::ptr::NonNull;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use crossbeam_utils::CachePadded;
use crossbeam_utils::atomic::AtomicCell;
use parking_lot::{Condvar, Mutex};

use super::arguments::{create, required};
use super::status::mainspring_status::*;
use super::status::{Outcome, call, free, mainspring_status};
use crate::Sender;
use alarm::Alarm;

/// A timeout without a limit. So is any other negative one.
#[expect(dead_code, reason = "for C")]
pub const MAINSPRING_FOREVER: i64 = -1;

/// A future may ask to be polled again before it registers its waker. It gets so many polls after its time is up.
const LATE_POLLS: u32 = 64;

#[expect(clippy::disallowed_methods, reason = "the layer reads the time here")]
fn now() -> Instant {
    Instant::now()
}

/// Ends waits from another thread, and wakes an event loop to call again. Many waits can share one. Any threads.
pub(super) struct mainspring_waiter(Arc<Shared>);

#[derive(Default)]
struct Shared {
    is_cancelled: Mutex<bool>,
    has_changed: Condvar,
    /// None once the waiter is freed. The lock is held while it rings.
    alarm: Mutex<Option<Alarm>>,
}

impl Shared {
    fn ring(&self) {
        self.alarm.lock().iter().for_each(Alarm::ring);
    }
}

/// The waker of one wait.
struct Signal {
    waiter: Arc<Shared>,
    /// Changes only under the waiter's `is_cancelled` lock.
    phase: AtomicCell<Phase>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Waiting,
    Woken,
    /// The call has returned, and the wake-up is for the event loop.
    HandedOver,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        let lock = self.waiter.is_cancelled.lock();
        let before = self.phase.swap(Phase::Woken);
        drop(lock);
        match before {
            Phase::Waiting => _ = self.waiter.has_changed.notify_all(),
            Phase::HandedOver => self.waiter.ring(),
            Phase::Woken => {}
        }
    }
}

/// The two arguments of each function that waits.
#[derive(Clone, Copy)]
pub(super) struct Wait<'a> {
    timeout: Option<Duration>,
    waiter: Option<&'a Arc<Shared>>,
}

impl<'a> Wait<'a> {
    #[inline]
    pub(super) fn new(timeout_ms: i64, waiter: Option<&'a mainspring_waiter>) -> Self {
        let waiter = waiter.map(|waiter| &waiter.0);
        Self { timeout: u64::try_from(timeout_ms).ok().map(Duration::from_millis), waiter }
    }

    pub(super) fn has_waiter(self) -> bool {
        self.waiter.is_some()
    }

    /// Whether a blocking call of the public API will do.
    #[inline]
    pub(super) fn is_plain(self) -> bool {
        self.timeout.is_none() && self.waiter.is_none()
    }

    /// Whether an attempt that has failed is all that the caller wants.
    #[inline]
    pub(super) fn is_attempt(self) -> bool {
        self.timeout == Some(Duration::ZERO) && self.waiter.is_none()
    }

    pub(super) fn outlasts(self, time: Duration) -> bool {
        self.timeout.is_none_or(|timeout| timeout > time)
    }

    /// A cancelled waiter also ends a call that would not have to wait. Otherwise a busy handle would never notice.
    #[inline]
    pub(super) fn check(self) -> Outcome {
        let is_cancelled = self.waiter.is_some_and(|waiter| *waiter.is_cancelled.lock());
        if is_cancelled { Err(MAINSPRING_CANCELLED.into()) } else { Ok(()) }
    }

    /// Returns a function for what is left of the time from now on.
    pub(super) fn countdown(self) -> impl Fn() -> Self {
        let began = now();
        move || Self {
            timeout: self.timeout.map(|time| time.saturating_sub(now() - began)),
            ..self
        }
    }

    pub(super) fn run<F: Future + ?Sized>(self, future: Pin<&mut F>) -> Outcome<F::Output> {
        self.check()?;
        // A task of tokio may have called the C code.
        let mut future = tokio::task::unconstrained(future);
        let deadline = self.timeout.and_then(|time| now().checked_add(time));
        let waiter = self.waiter.cloned().unwrap_or_default();
        let signal =
            Arc::new(Signal { waiter: waiter.clone(), phase: AtomicCell::new(Phase::Waiting) });
        let waker = Waker::from(signal.clone());
        let mut late_polls = 0;
        loop {
            if let Poll::Ready(output) =
                Pin::new(&mut future).poll(&mut Context::from_waker(&waker))
            {
                return Ok(output);
            }

            let mut is_cancelled = waiter.is_cancelled.lock();
            let is_idle =
                |is_cancelled: &mut bool| !*is_cancelled && signal.phase.load() == Phase::Waiting;
            match deadline {
                Some(deadline) => {
                    _ = waiter.has_changed.wait_while_until(&mut is_cancelled, is_idle, deadline);
                }
                None => waiter.has_changed.wait_while(&mut is_cancelled, is_idle),
            }
            if *is_cancelled {
                return Err(MAINSPRING_CANCELLED.into());
            }

            late_polls += u32::from(deadline.is_some_and(|deadline| deadline <= now()));
            let is_woken = signal.phase.load() == Phase::Woken;
            if is_woken && late_polls <= LATE_POLLS {
                signal.phase.store(Phase::Waiting);
                continue;
            }
            signal.phase.store(Phase::HandedOver);
            drop(is_cancelled);
            if is_woken {
                waker.wake();
            }
            return Err(MAINSPRING_TIMEOUT.into());
        }
    }
}

/// A sender of the public API, with the future of its last wait.
pub(super) struct Waitable<T> {
    /// Borrows `value`, so it is dropped before any other use of that.
    kept: Option<Kept>,
    /// From a `Box`. A `Box` itself would claim the only access whenever this struct is moved or borrowed.
    ///
    /// Padded, as are the handles of senders and receivers: one thread allocates both ends, and two write to them.
    value: NonNull<CachePadded<T>>,
}

/// A wait that an event loop has taken over.
struct Kept {
    _future: Pin<Box<dyn Erased>>,
    waiter: Arc<Shared>,
    goal: Goal,
}

/// What a sender waits for.
#[derive(Clone, Copy)]
pub(super) enum Goal {
    FreeSlot,
    Number,
}

trait Erased {}

impl<T> Erased for T {}

impl<T: 'static> Waitable<T> {
    pub(super) fn new(value: T) -> Self {
        Self { kept: None, value: Box::into_non_null(Box::new(CachePadded::new(value))) }
    }

    #[inline]
    pub(super) fn get(&mut self) -> &mut T {
        self.kept = None;
        // SAFETY: `self` owns the value, and the only other borrow has just ended.
        unsafe { self.value.as_mut() }
    }

    /// As [`get`](Self::get), for a call that sends nothing. An event loop that waited repeats its own call.
    pub(super) fn get_and_wake(&mut self) -> &mut T {
        if let Some(kept) = self.kept.take() {
            kept.waiter.ring();
        }
        self.get()
    }

    /// `start` has to be cancel safe.
    pub(super) fn wait<R: 'static>(
        &mut self,
        wait: Wait<'_>,
        goal: Goal,
        start: impl AsyncFnOnce(&mut T) -> R + 'static,
    ) -> Outcome<R> {
        self.kept = None;
        // SAFETY: `self` owns the value, and nothing else borrows it. Only the future gets this borrow, and cannot pass
        // it on, since `start` takes any lifetime. The future ends here, or in `kept` before the next use of the value.
        let value: &'static mut T = unsafe { self.value.as_mut() };
        let mut future = Box::pin(start(value));
        let outcome = wait.run(future.as_mut());
        if outcome.is_err()
            && let Some(waiter) = wait.waiter.cloned()
        {
            self.kept = Some(Kept { _future: future, waiter, goal });
        }
        outcome
    }
}

impl<T: Send + 'static> Waitable<Sender<T>> {
    /// Runs a call that sends nothing. Afterwards the event loop waits for the same as before.
    pub(super) fn keeping_wake_up<R>(&mut self, read: impl FnOnce(&mut Self) -> R) -> R {
        let before = self.kept.take().map(|kept| (kept.waiter, kept.goal));
        let result = read(self);
        // If the call has left a wait of its own, that replaces the earlier one.
        let Some((waiter, goal)) = before.filter(|_| self.kept.is_none()) else { return result };

        let wait = Wait { timeout: Some(Duration::ZERO), waiter: Some(&waiter) };
        let reached = self.wait(wait, goal, async move |sender| match goal {
            Goal::FreeSlot => drop(sender.reserve_async().await),
            Goal::Number => drop(sender.stamped_async().await),
        });
        if reached.is_ok() {
            waiter.ring();
        }
        result
    }
}

impl<T> Drop for Waitable<T> {
    fn drop(&mut self) {
        self.kept = None;
        // SAFETY: the pointer came from a box in `new`, and its last borrow has just ended.
        drop(unsafe { Box::from_non_null(self.value) });
    }
}

/// Takes a handle that one thread uses at a time. A callback of that handle finds it busy.
#[inline]
pub(super) fn exclusive<T>(handle: &RefCell<T>) -> Outcome<RefMut<'_, T>> {
    handle.try_borrow_mut().map_err(|_| MAINSPRING_BUSY.into())
}

impl mainspring_waiter {
    fn new(alarm: Alarm) -> Self {
        Self(Arc::new(Shared { alarm: Mutex::new(Some(alarm)), ..Shared::default() }))
    }
}

impl Drop for mainspring_waiter {
    fn drop(&mut self) {
        self.0.alarm.lock().take();
    }
}

/// Makes a waiter with a descriptor. The caller owns it. Never blocks. Any threads.
///
/// After a call with this waiter has returned MAINSPRING_TIMEOUT, the descriptor becomes readable when the same call
/// may succeed. That holds until the next call that sends, receives or waits with the same handle.
#[unsafe(no_mangle)]
extern "C" fn mainspring_waiter_new(
    out: Option<&mut MaybeUninit<*mut mainspring_waiter>>,
) -> mainspring_status {
    create(out, || Ok(mainspring_waiter::new(Alarm::descriptor()?)))
}

/// Makes a waiter that calls `wake` where another one makes its descriptor readable. The caller owns it. Never blocks.
/// Any threads.
///
/// `wake` runs on any thread, also within a call of this library. It must not block, throw, or call this library.
/// `context` has to live until the waiter is freed.
#[unsafe(no_mangle)]
extern "C" fn mainspring_waiter_new_with_callback(
    wake: Option<extern "C" fn(context: *mut c_void)>,
    context: *mut c_void,
    out: Option<&mut MaybeUninit<*mut mainspring_waiter>>,
) -> mainspring_status {
    create(out, || Ok(mainspring_waiter::new(Alarm::callback(required(wake)?, context))))
}

/// Returns the descriptor, for `poll` or `epoll`. The waiter owns it, and closes it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_waiter_descriptor(
    waiter: Option<&mainspring_waiter>,
    out: Option<&mut MaybeUninit<c_int>>,
) -> mainspring_status {
    call(|| {
        required(out)?.write(required(required(waiter)?.0.alarm.lock().as_ref())?.number()?);
        Ok(())
    })
}

/// Makes the descriptor unreadable again. An event loop calls this before it repeats its calls. The caller keeps the
/// waiter. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_waiter_clear(waiter: Option<&mainspring_waiter>) -> mainspring_status {
    call(|| {
        required(waiter)?.0.alarm.lock().iter().for_each(Alarm::clear);
        Ok(())
    })
}

/// Ends all calls with this waiter, now and later, with MAINSPRING_CANCELLED. It wakes the event loop, too. The caller
/// keeps the waiter. Never blocks. Any threads, but no signal handler.
///
/// A thread whose call has ended this way may free the waiter, even if this function has not returned yet.
#[unsafe(no_mangle)]
extern "C" fn mainspring_waiter_cancel(waiter: *const mainspring_waiter) -> mainspring_status {
    call(|| {
        // SAFETY: the caller promises a valid waiter until the flag is set, and the reference ends before that. A
        // reference as the argument would have to stay valid until the function returns.
        let shared = required(unsafe { waiter.as_ref() })?.0.clone();
        *shared.is_cancelled.lock() = true;
        shared.has_changed.notify_all();
        shared.ring();
        Ok(())
    })
}

/// Frees a waiter, or NULL. Blocks until a callback that runs has returned; none runs later. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_waiter_free(waiter: Option<Box<mainspring_waiter>>) -> mainspring_status {
    free(waiter)
}
