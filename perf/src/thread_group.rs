//! The threads of one run: they warm up, start together, and report the time of their start and
//! end.
//!
//! Each thread reads the time itself, right after the start and right after its last message. The
//! run lasts from the first start to the last end. So the figure includes neither the spawning nor
//! the joining of the threads. If a thread hangs, the run fails at its timeout, without joining the
//! thread.
//!
//! Two new threads can share one core while another core is idle. The system needs up to 20 ms to
//! move one of them, and only if both are busy. That is as long as half a run, so all threads stay
//! busy at the [`StartBarrier`] for a while before they start.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Barrier, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::failure::{Failure, Result};

/// The result of a thread, with the times of its start and end.
#[derive(Debug)]
pub(crate) struct Timed<R> {
    /// `None` if the thread does not count for the duration of the run.
    span: Option<(Instant, Instant)>,
    pub(crate) result: R,
}

impl<R> Timed<R> {
    /// For a thread whose end counts: it ends now.
    pub(crate) fn until_now(began: Instant, result: R) -> Self {
        Self { span: Some((began, Instant::now())), result }
    }

    /// For a thread whose end does not count, such as a sender: a run ends with its receivers.
    pub(crate) fn start_only(began: Instant, result: R) -> Self {
        Self { span: Some((began, began)), result }
    }

    /// For a thread whose start and end do not count.
    pub(crate) fn unmeasured(result: R) -> Self {
        Self { span: None, result }
    }
}

/// Lets all threads start at the same time.
#[derive(Debug)]
pub(crate) struct StartBarrier {
    all_there: Barrier,
    spin_up: Duration,
    /// The time of the start, known once all threads have arrived.
    start: OnceLock<Instant>,
}

impl StartBarrier {
    /// Waits for all other threads, then runs `work`. Both its start and its end count.
    pub(crate) fn measure<R>(&self, work: impl FnOnce() -> Result<R>) -> Result<Timed<R>> {
        self.wait();
        let began = Instant::now();
        let result = work()?;
        Ok(Timed::until_now(began, result))
    }

    fn wait(&self) {
        self.all_there.wait();
        let start = *self.start.get_or_init(|| Instant::now() + self.spin_up);
        while Instant::now() < start {
            thread::yield_now();
        }
    }

    /// Waits for all other threads, then runs `work`. Its end does not count, because a run ends
    /// with its receivers.
    pub(crate) fn measure_start<R>(&self, work: impl FnOnce() -> Result<R>) -> Result<Timed<R>> {
        let Timed { span, result } = self.measure(work)?;
        Ok(Timed { span: span.map(|(began, _)| (began, began)), result })
    }

    /// Waits for all other threads, then runs `work`. Neither its start nor its end counts, because
    /// it only disturbs the others.
    pub(crate) fn run_unmeasured<R>(&self, work: impl FnOnce() -> Result<R>) -> Result<Timed<R>> {
        Ok(Timed { span: None, ..self.measure(work)? })
    }
}

pub(crate) type TimedResult<R> = Result<Timed<R>>;

type Work<R> = Box<dyn FnOnce(&StartBarrier) -> TimedResult<R> + Send>;

/// Gives the work of a thread cache lines of its own, because a ring writes to its ends for each message.
#[repr(align(128))]
struct Apart<F>(F);

impl<F> Apart<F> {
    fn call<R>(self, barrier: &StartBarrier) -> R
    where
        F: FnOnce(&StartBarrier) -> R,
    {
        self.0(barrier)
    }
}

/// The threads of a run. `R` is the result of each thread.
#[derive(Debug)]
pub(crate) struct ThreadGroup<R> {
    barrier: Arc<StartBarrier>,
    result_sender: mpsc::Sender<TimedResult<R>>,
    results: mpsc::Receiver<TimedResult<R>>,
    threads: Vec<JoinHandle<()>>,
}

impl<R: Send + 'static> ThreadGroup<R> {
    /// Prepares for `size` threads. They start once all of them were spawned, after spinning for
    /// `spin_up`.
    pub(crate) fn new(size: usize, spin_up: Duration) -> Self {
        let (result_sender, results) = mpsc::channel();
        let barrier =
            StartBarrier { all_there: Barrier::new(size), spin_up, start: OnceLock::new() };
        Self { barrier: Arc::new(barrier), result_sender, results, threads: Vec::new() }
    }

    /// Spawns a thread. `work` warms up, then has to start through the given barrier.
    pub(crate) fn spawn(
        &mut self,
        name: &str,
        work: impl FnOnce(&StartBarrier) -> TimedResult<R> + Send + 'static,
    ) -> Result<()> {
        let work = Apart(work);
        self.spawn_boxed(name, Box::new(move |barrier| work.call(barrier)))
    }

    /// Apart from `spawn`, which is compiled for each scenario and contender.
    fn spawn_boxed(&mut self, name: &str, work: Work<R>) -> Result<()> {
        let (barrier, result_sender) = (self.barrier.clone(), self.result_sender.clone());
        let body = move || {
            let result = catch_unwind(AssertUnwindSafe(|| work(&barrier)));
            // If the receiver has gone, the run has already failed for another reason.
            drop(result_sender.send(result.unwrap_or(Err(Failure::Died))));
        };
        let thread = thread::Builder::new().name(name.into()).spawn(body);
        self.threads.push(thread.map_err(Failure::Thread)?);
        Ok(())
    }

    /// Waits for all threads. Returns the time from the first start to the last end, and the
    /// results.
    pub(crate) fn join(self, timeout: Duration) -> Result<(Duration, Vec<R>)> {
        let deadline = Instant::now() + timeout;
        let mut found = Vec::with_capacity(self.threads.len());
        for _ in &self.threads {
            let left = deadline.saturating_duration_since(Instant::now());
            found.push(match self.results.recv_timeout(left) {
                Ok(result) => result?,
                Err(RecvTimeoutError::Timeout) => return Err(Failure::Stalled(timeout)),
                Err(RecvTimeoutError::Disconnected) => return Err(Failure::Died),
            });
        }
        for thread in self.threads {
            thread.join().map_err(|_| Failure::Died)?;
        }
        Ok(sum_up(found))
    }
}

/// The time from the first start to the last end, and the results.
pub(crate) fn sum_up<R>(found: Vec<Timed<R>>) -> (Duration, Vec<R>) {
    let spans = || found.iter().filter_map(|timed| timed.span);
    let began = spans().map(|(began, _)| began).min();
    let ended = spans().map(|(_, ended)| ended).max();
    let took = began.zip(ended).map_or(Duration::ZERO, |(began, ended)| ended - began);
    (took, found.into_iter().map(|timed| timed.result).collect())
}

/// Repeats `step` until `time` is over, at least once, and drops it. Adds up the numbers of messages that it returns.
pub(crate) fn repeat_for(time: Duration, mut step: impl FnMut() -> Result<u64>) -> Result<u64> {
    let began = Instant::now();
    let mut messages = 0;
    loop {
        messages += step()?;
        if began.elapsed() >= time {
            return Ok(messages);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_lasts_from_the_first_start_to_the_last_end_that_matters() {
        let mut threads = ThreadGroup::new(3, Duration::ZERO);
        let nap = |millis| {
            thread::sleep(Duration::from_millis(millis));
            Ok(())
        };
        threads.spawn("beside", move |barrier| barrier.run_unmeasured(|| nap(200))).unwrap();
        threads.spawn("receiver", move |barrier| barrier.measure(|| nap(10))).unwrap();
        threads.spawn("sender", move |barrier| barrier.measure_start(|| nap(200))).unwrap();
        let (took, _) = threads.join(Duration::from_secs(10)).unwrap();
        assert!(Duration::from_millis(10) <= took && took < Duration::from_millis(200));
    }

    #[test]
    fn a_hanging_thread_fails_the_run_at_its_timeout() {
        let mut threads = ThreadGroup::<()>::new(2, Duration::ZERO);
        threads.spawn("lonely", |barrier| barrier.measure(|| Ok(()))).unwrap();
        let failure = threads.join(Duration::from_millis(10)).unwrap_err();
        assert!(matches!(failure, Failure::Stalled(_)));
    }

    #[test]
    fn a_panic_is_a_failure_of_the_run() {
        let mut threads = ThreadGroup::<()>::new(2, Duration::ZERO);
        threads.spawn("clumsy", |_| panic!("as the test wants it")).unwrap();
        threads.spawn("waiting", |barrier| barrier.measure(|| Ok(()))).unwrap();
        let failure = threads.join(Duration::from_secs(10)).unwrap_err();
        assert!(matches!(failure, Failure::Died));
    }
}
