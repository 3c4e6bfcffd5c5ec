//! `cargo perf barrier`: mainspring with the heavy barrier, and with memory fences in its place.
//!
//! The environment chooses the barrier for a whole process. So each run is a child process of this program, and the two
//! sides alternate as the contenders of a trial do.

use std::env;
use std::io::Write;
use std::process::Command;

use gauge::{Better, Measure, Probe, Sample};

use crate::child;
use crate::contenders::ContenderId::Mainspring;
use crate::effort::Effort;
use crate::failure::{Failure, Result};
use crate::scenario::Scenario;

/// The scenarios in which the barrier should matter.
pub(crate) const SCENARIOS: &[&str] = &[
    "one-to-one",
    "same-thread",
    "ping-pong",
    #[cfg(target_os = "linux")]
    "bystander",
];

const BARRIER: &str = "MAINSPRING_BARRIER";

const METHOD: &str = "Nanoseconds for a message of 8 bytes, or the median of a latency. The peer is mainspring with \
    `MAINSPRING_BARRIER=fence`. Each run is a process of its own.";

pub(crate) fn run(effort: Effort, out: &mut impl Write) -> Result<()> {
    let program = env::current_exe()?;
    let mut tally = effort.tally("barrier", METHOD)?;
    let mut probe = Probe::default();
    while let Some(round) = tally.next_round(effort.rounds()) {
        for name in SCENARIOS {
            let what = &format!("`{name}`");
            let scenario = Scenario::named(name);
            let sides = [("mainspring", None), ("fences", Some((BARRIER, "fence")))];
            for (side, variable) in gauge::in_turn(round, sides.len()).map(|at| sides[at]) {
                let mut command = Command::new(&program);
                command.env_remove(BARRIER).envs(variable);
                let (ns, line_ns) = probe.around(|| run_once(command, scenario, effort));
                let value = ns.map_err(|failure| failure.of(what))?;
                let sample = Sample { value, line_ns: scenario.has_threads.then_some(line_ns) };
                tally.add(Measure { what, better: Better::Less }, side, sample);
            }
        }
    }
    Ok(tally.finish(out)?)
}

/// Runs a scenario in a child, after a short run that warms the process up. Returns the nanoseconds.
fn run_once(mut command: Command, scenario: &Scenario, effort: Effort) -> Result<f64> {
    let load = scenario.load(effort);
    let runs = [load.messages.div_ceil(10), load.messages];
    let arguments = child::arguments(scenario, Mainspring, load.spin_up, &runs);
    let printed = child::output(command.args(arguments))?.stdout;
    let ns = String::from_utf8_lossy(&printed).parse();
    ns.map_err(|_| Failure::Child("the child has printed no time".into()))
}
