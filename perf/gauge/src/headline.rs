//! The figures of the engine that the manual repeats in a plot, for near and far cores.

use crate::record::{Comparison, Record};

/// One comparison of a record.
#[derive(Debug)]
pub struct Highlight {
    /// The text of the measure, or its name in front of a colon.
    pub name: &'static str,
    /// The contender.
    pub peer: &'static str,
    /// The text for a reader who does not know the scenarios.
    pub(crate) about: &'static str,
}

impl Highlight {
    pub(crate) fn find_in<'a>(&self, record: &'a Record) -> Option<&'a Comparison> {
        let has_name = |what: &str| what == self.name || what.split(':').next() == Some(self.name);
        let mut all = record.comparisons.iter();
        all.find(|it| has_name(&it.what) && it.peer.as_deref() == Some(self.peer))
    }
}

pub(crate) const fn row(name: &'static str, peer: &'static str, about: &'static str) -> Highlight {
    Highlight { name, peer, about }
}

/// The engine's figures in the plot. The choice is fixed, with the losses: it does not depend on the results.
#[rustfmt::skip]
pub const HIGHLIGHTS: &[Highlight] = &[
    row("`one-to-one`",         "crossbeam-channel", "stream: one to one"),
    row("`one-to-one`",         "rtrb",              "stream: one to one"),
    row("`four-to-one`",        "crossbeam-channel", "stream: four to one"),
    row("`four-pairs`",         "crossbeam-channel", "stream: four channels"),
    row("`total-order-4`",      "sequencer-rtrb",    "stream: four, in one order"),
    row("`ping-pong`",          "crossbeam-channel", "round trip"),
    row("`ping-pong`",          "rtrb",              "round trip"),
    row("`empty-poll`",         "crossbeam-channel", "polling: no message"),
    row("`polled-stream`",      "rtrb",              "polling: a stream"),
    row("`funnels`",            "tokio-mpsc",        "tasks: ten to one"),
    row("`funnels-shared`",     "kanal",             "tasks: ten share a sender"),
    row("`mesh`",               "tokio-mpsc",        "tasks: a mesh of actors"),
];

/// The highlights that have a figure in the record, each with its own text.
pub(crate) fn found(record: &Record) -> Vec<Comparison> {
    let renamed = |highlight: &Highlight| {
        Some(Comparison { what: highlight.about.into(), ..highlight.find_in(record)?.clone() })
    };
    HIGHLIGHTS.iter().filter_map(renamed).filter(|it| !it.figures.is_empty()).collect()
}
