//! A small exchange that survives `kill -9`: gateways, a matcher with orders that expire, snapshots, and a second
//! process that follows.
//!
//! ```text
//!   clients ──▶ gateways ──▶ journal ──▶ matcher ──▶ gateways ──▶ clients
//!                               ├──────▶ snapshots
//!                               └──────▶ follower, in another process
//! ```
//!
//! `cargo run --example exchange --features journal` starts all of it, with two made-up traders. Kill it, and run it
//! again: it prints the book that it had. `nc` makes you a client; [`gateway`] has the lines.
//!
//! The matcher reads its inputs from the journal, so an answer means that the request is on the disk. Recovery is the
//! same loop, and so are the snapshots, the follower, and `--at`, which prints the book of an earlier time. Clients are
//! served only after the recovery. If they send more than the matcher can apply, the journal makes them wait. Ctrl-C
//! closes the journal: all that was stored is then applied and answered, and a last snapshot is saved.
//!
//! With `--features jetstream`, a second process can take over. `standby` has its start, and `failover` shows it.

#![expect(clippy::print_stdout, reason = "an example")]

mod book;
#[cfg(feature = "jetstream")]
mod failover;
mod fills;
mod gateway;
mod matcher;
#[cfg(feature = "jetstream")]
#[path = "../../../../tests/support/nats.rs"]
mod nats;
mod options;
#[cfg(feature = "jetstream")]
#[path = "../../../../tests/support/ports.rs"]
mod ports;
mod snapshots;
#[cfg(feature = "jetstream")]
mod standby;

use std::io::Write;
use std::net::SocketAddr;
use std::pin::pin;
use std::process::{Command, ExitCode, Stdio};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{env, io};

use mainspring::journal::{self, Journal, Postcard, Reader, latest_snapshot, seq_before};
use mainspring::{Engine, Seq};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

use book::{Book, Input, Line, SCHEMA};
use gateway::Gateway;
use options::{Mode, Options, USAGE};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The requests that wait for the journal, of all clients together.
const CAPACITY: usize = 4096;
/// A request can bring its client its answer, the notice of its own resting order, and two fills.
const LINES_PER_REQUEST: usize = 4;

fn main() -> ExitCode {
    let result = Options::parse(env::args().skip(1)).and_then(|options| match &options.mode {
        Mode::Help => Ok(writeln!(io::stdout(), "{USAGE}")?),
        Mode::Serve => run(&options),
        Mode::Follow => follow(&options),
        Mode::ShowAt(time) => show_at(&options, *time),
        #[cfg(feature = "jetstream")]
        Mode::StandBy(url) => standby::run(&options, url),
        #[cfg(feature = "jetstream")]
        Mode::Failover => failover::show(),
        #[cfg(feature = "jetstream")]
        Mode::Servers => failover::run_servers(),
    });
    result
        .inspect_err(|error| eprintln!("error: {error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

#[tokio::main]
async fn run(options: &Options) -> Result {
    let journal = Journal::open(&options.folder, SCHEMA, Postcard)?;
    serve(journal, snapshots::load(options, Seq::MAX)?, options).await
}

/// Serves clients as the journal's writer. The book has all entries up to `applied`.
async fn serve(
    journal: journal::Builder<Input>,
    (applied, book): (Seq, Book),
    options: &Options,
) -> Result {
    let journal = journal.segment_bytes(options.segment_bytes);
    let recovered = journal.last();
    let engine = Engine::builder().capacity(CAPACITY).start_after(recovered).build()?;
    let (requests, input) = engine.channel();
    let journal = Arc::new(journal.input(input, |it| it).start(&engine)?);
    let entries = journal.read_after(applied)?.name("matcher");
    let entries = entries.limit_backlog(options.backlog.into())?.into_async()?;
    let saved = latest_snapshot(&options.folder)?.map_or(Seq::ZERO, |(seq, _)| seq);

    let (mut interrupt, mut terminate) =
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let listener = TcpListener::bind(&options.address).await?;
    let (address, folder) = (listener.local_addr()?, options.folder.as_str());
    println!("process {} serves {address}; its journal is {folder}", std::process::id());
    // The follower ends when its input closes, and so with this process.
    let mut follower = Command::new(env::current_exe()?);
    let mut follower = follower.args([folder, "--follow"]).stdin(Stdio::piped()).spawn()?;
    for side in ["buy", "sell"].into_iter().filter(|_| options.has_traders) {
        tokio::spawn(trade(address, side));
    }

    let saving = spawn_blocking({
        let (journal, book, every) = (journal.clone(), book.clone(), options.snapshot_every);
        move || {
            let result = snapshots::run(&journal, (applied, book), saved, every);
            result.inspect_err(|error| eprintln!("no further snapshots: {error}"))
        }
    });

    let (matcher, calls) = mpsc::channel(64);
    let gateway =
        Gateway { requests: requests.into_shared(), matcher, applied: entries.progress() };
    let recovery = entries.recovered();
    let serving = async {
        // Until then, the book is older than what the clients were told.
        recovery.await.ok()?;
        let book = gateway.ask(|book, _| book.to_string()).await?;
        print_line(format!("recovered up to {recovered}, from a snapshot at {saved}: {book}"));
        gateway.accept(listener).await;
        Some(())
    };
    // A client that reads its lines is never disconnected for the answers to its own requests.
    let unanswered_max = 2 * CAPACITY + options.backlog as usize;
    let unread_max = LINES_PER_REQUEST * unanswered_max + usize::from(options.fills_kept);
    let mut matching = pin!(matcher::run(entries, book, calls, unread_max));
    let matching_until_stopped = async {
        tokio::select! {
            failed = &mut matching => return failed,
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        journal.close_async().await.ok();
        // The matcher gets the rest of the entries, and then the journal's end or its error.
        matching.await
    };
    let (matched, _) = tokio::join!(matching_until_stopped, serving);

    // A matcher that has failed has not closed the journal.
    journal.close_async().await.ok();
    let last_snapshot = saving.await;
    follower.wait()?;
    let last = matched?;
    last_snapshot??;
    print_line(format!("stopped at {last}"));
    Ok(())
}

/// Both processes print to one output. `println!` writes a long line in pieces, between which the other can print.
fn print_line(mut line: String) {
    line.push('\n');
    print!("{line}");
}

/// Prints the book as it was just before a time. The records since the snapshot before that must not be pruned.
fn show_at(options: &Options, time: SystemTime) -> Result {
    let last = seq_before(&options.folder, time)?;
    let (saved, mut book) = snapshots::load(options, last)?;
    let mut inputs = Reader::open(&options.folder, SCHEMA, Postcard, saved)?;
    while inputs.position() < last
        && let Some(entry) = inputs.try_recv()?
    {
        book.apply(entry, |_, _| {});
    }
    print_line(format!("at {last}: {book}"));
    Ok(())
}

/// Keeps a copy of the book, and prints what each client is told.
fn follow(options: &Options) -> Result {
    // This only ties the process to its parent.
    std::thread::spawn(|| {
        io::copy(&mut io::stdin(), &mut io::sink()).ok();
        std::process::exit(0)
    });
    loop {
        let (saved, mut book) = snapshots::load(options, Seq::MAX)?;
        let mut copy = || -> std::result::Result<(), journal::Error> {
            let mut inputs = Reader::open(&options.folder, SCHEMA, Postcard, saved)?;
            while let Some(entry) = inputs.recv()? {
                let seq = entry.seq;
                book.apply(entry, |client, line| {
                    if let Line::Answer(line) = line {
                        print_line(format!("follower at {seq}: {client:?}: {line}"));
                    }
                });
            }
            Ok(())
        };
        // A follower that has fallen behind the pruning begins again at the newest snapshot.
        match copy() {
            Err(journal::Error::Pruned { .. }) => {}
            end => return Ok(end?),
        }
    }
}

/// A client that places two orders a second, and ignores its answers.
async fn trade(exchange: SocketAddr, side: &str) -> io::Result<()> {
    let (mut answers, mut requests) = TcpStream::connect(exchange).await?.into_split();
    tokio::spawn(async move { tokio::io::copy(&mut answers, &mut tokio::io::sink()).await });
    requests.write_all(format!("{side}er\n").as_bytes()).await?;
    let mut pace = tokio::time::interval(Duration::from_millis(500));
    loop {
        pace.tick().await;
        let price = fastrand::u32(..10) + if side == "buy" { 93 } else { 99 };
        requests.write_all(format!("{side} {price} {}\n", fastrand::u32(1..8)).as_bytes()).await?;
    }
}
