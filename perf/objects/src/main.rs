//! `cargo perf objects`: shared objects beside hakuban's. The argument is how many rounds, 15 by default.
//!
//! `both/trials.rs` is compiled once for each library. Each trial runs in a process of its own, so that its memory is
//! its own. The libraries take turns, and each round passes over all trials.

mod ours;
#[cfg(feature = "hakuban")]
mod theirs;

use std::error::Error;
use std::process::{Command, Stdio};

use gauge::{Better, Measure, Probe, ROUNDS_MIN, Sample, Tally};

const METHOD: &str = "One program runs with both libraries, each trial in a fresh process. A state has 100 bytes. A \
    remote state passes a third node on the loopback interface; hakuban's connections have no TLS. A router is a \
    listener on one thread, without TLS; its 100 clients share another thread.";

struct Trial {
    measure: Measure<'static>,
    /// A size depends on neither the placement of the cores nor the round.
    is_timed: bool,
    run: fn() -> f64,
}

impl Trial {
    const fn timed(what: &'static str, better: Better, run: fn() -> f64) -> Self {
        Self { measure: Measure { what, better }, is_timed: true, run }
    }

    const fn memory(what: &'static str, run: fn() -> f64) -> Self {
        Self { is_timed: false, ..Self::timed(what, Better::Smaller, run) }
    }
}

const LIBRARIES: &[(&str, &[Trial])] = &[
    ("mainspring", ours::trials::ALL),
    #[cfg(feature = "hakuban")]
    ("hakuban", theirs::trials::ALL),
];

fn main() -> Result<(), Box<dyn Error>> {
    let args: Result<Vec<usize>, _> = std::env::args().skip(1).map(|it| it.parse()).collect();
    let rounds = match args.as_deref() {
        Ok([]) => 15,
        Ok(&[rounds @ 1..=1000]) => rounds,
        Ok(&[library, trial]) => {
            let trial =
                LIBRARIES.get(library).and_then(|it| it.1.get(trial)).ok_or("no such trial")?;
            println!("{}", (trial.run)());
            return Ok(());
        }
        _ => return Err("usage: objects [ROUNDS]".into()),
    };
    let mut tally = Tally::new("objects", METHOD.into())?;
    for (peer, _) in &LIBRARIES[1..] {
        tally.version(peer, gauge::locked_version(include_str!("../../Cargo.lock"), peer));
    }
    let mut probe = Probe::default();
    while let Some(round) = tally.next_round(rounds) {
        let trials = ours::trials::ALL.iter().enumerate();
        for (index, trial) in trials.filter(|(_, trial)| trial.is_timed || round < ROUNDS_MIN) {
            for library in gauge::in_turn(round, LIBRARIES.len()) {
                let (value, line_ns) = probe.around(|| run_apart(library, index));
                let sample = Sample { value: value?, line_ns: trial.is_timed.then_some(line_ns) };
                tally.add(trial.measure, LIBRARIES[library].0, sample);
            }
        }
    }
    Ok(tally.finish(&mut std::io::stdout())?)
}

fn run_apart(library: usize, trial: usize) -> Result<f64, Box<dyn Error>> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args([library, trial].map(|it| it.to_string())).stderr(Stdio::inherit());
    Ok(str::from_utf8(&command.output()?.stdout)?.trim().parse()?)
}
