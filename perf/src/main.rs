//! `cargo perf` compares the speed of mainspring with that of other crates.
//!
//! ```text
//!  cli ─▶ suite ─▶ trial ─▶ scenario × contender × message
//!                    │
//!                    ▼
//!                 results ─▶ tables on stdout, JSON, or a report
//! ```
//!
//! A *contender* is mainspring or a *peer*, which is any other crate or a construction from other
//! crates. A *trial* runs the contenders of one form of one scenario in turn, round by round. Some
//! scenarios have *settings*: the same stream alone, and beside a disturbance.
//!
//! Compare only the ratios within one run of this program, never the figures of different runs. A
//! virtual machine moves its cores, so the crate `gauge` sorts the rounds into near and far.
//!
//! Reading order:
//!
//! 1. [`scenario`] and [`contenders`]: what is measured. [`message`] and [`load`] are what they send.
//! 2. [`thread_group`] and [`task_group`]: the threads or tasks of one run, and its duration.
//! 3. [`results`] and [`trial`]: the figures of a trial, and its rounds. [`versions`]: of the peers.
//! 4. [`suite`], [`progress`] and [`failure`]: all trials.
//! 5. [`targets`]: the wanted speeds. [`ablation`] and [`count`] explain them, with a [`child`].
//! 6. [`mod@format`], [`tables`] and [`report`]: the output. [`cli`]: the options.
//! 7. The parts of the manual: [`engine`], [`latency`], [`hot`], [`mod@node`], [`feed`],
//!    [`idle_nodes`], [`supervise`], [`route`], and [`membership`], whose clusters are simulated.
//! 8. Two limits: many [`cores`], and `busy` ones. The latter needs the `affinity` of Linux.
//! 9. `chat`: a whole server with thousands of sockets, on Linux.

mod ablation;
#[cfg(target_os = "linux")]
mod affinity;
#[cfg(target_os = "linux")]
mod busy;
#[cfg(target_os = "linux")]
mod chat;
mod child;
mod cli;
mod contenders;
mod cores;
mod count;
mod engine;
mod failure;
mod feed;
mod format;
mod hot;
mod idle_nodes;
mod latency;
mod load;
mod membership;
mod message;
mod node;
mod progress;
mod report;
mod results;
mod route;
mod scenario;
mod suite;
mod supervise;
mod tables;
mod targets;
mod task_group;
mod thread_group;
mod trial;
mod versions;

use std::io::{self, ErrorKind, Write};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;

use crate::cli::{AllArgs, Cli, Command, RunArgs};
use crate::failure::{Failure, Result};
use crate::results::Document;
use crate::suite::Interrupt;
use crate::trial::Trial;

/// The time for the trials of `cargo perf all` without `--full`. The builds and the ablation come on top.
const LIMIT: Duration = Duration::from_secs(11 * 60);

fn main() -> ExitCode {
    match run(Cli::parse(), &mut io::stdout()) {
        Ok(()) => ExitCode::SUCCESS,
        // The reader of a pipe, such as `head`, can close it early. That is no error.
        Err(Failure::Io(error)) if error.kind() == ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(failure) => {
            progress::print_line(format_args!("error: {failure}"));
            ExitCode::FAILURE
        }
    }
}

fn run(Cli { command, args }: Cli, out: &mut impl Write) -> Result<()> {
    let Some(command) = command else { return run_trials(&args.trials(), &args.run, out) };
    match command {
        Command::List => tables::list(out)?,
        Command::Targets { scenario, run } => {
            run_trials(&targets::trials(&scenario, run.effort), &run, out)?;
        }
        Command::Ablation { mechanism, run } => print(&run, out, |document| {
            ablation::run(&mechanism, run.effort, &Interrupt::default(), document)
        })?,
        Command::Count { scenario, against } => {
            count::run(&scenario, &against.into_iter().flatten().collect::<Vec<_>>(), out)?;
        }
        Command::Child { job } => child::serve(&job)?,
        Command::Form { name, messages } => count::forms::run(&name, messages)?,
        Command::Trips { trips, bare } => {
            count::slow_clock::start()?;
            node::run_trips(trips, bare)?;
        }
        Command::Crowd { scene, column } => count::crowds::run(&scene, column)?,
        Command::All(all) => run_all(&all, out)?,
        Command::Report(args) => {
            let document = args.document();
            writeln!(out, "{}", args.output.open().write(&document)?.display())?;
        }
        Command::Engine(effort) => engine::run(effort, out)?,
        Command::Ordered(effort) => engine::run_ordered(effort, out)?,
        Command::Mechanisms(effort) => ablation::run_for_manual(effort, out)?,
        Command::Latency(effort) => latency::run(effort, out)?,
        Command::Bytes { rounds } => hot::run(rounds as usize, out)?,
        #[cfg(target_os = "linux")]
        Command::Busy(args) => busy::run(&args, out)?,
        #[cfg(target_os = "linux")]
        Command::ChatServer(args) => chat::run(&args, out)?,
        #[cfg(target_os = "linux")]
        Command::ChatChild { library } => chat::server::run(library, out)?,
        Command::Cores(args) => cores::run(&args, out)?,
        Command::Route(args) => route::run(&args, out)?,
        Command::Membership(args) => membership::run(args.seeds, out)?,
        Command::Node(args) if args.distance => node::run_distance(out)?,
        Command::Node(args) if args.topics => node::run_topics(out)?,
        Command::Node(args) => {
            let time = Duration::from_millis(args.millis);
            node::run(
                args.rounds as usize,
                time,
                &[],
                |peer| versions::of(peer).map(Into::into),
                out,
            )?;
        }
        Command::IdleNodes { binary } => idle_nodes::run(&binary, out)?,
        Command::Feed { rounds } => feed::run(rounds as usize, out)?,
        Command::FeedNeighbour { seed } => feed::run_neighbour(&seed)?,
        Command::Supervise(args) => supervise::run(&args, out)?,
        Command::Sp(args) => run_apart(
            "sp",
            &[args.rounds.into(), args.millis],
            "libzmq3-dev libnng-dev libnanomsg-dev",
        )?,
        Command::C { rounds } => run_apart("c", &[rounds.into()], "libzmq3-dev")?,
        Command::Journal { rounds, busy } => {
            run_apart("journal", &[rounds.into(), busy.into()], "gcc")?;
        }
        Command::Exchange { rounds } => run_apart("exchange", &[rounds.into()], "gcc")?,
        Command::Against { args } => run_against(&args)?,
        Command::Objects { rounds } => run_apart("objects", &[rounds.into()], "libssl-dev")?,
    }
    Ok(())
}

/// Builds and runs another package of this workspace. Its peers are heavy to build, or need `packages` of the system.
fn run_apart(folder: &str, args: &[u64], packages: &str) -> Result<()> {
    let status = std::process::Command::new(env!("CARGO"))
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .args(["run", "--release", "--target-dir=target/peers"])
        .arg(format!("--manifest-path=perf/{folder}/Cargo.toml"))
        .args(args.iter().map(u64::to_string))
        .status()?;
    let hint = format!("perf/{folder} failed; on Debian it needs {packages}");
    if status.success() { Ok(()) } else { Err(Failure::Child(hint)) }
}

/// Runs the package `against`, and exits with its status.
fn run_against(args: &[String]) -> Result<()> {
    let status = std::process::Command::new(env!("CARGO"))
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .arg("perf-against")
        .args(args)
        .status()?;
    std::process::exit(status.code().unwrap_or(1))
}

fn run_trials(trials: &[Trial], args: &RunArgs, out: &mut impl Write) -> Result<()> {
    print(args, out, |document| {
        document.planned = trials.len();
        suite::run(trials, None, &Interrupt::default(), |comparison| {
            document.push(comparison);
            Ok(())
        })
    })
}

/// Measures, and prints the results. After a failure, it prints the results before it.
fn print(
    args: &RunArgs,
    out: &mut impl Write,
    measure: impl FnOnce(&mut Document) -> Result<()>,
) -> Result<()> {
    let mut document = Document::new(cli::command(), args.effort.quick);
    let result = document.record(measure);
    if args.json {
        writeln!(out, "{}", serde_json::to_string_pretty(&document).map_err(io::Error::from)?)?;
    } else {
        tables::print(&document, out)?;
    }
    result
}

/// Runs all trials and writes the report. The results are saved after each trial. So a failure or
/// an interrupt leaves a report of the trials before it.
fn run_all(all: &AllArgs, out: &mut impl Write) -> Result<()> {
    let (trials, folder, interrupt) = (all.trials(), all.output.open(), Interrupt::listen()?);
    let mut document = Document::new(all.command(), all.effort.quick);
    document.planned = trials.len();
    let result = document.record(|document| {
        suite::run(&trials, (!all.full).then_some(LIMIT), &interrupt, |comparison| {
            document.push(comparison);
            Ok(folder.save(document)?)
        })?;
        ablation::run(&[], all.effort, &interrupt, document)
    });
    writeln!(out, "{}", folder.write(&document)?.display())?;
    tables::verdicts(&document, out)?;
    result
}
