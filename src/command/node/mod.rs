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
use serde_json::json;

use super::json::print_line;

/// Print a new secret, for the nodes of one cluster.
///
/// Nodes on several machines need a common secret. Give it to each of them in a file that only its
/// user can read (--secret-file), or in the variable MAINSPRING_SECRET. A secret also serves as a
/// token for a router.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  (umask 077; mainspring secret > cluster.secret)")]
pub(crate) struct SecretArgs {
    /// Print a JSON object with the field "secret". A secret file has the secret alone
    #[arg(long)]
    json: bool,
}

pub(crate) fn secret(args: &SecretArgs) -> Result<(), Error> {
    let secret = Secret::generate().to_string();
    let printed = if args.json {
        print_line(&json!({"secret": secret}))
    } else {
        writeln!(io::stdout(), "{secret}")
    };
    printed.map_err(Error::Output)
}
