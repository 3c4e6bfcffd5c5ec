//! The few figures of the engine that the README repeats, in a table and in the plot.

use crate::record::{Comparison, Record};
use crate::table::{self, ABSENT};
use crate::text::{page_table, wrap};

/// One comparison of the engine's record.
#[derive(Debug)]
pub struct Highlight {
    /// The name of the measure, which is its text up to a colon.
    pub name: &'static str,
    /// The contender.
    pub peer: &'static str,
    /// The text for a reader who does not know the scenarios.
    pub(crate) about: &'static str,
    is_in_table: bool,
}

const fn plotted(name: &'static str, peer: &'static str, about: &'static str) -> Highlight {
    Highlight { name, peer, about, is_in_table: false }
}

const fn listed(name: &'static str, peer: &'static str, about: &'static str) -> Highlight {
    Highlight { is_in_table: true, ..plotted(name, peer, about) }
}

/// The choice is fixed, with the losses: it does not depend on the results.
#[rustfmt::skip]
pub const HIGHLIGHTS: &[Highlight] = &[
    listed( "`one-to-one`",       "crossbeam-channel", "one sender, one receiver"),
    plotted("`one-to-one`",       "disruptor",         "one sender, one receiver"),
    listed( "`many-to-one-4`",    "crossbeam-channel", "four senders, one receiver"),
    plotted("`broadcast`",        "crossbeam-channel", "broadcast to four"),
    listed( "`total-order-4`",    "sequencer-rtrb",    "four to four, in one order"),
    plotted("`async-one-to-one`", "flume",             "one task to another"),
    plotted("`ping-pong`",        "crossbeam-channel", "round trip"),
    listed( "`ping-pong`",        "rtrb",              "round trip"),
    plotted("`keyed`",            "crossfire",         "to one of four, by key"),
    plotted("`async-ask`",        "tokio-mpsc",        "request with a reply"),
];

/// The highlights that have a figure.
pub(crate) fn found(engine: &Record) -> Vec<(&'static Highlight, &Comparison)> {
    let find = |highlight: &'static Highlight| {
        let comparison = engine.comparisons.iter().find(|it| {
            it.what.split(':').next() == Some(highlight.name)
                && it.peer.as_deref() == Some(highlight.peer)
        })?;
        (!comparison.figures.is_empty()).then_some((highlight, comparison))
    };
    HIGHLIGHTS.iter().filter_map(find).collect()
}

/// The table of the README, and its method.
pub(crate) fn block(engine: &Record) -> String {
    let mut found = found(engine);
    found.retain(|(highlight, _)| highlight.is_in_table);
    let placements = table::placements(found.iter().map(|(_, comparison)| *comparison));
    let mut header = vec!["messages of 8 bytes".to_owned(), "beside".to_owned()];
    header.extend(placements.iter().map(|placement| table::title("ratio", placement)));

    let row = |(highlight, comparison): &(&Highlight, &Comparison)| {
        let figures = placements.iter().map(|placement| table::figure(comparison, placement));
        let ratios = figures.map(|figure| figure.map_or_else(|| ABSENT.into(), table::ratio));
        [highlight.about.into(), highlight.peer.into()].into_iter().chain(ratios).collect()
    };
    let rows: Vec<_> = found.iter().map(row).collect();
    let method = format!(
        "The peer's time divided by ours (▲ faster, ▼ slower), as the median of rounds, by `perf/figures engine` \
         on {}. A cache line's round trip between the cores: {}.",
        table::machine(&engine.head),
        engine.head.placements,
    );
    format!("{}\n{}\n", page_table(&header, &rows), wrap(&method))
}
