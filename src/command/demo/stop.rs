//! Ends the demo early: a flag that all its threads share, and the signals.
//!
//! Every sending thread pauses between its messages. A pause ends at once when the flag is set. A thread that panics
//! sets the flag, so that the demo ends and the panic can be reported.

use std::io;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::command::signal::Signal;
use crate::command::stderr;

/// Whether the demo is over.
#[derive(Debug, Default)]
pub(super) struct StopFlag {
    is_set: AtomicBool,
    lock: Mutex<()>,
    changed: Condvar,
}

/// Sets the flag if it is dropped by a panic.
#[derive(Debug)]
pub(super) struct StopOnPanic<'a>(pub(super) &'a StopFlag);

/// A socket that becomes readable at SIGINT or SIGTERM.
#[derive(Debug)]
pub(super) struct Signals(UnixStream);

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
}

impl Drop for StopOnPanic<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.set();
        }
    }
}

impl Signals {
    /// Installs the handlers: the first signal no longer ends the process, the second one does.
    pub(super) fn catch() -> io::Result<Self> {
        let (ours, handlers) = UnixStream::pair()?;
        let seen = Arc::new(AtomicBool::new(false));
        for signal in [Signal::Interrupt, Signal::Terminate] {
            signal.catch_into(handlers.try_clone()?, &seen)?;
            stderr::hurry_at(signal.number())?;
        }
        Ok(Self(ours))
    }

    /// Waits for a signal until `deadline`. Returns whether there was one.
    pub(super) fn wait(&self, deadline: Instant) -> io::Result<bool> {
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let (tv_sec, tv_nsec) = (left.as_secs() as i64, i64::from(left.subsec_nanos()));
            let mut fds = [PollFd::new(&self.0, PollFlags::IN)];
            match poll(&mut fds, Some(&Timespec { tv_sec, tv_nsec })) {
                // The signal has made the socket readable: poll again.
                Err(rustix::io::Errno::INTR) => {}
                ready => return Ok(ready? > 0),
            }
        }
    }
}
