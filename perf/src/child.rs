//! One contender in a child process of this program, for runs that need their own environment.

use std::io::Write;
use std::process::{Command, Output};
use std::time::Duration;

use crate::contenders::{ContenderId, Wait};
use crate::effort::Effort;
use crate::failure::{Failure, Result};
use crate::scenario::Scenario;

/// The arguments of a child.
#[derive(Debug, clap::Args)]
pub(crate) struct Job {
    scenario: String,
    contender: ContenderId,
    spin_up_ms: u64,
    /// The messages of each run. The last run counts, and the others warm the process up.
    runs: Vec<u64>,
}

/// Returns the arguments for a child that runs one contender.
pub(crate) fn arguments(
    scenario: &Scenario,
    id: ContenderId,
    spin_up: Duration,
    runs: &[u64],
) -> Vec<String> {
    let names = ["child", scenario.name, id.name()].map(String::from);
    let numbers = [&[spin_up.as_millis() as u64], runs].concat();
    names.into_iter().chain(numbers.iter().map(u64::to_string)).collect()
}

/// Runs a command to its end, and fails unless it succeeds.
pub(crate) fn output(command: &mut Command) -> Result<Output> {
    let output = command.output()?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(Failure::Child(format!("the child ended with {}\n{stderr}", output.status)));
    }
    Ok(output)
}

/// Runs a job in this process, and prints its nanoseconds.
pub(crate) fn serve(job: &Job, out: &mut impl Write) -> Result<()> {
    let scenario = Scenario::named(&job.scenario);
    let mut load = scenario.load(Effort::default());
    load.spin_up = Duration::from_millis(job.spin_up_ms);

    let mut ns = f64::NAN;
    for &messages in &job.runs {
        load.messages = messages;
        ns = scenario.run(job.contender, Wait::Own, load)?;
    }
    Ok(write!(out, "{ns}")?)
}
