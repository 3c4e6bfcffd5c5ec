//! `cargo perf idle-nodes`: what a process costs in an idle cluster. `perf/idle_nodes.sh` runs each cluster.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use gauge::Tally;

use crate::failure::{Failure, Result};
use crate::progress;

/// The numbers of nodes in the clusters.
const SIZES: [u32; 2] = [32, 128];

pub(crate) fn run(binary: &Path, out: &mut impl Write) -> Result<()> {
    let method = "Processes of `mainspring subscribe` start at once on the loopback interface, and one line is sent to \
                  all. Then the cluster is idle. The figures are those of one process, with one topic.";
    let mut tally = Tally::new("idle-nodes", method.into())?;
    tally.next_round(1);

    let outputs: Vec<_> =
        SIZES.iter().map(|&nodes| run_cluster(binary, nodes)).collect::<Result<_>>()?;
    for row in 0..outputs[0].lines().count() {
        for (nodes, output) in SIZES.iter().zip(&outputs) {
            let figure = output.lines().nth(row).and_then(parse_figure);
            let (value, what) = figure
                .ok_or_else(|| Failure::Child(format!("a figure is missing in:\n{output}")))?;
            tally.add_range(what, &format!("{nodes} nodes"), &[value]);
        }
    }
    Ok(tally.finish(out)?)
}

/// Runs the script, and returns what it has printed.
fn run_cluster(binary: &Path, nodes: u32) -> Result<String> {
    progress::print_line(format_args!("idle-nodes: {nodes} nodes, for over a minute"));
    let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/idle_nodes.sh"));
    let output = script.arg(binary).arg(nodes.to_string()).stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        let needs = "it needs network namespaces, and `cargo build --release --features cli`";
        return Err(Failure::Child(format!("perf/idle_nodes.sh failed; {needs}")));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn parse_figure(line: &str) -> Option<(f64, &str)> {
    let (value, what) = line.split_once(' ')?;
    Some((value.parse().ok()?, what))
}
