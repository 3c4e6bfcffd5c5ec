//! `cargo perf chat-server`: the example `chat` with thousands of sockets, a fifth of which do not read.
//!
//! The [`server`] runs in a child, so that its CPU time and memory are its own. It is the example's code, or the same
//! server [`on_tokio`]'s `broadcast`. All [`clients`] are in one room, and run on one thread of this process.

mod clients;
#[expect(dead_code, reason = "`main`")]
#[path = "../../../docs/examples/tasks/chat.rs"]
mod example;
mod on_tokio;
pub(crate) mod server;

use std::io::{self, Write};
use std::time::Duration;

use clap::value_parser;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::failure::{Failure, Result};
use crate::progress;
use clients::Clients;
use server::{Library, Server};

const LEGEND: &str = "\
Each figure is the median of the rounds. A delay lasts from the write of a line until a client has read it, so it
includes the work of the clients' thread. CPU time and memory are the server's. The CPU time includes the kernel's,
and the memory excludes the buffers of the sockets.";

/// Arguments of `cargo perf chat-server`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The number of sockets. A fifth of them do not read.
    #[arg(long, value_name = "N", default_value_t = 5_000, value_parser = value_parser!(u32).range(5..=20_000))]
    clients: u32,
    /// The number of timed lines in a round. Five are sent each second.
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = value_parser!(u32).range(1..=1000))]
    lines: u32,
    /// How often each server has its turn.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u32).range(1..=1000))]
    rounds: u32,
}

const MEASURES: [&str; 7] = [
    "delay, median, ms",
    "delay, 99th percentile, ms",
    "delay, longest, ms",
    "CPU for a single line and a reader, µs",
    "CPU for a line of a burst and a reader, µs",
    "CPU until all have joined, s",
    "largest resident memory, MiB",
];

/// One figure for each of the [`MEASURES`].
type Round = [f64; MEASURES.len()];

pub(crate) fn run(args: &Args, out: &mut impl Write) -> Result<()> {
    allow_sockets(args.clients)?;

    let mut servers = [(Library::Mainspring, Vec::new()), (Library::Tokio, Vec::new())];
    for round in 1..=args.rounds {
        for (library, rounds) in &mut servers {
            let label = format!("round {round} of {}, {}", args.rounds, library.name());
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let measured = runtime.block_on(measure(*library, args, &label));
            rounds.push(measured.map_err(|failure| failure.of(label))?);
        }
    }

    let rows = MEASURES.iter().enumerate().map(|(index, &measure)| {
        let median = |rounds: &[Round]| gauge::median(rounds.iter().map(|it| it[index]));
        let [ours, theirs] = servers.each_ref().map(|(_, rounds)| median(rounds));
        let [ours, theirs, ratio] = [ours, theirs, theirs / ours].map(gauge::digits);
        [measure.into(), ours, theirs, ratio]
    });
    let table = gauge::markdown(["measure", "mainspring", "tokio", "tokio's over ours"], rows);
    writeln!(
        out,
        "{} clients in one room, of which {} do not read.",
        args.clients,
        args.clients / 5
    )?;
    Ok(writeln!(out, "\n{table}\n\n{LEGEND}")?)
}

/// Raises the soft limit of open files, which is often 1,024. The server inherits it.
fn allow_sockets(clients: u32) -> Result<()> {
    let needed = u64::from(clients) + 64;
    let limit = getrlimit(Resource::Nofile);
    if let Some(hard) = limit.maximum.filter(|&hard| hard < needed) {
        return Err(Failure::set_up(format_args!(
            "this needs {needed} open files, but `ulimit -Hn` is {hard}: raise it, or lower --clients"
        )));
    }
    let current = limit.current.map(|soft| soft.max(needed));
    Ok(setrlimit(Resource::Nofile, Rlimit { current, ..limit }).map_err(io::Error::from)?)
}

async fn measure(library: Library, args: &Args, label: &str) -> Result<Round> {
    let stuck = args.clients / 5;
    let readers = args.clients - stuck;
    let mut server = Server::start(library)?;

    progress::print_line(format_args!("{label}: connecting {} clients", args.clients));
    let mut clients = Clients::connect(server.address()?, readers, stuck).await?;
    let joined = server.cpu_time()?;

    progress::print_line(format_args!("{label}: filling {stuck} sockets"));
    clients.fill().await?;
    let filled = server.cpu_time()?;

    progress::print_line(format_args!("{label}: timing {} lines", args.lines));
    let mut delays = clients.time(args.lines).await?;
    let timed = server.cpu_time()?;
    let resident_kib_max = server.resident_kib_max()?;
    clients.check_stuck().await?;
    // Otherwise the server would tell each client of each departure.
    drop(server);

    delays.sort_unstable();
    let delay_ms = |percent: usize| delays[(delays.len() - 1) * percent / 100].as_secs_f64() * 1e3;
    let each_us = |cpu: Duration, lines: u32| cpu.as_secs_f64() * 1e6 / f64::from(lines * readers);
    Ok([
        delay_ms(50),
        delay_ms(99),
        delay_ms(100),
        each_us(timed - filled, args.lines),
        each_us(filled - joined, clients::FILLERS),
        joined.as_secs_f64(),
        resident_kib_max as f64 / 1024.0,
    ])
}
