//! The tasks of one run: they warm up, start together, and report the time of their start
//! and end. [`thread_group`](crate::thread_group) does this for threads.
//!
//! The runtime has its own thread, so the caller can give up on a task that hangs: the run fails at
//! its timeout. The runtime has no network driver, and timers only on request, so that idle workers
//! park as cheaply as possible.
//!
//! Until the start, all tasks yield to each other. By then, two workers run on two cores.

use std::pin::Pin;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Runtime};
use tokio::sync::Barrier;
use tokio::task::{JoinHandle, yield_now};

use crate::failure::{Failure, Result};
use crate::padding::padded;
use crate::thread_group::{TimedResult, sum_up};

/// The kind of runtime.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RuntimeKind {
    /// tokio with two workers.
    TwoWorkers,
    /// The same, with timers.
    WithTimers,
    /// tokio's runtime for the current thread.
    OneThread,
}

/// Boxed: a runtime's code for a task is large, and would be compiled for each scenario and contender.
type Task<R> = Pin<Box<dyn Future<Output = TimedResult<R>> + Send>>;

/// Lets all tasks start at the same time.
#[derive(Debug)]
pub(crate) struct TaskBarrier {
    all_there: Barrier,
    spin_up: Duration,
    /// The time of the start, known once all tasks have arrived.
    at: OnceLock<Instant>,
}

impl TaskBarrier {
    /// Waits for all other tasks, and returns the time of the start.
    pub(crate) async fn wait(&self) -> Instant {
        self.all_there.wait().await;
        let at = *self.at.get_or_init(|| Instant::now() + self.spin_up);
        while Instant::now() < at {
            yield_now().await;
        }
        Instant::now()
    }
}

/// The tasks of a run. `R` is the result of each task.
pub(crate) struct TaskGroup<R> {
    runtime: Runtime,
    start: Arc<TaskBarrier>,
    tasks: Vec<JoinHandle<TimedResult<R>>>,
}

impl<R: Send + 'static> TaskGroup<R> {
    /// Prepares for `size` tasks that wait at the barrier. They start once all of them were spawned, after yielding
    /// for `spin_up`.
    pub(crate) fn new(size: usize, spin_up: Duration, runtime_kind: RuntimeKind) -> Result<Self> {
        let runtime = padded(|| match runtime_kind {
            RuntimeKind::TwoWorkers => Builder::new_multi_thread().worker_threads(2).build(),
            RuntimeKind::WithTimers => {
                Builder::new_multi_thread().worker_threads(2).enable_time().build()
            }
            RuntimeKind::OneThread => Builder::new_current_thread().build(),
        });
        let start = TaskBarrier { all_there: Barrier::new(size), spin_up, at: OnceLock::new() };
        let runtime = runtime.map_err(Failure::Thread)?;
        Ok(Self { runtime, start: Arc::new(start), tasks: Vec::new() })
    }

    /// Spawns a task. `work` warms up, then has to wait at the given barrier if it is measured.
    pub(crate) fn spawn<F>(&mut self, work: impl FnOnce(Arc<TaskBarrier>) -> F)
    where
        F: Future<Output = TimedResult<R>> + Send + 'static,
    {
        let task: Task<R> = Box::pin(work(self.start.clone()));
        self.tasks.push(self.runtime.spawn(task));
    }

    /// Waits for all tasks. Returns the time from the first start to the last end, and the results.
    pub(crate) fn join(self, timeout: Duration) -> Result<(Duration, Vec<R>)> {
        let Self { runtime, tasks, .. } = self;
        let (result_sender, results) = mpsc::channel();
        let body = move || {
            runtime.block_on(async {
                for task in tasks {
                    // If the receiver has gone, the run has already failed for another reason.
                    drop(result_sender.send(task.await.unwrap_or(Err(Failure::Died))));
                }
            });
        };
        let thread = thread::Builder::new().name("runtime".into()).spawn(body);
        let thread = thread.map_err(Failure::Thread)?;
        let deadline = Instant::now() + timeout;
        let mut found = Vec::new();
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match results.recv_timeout(left) {
                Ok(result) => found.push(result?),
                Err(RecvTimeoutError::Timeout) => return Err(Failure::Stalled(timeout)),
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        thread.join().map_err(|_| Failure::Died)?;
        Ok(sum_up(found))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::thread_group::Timed;

    const PLACES: [RuntimeKind; 2] = [RuntimeKind::TwoWorkers, RuntimeKind::OneThread];

    #[test]
    fn a_run_has_the_result_of_each_task() {
        for runtime_kind in PLACES {
            let mut threads = TaskGroup::new(3, Duration::ZERO, runtime_kind).unwrap();
            for nth in 0..3 {
                threads.spawn(async move |start| Ok(Timed::until_now(start.wait().await, nth)));
            }
            let (took, found) = threads.join(Duration::from_secs(10)).unwrap();
            assert!(took > Duration::ZERO);
            assert_eq!(found, [0, 1, 2]);
        }
    }

    #[test]
    fn a_hanging_task_fails_the_run_at_its_timeout() {
        for runtime_kind in PLACES {
            let mut threads = TaskGroup::new(2, Duration::ZERO, runtime_kind).unwrap();
            threads.spawn(async |start| Ok(Timed::until_now(start.wait().await, ())));
            let failure = threads.join(Duration::from_millis(10)).unwrap_err();
            assert!(matches!(failure, Failure::Stalled(_)));
        }
    }

    #[test]
    fn a_panic_is_a_failure_of_the_run() {
        for runtime_kind in PLACES {
            let mut threads = TaskGroup::<()>::new(2, Duration::ZERO, runtime_kind).unwrap();
            threads.spawn(async |_| panic!("as the test wants it"));
            threads.spawn(async |start| Ok(Timed::until_now(start.wait().await, ())));
            let failure = threads.join(Duration::from_secs(10)).unwrap_err();
            assert!(matches!(failure, Failure::Died));
        }
    }
}
