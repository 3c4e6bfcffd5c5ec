//! `cargo perf supervise`: devices beside async-backplane's, and restarts beside kameo's.
//!
//! Everything runs on one thread. In each round, mainspring and the peer take turns. The peers need
//! the feature `supervise-peers`.

mod mainspring;
#[cfg(feature = "supervise-peers")]
mod peers;

use std::io::{self, Write};
use std::time::{Duration, Instant};

use comfy_table::Table;
use comfy_table::presets::ASCII_MARKDOWN;

use crate::stats::Quartiles;

/// Arguments of `cargo perf supervise`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// How often each contender has its turn.
    #[arg(long, value_name = "N", default_value_t = 31, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
}

/// How many devices, watchers or restarts one measurement has.
const COUNT: u32 = 10_000;

/// Each scenario, its peer, and the share of the peer's time that mainspring may take.
const SCENARIOS: [(&str, &str, f64); 5] = [
    ("create, drop", "async-backplane", 0.5),
    ("create, monitor, end, receive", "async-backplane", 0.5),
    ("end with 10,000 watchers, per watcher", "async-backplane", 0.02),
    ("restart after a panic", "kameo", 0.5),
    ("restart after an error", "kameo", 0.5),
];

/// One function for each scenario.
type Measures = [fn() -> Duration; SCENARIOS.len()];

#[cfg(feature = "supervise-peers")]
const PEERS: Option<Measures> = Some(peers::MEASURES);
#[cfg(not(feature = "supervise-peers"))]
const PEERS: Option<Measures> = None;

pub(crate) fn run(args: &Args, out: &mut impl Write) -> io::Result<()> {
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN);
    table.set_header(["", "mainspring", "peer", "mainspring takes", "goal"]);
    for (index, (scenario, peer, goal)) in SCENARIOS.into_iter().enumerate() {
        let ns = |measures: Measures| measures[index]().as_secs_f64() * 1e9 / f64::from(COUNT);
        let round = |_| (ns(mainspring::MEASURES), PEERS.map_or(f64::NAN, ns));
        let rounds: Vec<_> = (0..args.rounds).map(round).collect();
        let median = |of: fn(&(f64, f64)) -> f64| Quartiles::of(rounds.iter().map(of)).median;
        let mut row = vec![scenario.to_owned(), format!("{:.0} ns", median(|it| it.0))];
        if PEERS.is_some() {
            let ratio = median(|(ours, theirs)| ours / theirs);
            row.push(format!("{peer}: {:.0} ns", median(|it| it.1)));
            row.push(format!("{ratio:.3} ×"));
            row.push(format!("{goal} ×, {}", if ratio <= goal { "met" } else { "missed" }));
        }
        table.add_row(row);
    }
    writeln!(out, "{table}\n\nMedians of {} rounds, on one thread.", args.rounds)?;
    if PEERS.is_none() {
        let command = "cargo run --release -p perf --features supervise-peers -- supervise";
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
