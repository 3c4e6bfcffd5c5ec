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
use gauge::{Better, Measure, Sample, Tally};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::failure::{Failure, Result};
use crate::{progress, versions};
use clients::Clients;
use server::{Library, Server};

const METHOD: &str = "The server is the example `chat`, and the peer is the same server on tokio's `broadcast`. A \
    delay lasts from the write of a line until a client has read it, so it includes the work of the clients' thread. \
    CPU time and memory are the server's. The CPU time includes the kernel's, and the memory excludes the buffers of \
    the sockets.";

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

const MEASURES: [(&str, Better); 7] = [
    ("median delay, ms", Better::Less),
    ("99th percentile of the delay, ms", Better::Less),
    ("longest delay, ms", Better::Less),
    ("CPU for a single line and a reader, µs", Better::Less),
    ("CPU for a line of a burst and a reader, µs", Better::Less),
    ("CPU until all have joined, s", Better::Less),
    ("largest resident memory, MiB", Better::Smaller),
];

const LIBRARIES: [Library; 2] = [Library::Mainspring, Library::Tokio];

/// One figure for each of the [`MEASURES`].
type Round = [f64; MEASURES.len()];

pub(crate) fn run(args: &Args, out: &mut impl Write) -> Result<()> {
    allow_sockets(args.clients)?;

    let clients = args.clients;
    let room = format!("One room has {clients} clients, of which {} do not read.", clients / 5);
    let mut tally = Tally::new("chat-server", format!("{room} {METHOD}"))?;
    tally.version("tokio", versions::of("tokio"));

    while let Some(round) = tally.next_round(args.rounds as usize) {
        for library in gauge::in_turn(round, LIBRARIES.len()).map(|at| LIBRARIES[at]) {
            let label = format!("round {} of {}, {}", round + 1, args.rounds, library.name());
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let measured = runtime.block_on(measure(library, args, &label));
            let values = measured.map_err(|failure| failure.of(label))?;

            for ((what, better), value) in MEASURES.into_iter().zip(values) {
                let what = &format!("{clients} clients, {what}");
                // A run lasts for seconds, in which the cores can move. So every round counts.
                tally.add(
                    Measure { what, better },
                    library.name(),
                    Sample { value, line_ns: None },
                );
            }
        }
    }
    Ok(tally.finish(out)?)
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
