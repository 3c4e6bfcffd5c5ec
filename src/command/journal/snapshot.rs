//! `mainspring journal snapshot`: prints a snapshot.

use std::io::{self, Write};
use std::path::PathBuf;

use clap::value_parser;
use mainspring::Seq;
use mainspring::journal::{durable, snapshot_at};

use super::Error;
use crate::command::values::number;

/// Print the newest snapshot: that of a durable state machine as JSON, and any other as it is stored.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// The directory of the journal
    #[arg(value_name = "DIR", value_parser = value_parser!(PathBuf))]
    folder: PathBuf,

    /// Print the newest snapshot with a number up to this one
    #[arg(long, value_name = "N", value_parser = number(0_u64..))]
    up_to: Option<u64>,
}

const AFTER_HELP: &str = "\
Examples:
  mainspring journal snapshot seats | jq .state
  mainspring journal snapshot seats --up-to 5000

Exit status: 0 if the snapshot is printed, 1 without an intact one or after another error, and 2
for wrong usage.";

pub(super) fn run(args: &Args) -> Result<(), Error> {
    let found = snapshot_at(&args.folder, args.up_to.map_or(Seq::MAX, Seq::new))?;
    let (seq, stored) = found.ok_or(Error::NoSnapshot(args.up_to))?;
    let printed = match durable::snapshot_to_json(seq, &stored) {
        Ok(json) => (json + "\n").into_bytes(),
        Err(durable::Error::BareJournal) => stored,
        Err(error) => return Err(Error::State(error)),
    };
    let mut out = io::stdout().lock();
    out.write_all(&printed).and_then(|()| out.flush()).map_err(Error::Output)
}
