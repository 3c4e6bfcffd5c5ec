//! `mainspring journal status`: the writer and the servers of a stream.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::Duration;

use indicatif::HumanBytes;
use mainspring::journal::{ServerSettings, ServerStatus, StreamStatus};
use serde_json::{Value, json};

use super::monitor::Storage;
use super::stream::{StreamArgs, URL_HELP};
use super::{Error, monitor};
use crate::command::json::print_line;
use crate::command::terminal::{Table, printable, say};

const PATIENCE: Duration = Duration::from_secs(5);

/// Show the writer of a NATS stream, its silence, and the servers. It ends with 1 if one of them has failed.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    #[arg(help = URL_HELP)]
    url: String,

    /// Check that the servers with these monitoring addresses have `sync_interval: always`, and show their free space
    /// below `max_file_store`. The limit of an account is not shown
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
is full or has a hole, if the writer is silent beyond its lease, or if a server lags, is offline or
fails the check. Only the leader's copy is checked for holes. A stream whose writer has closed is
healthy, so for a service also read `writer` of --json.";

struct Report {
    status: StreamStatus,
    /// The servers that --monitor has checked, by their names.
    checked: BTreeMap<String, ServerSettings>,
    faults: Vec<String>,
}

pub(super) fn run(args: &Args) -> Result<(), Error> {
    let stream = args.stream.at(&args.url)?.patience(args.stream.patience.unwrap_or(PATIENCE));
    let status = stream.status();
    // Full servers elect no leader. Then only their monitoring addresses tell the cause.
    let (checked, faults) = check_servers(&args.monitor);
    if status.is_err() {
        say_faults(&faults);
    }
    let report = Report::of(status?, checked, faults);
    let printed = if args.json { print_line(&report.object()) } else { report.print() };

    say_faults(&report.faults);
    let unchecked =
        report.status.servers.iter().filter(|it| !report.checked.contains_key(&it.name));
    for server in unchecked.filter(|_| !args.monitor.is_empty()) {
        say(format_args!("warning: --monitor has not checked the server {:?}", server.name));
    }
    match report.faults.len() {
        0 => printed.map_err(Error::Output),
        faults => Err(Error::Unhealthy(faults)),
    }
}

fn say_faults(faults: &[String]) {
    faults.iter().for_each(|fault| say(format_args!("fault: {fault}")));
}

/// Returns the servers behind these monitoring addresses, and their faults.
fn check_servers(monitors: &[String]) -> (BTreeMap<String, ServerSettings>, Vec<String>) {
    let mut checked = BTreeMap::new();
    let mut faults = Vec::new();
    for address in monitors {
        match ServerSettings::at(address) {
            Ok(settings) => _ = checked.insert(settings.name.clone(), settings),
            Err(error) => faults.push(format!("cannot check {address}: {error}")),
        }
    }

    for server @ ServerSettings { name, syncs_always, .. } in checked.values() {
        let Some(storage) = Storage::of(server) else {
            faults.push(format!(
                "JetStream is off on the server {name:?}. A server turns it off when its disk is full; then free \
                 that disk, and start the server again"
            ));
            continue;
        };
        if !syncs_always {
            faults.push(format!(
                "the server {name:?} acknowledges before it syncs; set `sync_interval: always`"
            ));
        }
        if storage.is_full() {
            faults.push(format!(
                "the server {name:?} is full, with {storage} free; raise its `max_file_store`, and \
                 then let the writer prune"
            ));
        }
    }
    (checked, faults)
}

impl Report {
    fn of(
        status: StreamStatus,
        checked: BTreeMap<String, ServerSettings>,
        of_servers: Vec<String>,
    ) -> Self {
        let mut faults = Vec::new();
        if status.writer.is_some() && status.silence > status.lease {
            faults.push(
                "the writer is silent beyond its lease, and no standby has taken over".into(),
            );
        }
        if status.lost > 0 {
            faults.push(format!(
                "the stream has a hole: its leader has lost messages ({}). Replace no other server's disk; \
                 give this server an empty one, or restore the stream from the newest directory",
                status.lost
            ));
        }
        if let Some(storage) = storage_of(&status).filter(|it| it.is_full()) {
            faults.push(format!(
                "the stream is full, with {storage} free; raise its `max_bytes`, and then let the writer prune"
            ));
        }
        if status.messages_max.is_some_and(|max| status.messages >= max) {
            faults.push(
                "the stream is full; raise its `max_msgs`, and then let the writer prune".into(),
            );
        }
        for server in status.servers.iter().filter(|it| !it.is_current) {
            faults.push(format!("the server {:?} is offline, or lags", server.name));
        }

        faults.extend(of_servers);
        if !checked.is_empty() && !status.servers.iter().any(|it| checked.contains_key(&it.name)) {
            faults.push("no server of --monitor stores this stream".into());
        }
        Self { status, checked, faults }
    }

    fn print(&self) -> io::Result<()> {
        let StreamStatus { writer, lease, silence, messages, bytes, servers, .. } = &self.status;
        let mut table = Table::new(&["server", "role", "state", "syncs", "free"], 0..0);
        for server in servers {
            let role = if server.is_leader { "leader" } else { "replica" };
            let state = if server.is_current { "current" } else { "offline or behind" };
            let settings = self.checked.get(&server.name);
            let room = settings.and_then(Storage::of).map(|it| it.to_string());
            let syncs = match settings.map(|it| it.syncs_always) {
                Some(true) => "always",
                Some(false) => "late",
                None => "not checked: see --monitor",
            };
            table.add_row([&server.name, role, state, syncs, &room.unwrap_or_default()]);
        }

        let mut out = io::stdout().lock();
        writeln!(out, "{table}\n")?;
        match writer {
            Some(name) => writeln!(out, "writer: {}, with a lease of {lease:?}", printable(name))?,
            None => writeln!(out, "writer: none; the next standby takes over at once")?,
        }
        writeln!(out, "silence: {:.1}s", silence.as_secs_f64())?;
        writeln!(out, "messages: {messages}; size: {}", HumanBytes(*bytes))?;
        storage_of(&self.status)
            .map_or(Ok(()), |it| writeln!(out, "free space in the stream: {it}"))
    }

    fn object(&self) -> Value {
        let server = |server: &ServerStatus| {
            let settings = self.checked.get(&server.name);
            json!({
                "name": server.name,
                "is_leader": server.is_leader,
                "is_current": server.is_current,
                "syncs_always": settings.map(|it| it.syncs_always),
                "room_bytes": settings.and_then(Storage::of).map(Storage::room),
            })
        };
        json!({
            "writer": self.status.writer,
            "lease_seconds": self.status.lease.as_secs_f64(),
            "silence_seconds": self.status.silence.as_secs_f64(),
            "messages": self.status.messages,
            "lost_messages": self.status.lost,
            "bytes": self.status.bytes,
            "room_bytes": storage_of(&self.status).map(Storage::room),
            "servers": Vec::from_iter(self.status.servers.iter().map(server)),
            "faults": self.faults,
        })
    }
}

/// None for a stream without a limit.
fn storage_of(status: &StreamStatus) -> Option<Storage> {
    status.bytes_max.map(|max| Storage { used: status.bytes, max })
}
