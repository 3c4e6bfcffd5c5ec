//! `mainspring objects`: the objects of the cluster, with their exposers, observers and states.

use std::io::{self, Write};

use comfy_table::CellAlignment;
use mainspring::object::{ExchangeSnapshot, HomeOffer};

use super::error::Error;
use super::members::new_table;
use super::object::ExchangeArgs;
use crate::command::digits::group_digits;

/// Show the shared objects of the cluster, with their exposers, observers and states.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    #[command(flatten)]
    exchange: ExchangeArgs,
}

const AFTER_HELP: &str = "\
Example:
  mainspring objects -j 10.0.0.2:7001 --secret-file cluster.secret

Exit codes:
  0    the tables were printed
  1    no node with objects was found
  2    wrong usage
  3    the other nodes refuse this one";

pub(crate) fn run(args: &Args) -> Result<(), Error> {
    args.exchange.run(HomeOffer::Never, async |exchange, _| {
        let snapshot = exchange.cluster_snapshot().await.ok_or(Error::NoHome)?;
        write!(io::stdout(), "{}", tables(&snapshot)).map_err(Error::Output)
    })
}

fn tables(snapshot: &ExchangeSnapshot) -> String {
    let mut objects =
        new_table(&["object", "exposer", "standby", "observers", "age", "bytes", "state"]);
    for object in &snapshot.objects {
        let state = object.state.as_ref().map_or_else(
            || ["-", "-", "none"].map(str::to_owned),
            |state| {
                let freshness =
                    state.stale.map_or_else(|| "live".to_owned(), |it| format!("stale: {it}"));
                [
                    format!("{:.1} s", state.age.as_secs_f64()),
                    group_digits(state.size as u64),
                    freshness,
                ]
            },
        );
        let nodes = [object.exposer.as_slice(), &object.standbys, &object.observers].map(list);
        objects.add_row([object.descriptor.to_string()].into_iter().chain(nodes).chain(state));
    }
    for column in objects.column_iter_mut().skip(4).take(2) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    let mut tags = new_table(&["tag", "objects", "exposers", "observers"]);
    for tag in &snapshot.tags {
        let objects = group_digits(tag.objects as u64);
        tags.add_row([
            tag.descriptor.to_string(),
            objects,
            list(&tag.exposers),
            list(&tag.observers),
        ]);
    }
    let tags = if tags.is_empty() { String::new() } else { format!("\n{tags}\n") };
    format!("{objects}\n{tags}\nThe home is {}.\n", snapshot.node)
}

fn list(nodes: &[String]) -> String {
    match nodes {
        [] => "-".to_owned(),
        [_] | [_, _] => nodes.join(", "),
        [first, rest @ ..] => format!("{first} and {} more", rest.len()),
    }
}
