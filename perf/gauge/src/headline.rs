//! The few figures that other pages repeat: the README in a table and a plot, and the page on channels in a table.

use crate::record::{Comparison, Record};
use crate::table::{self, ABSENT};
use crate::text::{in_words, page_table, wrap};

/// One comparison of a record.
#[derive(Debug)]
pub struct Highlight {
    /// The name of the measure, which is its text up to a colon.
    pub name: &'static str,
    /// The contender.
    pub peer: &'static str,
    /// The text for a reader who does not know the scenarios.
    pub(crate) about: &'static str,
}

const fn row(name: &'static str, peer: &'static str, about: &'static str) -> Highlight {
    Highlight { name, peer, about }
}

/// The engine's figures in the README. The choice is fixed, with the losses: it does not depend on the results.
#[rustfmt::skip]
pub const HIGHLIGHTS: &[Highlight] = &[
    row("`one-to-one`",               "crossbeam-channel", "stream: one to one"),
    row("`one-to-one`",               "rtrb",              "stream: one to one"),
    row("`many-to-one-4`",            "crossbeam-channel", "stream: four to one"),
    row("`many-to-many`",             "crossbeam-channel", "stream: four channels"),
    row("`total-order-4`",            "sequencer-rtrb",    "stream: four, in one order"),
    row("`ping-pong`",                "crossbeam-channel", "round trip"),
    row("`ping-pong`",                "rtrb",              "round trip"),
    row("`empty-poll`",               "crossbeam-channel", "polling: no message"),
    row("`polled-stream`",            "rtrb",              "polling: a stream"),
    row("`funnels`, 16 slots",        "tokio-mpsc",        "tasks: ten to one"),
    row("`funnels-shared`, 16 slots", "kanal",             "tasks: ten share a sender"),
    row("`mesh`, 1 token",            "tokio-mpsc",        "tasks: a mesh of actors"),
];

/// The figures of the part `ordered` in the README's table.
#[rustfmt::skip]
pub const SINGLES: &[Highlight] = &[
    row("`merge-2`",          "crossbeam-select",  "single messages: a merge of two"),
    row("`polled-stages`",    "crossbeam-channel", "single messages: three stages"),
    row("`polled-broadcast`", "tokio",             "single messages: a broadcast to three"),
];

/// The README's table also has these. They would dwarf the other bars of the plot.
#[rustfmt::skip]
pub(crate) const EXTREMES: &[Highlight] = &[
    row("20 to 275 bytes, ns", "crossbeam-channel", "bytes: frames of 20 to 275"),
    row("20 to 275 bytes, ns", "nexus-logbuf",      "bytes: frames of 20 to 275"),
    row("`churn`, churning",   "crossbeam-channel", "a new `Sender` for each message"),
];

/// Each use with both kinds of sending handle, beside the same peer.
#[rustfmt::skip]
pub const HANDLES: &[Highlight] = &[
    row("`many-to-one-4`",            "crossbeam-channel", "four threads stream to one: `Sender`"),
    row("`four-shared-to-one`",       "crossbeam-channel", "four threads stream to one: `SharedSender`"),
    row("`funnels`, 16 slots",        "tokio-mpsc",        "ten tasks stream to one: `Sender`"),
    row("`funnels-shared`, 16 slots", "tokio-mpsc",        "ten tasks stream to one: `SharedSender`"),
    row("`mesh`, 1 token",            "tokio-mpsc",        "actors send single messages: `Sender`"),
    row("`mesh-shared`, 1 token",     "tokio-mpsc",        "actors send single messages: `SharedSender`"),
    row("`churn`, churning",          "crossbeam-channel", "a clone for each message: `Sender`"),
    row("`churn`, sharing",           "crossbeam-channel", "a clone for each message: `SharedSender`"),
];

/// The highlights that have a figure in one of the records.
pub(crate) fn found<'a>(
    highlights: impl IntoIterator<Item = &'a Highlight>,
    records: &[&'a Record],
) -> Vec<(&'a Highlight, &'a Comparison)> {
    let find = |highlight: &'a Highlight| {
        let comparison = records.iter().flat_map(|record| &record.comparisons).find(|it| {
            it.what.split(':').next() == Some(highlight.name)
                && it.peer.as_deref() == Some(highlight.peer)
        })?;
        (!comparison.figures.is_empty()).then_some((highlight, comparison))
    };
    highlights.into_iter().filter_map(find).collect()
}

/// A table of highlights, and its method. The first record is the engine's.
pub(crate) fn block<'a>(
    highlights: impl IntoIterator<Item = &'a Highlight>,
    records: &[&'a Record],
) -> String {
    let (found, engine) = (found(highlights, records), records[0]);
    let placements = table::placements(found.iter().map(|(_, comparison)| *comparison));
    let mut header = vec!["use".to_owned(), "beside".to_owned()];
    header.extend(placements.iter().map(|placement| table::title("mainspring", placement)));

    let row = |(highlight, comparison): &(&Highlight, &Comparison)| {
        let figures = placements.iter().map(|placement| table::figure(comparison, placement));
        let ratios = figures.map(|figure| figure.map_or_else(|| ABSENT.into(), in_words));
        [highlight.about.into(), highlight.peer.into()].into_iter().chain(ratios).collect()
    };
    let rows: Vec<Vec<String>> = found.iter().map(row).collect();
    let has_dash = rows.iter().flatten().any(|cell| cell == ABSENT);
    let dash = if has_dash { " A dash stands for a figure that was too noisy." } else { "" };
    let method = format!(
        "Each factor is the median of the ratios of the rounds, by `perf/figures` on {}. \
         A message has 8 bytes unless its row names a size.{dash} A cache line's round trip between the cores: {}.",
        table::machine(&engine.head),
        engine.head.placements,
    );
    format!("{}\n{}\n", page_table(&header, &rows), wrap(&method))
}
