//! `mainspring journal copy`: backs up a journal beside its writer.

use std::path::PathBuf;

use clap::value_parser;
use indicatif::HumanBytes;
use mainspring::journal::Error::{Diverged, OtherJournal, Pruned};
use mainspring::journal::{self, Copied};

use super::Error;
use super::output::{byte_progress, name_of};
use crate::command::terminal::say;

/// Back up a journal, also while it is written and pruned. A second run copies only what is new.
///
/// The copy is a journal with all that was confirmed when the command began. Its sums are checked, and it is synced.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// The directory of the journal
    #[arg(value_parser = value_parser!(PathBuf))]
    from: PathBuf,

    /// The directory of the copy; it is created if it does not exist
    #[arg(value_parser = value_parser!(PathBuf))]
    to: PathBuf,

    /// Show only errors
    #[arg(short, long)]
    quiet: bool,
}

const AFTER_HELP: &str = "\
Examples:
  mainspring journal copy book backup/book

To go back to a backup, use `mainspring journal restore`. A copy is the same journal as its
original, so a NATS stream would fill it up to the present again.

It deletes nothing: `mainspring journal prune` frees the space of a copy, too. If the journal has
pruned records that the copy never got, the older files of the copy get .cut-1 behind their names.
Delete those when you no longer need them.

Exit status: 0 if the copy is whole, 1 after damage in either directory or another error, and 2 for
wrong usage. After an interruption, run it again.";

pub(super) fn run(args: &Args) -> Result<(), Error> {
    let mut bar = (!args.quiet).then(byte_progress);
    let progress = move |done, total| bar.iter_mut().for_each(|show| show(done, total));
    let Copied { last, snapshot, bytes, moved, .. } =
        match journal::copy(&args.from, &args.to, progress) {
            Err(Diverged { .. }) => {
                return Err(Error::OtherCopy("TO has records that FROM does not have"));
            }
            Err(OtherJournal { file }) if file.starts_with(&args.to) => {
                return Err(Error::OtherCopy("TO has another journal"));
            }
            Err(Pruned { .. }) => {
                return Err(Error::OtherCopy("FROM has pruned records that TO needs"));
            }
            copied => copied?,
        };
    if !args.quiet {
        if let Some(first) = moved.first() {
            say(format_args!(
                "note: records are missing between the earlier copy and this one. Files moved aside: {}, from {} on",
                moved.len(),
                name_of(first)
            ));
        }
        let snapshot =
            snapshot.map(|seq| format!(", and has a snapshot at {seq}")).unwrap_or_default();
        say(format_args!(
            "copied: {}; the copy ends at number {last}{snapshot}",
            HumanBytes(bytes)
        ));
    }
    Ok(())
}
