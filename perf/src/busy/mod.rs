//! `cargo perf busy` and `busy-calls`: blocking calls on a machine that has other work. Linux only.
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

use gauge::{Better, Measure, Probe, Sample, Tally};

use self::calls::CALLS;
use self::channel::{CONTENDERS, Kind};
use crate::affinity;
use crate::effort::Effort;
use crate::failure::Result;
use crate::load::CAPACITY;

/// A run counts as hung if it takes so much longer than planned.
const OVERRUN_MAX: Duration = Duration::from_secs(30);

/// Begins the record of a part, and returns it with the duration of a run.
fn begin(effort: Effort, part: &str, method: &str) -> Result<(Tally, Duration)> {
    let millis = effort.choose(250, 5);
    let tally = effort.tally(part, format!("{method} A run lasts {millis} ms."))?;
    Ok((tally, Duration::from_millis(millis)))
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

pub(crate) fn compare_channels(effort: Effort, out: &mut impl Write) -> Result<()> {
    let method = format!(
        "Two threads use `send` and `recv` on channels of {CAPACITY} messages. For each busy core, one more thread \
         only computes. For the delay and the CPU time, a message is sent about every 150 µs. The figures of round \
         trips and of a stream's messages are means."
    );
    let (mut tally, time) = begin(effort, "busy", &method)?;
    for (peer, _) in &CONTENDERS[1..] {
        tally.version(peer.package(), Some(peer.version()));
    }

    while let Some(round) = tally.next_round(effort.rounds()) {
        for case in CASES {
            for (id, measure) in gauge::in_turn(round, CONTENDERS.len()).map(|at| CONTENDERS[at]) {
                let run = || case.cores.run(|| measure(case.kind, time));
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
                    let measure =
                        Measure { what: &format!("`{name}`: {about}"), better: Better::Less };
                    tally.add(measure, id.name(), Sample { value, line_ns });
                }
            }
        }
    }
    Ok(tally.finish(out)?)
}

pub(crate) fn measure_calls(effort: Effort, out: &mut impl Write) -> Result<()> {
    let method = "Microseconds from an event, such as a send, until the call that waits for it returns. There is an \
        event about every 150 µs. All threads share two cores with two threads that only compute.";
    let (mut tally, time) = begin(effort, "busy-calls", method)?;

    let mut results = vec![Vec::new(); CALLS.len()];
    while tally.next_round(effort.rounds()).is_some() {
        for (call, rounds) in CALLS.iter().zip(&mut results) {
            let delays = Cores::Busy(2).run(|| (call.run)(time));
            rounds.push(delays.map_err(|failure| failure.of(call.name))?.percentiles_us);
        }
    }

    for (call, rounds) in CALLS.iter().zip(results) {
        let what = format!("`{}`: {}", call.name, call.about);
        for (at, percent) in delays::PERCENTILES.iter().enumerate() {
            let values: Vec<_> = rounds.iter().map(|round| round[at]).collect();
            tally.add_range(&what, &format!("p{percent}"), &values);
        }
    }
    Ok(tally.finish(out)?)
}
