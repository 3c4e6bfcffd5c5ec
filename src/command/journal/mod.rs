//! `mainspring journal`: stores lines in a journal, and prints or checks any journal.
//!
//! | file | has |
//! |---|---|
//! | `error.rs` | why a subcommand fails |
//! | `append.rs`, `cat.rs`, `check.rs` | one subcommand each |

mod append;
mod cat;
mod check;
mod error;

use clap::Subcommand;

pub(super) use error::Error;

/// The schema of the journals that `append` writes. Each message is a line without its line feed.
const LINES: &str = "lines/1";

/// Store lines on disk in one order; print, follow or check a journal.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    Append(append::Args),
    Cat(cat::Args),
    Check(check::Args),
}

const AFTER_HELP: &str = "\
Examples:
  seq 1000 | mainspring journal append numbers     store lines in the folder `numbers`
  mainspring journal cat numbers --after 990       print the last ten again
  mainspring journal check numbers                 read everything, and report damage";

pub(super) fn run(args: &Args) -> Result<(), Error> {
    match &args.action {
        Action::Append(args) => append::run(args),
        Action::Cat(args) => cat::run(args),
        Action::Check(args) => check::run(args),
    }
}
