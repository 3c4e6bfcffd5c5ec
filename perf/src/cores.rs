//! `cargo perf cores`: how many messages one engine can order on many cores.
//!
//! Each thread has a channel of its own, so the threads share only the engine's order. An engine for each thread shows
//! the rate without that order. A bare `fetch_add` shows the limit of any order that has one counter.

use std::hint::black_box;
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use gauge::{Better, Measure, Probe, Sample};
use mainspring::Engine;

use crate::contenders::{Receiver, Sender};
use crate::effort::Effort;
use crate::failure::{Result, check};
use crate::thread_group::{ThreadGroup, repeat_for};

const METHOD: &str = "Million messages a second, of all threads together. Each thread sends a burst on a channel of \
    its own by `send`, and then receives it by `recv`. Ours has one engine for all threads. The bare counter passes no \
    message: it has one `fetch_add` for each burst.";

const BURSTS: [u64; 3] = [1, 8, 64];
/// The bursts between two readings of the time.
const BURSTS_PER_STEP: u64 = 256;
/// The time after which a run counts as hung.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A contender, and its run. That returns million messages a second.
type Contender = (&'static str, fn(Case) -> Result<f64>);

const CONTENDERS: [Contender; 3] = [
    ("mainspring", one_engine),
    ("an engine for each thread", own_engines),
    ("a bare `fetch_add`", bare_counter),
];

pub(crate) fn run(effort: Effort, out: &mut impl Write) -> Result<()> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let with_burst = |burst| (1..=cores).map(move |threads| Case { threads, burst, effort });
    let cases = Vec::from_iter(BURSTS.into_iter().flat_map(with_burst));

    let mut tally = effort.tally("cores", METHOD)?;
    let mut probe = Probe::default();
    while let Some(round) = tally.next_round(effort.rounds()) {
        for &case in &cases {
            let what = &case.label();
            for (name, run) in gauge::in_turn(round, CONTENDERS.len()).map(|at| CONTENDERS[at]) {
                let (rate, line_ns) = probe.around(|| run(case));
                let value = rate.map_err(|failure| failure.of(name).of(what))?;
                let line_ns = (case.threads > 1).then_some(line_ns);
                tally.add(Measure { what, better: Better::More }, name, Sample { value, line_ns });
            }
        }
    }
    Ok(tally.finish(out)?)
}

#[derive(Clone, Copy)]
struct Case {
    threads: usize,
    /// The messages that a thread sends before it receives them.
    burst: u64,
    effort: Effort,
}

impl Case {
    fn label(self) -> String {
        let plural = if self.threads == 1 { "" } else { "s" };
        format!("bursts of {}, {} thread{plural}", self.burst, self.threads)
    }

    /// Returns million messages a second. `open` returns a call that passes one burst.
    ///
    /// Each thread calls `open` itself, so that the allocator keeps the memory of the threads apart.
    fn rate<F: FnMut() -> Result<()>>(
        self,
        open: impl FnOnce() -> F + Clone + Send + 'static,
    ) -> Result<f64> {
        let [spin_up, time] = self.effort.choose([20, 50], [0, 1]).map(Duration::from_millis);
        let mut threads = ThreadGroup::new(self.threads, spin_up);
        for open in vec![open; self.threads] {
            threads.spawn("both", move |barrier| {
                let mut pass_burst = open();
                let mut step = || {
                    (0..BURSTS_PER_STEP).try_for_each(|_| pass_burst())?;
                    Ok(BURSTS_PER_STEP * self.burst)
                };
                // The first messages join the engine and allocate the lane.
                step()?;
                barrier.measure(|| repeat_for(time, step))
            })?;
        }
        let (took, messages) = threads.join(TIMEOUT)?;
        Ok(messages.iter().sum::<u64>() as f64 / took.as_secs_f64() / 1e6)
    }
}

fn one_engine(case: Case) -> Result<f64> {
    let engine = Engine::new();
    case.rate(move || own_channel(&engine, case.burst))
}

fn own_engines(case: Case) -> Result<f64> {
    case.rate(move || own_channel(&Engine::new(), case.burst))
}

/// Opens a channel, and returns a call that passes one burst through it.
fn own_channel(engine: &Engine, burst: u64) -> impl FnMut() -> Result<()> + use<> {
    let (mut sender, mut receiver) = engine.channel::<u64>();
    move || {
        (0..burst).try_for_each(|value| Sender::send(&mut sender, value))?;
        (0..burst).try_for_each(|value| check("message", value, Receiver::recv(&mut receiver)?))
    }
}

fn bare_counter(case: Case) -> Result<f64> {
    #[repr(align(128))]
    struct Padded(AtomicU64);

    let counter = Arc::new(Padded(AtomicU64::new(0)));
    case.rate(move || {
        move || {
            // Relaxed: the counter publishes no other data.
            black_box(counter.0.fetch_add(case.burst, Relaxed));
            Ok(())
        }
    })
}
