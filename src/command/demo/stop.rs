//! Ends the demo early: a flag that all its threads share.
//!
//! Every sending thread pauses between its messages. A pause ends at once when the flag is set. A thread that panics
//! sets the flag, so that the demo ends and the panic can be reported.

use std::mem::DropGuard;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// Whether the demo is over.
#[derive(Debug, Default)]
pub(super) struct StopFlag {
    is_set: AtomicBool,
    lock: Mutex<()>,
    changed: Condvar,
}

impl StopFlag {
    pub(super) fn set(&self) {
        // Under the lock, so that a pause cannot miss it between its check and its sleep.
        let _lock = self.lock.lock().unwrap_or_else(PoisonError::into_inner);
        // Relaxed, here and below: the flag publishes no other data, and the lock orders it for threads that sleep.
        self.is_set.store(true, Ordering::Relaxed);
        self.changed.notify_all();
    }

    pub(super) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Relaxed)
    }

    /// Sleeps for `time`, or until the flag is set. Returns whether the demo goes on.
    pub(super) fn pause(&self, time: Duration) -> bool {
        if !time.is_zero() && !self.is_set() {
            let lock = self.lock.lock().unwrap_or_else(PoisonError::into_inner);
            let slept = self.changed.wait_timeout_while(lock, time, |()| !self.is_set());
            drop(slept.unwrap_or_else(PoisonError::into_inner));
        }
        !self.is_set()
    }

    /// Returns a guard that sets the flag if a panic drops it.
    pub(super) fn set_on_panic(&self) -> impl Drop {
        DropGuard::new(self, |flag| {
            if thread::panicking() {
                flag.set();
            }
        })
    }
}
