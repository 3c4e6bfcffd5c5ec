//! The timed loops. They run as tasks on the near thread, and panic if a message is lost.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use crate::ends::Ends;

/// The bytes of a request, an answer or a job.
pub(crate) const SIZE: usize = 64;
/// The requests of a run with one open request.
const REQUESTS: usize = 1000;
/// How many tasks ask at once for the rate, and how often each asks.
pub(crate) const OPEN: usize = 64;
const REQUESTS_EACH: usize = 250;
/// The workers of a pool, and the jobs of a run.
pub(crate) const WORKERS: usize = 3;
pub(crate) const JOBS: usize = 100_000;
/// The time limit of a request, and of a pool's run.
pub(crate) const LIMIT: Duration = Duration::from_secs(30);

/// The near end of requests. The far end answers each with its own bytes.
pub(crate) trait Asker: Clone + Send + Sync + 'static {
    /// Sends a request with the time limit [`LIMIT`], and returns the answer.
    fn ask(&self, request: Bytes) -> impl Future<Output = Bytes> + Send;
}

/// The near end of a pool.
pub(crate) trait Publisher: Send + 'static {
    fn publish(&mut self, job: Bytes) -> impl Future<Output = ()> + Send;
}

/// Runs a task on the thread of a runtime, and waits for its result.
pub(crate) fn run_on<T: Send + 'static>(
    runtime: &Handle,
    task: impl Future<Output = T> + Send + 'static,
) -> T {
    runtime.block_on(runtime.spawn(task)).expect("the task has not failed")
}

/// A message in a new allocation, as the messages of a program are.
fn message(number: usize) -> Bytes {
    let mut bytes = [0; SIZE];
    bytes[..size_of::<usize>()].copy_from_slice(&number.to_le_bytes());
    Bytes::copy_from_slice(&bytes)
}

async fn ask_and_check(asker: &impl Asker, number: usize) {
    let answer = asker.ask(message(number)).await;
    assert!(answer.len() == SIZE && answer.starts_with(&number.to_le_bytes()), "a wrong answer");
}

/// The median time of a request in microseconds, with one open request.
pub(crate) fn request_us(ends: &Ends, asker: &impl Asker) -> f64 {
    let asker = asker.clone();
    run_on(&ends.near, async move {
        let mut times_us = Vec::with_capacity(REQUESTS);
        for number in 0..REQUESTS {
            let began = Instant::now();
            ask_and_check(&asker, number).await;
            times_us.push(began.elapsed().as_secs_f64() * 1e6);
        }
        gauge::median(times_us)
    })
}

/// The answers a second, with [`OPEN`] open requests.
pub(crate) fn request_rate(ends: &Ends, asker: &impl Asker) -> f64 {
    let asker = asker.clone();
    run_on(&ends.near, async move {
        let began = Instant::now();
        let mut tasks = JoinSet::new();
        for task in 0..OPEN {
            let asker = asker.clone();
            tasks.spawn(async move {
                for turn in 0..REQUESTS_EACH {
                    ask_and_check(&asker, task * REQUESTS_EACH + turn).await;
                }
            });
        }
        tasks.join_all().await;
        (OPEN * REQUESTS_EACH) as f64 / began.elapsed().as_secs_f64()
    })
}

/// Counts the jobs of all workers of a pool.
#[derive(Default)]
pub(crate) struct Handled {
    jobs: AtomicUsize,
    run_is_over: Notify,
}

impl Handled {
    /// The whole work of a worker for one job.
    pub(crate) fn count(&self, job: &[u8]) {
        assert_eq!(job.len(), SIZE);
        // Relaxed: the count publishes nothing.
        let jobs = self.jobs.fetch_add(1, Relaxed) + 1;
        if jobs.is_multiple_of(JOBS) {
            self.run_is_over.notify_one();
        }
    }
}

/// A publisher, and the count of its workers.
pub(crate) struct Pool<P> {
    /// `None` during a run, while its task has the publisher.
    publisher: Option<P>,
    handled: Arc<Handled>,
}

impl<P: Publisher> Pool<P> {
    pub(crate) fn new(publisher: P, handled: Arc<Handled>) -> Self {
        Self { publisher: Some(publisher), handled }
    }

    /// The jobs a second, from the first send until the workers have counted the last job.
    pub(crate) fn rate(&mut self, ends: &Ends) -> f64 {
        let mut publisher = self.publisher.take().expect("the last run has not failed");
        let handled = self.handled.clone();
        let run = async move {
            let began = Instant::now();
            for number in 0..JOBS {
                publisher.publish(message(number)).await;
            }
            handled.run_is_over.notified().await;
            (publisher, began.elapsed())
        };

        let ended = run_on(&ends.near, async { tokio::time::timeout(LIMIT, run).await });
        let (publisher, time) = ended.expect("the workers get every job");
        self.publisher = Some(publisher);
        JOBS as f64 / time.as_secs_f64()
    }
}
