//! `cargo perf count`: the instructions for one message in each target and each of the [`forms`], by callgrind.
//!
//! Each contender runs twice, the second time with twice the messages. The difference contains
//! neither the start of the process nor the set-up of the channels.
//!
//! A third table has the calls in [`crowds`] of other handles, and a fourth one a hop between two nodes.

pub(crate) mod crowds;
pub(crate) mod forms;
pub(crate) mod slow_clock;

use std::env;
use std::ffi::OsStr;
use std::io::Write;
use std::process::Command;
use std::time::Duration;

use crate::contenders::ContenderId;
use crate::effort::Effort;
use crate::failure::{Failure, Result};
use crate::scenario::Scenario;
use crate::{child, progress, targets};

/// The scenario that is counted for `churn`, in which the number of visits depends on the scheduler.
pub(crate) const VISITS: &str = "visits";

/// The argument that selects the [`forms`], in place of a scenario.
const FORMS: &str = "forms";
/// The argument that selects the [`crowds`].
const CROWDS: &str = "crowds";
/// The argument that selects a hop between two nodes.
const HOP: &str = "hop";
pub(crate) const TABLES: [&str; 3] = [FORMS, HOP, CROWDS];

const LEGEND: &str = "\
Instructions of all threads for one message, round trip or visit, without those of the kernel. Valgrind
runs one thread at a time, so a thread that waits spends all of its polls: in ping-pong and idle-wakeup,
these are most of the count. A channel uses its blocking calls, and a ring yields at once. The latencies at
a rate, ping-pong-parked and churn-shared have no count, because theirs would depend on the time and the
scheduler.";

const FORMS_LEGEND: &str = "\
Instructions for one send and one receive of a single message on one thread, with those of the loop around them.
The row of three members has three receives.";

const HOP_LEGEND: &str = "\
Instructions for one way of a round trip, with those of quinn and tokio. A subscriber acknowledges every 5 ms, so
the clock runs 50 times slower here: about as much as the program does under valgrind.";

const CROWDS_LEGEND: &str = "\
Instructions for the calls of a row on one thread: among 10 other handles, among 10,000, among 10,000 that have yet to
send, and among the newest 3 of 10,000. No count may be more than twice the first, unless its verdict says why it grows
with the handles of the present. A change of members or targets includes a try_recv, which applies it.";

/// Counts what the names select, or everything if there are none. A name is that of a scenario, or in [`TABLES`].
pub(crate) fn run(names: &[String], out: &mut impl Write) -> Result<()> {
    if let Err(error) = Command::new("valgrind").arg("--version").output() {
        return Err(Failure::Child(format!(
            "this needs valgrind (on Debian: apt install valgrind): {error}"
        )));
    }

    let mut tables = Vec::new();
    if targets::of(names).next().is_some() {
        tables.push(format!("{}\n\n{LEGEND}", table_of_targets(names)?));
    }
    if names.is_empty() || names.iter().any(|name| name == FORMS) {
        tables.push(format!("{}\n\n{FORMS_LEGEND}", table_of_forms()?));
    }
    if names.is_empty() || names.iter().any(|name| name == HOP) {
        tables.push(format!("{}\n\n{HOP_LEGEND}", table_of_hop()?));
    }
    let mut failed = Vec::new();
    if names.is_empty() || names.iter().any(|name| name == CROWDS) {
        let table = crowds::table()?;
        tables.push(format!("{}\n\n{CROWDS_LEGEND}", table.markdown));
        failed = table.failed;
    }
    writeln!(out, "{}", tables.join("\n\n"))?;
    if failed.is_empty() { Ok(()) } else { Err(Failure::Grown(failed)) }
}

/// Counts the targets of these scenarios, for mainspring and for their peers.
fn table_of_targets(names: &[String]) -> Result<String> {
    let mut rows = Vec::new();
    for (name, wanted) in targets::of(names) {
        let scenario = Scenario::named(match name {
            "ping-pong-parked" | "churn-shared" => continue,
            _ if name.contains("-at-") => continue,
            "churn" => VISITS,
            _ => name,
        });
        progress::print_line(name);
        let ours = count(scenario, ContenderId::Mainspring)?;
        for peer in scenario.peers().filter(|&id| wanted.is_empty() || targets::names(wanted, id)) {
            let theirs = count(scenario, peer)?;
            let [ours, theirs, ratio] = [ours, theirs, theirs / ours].map(gauge::digits);
            rows.push([name.into(), peer.name().into(), ours, theirs, ratio]);
        }
    }
    Ok(gauge::markdown(["target", "peer", "ours", "the peer's", "ratio"], rows))
}

/// Counts each form, and compares it with its limit.
fn table_of_forms() -> Result<String> {
    /// The messages of the shorter run. What only the first messages cost is over by then.
    const SHORT: u64 = 2_048;

    let mut rows = Vec::new();
    for form in forms::ALL {
        progress::print_line(form.name);
        let total = |messages: u64| instructions_of(&["form", form.name, &messages.to_string()]);
        let ours = ((total(2 * SHORT)? - total(SHORT)?) / SHORT as f64).round();
        let verdict = if ours <= form.instructions_max.into() { "reached" } else { "missed" };
        rows.push([
            form.name.into(),
            ours.to_string(),
            form.instructions_max.to_string(),
            verdict.into(),
        ]);
    }
    Ok(gauge::markdown(["form", "ours", "at most", "verdict"], rows))
}

/// Counts a hop between two nodes, and one on a bare stream of quinn.
fn table_of_hop() -> Result<String> {
    const TRIPS: u32 = 2_000;
    const RATIO_MAX: f64 = 1.5;

    progress::print_line(HOP);
    let count = |options: &[&str]| -> Result<f64> {
        let total =
            |trips: u32| instructions_of(&[&["trips", &trips.to_string()], options].concat());
        Ok((total(2 * TRIPS)? - total(TRIPS)?) / f64::from(2 * TRIPS))
    };
    let (ours, bare) = (count(&[])?, count(&["--bare"])?);
    let verdict = if ours <= RATIO_MAX * bare { "reached" } else { "missed" };
    let [ours, bare, ratio, max] = [ours, bare, ours / bare, RATIO_MAX].map(gauge::digits);
    let rows = vec![[ours, bare, ratio, max, verdict.into()]];
    Ok(gauge::markdown(["a hop", "bare quinn's", "ratio", "at most", "verdict"], rows))
}

/// The instructions for one message.
fn count(scenario: &Scenario, id: ContenderId) -> Result<f64> {
    let short = (scenario.load(Effort::default()).messages / 20).max(32);
    let total =
        |messages| instructions_of(&child::arguments(scenario, id, Duration::ZERO, &[messages]));
    Ok((total(2 * short)? - total(short)?) / short as f64)
}

/// Runs this program in callgrind, and returns its instructions.
fn instructions_of(arguments: &[impl AsRef<OsStr>]) -> Result<f64> {
    let mut command = Command::new("valgrind");
    // Without fair scheduling, a thread that yields can keep running.
    command.args(["--tool=callgrind", "--callgrind-out-file=/dev/null", "--fair-sched=yes"]);
    let log = child::output(command.arg(env::current_exe()?).args(arguments))?.stderr;
    let log = String::from_utf8_lossy(&log);
    let total = log.lines().find_map(|line| line.split_once("Collected :")?.1.trim().parse().ok());
    total.ok_or_else(|| Failure::Child(format!("callgrind has reported no total:\n{log}")))
}
