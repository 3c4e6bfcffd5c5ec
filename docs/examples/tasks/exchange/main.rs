//! A small exchange that survives `kill -9`: gateways, a book with orders that expire, and a process that follows.
//!
//! ```text
//!   clients ──▶ gateways ──▶ Durable<Book> ──▶ events ──▶ gateways ──▶ clients
//!                                 └──▶ its folder ──▶ follower, in another process
//! ```
//!
//! `cargo run --example exchange --features journal` starts all of it, with two made-up traders. Kill it, and run it
//! again: it prints the book that it had. `nc` makes you a client; [`gateway`] has the lines.
//!
//! An answer means that the request is on the disk. Clients that send more than the book can apply have to wait. After
//! Ctrl-C, all that was stored is applied and answered. Without a stream, a last snapshot is saved.
//!
//! With `--features jetstream`, a second process can take over. `failover` shows it.

#![expect(clippy::print_stdout, reason = "an example")]

mod book;
#[cfg(feature = "jetstream")]
mod failover;
mod fills;
mod gateway;
#[cfg(feature = "jetstream")]
#[path = "../../../../tests/support/nats.rs"]
mod nats;
mod options;
#[cfg(feature = "jetstream")]
#[path = "../../../../tests/support/ports.rs"]
mod ports;

use std::io::Write;
use std::net::SocketAddr;
use std::process::{self, Command, ExitCode, Stdio};
use std::time::{Duration, SystemTime};
use std::{env, io};

use mainspring::Seq;
use mainspring::journal::Role;
use mainspring::journal::durable::{Durable, Replay};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};

use book::{Book, Line, Notice};
use options::{Mode, Options, USAGE};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const WEEK: Duration = Duration::from_hours(7 * 24);

fn main() -> ExitCode {
    let result = Options::parse(env::args().skip(1)).and_then(|options| match options.mode {
        Mode::Help => Ok(writeln!(io::stdout(), "{USAGE}")?),
        Mode::Serve => run(&options),
        Mode::Follow(after) => follow(&options.folder, after),
        Mode::ShowAt(time) => show_at(&options.folder, time),
        #[cfg(feature = "jetstream")]
        Mode::Failover => failover::show(),
        #[cfg(feature = "jetstream")]
        Mode::Servers => failover::run_servers(),
    });
    result
        .inspect_err(|error| eprintln!("error: {error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn open(options: &Options) -> Result<Durable<Book>> {
    let fills_kept = options.fills_kept;
    let builder = Durable::builder(&options.folder, move || Book::new(fills_kept))
        .snapshot_every(options.snapshot_every)
        .history(WEEK, options.history_bytes);
    #[cfg(feature = "jetstream")]
    if let Some(url) = &options.stream {
        let stream = mainspring::journal::Stream::at(url)?.lease(options.lease);
        let book = builder.stream(stream).open()?;
        print_line(format!("process {} stands by", process::id()));
        return Ok(book);
    }
    Ok(builder.open()?)
}

#[tokio::main]
async fn run(options: &Options) -> Result {
    let book = open(options)?;
    for kind in [SignalKind::interrupt(), SignalKind::terminate()] {
        let (mut signal, book) = (signal(kind)?, book.clone());
        tokio::spawn(async move {
            signal.recv().await;
            book.close_async().await
        });
    }

    // A writer that has lost its lease stands by again.
    while book.wait_for_role_async(Role::Writer).await.is_ok() {
        serve(&book, options).await?;
    }
    print_line(format!("stopped at {}", book.close_async().await?));
    Ok(())
}

/// Serves clients for as long as this process is the writer.
async fn serve(book: &Durable<Book>, options: &Options) -> Result {
    let listener = TcpListener::bind(&options.address).await?;
    let (address, folder) = (listener.local_addr()?, options.folder.as_str());
    print_line(format!("process {} serves {address}; its journal is {folder}", process::id()));
    let stats = book.stats();
    let (last, saved) = (stats.applied, stats.journal.snapshot.unwrap_or_default());
    if let Ok(orders) = book.read_async(Book::to_string).await {
        print_line(format!("recovered up to {last}, from a snapshot at {saved}: {orders}"));
    }

    // The follower ends when its input closes, and so with this process.
    let mut follower = Command::new(env::current_exe()?);
    let mut follower =
        follower.args([folder, "--follow", &last.to_string()]).stdin(Stdio::piped()).spawn()?;
    for side in ["buy", "sell"].into_iter().filter(|_| options.has_traders) {
        tokio::spawn(trade(address, side));
    }
    gateway::accept(listener, book).await;
    follower.wait()?;
    Ok(())
}

/// Both processes print to one output. `println!` writes a long line in pieces, between which the other can print.
fn print_line(mut line: String) {
    line.push('\n');
    print!("{line}");
}

/// Prints the book as it was just before a time.
fn show_at(folder: &str, time: SystemTime) -> Result {
    let copy = Replay::<Book>::open_at(folder, time)?;
    print_line(format!("at {}: {}", copy.position(), copy.state()));
    Ok(())
}

/// Keeps a copy of the book, and prints what each client is told. It fails if it falls behind the history.
fn follow(folder: &str, after: Seq) -> Result {
    // This only ties the process to its parent.
    std::thread::spawn(|| {
        io::copy(&mut io::stdin(), &mut io::sink()).ok();
        process::exit(0)
    });
    let mut copy = Replay::<Book>::open(folder, after)?;
    loop {
        let step = copy.recv()?;
        for (_, Notice { client, line }) in step.events {
            if let Line::Answer(line) = line {
                print_line(format!("follower at {}: {client:?}: {line}", step.seq));
            }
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
