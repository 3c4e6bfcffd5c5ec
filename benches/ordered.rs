//! What the order costs a single message, on one thread: each message is received before the next one is sent.
//! `cargo perf ordered` compares the same uses with other crates.
//!
//! - *hello* differs. It is the README's program as a stream: another thread calls `send` on two channels in turn,
//!   and this one reads their merge.
//! - *senders*: the senders of one receiver take turns, by their number.
//! - *progress*: the receiver publishes its progress. *events*: it receives by the call that also reports the clock.
//! - *merge*: the channels of a merge take turns, by their number.
//! - *members*: each member of a group receives the message, by their number.
//! - *stages*: each member is behind the one before it, by their number.
//! - *clock waiter*: a plain channel, alone and while another thread waits for a sequence number far ahead.

#[cfg(loom)]
fn main() {}

#[cfg(not(loom))]
criterion::criterion_main!(ordered::benches);

#[cfg(not(loom))]
mod ordered {
    use std::hint::black_box;
    use std::thread;
    use std::time::Duration;

    use criterion::{Bencher, BenchmarkId, Criterion, criterion_group};
    use mainspring::{Engine, Merge, Sender, Seq};

    criterion_group!(
        benches,
        hello,
        senders,
        progress,
        events,
        merge,
        members,
        stages,
        clock_waiter
    );

    /// Measures a send by the next of these senders, and `receive`.
    fn in_turn<R>(
        b: &mut Bencher<'_>,
        senders: &mut [Sender<u64>],
        mut receive: impl FnMut() -> R,
    ) {
        let mut turns = (0..senders.len()).cycle();
        b.iter(|| {
            let turn = turns.next().expect("there is a sender");
            senders[turn].send(1).expect("the receiver is there");
            receive()
        });
    }

    fn hello(c: &mut Criterion) {
        c.bench_function("hello", |b| {
            let engine = Engine::new();
            let ((mut orders, of_orders), (mut cancels, of_cancels)) =
                (engine.channel::<u64>(), engine.channel());
            let mut all = Merge::<u64>::new([of_orders, of_cancels]).expect("they have one engine");
            let gateway =
                thread::spawn(move || while orders.send(1).is_ok() && cancels.send(1).is_ok() {});

            b.iter(|| all.recv().expect("the gateway goes on"));

            drop(all);
            gateway.join().expect("it does not panic");
        });
    }

    fn senders(c: &mut Criterion) {
        let mut group = c.benchmark_group("senders");
        for count in [2_usize, 32] {
            group.bench_function(BenchmarkId::new("in turn", count), |b| {
                let (tx, mut rx) = Engine::new().channel();
                let mut senders: Vec<_> = (0..count).map(|_| tx.new_lane()).collect();
                drop(tx);
                in_turn(b, &mut senders, || rx.recv().expect("it was sent"));
            });
        }
        group.finish();
    }

    fn progress(c: &mut Criterion) {
        c.bench_function("progress", |b| {
            let (tx, mut rx) = Engine::new().channel();
            let _progress = rx.progress();
            in_turn(b, &mut [tx], || rx.try_recv().expect("it was sent"));
        });
    }

    fn events(c: &mut Criterion) {
        c.bench_function("events", |b| {
            let (tx, mut rx) = Engine::new().channel();
            in_turn(b, &mut [tx], || rx.try_recv_event().expect("it was sent"));
        });
    }

    fn merge(c: &mut Criterion) {
        let mut group = c.benchmark_group("merge");
        for count in [1_usize, 2, 32] {
            group.bench_function(BenchmarkId::new("channels", count), |b| {
                let engine = Engine::new();
                let (mut senders, receivers): (Vec<_>, Vec<_>) =
                    (0..count).map(|_| engine.channel::<u64>()).unzip();
                let mut all = Merge::<u64>::new(receivers).expect("they have one engine");
                in_turn(b, &mut senders, || all.recv().expect("it was sent"));
            });
        }
        group.finish();
    }

    fn members(c: &mut Criterion) {
        let mut group = c.benchmark_group("members");
        for count in [1_usize, 3, 100] {
            group.bench_function(BenchmarkId::new("polled", count), |b| {
                let message_group = Engine::new().group::<u64>();
                let mut members: Vec<_> = (0..count).map(|_| message_group.subscribe()).collect();
                let mut tx = message_group.broadcaster();
                b.iter(|| {
                    tx.send(1).expect("the engine is open");
                    for member in &mut members {
                        black_box(member.try_recv().expect("it was sent"));
                    }
                });
            });
        }
        group.finish();
    }

    fn stages(c: &mut Criterion) {
        let mut group = c.benchmark_group("stages");
        for count in [2_usize, 3, 8] {
            group.bench_function(BenchmarkId::new("polled", count), |b| {
                let message_group = Engine::new().group::<u64>();
                let mut stages: Vec<_> = (0..count).map(|_| message_group.subscribe()).collect();
                for nth in 1..count {
                    let before = stages[nth - 1].progress();
                    stages[nth].behind(&[before]).expect("they have one engine");
                }
                let mut tx = message_group.broadcaster();
                b.iter(|| {
                    tx.send(1).expect("the engine is open");
                    for stage in &mut stages {
                        // A batch is handled when its call returns, a single message only at the next call.
                        let handled = stage.try_handle_batch(1, |_, value| {
                            black_box(value);
                        });
                        handled.expect("the stage before has handled it");
                    }
                });
            });
        }
        group.finish();
    }

    fn clock_waiter(c: &mut Criterion) {
        /// Far above the messages of a benchmark.
        const NEVER: u64 = 1 << 40;
        /// Long enough for the waiting thread to park.
        const TIME_TO_PARK: Duration = Duration::from_millis(20);

        let mut group = c.benchmark_group("clock waiter");
        for (name, has_waiter) in [("alone", false), ("beside", true)] {
            group.bench_function(name, |b| {
                let engine = Engine::new();
                let (tx, mut rx) = engine.channel();
                let clock = engine.clock();
                let waiter =
                    has_waiter.then(|| thread::spawn(move || clock.wait_for(Seq::from(NEVER))));
                thread::sleep(TIME_TO_PARK);

                in_turn(b, &mut [tx], || rx.recv().expect("it was sent"));

                drop(engine.close(Duration::ZERO));
                if let Some(waiter) = waiter {
                    waiter.join().expect("it does not panic").expect_err("the engine has closed");
                }
            });
        }
        group.finish();
    }
}
