//! The dispatcher thread: runs passes as long as they find something, and then idles as the user has chosen.
//!
//! To park, it registers as a waiter for the clock's next move. So a pass that finds nothing sets the flags by which
//! all lanes request a pass after their next message, and the request wakes the thread. The request need not write the
//! lock word: a thread that is awake runs another full pass before it parks.
//!
//! ```text
//!   dispatcher thread                       thread that requests a pass
//!     register the parker                     publish (a tail, a change, a head that was waited for)
//!     fence                                   fence
//!     a full pass; nothing found → park       parker registered? → wake the dispatcher thread
//! ```
//!
//! **When the dispatcher thread ends**, other threads run the passes, as without it. The handshake is the same with
//! another flag. The dispatcher thread sets `has_ended`, passes a fence, and runs a last pass. A thread that requests a
//! pass publishes, passes a fence, and reads `has_ended`. All this also happens if the dispatcher thread panics.

use super::mode::{Driver, Idle};
use super::{Condition, OnClock, Policy, Shard};
use crate::engine::wait::Parker;
use crate::sync::atomic::AtomicBool;
use crate::sync::{self, Arc, Ordering::Relaxed, Polling};

/// What other threads know of the dispatcher thread.
#[derive(Default)]
pub(super) struct DispatcherThread {
    parker: Arc<Parker>,
    /// The thread has to end.
    must_stop: AtomicBool,
    /// The thread runs no more passes.
    has_ended: AtomicBool,
}

impl DispatcherThread {
    /// Whether other threads have to run the passes. Meaningful after a fence.
    pub(super) fn has_ended(&self) -> bool {
        // Relaxed: the barrier orders it.
        self.has_ended.load(Relaxed)
    }

    /// Wakes the thread if it is parked, because a full pass is due.
    pub(super) fn wake(&self) {
        if self.parker.has_waiter() {
            self.parker.wake();
        }
    }

    fn must_stop(&self) -> bool {
        // Relaxed: the flag publishes nothing, and the barrier before the thread parks orders it.
        self.must_stop.load(Relaxed)
    }
}

/// Stops the dispatcher thread when it is dropped, with the last handle of the engine.
pub(crate) struct ThreadGuard(Arc<Shard>);

impl ThreadGuard {
    /// Starts the dispatcher thread of an engine.
    pub(crate) fn start(shard: &Arc<Shard>, driver: &Driver) -> std::io::Result<Self> {
        let (of_thread, idle) = (shard.clone(), driver.idle);
        sync::spawn(&driver.name, move || run(&of_thread, idle))?;
        Ok(Self(shard.clone()))
    }
}

impl Drop for ThreadGuard {
    fn drop(&mut self) {
        self.0.stop_thread();
    }
}

impl Shard {
    /// Makes the dispatcher thread end, if there is one.
    pub(crate) fn stop_thread(&self) {
        // Relaxed: the barrier orders it.
        self.engine.thread.must_stop.store(true, Relaxed);
        // Pairs with the fence of the dispatcher thread before it parks: that thread sees the flag, or this one sees
        // its parker registered.
        fence!("drive.stop.fence", SeqCst);
        self.engine.thread.wake();
    }
}

fn run(shard: &Arc<Shard>, idle: Idle) {
    let _end = EndGuard(shard);
    let thread = &shard.engine.thread;
    let mut polling = Polling::default();
    while !thread.must_stop() && !shard.is_poisoned() {
        if shard.pass_if_free() == Some(true) {
            std::mem::take(&mut polling).succeed();
            continue;
        }
        match idle {
            Idle::Spin => sync::pause(),
            Idle::Yield => sync::yield_now(),
            Idle::Park if polling.pause(|| 0) => {}
            Idle::Park => {
                shard.park_once(&mut HasWork(shard), None);
                polling = Polling::default();
            }
        }
    }
}

/// A full pass has done something, or the dispatcher thread has to end.
///
/// A thread that requests a pass, or stops the dispatcher thread, has published that and wakes the thread's parker.
struct HasWork<'a>(&'a Shard);

impl Condition for HasWork<'_> {
    fn policy(&self) -> Policy {
        // The look runs the passes.
        Policy { on_clock: OnClock::AnyMove, outlasts_engine: true, ..Policy::PLAIN }
    }

    fn look(&mut self) -> bool {
        let Self(shard) = self;
        shard.pass_or_request() || shard.engine.thread.must_stop() || shard.is_poisoned()
    }

    fn parker(&self) -> Option<&Arc<Parker>> {
        Some(&self.0.engine.thread.parker)
    }
}

/// Leaves the passes to other threads when the dispatcher thread ends, also by a panic.
struct EndGuard<'a>(&'a Shard);

impl Drop for EndGuard<'_> {
    fn drop(&mut self) {
        // Relaxed: the barrier orders it.
        self.0.engine.thread.has_ended.store(true, Relaxed);
        // Pairs with the fence of a thread that requests a pass: that thread sees the flag, or the pass below sees what
        // it has published.
        fence!("drive.gone.fence", SeqCst);
        self.0.pass_or_request();
    }
}
