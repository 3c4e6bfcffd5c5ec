//! Waiting for a future on a thread. The layers above the engine write each wait once, as a future.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use super::tokio_budget::unconstrained;
use crate::sync::timer::now;

/// A future that yields by a cooperative budget asks for another poll, although its result may be there. It gets so
/// many polls after its time is up: one for each kind of budget.
const LATE_POLLS: u32 = 2;

/// The result of an operation that has begun: the implementation of `Waiting` and of `Completion`.
pub(crate) struct Awaitable<T>(Pin<Box<dyn Future<Output = T> + Send>>);

impl<T> Awaitable<T> {
    pub(crate) fn new(result: impl Future<Output = T> + Send + 'static) -> Self {
        Self(Box::pin(result))
    }

    pub(crate) fn wait(self) -> T {
        block_on(self.0)
    }

    /// Returns none if the time is up. Another wait may follow.
    pub(crate) fn wait_timeout(&mut self, timeout: Duration) -> Option<T> {
        block_on_timeout(timeout, &mut self.0)
    }

    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<T> {
        self.0.as_mut().poll(cx)
    }
}

/// Runs a future on this thread.
pub(crate) fn block_on<F: Future>(future: F) -> F::Output {
    run(None, future).expect("only a deadline ends the wait")
}

/// Runs a future on this thread, for `timeout` at most, in real time. The future is polled at least once.
pub(crate) fn block_on_timeout<F: Future>(timeout: Duration, future: F) -> Option<F::Output> {
    // A deadline beyond the clock's range never comes.
    run(now().checked_add(timeout), future)
}

fn run<F: Future>(deadline: Option<Instant>, future: F) -> Option<F::Output> {
    let waiter = Arc::new(Waiter { thread: thread::current(), is_woken: AtomicBool::new(false) });
    let waker = Waker::from(waiter.clone());
    // A blocking call inside a task would never renew tokio's budget.
    let mut future = pin!(unconstrained(future));
    let mut late_polls = 0..LATE_POLLS;
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(output);
        }
        match deadline.map(|deadline| deadline.saturating_duration_since(now())) {
            Some(Duration::ZERO) if !waiter.is_woken() || late_polls.next().is_none() => {
                return None;
            }
            time_left => waiter.park(time_left),
        }
    }
}

struct Waiter {
    thread: Thread,
    /// The thread's token alone would not do: a blocking call inside the future can use it up.
    is_woken: AtomicBool,
}

impl Waiter {
    fn is_woken(&self) -> bool {
        // Relaxed: a call that has used up the token has synchronized with `unpark`, which follows the store.
        self.is_woken.load(Ordering::Relaxed)
    }

    /// Returns after a wake-up, after the time, or spuriously.
    fn park(&self, time: Option<Duration>) {
        if !self.is_woken() {
            time.map_or_else(thread::park, thread::park_timeout);
        }
        // Acquire, paired with `wake_by_ref`: the next poll sees the cause of each wake-up that is cleared here.
        self.is_woken.swap(false, Ordering::Acquire);
    }
}

impl Wake for Waiter {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        // Release, paired with `park`. Only the wake-up that sets the flag has to unpark the thread.
        if !self.is_woken.swap(true, Ordering::Release) {
            self.thread.unpark();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, poll_fn, ready};
    use std::task::Poll;
    use std::thread;
    use std::time::Duration;

    use super::{block_on_timeout, now};
    use crate::sync::ThreadBudget;

    #[test]
    fn a_blocking_call_inside_the_future_loses_no_wake_up() {
        let limit = Duration::from_secs(20);
        let mut is_first = true;
        let future = poll_fn(|cx| {
            if !std::mem::take(&mut is_first) {
                return Poll::Ready(());
            }
            cx.waker().wake_by_ref();
            thread::park();
            Poll::Pending
        });

        let began = now();
        assert_eq!(block_on_timeout(limit, future), Some(()));
        assert!(now() - began < limit, "only the timeout has ended the wait");
    }

    #[test]
    fn a_ready_future_wins_against_any_timeout() {
        assert_eq!(block_on_timeout(Duration::ZERO, ready(1)), Some(1));
        assert_eq!(block_on_timeout(Duration::MAX, ready(1)), Some(1));
    }

    #[test]
    fn a_result_that_is_there_wins_against_the_budget() {
        for _ in 0..1000 {
            let mut budget = ThreadBudget::default();
            let result = poll_fn(|cx| budget.poll_proceed(cx));
            assert_eq!(block_on_timeout(Duration::ZERO, result), Some(()));
        }
    }

    #[test]
    fn a_future_that_always_wakes_itself_times_out() {
        let busy = poll_fn(|cx| {
            cx.waker().wake_by_ref();
            Poll::<()>::Pending
        });
        assert_eq!(block_on_timeout(Duration::ZERO, busy), None);
    }

    #[test]
    fn a_stale_token_does_not_shorten_the_wait() {
        let timeout = Duration::from_millis(20);
        thread::current().unpark();

        let began = now();
        assert_eq!(block_on_timeout(timeout, pending::<()>()), None);
        assert!(now() - began >= timeout);
    }
}
