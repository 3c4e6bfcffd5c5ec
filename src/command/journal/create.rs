//! `mainspring journal create`: makes a stream from a journal.

use std::env;
use std::path::PathBuf;

use clap::value_parser;
use mainspring::Seq;
use mainspring::journal::{self, StreamRefusal};

use super::output::byte_progress;
use super::stream::{StreamArgs, URL_HELP};
use super::{Error, monitor};
use crate::command::terminal::say;
use crate::command::values::{number, size_within};

/// Create a stream of NATS JetStream, and upload a closed journal into it, for mirrors and standbys.
///
/// The servers need version 2.15 or later, and `sync_interval: always`. Give --monitor to have that checked, or
/// --trust-sync. The directory becomes a copy of the stream.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    #[arg(help = URL_HELP)]
    url: String,

    /// The directory of the journal; without a journal there, the NATS stream gets an empty one
    #[arg(value_name = "DIR", value_parser = value_parser!(PathBuf))]
    folder: PathBuf,

    /// How many servers store the NATS stream; three survive the loss of one
    #[arg(long, value_name = "N", default_value = "3", value_parser = number(1_u8..=5))]
    replicas: u8,

    /// Limit the NATS stream to this size on each server; some accounts demand that [default: no limit]
    #[arg(long, value_name = "SIZE", value_parser = size_within(1, 1 << 62))]
    max_bytes: Option<u64>,

    /// Check that the servers with these monitoring addresses sync each message
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', value_parser = monitor::address)]
    monitor: Vec<String>,

    /// Vouch that each server syncs each message, in place of that check. MAINSPRING_TRUST_SYNC=1 does the same
    #[arg(long)]
    trust_sync: bool,

    /// Show only errors
    #[arg(short, long)]
    quiet: bool,

    #[command(flatten)]
    stream: StreamArgs,
}

const AFTER_HELP: &str = "\
Examples:
  mainspring journal create nats://one,two,three/book book --monitor one:8222,two:8222,three:8222
  mainspring journal create nats://localhost/book book --replicas 1 --trust-sync

Exit status: 0 if the stream has the whole journal, 1 if it exists already or after another
error, and 2 for wrong usage. After an interruption, run it again.";

pub(super) fn run(args: &Args) -> Result<(), Error> {
    let mut stream = args.stream.at(&args.url)?.monitors(&args.monitor);
    if args.trust_sync || env::var_os("MAINSPRING_TRUST_SYNC").is_some_and(|it| it == "1") {
        stream = stream.trust_sync();
    }
    if let Some(bytes) = args.max_bytes {
        stream = stream.max_bytes(bytes);
    }
    let mut bar = (!args.quiet).then(byte_progress);
    let progress = move |done, total| bar.iter_mut().for_each(|show| show(done, total));
    let last = stream.create_with_progress(&args.folder, args.replicas, progress);
    match last.map_err(|error| explain(error, args))? {
        _ if args.quiet => {}
        Seq::ZERO => {
            say(format_args!("created: {stream}, with an empty journal"));
            say(format_args!(
                "warning: {:?} has no records, so none was uploaded. If you meant another directory, delete \
                 this stream with `nats stream rm` before a service writes to it",
                args.folder
            ));
        }
        last => say(format_args!("created: {stream}; the last number is {last}")),
    }
    Ok(())
}

fn explain(error: journal::Error, args: &Args) -> Error {
    match error {
        journal::Error::Stream { reason: StreamRefusal::Full(cause), .. }
            if args.max_bytes.is_some() =>
        {
            Error::MaxBytes(cause)
        }
        error => error.into(),
    }
}
