//! `mainspring journal`: stores lines, and prints, checks, copies, restores, prunes or mirrors any journal.
//!
//! | file | has |
//! |---|---|
//! | `error.rs` | why a subcommand fails |
//! | `output.rs` | what they show in the same way |
//! | `append.rs`, `cat.rs`, `check.rs`, `copy.rs`, `prune.rs`, `restore.rs`, `snapshot.rs` | one subcommand each |
//! | `stream.rs` | the options for a stream, and the wait for a mirror |
//! | `create.rs`, `mirror.rs`, `status.rs` | the subcommands for a stream |
//! | `monitor.rs` | a server's settings, from its monitoring address |

mod append;
mod cat;
mod check;
mod copy;
mod create;
mod error;
mod mirror;
mod monitor;
mod output;
mod prune;
mod restore;
mod snapshot;
mod status;
mod stream;

use std::sync::Arc;

use clap::Subcommand;

pub(super) use error::Error;

/// The schema of the journals that `append` writes. Each message is a line without its line feed.
const LINES: &str = "lines/1";

/// Store lines on disk in one order; print, follow, check, back up, restore, prune or mirror a journal.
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
    Snapshot(snapshot::Args),
    Check(check::Args),
    Copy(copy::Args),
    Restore(restore::Args),
    Prune(prune::Args),
    Create(create::Args),
    Mirror(mirror::Args),
    Status(status::Args),
}

const AFTER_HELP: &str = "\
Examples:
  seq 1000 | mainspring journal append numbers     store lines in the directory `numbers`
  mainspring journal cat numbers --after 990       print the last ten again
  mainspring journal check numbers                 read everything, and report damage
  mainspring journal copy numbers backup           back it up, also beside a writer
  mainspring journal restore backup restored       go back to it; `restore --help` has the steps
  mainspring journal create nats://a,b,c/n numbers move it into NATS JetStream, for standbys";

pub(super) fn run(args: &Args) -> Result<(), Error> {
    // A limit on the size of files is an error of the write then, and does not kill the process.
    signal_hook::flag::register(signal_hook::consts::SIGXFSZ, Arc::default()).ok();
    match &args.action {
        Action::Append(args) => append::run(args),
        Action::Cat(args) => cat::run(args),
        Action::Snapshot(args) => snapshot::run(args),
        Action::Check(args) => check::run(args),
        Action::Copy(args) => copy::run(args),
        Action::Restore(args) => restore::run(args),
        Action::Prune(args) => prune::run(args),
        Action::Create(args) => create::run(args),
        Action::Mirror(args) => mirror::run(args),
        Action::Status(args) => status::run(args),
    }
}
