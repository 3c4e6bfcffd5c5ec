//! `cargo perf chat-server`: the example `chat` with a thousand sockets, a fifth of which do not read.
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

use gauge::{Better, Measure, Sample};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::effort::Effort;
use crate::failure::{Failure, Result};
use crate::versions;
use clients::Clients;
use server::{Library, Server};

const METHOD: &str = "The server is the example `chat`, and the peer is the same server on tokio's `broadcast`. A \
    delay lasts from the write of a line until a client has read it, so it includes the work of the clients' thread. \
    CPU time and memory are the server's. The CPU time includes the kernel's, and the memory excludes the buffers of \
    the sockets.";

/// The size of a run.
#[derive(Clone, Copy)]
struct Room {
    /// The number of sockets. A fifth of them do not read.
    clients: u32,
    /// The number of timed lines. Five are sent each second.
    lines: u32,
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

pub(crate) fn run(effort: Effort, out: &mut impl Write) -> Result<()> {
    let room = effort.choose(Room { clients: 1_000, lines: 10 }, Room { clients: 20, lines: 2 });
    let clients = room.clients;
    allow_sockets(clients)?;

    let size = format!("One room has {clients} clients, of which {} do not read.", clients / 5);
    let mut tally = effort.tally("chat-server", format!("{size} {METHOD}"))?;
    tally.version("tokio", versions::of("tokio"));

    while let Some(round) = tally.next_round(effort.rounds()) {
        for library in gauge::in_turn(round, LIBRARIES.len()).map(|at| LIBRARIES[at]) {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let measured = runtime.block_on(measure(library, room));
            let values = measured.map_err(|failure| failure.of(library.name()))?;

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
            "this needs {needed} open files, but `ulimit -Hn` is {hard}: raise it"
        )));
    }
    let current = limit.current.map(|soft| soft.max(needed));
    Ok(setrlimit(Resource::Nofile, Rlimit { current, ..limit }).map_err(io::Error::from)?)
}

async fn measure(library: Library, room: Room) -> Result<Round> {
    let stuck = room.clients / 5;
    let readers = room.clients - stuck;
    let mut server = Server::start(library)?;

    let mut clients = Clients::connect(server.address()?, readers, stuck).await?;
    let joined = server.cpu_time()?;

    clients.fill().await?;
    let filled = server.cpu_time()?;

    let mut delays = clients.time(room.lines).await?;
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
        each_us(timed - filled, room.lines),
        each_us(filled - joined, clients::FILLERS),
        joined.as_secs_f64(),
        resident_kib_max as f64 / 1024.0,
    ])
}
