//! The short tables of the README and of the page on performance: one figure in each row, from any record.
//!
//! The rows are fixed, with the losses. A row shows the placement that is worse for mainspring.

use std::collections::BTreeSet;

use crate::headline::{Highlight, fastest, row};
use crate::record::Record;
use crate::table;
use crate::text::{in_words, page_table, wrap};

/// Rows, each with the part that measures it.
pub type Summary = &'static [(&'static str, Highlight)];

const CROSSBEAM: &str = "crossbeam-channel";
const BY_HAND: &str = "crossbeam and a log by hand";

/// The table of the README. Its last rows are the worst losses that a usual program meets.
#[rustfmt::skip]
pub const HEADLINE: Summary = &[
    ("ordered",  row("`hello`",           "crossbeam-select", "the program above, as a stream")),
    ("ordered",  fastest("`hello`",                           "the program above, as a stream")),
    ("durable",  row(DURABLE_LONG,        "SQLite",           "calls of a state machine that survives crashes")),
    ("exchange", row("a flood, orders/s", BY_HAND,            "a whole exchange with a journal, in a flood")),
    ("engine",   row("`one-to-one`",      CROSSBEAM,          "a stream between two threads")),
    ("engine",   fastest("`one-to-one`",                      "a stream between two threads")),
    ("engine",   row("`broadcast`",       CROSSBEAM,          "a broadcast to four threads")),
    ("engine",   fastest("`broadcast`",                       "a broadcast to four threads")),
    ("engine",   row("`ping-pong`",       CROSSBEAM,          "a round trip between two threads")),
    ("engine",   row("`funnels`",         "tokio-mpsc",       "ten tasks stream to one")),
    ("ordered",  row("`merge-tasks`",     "tokio-mpsc",       "single requests to actors that read two channels")),
    ("engine",   row("`short-actors`",    "tokio-mpsc",       "an actor that lives for one request")),
    ("ordered",  row("`group-visit`",     "tokio",            "a subscriber that joins for one broadcast")),
];

const DURABLE_LONG: &str = "1,024 callers in a long run, calls/s";

/// Each use with both kinds of sending handle, beside the same peer.
#[rustfmt::skip]
pub const HANDLES: Summary = &[
    ("engine", row("`four-to-one`",        CROSSBEAM,    "four threads stream to one: `Sender`")),
    ("engine", row("`four-shared-to-one`", CROSSBEAM,    "four threads stream to one: `SharedSender`")),
    ("engine", row("`funnels`",            "tokio-mpsc", "ten tasks stream to one: `Sender`")),
    ("engine", row("`funnels-shared`",     "tokio-mpsc", "ten tasks stream to one: `SharedSender`")),
    ("engine", row("`mesh`",               "tokio-mpsc", "actors send single messages: `Sender`")),
    ("engine", row("`mesh-shared`",        "tokio-mpsc", "actors send single messages: `SharedSender`")),
    ("engine", row("`churn`",              CROSSBEAM,    "a new lane for each message: `Sender`")),
    ("engine", row("`churn-shared`",       CROSSBEAM,    "a clone for each message: `SharedSender`")),
];

#[rustfmt::skip]
pub(crate) const JOURNAL: Summary = &[
    ("journal", row("stream of 64 bytes, records/s",     "write and fdatasync", "a stream of records of 64 bytes")),
    ("journal", row("stream of 64 bytes, records/s",     "raft-engine",         "a stream of records of 64 bytes")),
    ("journal", row("one record of 64 bytes, µs",        "okaywal",             "one record, until it is on disk")),
    ("journal", row("open and read 64 bytes, records/s", "raft-engine",         "opening and reading")),
    ("journal", row("JetStream: stream, records/s",      "a plain journal",     "a stream of records, in JetStream")),
    ("journal", row("JetStream: one record, µs",         "a plain journal",     "one record, in JetStream")),
];

#[rustfmt::skip]
pub(crate) const NODES: Summary = &[
    ("node",     row("a block, million/s",      "quinn", "a stream of arrays")),
    ("brokers",  row("a block, million/s",      "NATS",  "a stream of arrays")),
    ("node",     row("a block, round trip, µs", "quinn", "a round trip")),
    ("services", row("one request, µs",         "NATS",  "a request to a service")),
];

/// The table, the machines, and the command that measures the missing rows.
pub(crate) fn block(summary: Summary, records: &[Record]) -> String {
    let mut rows = Vec::new();
    let mut machines = BTreeSet::new();
    let mut missing = BTreeSet::new();
    for (part, highlight) in summary {
        let record = records.iter().find(|record| record.head.part == *part);
        let Some((record, cells)) = record.zip(record.and_then(|it| cells(highlight, it))) else {
            missing.insert(*part);
            continue;
        };
        rows.push(cells);
        machines.insert(table::machine(&record.head));
    }

    let mut notes = String::new();
    if !machines.is_empty() {
        let machines = Vec::from_iter(machines).join("; other rows on ");
        notes += &format!("Measured by `perf/figures` on {machines}.");
    }
    if !missing.is_empty() {
        let parts = Vec::from_iter(missing).join(" ");
        notes += &format!(" `perf/figures {parts}` measures the missing rows.");
    }
    let header = ["use", "beside", "mainspring is"].map(String::from);
    format!("{}\n{}\n", page_table(&header, &rows), wrap(&notes))
}

/// The cells of a row, if the record has its figure.
fn cells(highlight: &Highlight, record: &Record) -> Option<Vec<String>> {
    let comparison = highlight.find_in(record)?;
    let peer = known_as(comparison.peer.as_deref()?);
    let beside = match highlight.peer {
        Some(_) => peer.into(),
        None => format!("the fastest peer, {peer}"),
    };
    Some(vec![highlight.about.into(), beside, in_words(comparison.worst()?)])
}

/// The name of a contender for a reader who does not know `cargo perf list`.
fn known_as(peer: &str) -> &str {
    match peer {
        "crossbeam-select" => "crossbeam's `Select`",
        "crossbeam-enum" => "crossbeam-channel",
        "rtrb-chunks" => "rtrb",
        "tokio-mpsc" => "tokio's `mpsc`",
        "tokio" => "tokio's `broadcast`",
        _ => peer,
    }
}
