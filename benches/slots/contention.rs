//! What publishing costs under contention: one or four publishers, each with its own slot, and none, one or four
//! threads that wait for changes. A waiting thread does nothing else, so most of the time is the system's wake-up.
//!
//! Each result is the time in which every publisher publishes once. The throughput is that of all publishers together.
//! On Linux, standard error also gets the publishers' CPU time for each publication, and the share of publications that
//! each reader has seen.

use std::marker::PhantomData;
use std::sync::{Arc, Barrier};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use criterion::{BenchmarkId, Criterion, Throughput};
use mainspring::{Engine, Latest, Publisher};
use tokio::sync::watch;

use super::{State, state};

/// A cell for the latest value.
trait StateCell: 'static {
    type Publisher: Send;
    type Reader: Send + 'static;
    const NAME: &'static str;
    fn new(engine: &Engine) -> Self::Publisher;
    fn reader(publisher: &Self::Publisher) -> Self::Reader;
    fn publish(publisher: &mut Self::Publisher, state: State);
    /// Waits for a change. Returns `false` once the publisher has gone.
    fn wait(reader: &mut Self::Reader) -> bool;
}

struct Mainspring;
struct TokioWatch;
struct BareArcSwap;

impl StateCell for Mainspring {
    /// The publisher, and a reader from which the others are cloned. A slot's handle would keep the slot open.
    type Publisher = (Publisher<State>, Latest<State>);
    type Reader = Latest<State>;
    const NAME: &'static str = "slot";
    fn new(engine: &Engine) -> Self::Publisher {
        let slot = engine.slot();
        (slot.publisher(), slot.latest())
    }
    fn reader((_, latest): &Self::Publisher) -> Self::Reader {
        latest.clone()
    }
    fn publish((publisher, _): &mut Self::Publisher, state: State) {
        publisher.publish(state).expect("the engine is open");
    }
    fn wait(reader: &mut Self::Reader) -> bool {
        reader.wait_changed().is_ok()
    }
}

impl StateCell for TokioWatch {
    type Publisher = watch::Sender<State>;
    type Reader = watch::Receiver<State>;
    const NAME: &'static str = "watch";
    fn new(_engine: &Engine) -> Self::Publisher {
        watch::Sender::new([0; 100])
    }
    fn reader(publisher: &Self::Publisher) -> Self::Reader {
        publisher.subscribe()
    }
    fn publish(publisher: &mut Self::Publisher, state: State) {
        publisher.send_replace(state);
    }
    fn wait(reader: &mut Self::Reader) -> bool {
        smol::block_on(reader.changed()).is_ok()
    }
}

/// `ArcSwap` has no way to wait for a change.
impl StateCell for BareArcSwap {
    type Publisher = ArcSwap<State>;
    type Reader = ();
    const NAME: &'static str = "arc-swap";
    fn new(_engine: &Engine) -> Self::Publisher {
        ArcSwap::from_pointee([0; 100])
    }
    fn reader(_publisher: &Self::Publisher) -> Self::Reader {}
    fn publish(publisher: &mut Self::Publisher, state: State) {
        publisher.store(Arc::new(state));
    }
    fn wait((): &mut Self::Reader) -> bool {
        false
    }
}

pub(super) fn publish(c: &mut Criterion) {
    let mut group = c.benchmark_group("publish beside others");
    group.sample_size(10).warm_up_time(Duration::from_millis(300));
    group.measurement_time(Duration::from_secs(2));
    for publishers in [1, 4] {
        group.throughput(Throughput::Elements(publishers));
        for readers in [0, 1, 4] {
            let mut of = |name, mut run: Box<dyn FnMut(u64) -> Duration>| {
                let id = format!("{publishers} publishing, {readers} waiting");
                group.bench_function(BenchmarkId::new(id, name), |b| b.iter_custom(&mut run));
            };
            of(Mainspring::NAME, Contention::<Mainspring>::measured(publishers, readers));
            of(TokioWatch::NAME, Contention::<TokioWatch>::measured(publishers, readers));
            if readers == 0 {
                of(BareArcSwap::NAME, Contention::<BareArcSwap>::measured(publishers, readers));
            }
        }
    }
    group.finish();
}

/// Some publishers and readers, with their totals for the final line on standard error.
struct Contention<P: StateCell> {
    publishers: u64,
    readers: u64,
    published: u64,
    seen: u64,
    cpu: Option<Duration>,
    of: PhantomData<P>,
}

impl<P: StateCell> Contention<P> {
    fn measured(publishers: u64, readers: u64) -> Box<dyn FnMut(u64) -> Duration> {
        let (cpu, of) = (Some(Duration::ZERO), PhantomData);
        let mut contention = Self { publishers, readers, published: 0, seen: 0, cpu, of };
        Box::new(move |times| contention.run(times))
    }

    /// Each publisher publishes `times` times. Returns the time until all of them have finished.
    fn run(&mut self, times: u64) -> Duration {
        let engine = Engine::new();
        let mut publishers: Vec<_> = (0..self.publishers).map(|_| P::new(&engine)).collect();
        let readers: Vec<_> = (0..self.readers)
            .map(|nth| reader::<P>(&publishers[nth as usize % publishers.len()]))
            .collect();
        let start = Barrier::new(publishers.len());
        let took = thread::scope(|scope| {
            let run = |publisher| scope.spawn(|| publish_often::<P>(publisher, times, &start));
            let running: Vec<_> = publishers.drain(..).map(run).collect();
            running
                .into_iter()
                .map(|thread| thread.join().expect("it only publishes"))
                .collect::<Vec<_>>()
        });
        self.published += times * self.publishers;
        for (_, cpu) in &took {
            self.cpu = self.cpu.zip(*cpu).map(|(all, one)| all + one);
        }
        self.seen +=
            readers.into_iter().map(|thread| thread.join().expect("it only reads")).sum::<u64>();
        took.into_iter().map(|(took, _)| took).max().unwrap_or_default()
    }
}

impl<P: StateCell> Drop for Contention<P> {
    fn drop(&mut self) {
        let Self { publishers, readers, published, seen, cpu, .. } = *self;
        if let Some(cpu) = cpu.filter(|_| published > 1000) {
            let each = cpu.as_nanos() as f64 / published as f64;
            let share = 100.0 * seen as f64 / (published / publishers * readers.max(1)) as f64;
            eprintln!(
                "{publishers} publishing, {readers} waiting, {:9} {each:8.1} ns of CPU for each, {share:5.1} % seen",
                P::NAME
            );
        }
    }
}

/// Spawns a thread that waits for each change. It returns the number of changes that it has seen.
fn reader<P: StateCell>(publisher: &P::Publisher) -> JoinHandle<u64> {
    let mut reader = P::reader(publisher);
    thread::spawn(move || {
        std::iter::repeat_with(|| P::wait(&mut reader)).take_while(|new| *new).count() as u64
    })
}

/// Returns the elapsed time and the thread's CPU time.
fn publish_often<P: StateCell>(
    mut publisher: P::Publisher,
    times: u64,
    start: &Barrier,
) -> (Duration, Option<Duration>) {
    start.wait();
    let (began, used) = (Instant::now(), cpu());
    (0..times).for_each(|_| P::publish(&mut publisher, state()));
    (began.elapsed(), cpu().zip(used).map(|(after, before)| after - before))
}

/// The CPU time of the calling thread.
#[cfg(target_os = "linux")]
fn cpu() -> Option<Duration> {
    use rustix::time::{ClockId, clock_gettime};
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Some(Duration::new(time.tv_sec.try_into().ok()?, time.tv_nsec.try_into().ok()?))
}

#[cfg(not(target_os = "linux"))]
fn cpu() -> Option<Duration> {
    None
}
