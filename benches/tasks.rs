//! What tasks cost, on one thread: no cache line moves between cores, and only tasks park. `cargo perf` measures
//! runtimes with workers, and compares mainspring with other crates.
//!
//! - *there*: one task sends a message and receives it. The futures are ready at their first poll.
//! - *asleep*: a send wakes a parked task, which receives the message and parks again. Two parts are also measured
//!   alone: the send, and the poll that finds the message.
//! - *two tasks*: a stream from one task to another on a single-threaded executor. The tasks switch when the lane is
//!   full or empty.
//! - *mesh*: a token hops at random between tasks, each of which has a sender to each; by the number of tasks.
//! - *feed*: a broadcast wakes 1,000 tasks, each of which receives it and parks again.

#[cfg(loom)]
fn main() {}

#[cfg(not(loom))]
criterion::criterion_main!(tasks::benches);

#[cfg(not(loom))]
mod tasks {
    use std::cell::Cell;
    use std::hint::black_box;
    use std::pin::Pin;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::task::{Context, Poll, Wake, Waker};
    use std::time::{Duration, Instant};

    use criterion::{BenchmarkId, Criterion, Throughput, criterion_group};
    use mainspring::{Engine, Group, Receiver, Sender, Seq};
    use smol::{LocalExecutor, future};

    criterion_group!(benches, there, asleep, two_tasks, mesh, feed);

    /// Messages of a stream.
    const STREAM: u64 = 10_000;

    fn channel() -> (Sender<u64>, Receiver<u64>) {
        Engine::new().channel()
    }

    fn there(c: &mut Criterion) {
        let mut group = c.benchmark_group("there");
        group.bench_function("sent and received", |b| {
            let (mut tx, mut rx) = channel();
            b.iter(|| {
                future::block_on(async {
                    tx.send_async(1).await.expect("the receiver is there");
                    rx.recv_async().await.expect("it was sent")
                })
            });
        });
        group.bench_function("stamped and received", |b| {
            let (mut tx, mut rx) = channel();
            b.iter(|| {
                future::block_on(async {
                    let seq = tx.send_stamped_async(1).await.expect("the receiver is there");
                    assert_eq!(rx.recv_async().await.expect("it was sent").0, seq);
                });
            });
        });
        group.finish();
    }

    /// A waker that counts its wake-ups.
    #[derive(Default)]
    struct Count(AtomicU64);

    impl Wake for Count {
        fn wake(self: Arc<Self>) {
            // Relaxed: a count on a single thread.
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    impl Count {
        fn now(&self) -> u64 {
            // Relaxed: a count on a single thread.
            self.0.load(Ordering::Relaxed)
        }
    }

    /// A task that receives, and is polled by the benchmark.
    struct Sleeper {
        rx: Receiver<u64>,
        woken: Arc<Count>,
        waker: Waker,
    }

    impl Sleeper {
        fn new(rx: Receiver<u64>) -> Self {
            let woken = Arc::new(Count::default());
            Self { rx, waker: Waker::from(woken.clone()), woken }
        }

        /// Polls the task until it is parked, wakes it with a message, and polls it again. Returns the duration of all
        /// of this, of the send, and of the last poll.
        fn wake_and_receive(&mut self, send: &mut impl FnMut()) -> [Duration; 3] {
            let mut cx = Context::from_waker(&self.waker);
            let began = Instant::now();
            let mut receiving = self.rx.recv_async();
            let mut woken = self.woken.now();
            loop {
                assert!(poll(&mut receiving, &mut cx).is_none(), "nothing was sent");
                // The task can request some polls before it parks.
                let now = self.woken.now();
                if now == woken {
                    break;
                }
                woken = now;
            }
            let asleep = Instant::now();
            send();
            let sent = Instant::now();
            assert_eq!(self.woken.now(), woken + 1, "the send wakes it");
            let found = poll(&mut receiving, &mut cx);
            let ended = Instant::now();
            black_box(found.expect("it was woken for it"));
            [ended - began, sent - asleep, ended - sent]
        }
    }

    fn poll<E: std::fmt::Debug>(
        receiving: &mut (impl Future<Output = Result<(Seq, u64), E>> + Unpin),
        cx: &mut Context<'_>,
    ) -> Option<u64> {
        match Pin::new(receiving).poll(cx) {
            Poll::Ready(found) => Some(found.expect("the sender is there").1),
            Poll::Pending => None,
        }
    }

    fn asleep(c: &mut Criterion) {
        let mut group = c.benchmark_group("asleep");
        for (part, name) in ["once around", "send", "poll"].into_iter().enumerate() {
            group.bench_function(name, |b| {
                let (mut tx, rx) = channel();
                let mut sleeper = Sleeper::new(rx);
                let mut send = || tx.send(1).expect("the receiver is there");
                // The first round also joins and allocates.
                sleeper.wake_and_receive(&mut send);
                b.iter_custom(|rounds| {
                    (0..rounds).map(|_| sleeper.wake_and_receive(&mut send)[part]).sum()
                });
            });
        }
        group.finish();
    }

    fn two_tasks(c: &mut Criterion) {
        let mut group = c.benchmark_group("two tasks");
        group.throughput(Throughput::Elements(STREAM));
        for capacity in [64_usize, 1024] {
            group.bench_function(BenchmarkId::new("stream", capacity), |b| {
                let engine = Engine::builder().capacity(capacity).build();
                let (mut tx, mut rx) = engine.expect("the capacity is sound").channel::<u64>();
                b.iter(|| {
                    let executor = LocalExecutor::new();
                    let sends = executor.spawn(async {
                        for value in 0..STREAM {
                            tx.send_async(value).await.expect("the receiver is there");
                        }
                    });
                    let receives = executor.spawn(async {
                        for value in 0..STREAM {
                            assert_eq!(rx.recv_async().await.expect("it was sent").1, value);
                        }
                    });
                    future::block_on(executor.run(future::zip(sends, receives)));
                });
            });
        }
        group.finish();
        let mut group = c.benchmark_group("two tasks");
        group.bench_function("there and back", |b| {
            let engine = Engine::new();
            let ((mut ask, mut asked), (mut answer, mut answered)) =
                (engine.channel::<u64>(), engine.channel::<u64>());
            let executor = LocalExecutor::new();
            executor
                .spawn(async move {
                    while let Ok((_, value)) = asked.recv_async().await {
                        if answer.send_async(value).await.is_err() {
                            break;
                        }
                    }
                })
                .detach();
            b.iter(|| {
                future::block_on(executor.run(async {
                    ask.send_async(1).await.expect("the service answers");
                    answered.recv_async().await.expect("the service answers").1
                }))
            });
        });
        group.finish();
    }

    fn mesh(c: &mut Criterion) {
        let mut group = c.benchmark_group("mesh");
        group.throughput(Throughput::Elements(STREAM));
        for tasks in [4_usize, 13, 100] {
            group.bench_function(BenchmarkId::new("tasks", tasks), |b| {
                let engine = Engine::builder().capacity(16).build();
                let (engine, executor) =
                    (engine.expect("the sizes are sound"), LocalExecutor::new());
                let (mut senders, receivers): (Vec<_>, Vec<_>) =
                    (0..tasks).map(|_| engine.channel()).unzip();
                let (done, mut ended) = engine.channel();
                for (seed, rx) in (0..).zip(receivers) {
                    let own = senders.iter().map(|tx| tx.new_lane()).collect();
                    executor.spawn(pass_tokens(seed, rx, own, done.new_lane())).detach();
                }
                b.iter(|| {
                    senders[0].send(STREAM).expect("the task is there");
                    future::block_on(executor.run(ended.recv_async())).expect("the token ends")
                });
            });
        }
        group.finish();
    }

    /// A task of a mesh. A token is the number of hops that it has left.
    async fn pass_tokens(
        seed: u64,
        mut rx: Receiver<u64>,
        mut tasks: Vec<Sender<u64>>,
        mut done: Sender<u64>,
    ) {
        let mut dice = fastrand::Rng::with_seed(seed);
        while let Ok((_, left)) = rx.recv_async().await {
            let next = dice.usize(..tasks.len());
            let to = if left == 0 { &mut done } else { &mut tasks[next] };
            to.send_async(left.saturating_sub(1)).await.expect("the receiver is there");
        }
    }

    fn feed(c: &mut Criterion) {
        const TASKS: u64 = 1_000;

        let mut group = c.benchmark_group("feed");
        group.throughput(Throughput::Elements(TASKS));
        let plain: fn(&Group<u64>) -> Receiver<u64> = Group::subscribe;
        for (name, subscribe) in
            [("members", plain), ("skipping members", Group::subscribe_skipping)]
        {
            group.bench_function(BenchmarkId::new(name, TASKS), |b| {
                let received = &Cell::new(0);
                let executor = LocalExecutor::new();
                let feed = Engine::new().group();
                let mut tx = feed.broadcaster();
                for _ in 0..TASKS {
                    let mut rx = subscribe(&feed);
                    let task = async move {
                        while rx.recv_async().await.is_ok() {
                            received.set(received.get() + 1);
                        }
                    };
                    executor.spawn(task).detach();
                }

                let mut broadcast = || {
                    tx.send(1).expect("the tasks are there");
                    while executor.try_tick() {}
                    assert_eq!(received.take(), TASKS);
                };
                // The first message allocates the lane, and starts the tasks.
                broadcast();
                b.iter(broadcast);
            });
        }
        group.finish();
    }
}
