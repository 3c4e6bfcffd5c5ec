//! `mainspring objects`: the objects of the cluster, with their exposers, observers and states.

use std::io::{self, Write};

use indicatif::HumanCount;
use mainspring::object::{ExchangeSnapshot, HomeOffer};
use serde_json::{Value, json};

use super::{ExchangeArgs, Place};
use crate::command::json::print_line;
use crate::command::node::error::Error;
use crate::command::terminal::{Table, printable};

/// Show the shared objects of the cluster or of a router, with their exposers, observers and states.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Print one JSON object with all objects and tags
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    pub(in crate::command) exchange: ExchangeArgs,
}

const AFTER_HELP: &str = r#"With --json, in one line; "age" is in seconds, and "exposer" and "state" may be null.
"home" is null for a router below another one:
  {"home":"a",
   "objects":[{"object":{"room":1},"tags":["sensor"],"exposer":"a","standbys":[],"observers":["b"],
               "state":{"age":0.4,"bytes":4,"stale":null}}],
   "tags":[{"tag":"sensor","objects":1,"exposers":[],"observers":["b"]}]}

Examples:
  mainspring objects --upstream ws://127.0.0.1:3001
  mainspring objects -j 10.0.0.2:7001 --secret-file cluster.secret

Exit codes:
  0    the tables were printed
  1    no node with objects was found, or the upstream is not reached
  2    wrong usage
  3    the other nodes or the upstream refuse this command
  130  interrupted (Ctrl-C); 143 terminated (SIGTERM); 129 hung up (SIGHUP)"#;

pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let upstream = &args.exchange.upstream;
    if let Some(url) = &upstream.upstream {
        let snapshot = upstream.snapshot(url)?;
        let note = match snapshot.is_home {
            true => format!("These are the objects of {url} that this client may observe."),
            false => format!("These are the objects that pass {url}. It is not the root."),
        };
        return print(args, &snapshot, &note);
    }
    args.exchange.run(HomeOffer::Never, async |exchange, place| {
        match (exchange.cluster_snapshot().await, place) {
            (Some(snapshot), _) => {
                print(args, &snapshot, &format!("The home is {}.", snapshot.node))
            }
            (None, Place::Node(connection)) => Err(connection.explained(Error::NoHome)),
            (None, Place::Tree { .. }) => Err(Error::NoHome),
        }
    })
}

fn print(args: &Args, snapshot: &ExchangeSnapshot, note: &str) -> Result<(), Error> {
    let printed = if args.json {
        print_line(&json_line(snapshot))
    } else {
        writeln!(io::stdout(), "{}\n{}", tables(snapshot), printable(note))
    };
    printed.map_err(Error::Output)
}

fn json_line(snapshot: &ExchangeSnapshot) -> Value {
    let objects = snapshot.objects.iter().map(|object| {
        let state = object.state.as_ref().map(|state| {
            json!({"age": state.age.as_secs_f64(), "bytes": state.size, "stale": state.stale})
        });
        json!({
            "object": object.descriptor.json(),
            "tags": Value::from_iter(object.descriptor.tags().map(|tag| tag.json())),
            "exposer": object.exposer,
            "standbys": object.standbys,
            "observers": object.observers,
            "state": state,
        })
    });
    let tags = snapshot.tags.iter().map(|tag| {
        json!({
            "tag": tag.descriptor.json(),
            "objects": tag.objects,
            "exposers": tag.exposers,
            "observers": tag.observers,
        })
    });
    let home = snapshot.is_home.then_some(&snapshot.node);
    json!({"home": home, "objects": Value::from_iter(objects), "tags": Value::from_iter(tags)})
}

fn tables(snapshot: &ExchangeSnapshot) -> String {
    let mut objects =
        Table::new(&["object", "exposer", "standby", "observers", "age", "bytes", "state"], 4..6);
    for object in &snapshot.objects {
        let state = object.state.as_ref().map_or_else(
            || ["-", "-", "none"].map(str::to_owned),
            |state| {
                let freshness =
                    state.stale.map_or_else(|| "live".to_owned(), |it| format!("stale: {it}"));
                [
                    format!("{:.1} s", state.age.as_secs_f64()),
                    HumanCount(state.size as u64).to_string(),
                    freshness,
                ]
            },
        );
        let nodes = [object.exposer.as_slice(), &object.standbys, &object.observers].map(list);
        objects.add_row([object.descriptor.to_string()].into_iter().chain(nodes).chain(state));
    }
    let mut tags = Table::new(&["tag", "objects", "exposers", "observers"], 0..0);
    for tag in &snapshot.tags {
        let objects = HumanCount(tag.objects as u64).to_string();
        tags.add_row([
            tag.descriptor.to_string(),
            objects,
            list(&tag.exposers),
            list(&tag.observers),
        ]);
    }
    let tags = if tags.is_empty() { String::new() } else { format!("\n{tags}\n") };
    format!("{objects}\n{tags}")
}

fn list(nodes: &[String]) -> String {
    match nodes {
        [] => "-".to_owned(),
        [_] | [_, _] => nodes.join(", "),
        [first, rest @ ..] => format!("{first} and {} more", rest.len()),
    }
}
