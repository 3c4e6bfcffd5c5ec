//! `mainspring journal prune`: deletes what a snapshot covers.

use std::io::{self, Write};
use std::path::PathBuf;

use clap::value_parser;
use indicatif::HumanBytes;
use mainspring::{Seq, journal};

use super::Error;
use super::output::name_of;
use crate::command::values::number;

/// Delete the segments and older snapshots that the newest snapshot covers. The writer or mirror has to be stopped.
///
/// It checks that snapshot first. It writes nothing, so it works on a full disk. The last segment stays. In the
/// copy of a NATS stream, it frees only that directory.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// The directory of the journal
    #[arg(value_name = "DIR", value_parser = value_parser!(PathBuf))]
    folder: PathBuf,

    /// Keep the records after this number, and the snapshots from it on [default: the newest snapshot]
    #[arg(long, value_name = "N", value_parser = number(0_u64..))]
    up_to: Option<u64>,
}

const AFTER_HELP: &str = "\
Examples:
  mainspring journal prune book
  mainspring journal prune backup/book --up-to 5000

Exit status: 0 if all that could go is deleted, 1 without an intact snapshot or after another
error, and 2 for wrong usage.";

pub(super) fn run(args: &Args) -> Result<(), Error> {
    let deleted = journal::prune(&args.folder, args.up_to.map(Seq::new))?;
    let mut out = io::stdout().lock();
    for (file, _) in &deleted {
        writeln!(out, "deleted: {}", name_of(file)).map_err(Error::Output)?;
    }
    let freed = HumanBytes(deleted.iter().map(|(_, bytes)| bytes).sum());
    writeln!(out, "files deleted: {}; freed: {freed}", deleted.len()).map_err(Error::Output)
}
