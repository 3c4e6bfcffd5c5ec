//! A thread that wakes wakers at their times, for code without a runtime. It is not loom's: models have no time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Waker;
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

// The thread sanitizer does not see the standard library's lock when a thread waits for it.
use parking_lot::{Mutex, MutexGuard};

use super::{wake_task, without_signals};
use crate::base::Deadlines;

/// The thread ends after this time without a timer. Without the delay, each short timer would start a thread.
const IDLE_MAX: Duration = Duration::from_secs(1);

#[expect(clippy::disallowed_methods, reason = "the layer reads the time here")]
pub(super) fn now() -> Instant {
    Instant::now()
}

/// Timers with their thread. The first timer starts the thread, which ends when it is idle or this is dropped.
///
/// Wakers run on that thread, so a slow waker delays the other timers of the same `TimerThread`.
pub(crate) struct TimerThread {
    name: &'static str,
    queue: Arc<Queue>,
}

struct Queue {
    state: Mutex<State>,
}

struct State {
    deadlines: Deadlines<Instant, u64>,
    /// The same keys as in `deadlines`. A waker is woken or dropped outside the lock: that runs user code.
    wakers: BTreeMap<u64, Waker>,
    /// When the thread looks again. A timer that is set and cleared before then does not wake it.
    looks_at: Option<Instant>,
    /// The thread parks, and uses no condition variable: after a fork, its entry would stay in parking_lot's table.
    thread: Option<Thread>,
    is_closed: bool,
}

impl TimerThread {
    pub(crate) fn new(name: &'static str) -> Self {
        let state = Mutex::new(State {
            deadlines: Deadlines::new(),
            wakers: BTreeMap::new(),
            looks_at: None,
            thread: None,
            is_closed: false,
        });
        Self { name, queue: Arc::new(Queue { state }) }
    }

    /// Sets or replaces the timer with this key. Returns false if the system refuses a thread; the next call tries
    /// again.
    #[must_use]
    pub(crate) fn set(&self, key: u64, at: Instant, waker: Waker) -> bool {
        let mut state = self.queue.state.lock();
        if state.looks_at.is_some_and(|looks_at| at < looks_at) {
            state.wake_thread();
        }
        state.deadlines.set(key, at);
        let _previous = state.wakers.insert(key, waker);

        if state.thread.is_none() {
            let queue = self.queue.clone();
            let builder = thread::Builder::new().name(self.name.to_owned());
            let spawned = without_signals(|| builder.spawn(move || queue.run()));
            state.thread = spawned.ok().map(|handle| handle.thread().clone());
        }
        let has_thread = state.thread.is_some();
        drop(state);
        has_thread
    }

    /// Removes the timer with this key, if there is one.
    pub(crate) fn clear(&self, key: u64) {
        let mut state = self.queue.state.lock();
        state.deadlines.clear(key);
        let _waker = state.wakers.remove(&key);
        drop(state);
    }
}

impl Drop for TimerThread {
    fn drop(&mut self) {
        let mut state = self.queue.state.lock();
        state.is_closed = true;
        state.wake_thread();
    }
}

impl State {
    fn wake_thread(&self) {
        if let Some(thread) = &self.thread {
            thread.unpark();
        }
    }
}

impl Queue {
    fn run(&self) {
        while let Some(waker) = self.wait_for_due() {
            wake_task(waker);
        }
    }

    /// Blocks until a timer is due, and returns its waker. Returns none if the thread is to end.
    fn wait_for_due(&self) -> Option<Waker> {
        let mut state = self.state.lock();
        let mut idle_end = None;
        while !state.is_closed {
            let now = now();
            if let Some(key) = state.deadlines.take_due(now) {
                return state.wakers.remove(&key);
            }

            let first = state.deadlines.first();
            let until = first.unwrap_or_else(|| *idle_end.get_or_insert(now + IDLE_MAX));
            if until <= now {
                break;
            }
            state.looks_at = Some(until);
            MutexGuard::unlocked(&mut state, || thread::park_timeout(until - now));
        }
        state.thread = None;
        None
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
    use std::task::{Wake, Waker};
    use std::time::Duration;

    use super::{TimerThread, now};

    const LONG: Duration = Duration::from_secs(30);
    const HOUR: Duration = Duration::from_secs(3600);

    struct Report(Sender<u64>, u64);

    impl Wake for Report {
        fn wake(self: Arc<Self>) {
            self.0.send(self.1).unwrap();
        }
    }

    /// Sets a timer that reports its key. The channel ends with the waker.
    fn set(timers: &TimerThread, key: u64, after: Duration) -> Receiver<u64> {
        let (sender, receiver) = channel();
        assert!(timers.set(key, now() + after, Waker::from(Arc::new(Report(sender, key)))));
        receiver
    }

    #[test]
    fn an_earlier_timer_interrupts_the_wait_for_a_later_one() {
        let timers = TimerThread::new("test");
        let late = set(&timers, 0, HOUR);
        for key in 1..20 {
            assert_eq!(set(&timers, key, Duration::from_millis(1)).recv_timeout(LONG), Ok(key));
        }

        drop(timers);
        assert_eq!(late.recv_timeout(LONG), Err(RecvTimeoutError::Disconnected));
    }

    #[test]
    fn a_replaced_or_cleared_timer_drops_its_waker() {
        let timers = TimerThread::new("test");
        let replaced = set(&timers, 1, HOUR);
        let cleared = set(&timers, 1, HOUR);
        assert_eq!(replaced.recv_timeout(LONG), Err(RecvTimeoutError::Disconnected));

        timers.clear(1);
        assert_eq!(cleared.recv_timeout(LONG), Err(RecvTimeoutError::Disconnected));
    }

    #[test]
    fn a_timer_after_the_end_of_an_idle_thread_starts_another() {
        struct OnThreadEnd(Sender<()>);

        impl Wake for OnThreadEnd {
            fn wake(self: Arc<Self>) {
                thread_local!(static KEPT: std::cell::Cell<Option<Sender<()>>> = const { std::cell::Cell::new(None) });
                KEPT.set(Some(self.0.clone()));
            }
        }

        let timers = TimerThread::new("test");
        let (sender, thread_end) = channel();
        assert!(timers.set(0, now(), Waker::from(Arc::new(OnThreadEnd(sender)))));
        assert_eq!(thread_end.recv_timeout(LONG), Err(RecvTimeoutError::Disconnected));

        assert_eq!(set(&timers, 1, Duration::ZERO).recv_timeout(LONG), Ok(1));
    }
}
