//! `mainspring journal status`: the writer and the servers of a stream.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::Duration;

use indicatif::HumanBytes;
use mainspring::journal::{ServerStatus, StreamStatus};
use serde_json::{Value, json};

use super::stream::{StreamArgs, URL_HELP};
use super::{Error, monitor};
use crate::command::json::print_line;
use crate::command::terminal::{Table, printable, say};

const PATIENCE: Duration = Duration::from_secs(5);

/// Show the writer of a stream, its silence, and the servers. It ends with 1 if one of them has failed.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    #[arg(help = URL_HELP)]
    url: String,

    /// Check that the servers with these monitoring addresses have `sync_interval: always`
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', value_parser = monitor::address)]
    monitor: Vec<String>,

    /// Print the report as one JSON object
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    stream: StreamArgs,
}

const AFTER_HELP: &str = "\
Examples:
  mainspring journal status nats://one,two,three/book
  mainspring journal status nats://one,two,three/book --monitor one:8222,two:8222,three:8222

Exit status: 0 if the stream is healthy, and 2 for wrong usage. 1 if the stream cannot be used,
the writer is silent beyond its lease, or a server lags, is offline or fails the check. A stream
whose writer has closed is healthy, so for a service also read `writer` of --json.";

struct Report {
    status: StreamStatus,
    /// For each server that was checked, whether it syncs always.
    syncs: BTreeMap<String, bool>,
    faults: Vec<String>,
}

pub(super) fn run(args: &Args) -> Result<(), Error> {
    let stream = args.stream.at(&args.url)?.patience(args.stream.patience.unwrap_or(PATIENCE));
    let report = Report::of(stream.status()?, &args.monitor);
    let printed = if args.json { print_line(&report.object()) } else { report.print() };

    report.faults.iter().for_each(|fault| say(format_args!("fault: {fault}")));
    let unchecked = report.status.servers.iter().filter(|it| !report.syncs.contains_key(&it.name));
    for server in unchecked.filter(|_| !args.monitor.is_empty()) {
        say(format_args!("warning: --monitor has not checked the server {:?}", server.name));
    }
    match report.faults.len() {
        0 => printed.map_err(Error::Output),
        faults => Err(Error::Unhealthy(faults)),
    }
}

impl Report {
    fn of(status: StreamStatus, monitors: &[String]) -> Self {
        let mut faults = Vec::new();
        if status.writer.is_some() && status.silence > status.lease {
            faults.push(
                "the writer is silent beyond its lease, and no standby has taken over".into(),
            );
        }
        for server in status.servers.iter().filter(|it| !it.is_current) {
            faults.push(format!("the server {:?} is offline, or lags", server.name));
        }

        let mut syncs = BTreeMap::new();
        for address in monitors {
            match monitor::settings_at(address) {
                Ok(settings) => _ = syncs.insert(settings.name, settings.syncs_always),
                Err(error) => faults.push(format!("cannot check {address}: {error}")),
            }
        }
        for (name, _) in syncs.iter().filter(|(_, always)| !**always) {
            faults.push(format!(
                "the server {name:?} acknowledges before it syncs; set `sync_interval: always`"
            ));
        }
        if !syncs.is_empty() && !status.servers.iter().any(|it| syncs.contains_key(&it.name)) {
            faults.push("no server of --monitor stores this stream".into());
        }
        Self { status, syncs, faults }
    }

    fn print(&self) -> io::Result<()> {
        let StreamStatus { writer, lease, silence, messages, bytes, servers, .. } = &self.status;
        let mut table = Table::new(&["server", "role", "state", "syncs"], 0..0);
        for server in servers {
            let role = if server.is_leader { "leader" } else { "replica" };
            let state = if server.is_current { "current" } else { "offline or behind" };
            let syncs = match self.syncs.get(&server.name) {
                Some(true) => "always",
                Some(false) => "late",
                None => "not checked: see --monitor",
            };
            table.add_row([&server.name, role, state, syncs]);
        }

        let mut out = io::stdout().lock();
        writeln!(out, "{table}\n")?;
        match writer {
            Some(name) => writeln!(out, "writer: {}, with a lease of {lease:?}", printable(name))?,
            None => writeln!(out, "writer: none; the next standby takes over at once")?,
        }
        writeln!(out, "silence: {:.1}s", silence.as_secs_f64())?;
        writeln!(out, "messages: {messages}; size: {}", HumanBytes(*bytes))
    }

    fn object(&self) -> Value {
        let server = |server: &ServerStatus| {
            json!({
                "name": server.name,
                "is_leader": server.is_leader,
                "is_current": server.is_current,
                "syncs_always": self.syncs.get(&server.name),
            })
        };
        json!({
            "writer": self.status.writer,
            "lease_seconds": self.status.lease.as_secs_f64(),
            "silence_seconds": self.status.silence.as_secs_f64(),
            "messages": self.status.messages,
            "bytes": self.status.bytes,
            "servers": Vec::from_iter(self.status.servers.iter().map(server)),
            "faults": self.faults,
        })
    }
}
