//! A small exchange that survives `kill -9`: gateways, a matcher with orders that expire, snapshots, and a second
//! process that follows.
//!
//! ```text
//!   clients ──▶ gateways ──▶ journal ──▶ matcher ──▶ gateways ──▶ clients
//!                               └──────▶ follower, in another process
//! ```
//!
//! `cargo run --example exchange --features journal` starts all of it, with two made-up traders. Kill it, and run it
//! again: it prints the book that it had. `nc` makes you a client; [`gateway`] has the lines.
//!
//! The matcher reads its inputs from the journal, so an answer means that the request is on the disk. Recovery is the
//! same loop, and so are the follower and the test that replays a day. Clients are served only after the recovery.
//! Ctrl-C closes the journal: the matcher then applies and answers all that was stored, and saves a snapshot.
//!
//! With `--features jetstream`, a second process can take over. `standby` has its start, and `failover` shows it.

#![expect(clippy::print_stdout, reason = "an example")]

mod book;
#[cfg(feature = "jetstream")]
mod failover;
mod gateway;
mod matcher;
#[cfg(feature = "jetstream")]
#[path = "../../../../tests/support/nats.rs"]
mod nats;
#[cfg(feature = "jetstream")]
#[path = "../../../../tests/support/ports.rs"]
mod ports;
#[cfg(feature = "jetstream")]
mod standby;

use std::net::SocketAddr;
use std::pin::pin;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;
use std::{env, io};

use mainspring::journal::{self, Journal, Postcard, Reader, latest_snapshot};
use mainspring::{Engine, Seq};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use book::{Book, Input, SCHEMA};
use gateway::Gateway;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// It is small, so that a short run prunes.
const SEGMENT_BYTES: u32 = 16 << 10;

const USAGE: &str = "\
usage: exchange [FOLDER] [--no-traders]; the folder is target/exchange by default
with the feature jetstream:
  exchange --failover                              kill a writer, and watch its standby go on
  exchange --servers                               run three servers of NATS until Ctrl-C
  exchange FOLDER --stream URL --listen ADDRESS    stand by, and then serve";

fn main() -> ExitCode {
    let words: Vec<_> = env::args().skip(1).collect();
    let result = match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => run("target/exchange", true),
        ["--no-traders"] => run("target/exchange", false),
        [folder] if !folder.starts_with('-') => run(folder, true),
        [folder, "--no-traders"] => run(folder, false),
        [folder, "--follow"] => follow(folder),
        #[cfg(feature = "jetstream")]
        [folder, "--stream", url, "--listen", address] => standby::run(folder, url, address),
        #[cfg(feature = "jetstream")]
        ["--failover"] => failover::show(),
        #[cfg(feature = "jetstream")]
        ["--servers"] => failover::run_servers(),
        _ => Err(USAGE.into()),
    };
    result
        .inspect_err(|error| eprintln!("error: {error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

#[tokio::main]
async fn run(folder: &str, has_traders: bool) -> Result {
    let journal = Journal::open(folder, SCHEMA, Postcard)?;
    serve(journal, load(folder)?, folder, "127.0.0.1:0", has_traders).await
}

/// Serves clients as the journal's writer. The book has all entries up to `applied`.
async fn serve(
    journal: journal::Builder<Input>,
    (applied, book): (Seq, Book),
    folder: &str,
    address: &str,
    has_traders: bool,
) -> Result {
    let journal = journal.segment_bytes(SEGMENT_BYTES);
    let recovered = journal.last();
    let engine = Engine::builder().start_after(recovered).build()?;
    let (requests, input) = engine.channel();
    let journal = journal.upgrade_only_at_snapshot().input(input, |it| it).start(&engine)?;
    let saved = latest_snapshot(folder)?.map_or(Seq::ZERO, |(seq, _)| seq);
    let entries = journal.read_after(applied)?.into_async()?;

    let (mut interrupt, mut terminate) =
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let listener = TcpListener::bind(address).await?;
    let address = listener.local_addr()?;
    println!("process {} serves {address}; its journal is {folder}", std::process::id());
    // The follower ends when its input closes, and so with this process.
    let mut follower = Command::new(env::current_exe()?);
    let mut follower = follower.args([folder, "--follow"]).stdin(Stdio::piped()).spawn()?;
    for side in ["buy", "sell"].into_iter().filter(|_| has_traders) {
        tokio::spawn(trade(address, side));
    }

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
    let mut matching = pin!(matcher::run(&journal, entries, book, saved, calls));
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
    follower.wait()?;
    matched
}

/// Both processes print to one output. `println!` writes a long line in pieces, between which the other can print.
fn print_line(mut line: String) {
    line.push('\n');
    print!("{line}");
}

fn load(folder: &str) -> Result<(Seq, Book)> {
    let Some((seq, state)) = latest_snapshot(folder)? else { return Ok(Default::default()) };
    Ok((seq, serde_json::from_slice(&state)?))
}

/// Keeps a copy of the book, and prints what each client is told.
fn follow(folder: &str) -> Result {
    // This only ties the process to its parent.
    std::thread::spawn(|| {
        io::copy(&mut io::stdin(), &mut io::sink()).ok();
        std::process::exit(0)
    });
    loop {
        let (saved, mut book) = load(folder)?;
        let mut copy = || -> std::result::Result<(), journal::Error> {
            let mut inputs = Reader::open(folder, SCHEMA, Postcard, saved)?;
            while let Some(entry) = inputs.recv()? {
                let seq = entry.seq;
                book.apply(entry, |client, line| {
                    print_line(format!("follower at {seq}: {client:?}: {line}"));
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
