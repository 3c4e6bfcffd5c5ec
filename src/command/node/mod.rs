//! Topics, services and shared objects for the shell.
//!
//! Each command is a node of the cluster for as long as it runs. So it finds the others without any configuration, or
//! by the options that all of them share.
//!
//! Reading order:
//!
//! | file | has |
//! |---|---|
//! | `error.rs` | the errors, with their messages and exit codes |
//! | `early_end.rs` | what ends a command early: signals and refusals |
//! | `keys.rs` | secrets and certificates, and their reload |
//! | `refusals.rs`, `silence.rs` | tells of nodes that refuse this one; of members that are not reached |
//! | `connection.rs` | the options that find the other nodes |
//! | `read_ahead.rs` | the thread that reads lines |
//! | `publish/` | sends lines |
//! | `subscribe.rs` | prints what others send |
//! | `service/` | sends requests, and answers them by a program |
//! | `members.rs` | shows the cluster |
//! | `object/` | the commands for objects, and the router |

mod connection;
mod early_end;
mod error;
mod keys;
mod members;
mod object;
mod publish;
mod read_ahead;
mod refusals;
mod service;
mod silence;
mod subscribe;

pub(crate) use error::Error;
pub(crate) use members::{Args as MembersArgs, run as members};
pub(crate) use object::expose::{Args as ExposeArgs, run as expose};
pub(crate) use object::objects::{Args as ObjectsArgs, run as objects};
pub(crate) use object::observe::{Args as ObserveArgs, run as observe};
pub(crate) use object::router::{Args as RouterArgs, run as router};
pub(crate) use publish::{Args as PublishArgs, run as publish};
pub(crate) use service::ask::{Args as AskArgs, run as ask};
pub(crate) use service::serve::{Args as ServeArgs, run as serve};
pub(crate) use subscribe::{Args as SubscribeArgs, run as subscribe};

use std::io::{self, Write};

use mainspring::node::Secret;
use rustix::fs::{FileType, Mode, fchmod, fstat};
use serde_json::json;

use super::json::print_line;
use super::terminal::say;

/// Print a new secret, for the nodes of one cluster.
///
/// Nodes on several machines need a common secret. Give it to each of them in a file that only its
/// user can read (--secret-file), or in the variable MAINSPRING_SECRET. A secret also serves as a
/// token for a router.
///
/// If standard output is an empty file, that file gets the mode 600.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  mainspring secret > cluster.secret")]
pub(crate) struct SecretArgs {
    /// Print a JSON object with the field "secret". A secret file has the secret alone
    #[arg(long)]
    json: bool,
}

pub(crate) fn secret(args: &SecretArgs) -> Result<(), Error> {
    if let Err(error) = protect_stdout() {
        say(format_args!("warning: other users may be able to read the file: {error}"));
    }
    let secret = Secret::generate().to_string();
    let printed = if args.json {
        print_line(&json!({"secret": secret}))
    } else {
        writeln!(io::stdout(), "{secret}")
    };
    printed.map_err(Error::Output)
}

/// Closes an empty file behind standard output to other users. A file with content has the rights that its user chose.
fn protect_stdout() -> io::Result<()> {
    let found = fstat(io::stdout())?;
    let is_new = FileType::from_raw_mode(found.st_mode).is_file() && found.st_size == 0;
    if is_new && found.st_mode & 0o077 != 0 {
        fchmod(io::stdout(), Mode::RUSR | Mode::WUSR)?;
    }
    Ok(())
}
