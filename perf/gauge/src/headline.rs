//! The figures of the engine that the manual repeats in a plot, for near and far cores.

use crate::record::{Comparison, Record};

/// One comparison of a record.
#[derive(Debug)]
pub struct Highlight {
    /// The text of the measure, or its name in front of a colon.
    pub name: &'static str,
    /// The contender. `None` stands for the fastest one of the measure.
    pub peer: Option<&'static str>,
    /// The text for a reader who does not know the scenarios.
    pub(crate) about: &'static str,
}

impl Highlight {
    /// Of several peers, the one with the figure that is worst for mainspring counts.
    pub(crate) fn find_in<'a>(&self, record: &'a Record) -> Option<&'a Comparison> {
        let has_name = |what: &str| what == self.name || what.split(':').next() == Some(self.name);
        let has_peer = |peer| self.peer.is_none() || self.peer == peer;
        let all = record.comparisons.iter();
        all.filter(|it| has_name(&it.what) && has_peer(it.peer.as_deref()))
            .filter_map(|it| Some((it.worst()?.ratio?.median, it)))
            .min_by(|(a, _), (b, _)| a.total_cmp(b))
            .map(|(_, comparison)| comparison)
    }
}

pub(crate) const fn row(name: &'static str, peer: &'static str, about: &'static str) -> Highlight {
    Highlight { name, peer: Some(peer), about }
}

/// A row beside the fastest peer of its measure.
pub(crate) const fn fastest(name: &'static str, about: &'static str) -> Highlight {
    Highlight { name, peer: None, about }
}

/// The engine's figures in the plot. The choice of the measures is fixed, with the losses.
#[rustfmt::skip]
pub const HIGHLIGHTS: &[Highlight] = &[
    row("`one-to-one`",         "crossbeam-channel", "stream: one to one"),
    fastest("`one-to-one`",                          "stream: one to one"),
    row("`four-to-one`",        "crossbeam-channel", "stream: four to one"),
    row("`four-pairs`",         "crossbeam-channel", "stream: four channels"),
    row("`total-order-4`",      "sequencer-rtrb",    "stream: four, in one order"),
    fastest("`broadcast`",                           "stream: broadcast to four"),
    fastest("`keyed`",                               "stream: to one of four by key"),
    fastest("`merge`",                               "stream: merge of four"),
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
    HIGHLIGHTS.iter().filter_map(renamed).collect()
}
