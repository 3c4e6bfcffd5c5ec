//! `cargo perf busy`: blocking calls on a machine that has other work. Linux only.
//!
//! A wait that yields is fast on idle cores. Beside a thread that computes, each yield can cost a time slice.
//!
//! The first table compares a plain [`channel`] with its peers. The second has mainspring's other blocking [`calls`].
//! [`delays`] measures how late a call returns, for both.

mod calls;
mod channel;
mod delays;

use std::io::Write;
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use gauge::{Better, Measure, Probe, Sample, Tally};

use self::calls::CALLS;
use self::channel::{CONTENDERS, Kind};
use crate::affinity;
use crate::failure::Result;
use crate::load::CAPACITY;

const EXAMPLES: &str = "\
Examples:
  cargo perf busy                               both tables, in about 80 s
  cargo perf busy channel                       the first table: a channel beside std's and crossbeam's
  cargo perf busy calls                         the second table: the other blocking calls
  cargo perf busy busy-p99 merge --rounds 3     one row of each
  cargo perf busy quiet-cpu --millis 1000       with longer runs";

/// These names select a whole table.
const CHANNEL_TABLE: &str = "channel";
const CALLS_TABLE: &str = "calls";

/// A run counts as hung if it takes so much longer than planned.
const OVERRUN_MAX: Duration = Duration::from_secs(30);

/// Arguments of `cargo perf busy`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The tables or rows to measure [default: all].
    #[arg(value_name = "ROW", value_parser = PossibleValuesParser::new(names()))]
    rows: Vec<String>,
    /// How often each contender has its turn [default: 9, quick: 1].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: Option<u32>,
    /// How long a contender sends, each time.
    #[arg(long, value_name = "MS", default_value_t = 250, value_parser = clap::value_parser!(u64).range(1..=60_000))]
    millis: u64,
    /// Makes the runs very short: this shows that everything works, but the figures mean nothing.
    #[arg(long, conflicts_with = "millis")]
    quick: bool,
}

impl Args {
    fn selects(&self, table: &str, row: &str) -> bool {
        self.rows.is_empty() || self.rows.iter().any(|name| name == table || name == row)
    }

    fn rounds(&self) -> usize {
        let default = if self.quick { 1 } else { gauge::ROUNDS_MIN };
        self.rounds.map_or(default, |rounds| rounds as usize)
    }

    fn time(&self) -> Duration {
        Duration::from_millis(if self.quick { 5 } else { self.millis })
    }

    fn tally(&self, part: &str, method: &str) -> Result<Tally> {
        let mut tally =
            Tally::new(part, format!("{method} A run lasts {} ms.", self.time().as_millis()))?;
        if self.quick {
            tally.mark_quick();
        }
        Ok(tally)
    }
}

fn names() -> impl Iterator<Item = &'static str> {
    let rows = CASES.iter().flat_map(|case| case.rows).map(|&(name, _)| name);
    [CHANNEL_TABLE, CALLS_TABLE].into_iter().chain(rows).chain(CALLS.iter().map(|call| call.name))
}

/// So many cores, to which all threads of a run are restricted.
#[derive(Clone, Copy)]
enum Cores {
    /// They have no other work.
    Quiet(usize),
    /// As many threads compute on them.
    Busy(usize),
}

impl Cores {
    fn run<T>(self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let (Self::Quiet(count) | Self::Busy(count)) = self;
        let allowed = affinity::allowed()?;
        let cores = &allowed[..count.min(allowed.len())];
        let computing = if matches!(self, Self::Busy(_)) { cores.len() } else { 0 };

        affinity::pin(cores)?;
        let result = gauge::beside_computing(computing, work);
        affinity::pin(&allowed)?;
        result
    }
}

/// One run of the first table.
struct Case {
    kind: Kind,
    cores: Cores,
    /// The name and the description of each value that the run returns.
    rows: &'static [(&'static str, &'static str)],
}

#[rustfmt::skip]
const CASES: &[Case] = &[
    Case { kind: Kind::Delay, cores: Cores::Busy(2), rows: &[
        ("busy-p50", "median delay on two busy cores, µs"),
        ("busy-p90", "its 90th percentile, µs"),
        ("busy-p99", "its 99th percentile, µs"),
    ] },
    Case { kind: Kind::Trip, cores: Cores::Busy(1), rows: &[("busy-trip", "round trip on one busy core, µs")] },
    Case { kind: Kind::Stream, cores: Cores::Busy(1), rows: &[("busy-stream", "stream on one busy core, ns")] },
    Case { kind: Kind::Trip, cores: Cores::Quiet(1), rows: &[("one-core-trip", "round trip on one quiet core, µs")] },
    Case { kind: Kind::Stream, cores: Cores::Quiet(1), rows: &[("one-core-stream", "stream on one quiet core, ns")] },
    Case { kind: Kind::Trip, cores: Cores::Quiet(2), rows: &[("quiet-trip", "round trip on two quiet cores, µs")] },
    Case { kind: Kind::Cpu, cores: Cores::Quiet(2), rows: &[("quiet-cpu", "receiver's CPU time for a message, µs")] },
];

pub(crate) fn run(args: &Args, out: &mut impl Write) -> Result<()> {
    let is_selected =
        |case: &&Case| case.rows.iter().any(|(name, _)| args.selects(CHANNEL_TABLE, name));
    let cases: Vec<_> = CASES.iter().filter(is_selected).collect();
    if !cases.is_empty() {
        compare_channels(&cases, args)?.finish(out)?;
        writeln!(out)?;
    }

    let calls: Vec<_> = CALLS.iter().filter(|call| args.selects(CALLS_TABLE, call.name)).collect();
    if !calls.is_empty() {
        measure_calls(&calls, args)?.finish(out)?;
    }
    Ok(())
}

fn compare_channels(cases: &[&Case], args: &Args) -> Result<Tally> {
    let method = format!(
        "Two threads use `send` and `recv` on channels of {CAPACITY} messages. For each busy core, one more thread \
         only computes. For the delay and the CPU time, a message is sent about every 150 µs. The figures of round \
         trips and of a stream's messages are means."
    );
    let mut tally = args.tally("busy", &method)?;
    for (peer, _) in &CONTENDERS[1..] {
        tally.version(peer.package(), Some(peer.version()));
    }

    while let Some(round) = tally.next_round(args.rounds()) {
        for case in cases {
            for (id, measure) in gauge::in_turn(round, CONTENDERS.len()).map(|at| CONTENDERS[at]) {
                let run = || case.cores.run(|| measure(case.kind, args.time()));
                // The distance between the cores matters only where both threads stay awake.
                let (values, line_ns) =
                    if matches!((case.kind, case.cores), (Kind::Trip, Cores::Quiet(2))) {
                        let (values, line_ns) = Probe::default().around(run);
                        (values, Some(line_ns))
                    } else {
                        (run(), None)
                    };
                let values = values.map_err(|failure| failure.of(id.name()).of(case.rows[0].0))?;

                for ((name, about), value) in case.rows.iter().zip(values) {
                    if args.selects(CHANNEL_TABLE, name) {
                        let what = &format!("`{name}`: {about}");
                        tally.add(
                            Measure { what, better: Better::Less },
                            id.name(),
                            Sample { value, line_ns },
                        );
                    }
                }
            }
        }
    }
    Ok(tally)
}

fn measure_calls(calls: &[&calls::Call], args: &Args) -> Result<Tally> {
    let method = "Microseconds from an event, such as a send, until the call that waits for it returns. There is an \
        event about every 150 µs. All threads share two cores with two threads that only compute.";
    let mut tally = args.tally("busy-calls", method)?;

    let mut results = vec![Vec::new(); calls.len()];
    while tally.next_round(args.rounds()).is_some() {
        for (call, rounds) in calls.iter().zip(&mut results) {
            let delays = Cores::Busy(2).run(|| (call.run)(args.time()));
            rounds.push(delays.map_err(|failure| failure.of(call.name))?.percentiles_us);
        }
    }

    for (call, rounds) in calls.iter().zip(results) {
        let what = format!("`{}`: {}", call.name, call.about);
        for (at, percent) in delays::PERCENTILES.iter().enumerate() {
            let values: Vec<_> = rounds.iter().map(|round| round[at]).collect();
            tally.add_range(&what, &format!("p{percent}"), &values);
        }
    }
    Ok(tally)
}
