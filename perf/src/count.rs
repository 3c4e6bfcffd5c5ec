//! `cargo perf count`: the instructions for one message in each target, counted by callgrind.
//!
//! Each contender runs twice, the second time with twice the messages. The difference contains
//! neither the start of the process nor the set-up of the channels.

use std::env;
use std::io::Write;
use std::process::Command;
use std::time::Duration;

use crate::child::Job;
use crate::contenders::ContenderId;
use crate::failure::{Failure, Result};
use crate::trial::{Case, Effort, case};
use crate::{progress, scenario, targets};

const LEGEND: &str = "\
Instructions of all threads for one message, round trip or visit, without those of the kernel. Valgrind
runs one thread at a time, so a thread that waits spends all of its polls: in ping-pong and idle-wakeup,
these are most of the count. latency-under-load, ping-pong-parked and the visits of a shared sender have
no count, because theirs would depend on the time and the scheduler.";

/// Counts the targets of these scenarios: for mainspring, for their peers, and for `more` peers.
pub(crate) fn run(scenarios: &[String], more: &[ContenderId], out: &mut impl Write) -> Result<()> {
    if let Err(error) = Command::new("valgrind").arg("--version").output() {
        return Err(Failure::Child(format!(
            "this needs valgrind (on Debian: apt install valgrind): {error}"
        )));
    }
    let (mut rows, rivals) = (Vec::new(), targets::RIVALS.map(|forms| forms[0]));
    for (target, peers) in targets::of(scenarios) {
        let counted = match target.scenario {
            "latency-under-load" | "ping-pong-parked" => continue,
            "churn" if target.setting == "sharing" => continue,
            // The number of visits beside a stream depends on the scheduler.
            "churn" => case("visits"),
            _ => target,
        };
        progress::print_line(target.label());
        let ours = count(counted, ContenderId::Mainspring)?;
        let more = if peers.is_empty() && more.is_empty() { &rivals } else { more };
        let is_wanted = |id: &_| more.contains(id) || targets::names(peers, *id);
        for peer in scenario::Scenario::named(counted.scenario).contenders().filter(is_wanted) {
            let theirs = count(counted, peer)?;
            let [ours, theirs, ratio] = [ours, theirs, theirs / ours].map(gauge::digits);
            rows.push([target.label(), peer.name().into(), ours, theirs, ratio]);
        }
    }
    let table = gauge::markdown(["target", "peer", "ours", "the peer's", "ratio"], rows);
    Ok(writeln!(out, "{table}\n\n{LEGEND}")?)
}

/// The instructions for one message.
fn count(case: Case, id: ContenderId) -> Result<f64> {
    let mut trial = case.trial(Effort::default());
    trial.load.spin_up = Duration::ZERO;
    let short = (trial.load.messages / 20).max(32);
    let total = |messages| instructions(&Job::new(&trial, id, vec![messages]));
    let sent = |messages| {
        let messages = id.shorten(messages);
        messages + if case.per.starts_with("trip") { scenario::warm_up(messages) } else { 0 }
    };
    Ok((total(2 * short)? - total(short)?) / (sent(2 * short) - sent(short)) as f64)
}

fn instructions(job: &Job) -> Result<f64> {
    let mut command = Command::new("valgrind");
    // Without fair scheduling, a thread that yields can keep running.
    command.args(["--tool=callgrind", "--callgrind-out-file=/dev/null", "--fair-sched=yes"]);
    command.arg(env::current_exe()?);
    let log = job.spawn(command)?.stderr;
    let total = log.lines().find_map(|line| line.split_once("Collected :")?.1.trim().parse().ok());
    total.ok_or_else(|| Failure::Child(format!("callgrind has reported no total:\n{log}")))
}
