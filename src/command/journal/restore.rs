//! `mainspring journal restore`: makes a new journal from a backup, up to a number or a time.

use std::path::PathBuf;
use std::time::SystemTime;

use clap::value_parser;
use mainspring::journal::Error::Ahead;
use mainspring::journal::{self, RestorePoint, Restored};

use super::Error;
use super::cat::when;
use super::output::byte_progress;
use crate::command::terminal::say;
use crate::command::values::number;

/// Make a new journal from a backup, up to its end, a number or a time.
///
/// The backup is not changed. The new journal has an id of its own, so the old NATS stream refuses it, and further
/// backups need a new directory. Its next writer uses the numbers after its end again.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// The directory of a copy, or of a stopped service or mirror
    #[arg(value_parser = value_parser!(PathBuf))]
    backup: PathBuf,

    /// The directory of the new journal; it is created if it does not exist, and must not have a journal
    #[arg(value_name = "DIR", value_parser = value_parser!(PathBuf))]
    folder: PathBuf,

    /// Keep only the records up to and including this number [default: all]
    #[arg(long, value_name = "N", value_parser = number(0_u64..), conflicts_with = "before")]
    up_to: Option<u64>,

    /// Keep only the records that are earlier than this time
    #[arg(long, value_name = "WHEN", value_parser = when)]
    before: Option<SystemTime>,

    /// Show only errors
    #[arg(short, long)]
    quiet: bool,
}

const AFTER_HELP: &str = "\
Examples:
  mainspring journal restore backup/book book
  mainspring journal restore backup/book book --up-to 5000
  mainspring journal restore book.old book --before '2026-12-31 9:30 +0100'

To restore a service:
  1. Stop the service, its standbys, mirrors and readers. Move the directory away on each machine.
  2. Run this command on one machine.
  3. With a NATS stream, delete it with `nats stream rm`. Then run `journal create` on DIR.
  4. Start everything again, and back up into a new directory.

WHEN is a duration before now, such as 15m, or a date with a time of day and a zone, as for `cat`.
`mainspring journal cat BACKUP --json` shows the number and the time of each record.

Exit status: 0 if DIR has the whole new journal; 1 if it has a journal already, if the backup does
not reach the number or the time, or after damage or another error; and 2 for wrong usage. After an
interruption, run it again.";

pub(super) fn run(args: &Args) -> Result<(), Error> {
    let point = match (args.up_to, args.before) {
        (Some(seq), _) => RestorePoint::UpTo(seq.into()),
        (None, Some(time)) => RestorePoint::Before(time),
        (None, None) => RestorePoint::End,
    };
    let mut bar = (!args.quiet).then(byte_progress);
    let progress = move |done, total| bar.iter_mut().for_each(|show| show(done, total));
    let Restored { last, time, snapshot, .. } =
        match journal::restore(&args.backup, &args.folder, point, progress) {
            Err(Ahead { last }) => return Err(Error::ShortBackup(last)),
            restored => restored?,
        };
    if !args.quiet {
        let time = time.map(|time| format!(" of {}", humantime::format_rfc3339_nanos(time)));
        let snapshot = snapshot.map(|seq| format!(", and has a snapshot at {seq}"));
        let [time, snapshot] = [time, snapshot].map(Option::unwrap_or_default);
        say(format_args!("restored: the journal ends at number {last}{time}{snapshot}"));
    }
    Ok(())
}
