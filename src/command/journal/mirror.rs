//! `mainspring journal mirror`: keeps a folder as the copy of a stream.

use std::path::PathBuf;

use clap::value_parser;
use mainspring::journal::Mirror;

use super::Error;
use super::stream::{StreamArgs, URL_HELP, wait};
use crate::command::signal::StopSignals;
use crate::command::terminal::say;

/// Fill a directory from a NATS stream, and follow it. The command never becomes the writer.
///
/// Programs, `cat`, `check` and `copy` can read the directory meanwhile. It is pruned when the writer prunes.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    #[arg(help = URL_HELP)]
    url: String,

    /// The directory of the copy; it is created if it does not exist
    #[arg(value_name = "DIR", value_parser = value_parser!(PathBuf))]
    folder: PathBuf,

    /// End when the directory has all that the NATS stream had at the start
    #[arg(long)]
    once: bool,

    /// Show only errors
    #[arg(short, long)]
    quiet: bool,

    #[command(flatten)]
    stream: StreamArgs,
}

const AFTER_HELP: &str = "\
Examples:
  mainspring journal mirror nats://one,two,three/book book
  mainspring journal mirror tls://reader@one,two,three/book book --password-file secret --once

Once it has caught up, it waits for ever for servers that do not answer.

Exit status: 0 if it has caught up with --once, 1 after an error, 2 for wrong usage, and 129, 130
or 143 after a signal. The next run goes on where this one has ended.";

pub(super) fn run(args: &Args) -> Result<(), Error> {
    let stream = args.stream.at(&args.url)?;
    let signals = StopSignals::catch().map_err(Error::Input)?;
    let mirror = Mirror::start(&args.folder, &stream)?;
    let last = wait(&mirror, mirror.caught_up(), &signals, args.quiet)?;
    if !args.quiet {
        say(format_args!("caught up, at number {last}"));
    }
    if !args.once {
        // It does not stand by, so only an error or a signal ends this wait.
        wait(&mirror, mirror.claimed(), &signals, args.quiet)?;
    }
    mirror.close()?;
    Ok(())
}
