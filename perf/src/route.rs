//! `cargo perf route`: the CPU time of `mainspring route` beside mawk's. `perf/route.sh` does each run.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use clap::value_parser;
use gauge::{Better, Measure, Probe, Sample, Tally};

use crate::failure::{Failure, Result};

/// Arguments of `cargo perf route`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The folder for the logs and the outputs. Its folders `in` and `out` are overwritten.
    dir: PathBuf,
    /// The size of the logs.
    #[arg(long, value_name = "N", default_value_t = 40, value_parser = value_parser!(u32).range(1..=100_000))]
    megabytes: u32,
    /// How often each program has its turn.
    #[arg(long, value_name = "N", default_value_t = 21, value_parser = value_parser!(u32).range(1..=1000))]
    rounds: u32,
}

/// The number of output files, and their format.
const CASES: [(&str, &str); 3] = [("8", "plain"), ("8", "tsv"), ("1000", "tsv")];
/// The name of each contender in the table, and in the script.
const CONTENDERS: [(&str, &str); 2] = [("mainspring", "route"), ("mawk", "peer")];

pub(crate) fn run(args: &Args, out: &mut impl Write) -> Result<()> {
    args.script("make", &[&args.megabytes.to_string()])?;
    let method = format!(
        "Seconds of CPU, user and system, to split {} MB of access logs in 300 files by their first word.",
        args.megabytes
    );
    let mut tally = Tally::new("route", method)?;
    tally.version("mawk", gauge::package_version("mawk"));

    let mut probe = Probe::default();
    while let Some(round) = tally.next_round(args.rounds as usize) {
        for (files, format) in CASES {
            let measure =
                Measure { what: &format!("into {files} files, `{format}`"), better: Better::Less };
            for (name, program) in gauge::in_turn(round, CONTENDERS.len()).map(|at| CONTENDERS[at])
            {
                let (printed, line_ns) =
                    probe.around(|| args.script("once", &[program, files, format]));
                let value = printed?.trim().parse();
                let value = value
                    .map_err(|_| Failure::Child("perf/route.sh has printed no time".into()))?;
                tally.add(measure, name, Sample { value, line_ns: Some(line_ns) });
            }
        }
    }
    Ok(tally.finish(out)?)
}

impl Args {
    /// Runs the script, and returns what it has printed.
    fn script(&self, verb: &str, more: &[&str]) -> Result<String> {
        let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/route.sh"));
        let output =
            command.arg(verb).arg(&self.dir).args(more).stderr(Stdio::inherit()).output()?;
        if !output.status.success() {
            let needs = "it needs mawk, and `cargo build --release --features cli`";
            return Err(Failure::Child(format!("perf/route.sh {verb} failed; {needs}")));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}
