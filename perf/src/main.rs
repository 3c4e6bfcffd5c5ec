//! `cargo perf` compares the speed of mainspring with that of other crates.
//!
//! ```text
//!  cli ──▶ suite: one trial after the other (a trial is one form of one scenario)
//!            ├▶ peer_selection: the peers that take part, where time is short
//!            └▶ compare: round by round, each contender once a round
//!                 line ▸ mainspring ▸ line ▸ crossbeam-channel ▸ line ▸ ...  (next round: reversed)
//!                   │        │
//!                   │        └─ scenario/*.rs (a topology)  ×  contenders/*.rs (a contender)
//!                   └─ machine: the round trip of one cache line
//!          ──▶ stats: medians, quartiles ──▶ tables on stdout, or json ──▶ report: a page
//! ```
//!
//! A *contender* is mainspring or a *peer*, which is any other crate or a construction from other
//! crates. Each contender is a file in `contenders/`, and each topology is a file in `scenario/`.
//! Neither depends on the other. Some scenarios have *settings*: the same stream alone, and beside
//! a disturbance. Settings alternate as contenders do, and each is compared with the same contender
//! alone.
//!
//! Compare only the ratios within one run of this program, never the figures of different runs. The
//! virtual machine moves its cores, which changes the distance of every cache line.
//!
//! Reading order:
//!
//! 1. [`scenario`] and [`contenders`]: what is measured. [`message`] is what they send.
//! 2. [`thread_group`] and [`task_group`]: the threads or tasks of one run, and its duration.
//! 3. [`compare`], [`machine`] and [`stats`]: the rounds of a trial, and its figures.
//! 4. [`suite`], [`peer_selection`], [`progress`] and [`failure`]: all trials.
//! 5. [`tables`], [`json`] and [`report`]: the output. [`cli`]: the options.
//! 6. [`membership`]: clusters, which are simulated and not timed. [`mod@node`]: nodes beside plain
//!    connections. [`supervise`]: devices and restarts.

mod cli;
mod compare;
mod contenders;
mod failure;
mod json;
mod machine;
mod membership;
mod message;
mod node;
mod peer_selection;
mod progress;
mod report;
mod scenario;
mod stats;
mod suite;
mod supervise;
mod tables;
mod task_group;
mod thread_group;

use std::io::{self, ErrorKind, Write};
use std::process::ExitCode;

use clap::Parser;

use crate::cli::{AllArgs, Cli, Command, ReportArgs};
use crate::compare::{Comparison, Trial};
use crate::contenders::ContenderId;
use crate::failure::Failure;
use crate::json::{Document, RunStart};
use crate::suite::SuiteOptions;

fn main() -> ExitCode {
    let cli = Cli::parse();
    let done = match &cli.command {
        Some(Command::List) => tables::list(&mut io::stdout().lock()).map(|()| Ok(())),
        Some(Command::All(all)) => run_all(all),
        Some(Command::Report(args)) => rewrite_report(args).map(|()| Ok(())),
        Some(Command::Membership(args)) => {
            membership::run(args.seeds, &mut io::stdout()).map(|()| Ok(()))
        }
        Some(Command::Node(args)) => {
            let time = std::time::Duration::from_millis(args.millis);
            node::run(args.rounds as usize, time, &[], &mut io::stdout()).map(|()| Ok(()))
        }
        Some(Command::Supervise(args)) => supervise::run(args, &mut io::stdout()).map(|()| Ok(())),
        Some(Command::Sp(args)) => run_apart(
            "sp",
            &[args.rounds.into(), args.millis],
            "libzmq3-dev libnng-dev libnanomsg-dev",
        ),
        Some(Command::Objects { rounds }) => {
            run_apart("objects", &[(*rounds).into()], "libssl-dev")
        }
        None => run_trials(&cli, &cli.trials(), &mut io::stdout()),
    };
    match done {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(failure)) => print_error(&failure),
        // The reader of a pipe, such as `head`, can close it early. That is no error.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(error) => print_error(&error),
    }
}

/// Builds and runs a crate of `perf` that is not in the workspace, because its peers need packages of the system.
fn run_apart(folder: &str, args: &[u64], packages: &str) -> io::Result<Result<(), Failure>> {
    let status = std::process::Command::new(env!("CARGO"))
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .args(["run", "--release", "--target-dir=target/peers"])
        .arg(format!("--manifest-path=perf/{folder}/Cargo.toml"))
        .args(args.iter().map(u64::to_string))
        .status()?;
    let hint = format!("perf/{folder} failed; on Debian it needs {packages}");
    if status.success() { Ok(Ok(())) } else { Err(io::Error::other(hint)) }
}

/// Runs the trials and prints the results. If a trial fails, prints the results before it.
fn run_trials(
    cli: &Cli,
    trials: &[Trial],
    out: &mut impl Write,
) -> io::Result<Result<(), Failure>> {
    let takes_part = |id: &ContenderId| trials.iter().any(|trial| trial.contenders.contains(id));
    let contenders: Vec<_> = ContenderId::ALL.into_iter().filter(takes_part).collect();
    if !cli.wants_json() {
        tables::heading(&contenders, out)?;
        out.flush()?;
    }
    let (began, is_quick) = (RunStart::now(cli::command()), cli.is_quick());
    let (comparisons, result) = suite::run(trials, &SuiteOptions::default(), |_| Ok(()));
    if cli.wants_json() {
        let failure = result.as_ref().err().map(Failure::to_string);
        Document::of(&began, &comparisons, trials.len(), is_quick, failure).write(out)?;
    } else {
        tables::tables(&comparisons, is_quick, out)?;
    }
    out.flush()?;
    Ok(result)
}

/// Runs all trials and writes the report. The results are saved after each trial. So a failure or
/// an interrupt leaves a report of the trials before it.
fn run_all(all: &AllArgs) -> io::Result<Result<(), Failure>> {
    let (trials, folder) = (all.trials(), all.output.open());
    let (began, options) = (RunStart::now(all.command()), all.options());
    let document = |comparisons: &[Comparison], failure| {
        Document::of(&began, comparisons, trials.len(), all.is_quick(), failure)
    };
    let (comparisons, result) = suite::run(&trials, &options, |comparisons| {
        folder.save(&document(comparisons, None)).map_err(Failure::Unsaved)
    });
    let failure = result.as_ref().err().map(Failure::to_string);
    report::write(&document(&comparisons, failure), &folder)?;
    writeln!(io::stdout(), "{}", folder.path().join("index.html").display())?;
    Ok(result)
}

/// Writes the report from saved results.
fn rewrite_report(args: &ReportArgs) -> io::Result<()> {
    let document = args.document();
    let folder = args.output.open();
    report::write(&document, &folder)?;
    writeln!(io::stdout(), "{}", folder.path().join("index.html").display())
}

fn print_error(failure: &impl std::fmt::Display) -> ExitCode {
    progress::print_line(format_args!("error: {failure}"));
    ExitCode::FAILURE
}
