//! `cargo perf supervise`: devices beside async-backplane's, and restarts beside kameo's.
//!
//! Everything runs on one thread. In each round, mainspring and the peer take turns. The peers need
//! the feature `supervise-peers`.

mod mainspring;
#[cfg(feature = "supervise-peers")]
mod peers;

use std::io::{self, Write};
use std::time::{Duration, Instant};

use gauge::{Better, Measure, Sample, Tally};

use crate::versions;

/// How many devices, watchers or restarts one measurement has.
const COUNT: u32 = 10_000;

/// Each scenario, and its peer.
const SCENARIOS: [(&str, &str); 5] = [
    ("create and drop a device", "async-backplane"),
    ("create two, monitor, end, receive", "async-backplane"),
    ("an end with 10,000 watchers that linked by line, per watcher", "async-backplane"),
    ("restart a task after a panic", "kameo"),
    ("restart a task after an error", "kameo"),
];

/// One function for each scenario.
type Measures = [fn() -> Duration; SCENARIOS.len()];

#[cfg(feature = "supervise-peers")]
const PEERS: Option<Measures> = Some(peers::MEASURES);
#[cfg(not(feature = "supervise-peers"))]
const PEERS: Option<Measures> = None;

pub(crate) fn run(rounds: usize, out: &mut impl Write) -> io::Result<()> {
    let method =
        format!("Nanoseconds for one of {COUNT} operations on one thread; tasks run on tokio.");
    let mut tally = Tally::new("supervise", method)?;
    while let Some(round) = tally.next_round(rounds) {
        for (index, (what, peer)) in SCENARIOS.into_iter().enumerate() {
            let mut sides = vec![("mainspring", mainspring::MEASURES)];
            if let Some(measures) = PEERS {
                tally.version(peer, versions::of(peer));
                sides.push((peer, measures));
            }
            for (name, measures) in gauge::in_turn(round, sides.len()).map(|side| sides[side]) {
                let value = measures[index]().as_secs_f64() * 1e9 / f64::from(COUNT);
                tally.add(
                    Measure { what, better: Better::Less },
                    name,
                    Sample { value, line_ns: None },
                );
            }
        }
    }
    tally.finish(out)?;
    if PEERS.is_none() {
        let command = "cargo run --release --manifest-path perf/Cargo.toml --target-dir target \
                       --features supervise-peers -- supervise";
        writeln!(out, "With the peers: {command}")?;
    }
    Ok(())
}

fn time(work: impl FnOnce()) -> Duration {
    let began = Instant::now();
    work();
    began.elapsed()
}

fn time_each(step: impl Fn()) -> Duration {
    time(|| (0..COUNT).for_each(|_| step()))
}

fn time_on_tokio(work: impl Future<Output = ()>) -> Duration {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let runtime = runtime.expect("a runtime without I/O can be built");
    time(|| runtime.block_on(work))
}

/// Ends a life. The panic calls no hook, which would print.
fn fail(panics: bool) -> Result<(), &'static str> {
    if panics { std::panic::resume_unwind(Box::new("crash")) } else { Err("crash") }
}
