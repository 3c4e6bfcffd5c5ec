//! The figures of the engine that the manual repeats for near and far cores: in a plot, and on the page on channels.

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

impl Highlight {
    pub(crate) fn find_in<'a>(&self, record: &'a Record) -> Option<&'a Comparison> {
        record.comparisons.iter().find(|it| {
            it.what.split(':').next() == Some(self.name) && it.peer.as_deref() == Some(self.peer)
        })
    }
}

pub(crate) const fn row(name: &'static str, peer: &'static str, about: &'static str) -> Highlight {
    Highlight { name, peer, about }
}

/// The engine's figures in the plot. The choice is fixed, with the losses: it does not depend on the results.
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

/// The highlights that have a figure in the record.
pub(crate) fn found<'a>(
    highlights: &'a [Highlight],
    record: &'a Record,
) -> Vec<(&'a Highlight, &'a Comparison)> {
    let found = highlights.iter().filter_map(|it| Some((it, it.find_in(record)?)));
    found.filter(|(_, comparison)| !comparison.figures.is_empty()).collect()
}

/// A table of highlights, and its method.
pub(crate) fn block(highlights: &[Highlight], engine: &Record) -> String {
    let found = found(highlights, engine);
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
