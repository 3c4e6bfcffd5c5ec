//! `cargo perf route`: the CPU time of `mainspring route` beside mawk's. `perf/route.sh` does each run.

use std::io::Write;
use std::path::Path;
use std::process::Command;

use gauge::{Better, Measure, Probe, Sample};

use crate::child;
use crate::effort::Effort;
use crate::failure::{Failure, Result};

/// The number of output files, and their format.
const CASES: [(&str, &str); 3] = [("8", "plain"), ("8", "tsv"), ("1000", "tsv")];
const CONTENDERS: [&str; 2] = ["mainspring", "mawk"];

pub(crate) fn run(binary: &Path, effort: Effort, out: &mut impl Write) -> Result<()> {
    let script = |arguments: &[&str]| {
        let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/route.sh"));
        let printed = child::output(command.arg(binary).args(arguments));
        let printed = printed.map_err(|failure| failure.of("perf/route.sh, which needs mawk"))?;
        Ok::<_, Failure>(String::from_utf8_lossy(&printed.stdout).into_owned())
    };
    let megabytes = effort.choose("25", "1");
    script(&["make", megabytes])?;
    let method = format!(
        "Seconds of CPU, user and system, to split {megabytes} MB of access logs in 300 files by their first word."
    );
    let mut tally = effort.tally("route", method)?;
    tally.version("mawk", gauge::package_version("mawk"));

    let mut probe = Probe::default();
    while let Some(round) = tally.next_round(effort.rounds()) {
        for (files, format) in CASES {
            let what = &format!("into {files} files, `{format}`");
            for name in gauge::in_turn(round, CONTENDERS.len()).map(|at| CONTENDERS[at]) {
                let (printed, line_ns) = probe.around(|| script(&[name, files, format]));
                let no_time = |_| Failure::Child("perf/route.sh has printed no time".into());
                let value = printed?.trim().parse().map_err(no_time)?;
                let sample = Sample { value, line_ns: Some(line_ns) };
                tally.add(Measure { what, better: Better::Less }, name, sample);
            }
        }
    }
    Ok(tally.finish(out)?)
}
