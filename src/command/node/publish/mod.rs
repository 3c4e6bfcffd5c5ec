//! `mainspring publish`: sends lines to the subscribers of a topic, on all nodes.
//!
//! Each line that is read is handled by its subscribers, or listed as undelivered.
//!
//! | file | has |
//! |---|---|
//! | `list_file.rs`, `undelivered.rs` | the file of the list; the list |
//! | `input.rs` | the thread that reads |
//! | `distributor.rs` | the three ways to send |
//! | `sending.rs` | the waits, and the loop over the lines |

mod distributor;
mod input;
mod list_file;
mod sending;
mod undelivered;

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use clap::{ArgAction, value_parser};
use indicatif::ProgressBar;
use mainspring::Engine;

use super::connection::{ConnectionArgs, runtime};
use super::early_end::{FAREWELL, OnEarlyEnd};
use super::error::Error;
use crate::command::route::{By, FieldArgs, ProtectedFiles, RecordOptions, Records, Rule};
use crate::command::values::{number, time};
use distributor::Distributor;
use input::Input;
use sending::Sending;
use undelivered::List;

/// A longer line ends the command. One that is only too long for a topic is undelivered.
const LINE_MAX: usize = 16 << 20;

/// Send lines to the subscribers of a topic, on this machine and others.
///
/// It waits while there is no subscriber, and ends when every line was handled. An input may be gzip, zstd or UTF-16.
#[derive(Debug, clap::Args)]
#[command(after_long_help = AFTER_HELP, after_help = "`--help` shows examples and exit codes.")]
pub(crate) struct Args {
    /// The topic
    topic: String,

    /// Files with lines to send [default: standard input]
    #[arg(value_name = "FILE", value_parser = value_parser!(PathBuf))]
    files: Vec<PathBuf>,

    /// How lines are distributed [default: hash with --key, otherwise broadcast]
    #[arg(short, long, value_name = "RULE")]
    by: Option<By>,

    #[command(flatten)]
    fields: FieldArgs,

    /// Decode nothing: send the bytes between the line feeds as they are
    #[arg(long)]
    raw: bool,

    /// Give up when no subscriber comes or handles a line for this time, as 5, 200ms or 2m
    #[arg(short, long, value_name = "TIME", value_parser = time)]
    timeout: Option<Duration>,

    /// Number of subscribers to wait for; with 0, a line that finds none running is undelivered
    #[arg(short, long, value_name = "N", default_value = "1", value_parser = number(0_usize..))]
    wait_for: usize,

    /// File for lines that may not have been handled [default: they are only counted]
    #[arg(short, long, value_name = "FILE")]
    undelivered: Option<PathBuf>,

    /// Show only errors
    #[arg(short, long, action = ArgAction::SetTrue)]
    quiet: bool,

    #[command(flatten)]
    pub(in crate::command) connection: ConnectionArgs,
}

const AFTER_HELP: &str = "\
Distribution (--by):
  broadcast    Every line goes to every subscriber.
  hash         Lines with equal keys go to the same subscriber, as long as the subscribers stay the
               same.
  round-robin  Each line goes to the next subscriber that has room.

A line is undelivered if its subscriber ends before it has handled the line. The subscriber may have
printed it all the same. The header of a table is not sent; it begins the file of --undelivered.
After a signal, or a time-out on a pipe, an error names the last line that is sent or listed.

Examples:
  echo hello | mainspring publish greetings             to every `mainspring subscribe greetings`
  mainspring publish work --key 1 *.log                 equal first words to the same subscriber
  mainspring publish work --jsonl -k user.id e.jsonl.gz by a field of JSON Lines
  mainspring publish work --timeout 10 -u rest jobs     what does not arrive is in `rest`
  tail -f app.log | mainspring publish logs             each line as it arrives
  mainspring publish orders -j 10.0.0.2:7001 --secret-file cluster.secret < orders.txt

Exit codes:
  0    every line was handled
  1    some lines may not have been handled, a member is not reached, or a file cannot be read
  2    wrong usage
  3    the other nodes refuse this one: another secret, or its name is taken
  130  interrupted (Ctrl-C); 143 terminated (SIGTERM); 129 hung up (SIGHUP)";

/// Returns all that has gone wrong. The first error decides the exit code.
pub(crate) fn run(args: &Args) -> Result<(), Vec<Error>> {
    let errors = publish(args).map_err(|error| vec![error])?;
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

fn publish(args: &Args) -> Result<Vec<Error>, Error> {
    let key = args.fields.key();
    let by = args.by.or_else(|| key.is_none().then_some(By::Broadcast));
    let rule = Rule::new(by, key).map_err(Error::Input)?;
    let is_typed = args.files.is_empty() && io::stdin().is_terminal();
    let bar =
        if args.quiet || is_typed { ProgressBar::hidden() } else { ProgressBar::new_spinner() };
    let warnings = (!args.quiet).then(|| bar.clone());

    // A wrong file is reported before the wait for subscribers.
    let protected = ProtectedFiles::of(args.undelivered.as_deref(), &args.connection.files());
    let records = Records::open(RecordOptions {
        files: &args.files,
        fields: &args.fields,
        is_raw: args.raw,
        line_max: LINE_MAX,
        protected: protected.map_err(Error::Input)?,
        bar: warnings.clone(),
    });
    let records = records.map_err(Error::Input)?;
    let undelivered = &Arc::new(List::open(args.undelivered.as_deref(), warnings)?);

    let engine = Engine::new();
    let connection = args.connection.start(&engine, OnEarlyEnd::Close, Vec::new())?;
    let topic = &connection.node.topic::<Bytes>(&args.topic).map_err(Error::Topic)?;
    let (list, reports) = (undelivered.clone(), topic.undelivered());
    let collector = thread::Builder::new().name("undelivered".to_owned());
    let collector = collector.spawn(move || list.collect(reports)).map_err(Error::System)?;

    let sending = Sending { args, connection: &connection, topic, undelivered, bar: &bar };
    let (input, to) =
        (Input::start(records, undelivered)?, Distributor::new(&engine, topic, &rule));
    let errors = runtime()?.block_on(sending.run(input, to));

    // The list tells what the node has lost.
    let early_end = connection.end(FAREWELL).err();
    collector.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    Ok(early_end.into_iter().chain(errors).chain(undelivered.finish()).collect())
}
