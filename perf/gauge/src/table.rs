//! A record as a table with its method: for the terminal, and as a block of the manual.

use std::collections::BTreeSet;

use crate::figure::{Figure, ROUNDS_MIN};
use crate::placement::Placement;
use crate::record::{Comparison, Head, Record};
use crate::stats::Interval;
use crate::text::{digits, in_words, markdown, page_table, wrap};

/// Stands in place of a figure that is void or was not measured.
pub(crate) const ABSENT: &str = "–";

/// All figures, the void ones with a mark, and the rules.
pub(crate) fn for_terminal(record: &Record) -> String {
    let (header, rows) = cells(&Vec::from_iter(&record.comparisons));
    let table = markdown(header, rows);
    let quick = match record.head.is_quick {
        true => {
            "\n! The runs were quick, or the build was not optimised: the figures mean nothing."
        }
        false => "",
    };
    let legend = match has_ranges(&record.comparisons) {
        true => "Every round counts.".into(),
        false => format!(
            "A ratio says how mainspring compares with the peer. A range is a wide interval of 95 %. ~: void, because \
             it has fewer than {ROUNDS_MIN} rounds in this placement."
        ),
    };
    format!("{table}\n\n{}\n{}{quick}", method_by("The program", &record.head), wrap(&legend))
}

/// The method and the table of a record whose void figures were removed. A comparison without any
/// figure is only counted.
pub(crate) fn for_page(record: &Record) -> String {
    let (shown, void): (Vec<_>, Vec<_>) =
        record.comparisons.iter().partition(|comparison| !comparison.figures.is_empty());
    let mut paragraphs = vec![method(&record.head)];
    if !shown.is_empty() {
        let (header, rows) = cells(&shown);
        paragraphs.push(page_table(&header, &rows));
    }
    if !void.is_empty() {
        let all = record.comparisons.len();
        paragraphs
            .push(format!("Left out for too few rounds: {} of {all} comparisons.", void.len()));
    }
    paragraphs.iter().map(|it| format!("{}\n", it.trim_end())).collect::<Vec<_>>().join("\n")
}

pub(crate) fn method(head: &Head) -> String {
    method_by(&format!("`perf/figures {}`", head.part), head)
}

fn method_by(command: &str, head: &Head) -> String {
    let Head { method, date, rounds, .. } = head;
    let plural = if *rounds == 1 { "" } else { "s" };
    let mut text =
        format!("{method} {command} ran {rounds} round{plural} on {date}: {}.", machine(head));
    if !head.placements.is_empty() {
        text += &format!(" Cache line: {}.", head.placements);
    }
    if !head.versions.is_empty() {
        text += &format!(" Peers: {}.", head.versions.join(", "));
    }
    wrap(&text)
}

pub(crate) fn machine(Head { machine, .. }: &Head) -> String {
    format!("{} cores, {}, {}", machine.cores, machine.model, machine.kernel)
}

/// The names of the placements that have a figure. Each gets columns of its own, and there is at least one.
pub(crate) fn placements<'a>(
    comparisons: impl IntoIterator<Item = &'a Comparison>,
) -> Vec<&'static str> {
    let figures = comparisons.into_iter().flat_map(|comparison| &comparison.figures);
    let mut placements: BTreeSet<_> = figures.map(|figure| figure.placement).collect();
    placements.retain(|placement| !placement.is_everywhere());
    if placements.is_empty() {
        return vec![""];
    }
    placements.iter().map(|placement| placement.name()).collect()
}

pub(crate) fn figure<'a>(comparison: &'a Comparison, placement: &str) -> Option<&'a Figure> {
    comparison
        .figures
        .iter()
        .find(|it| it.placement.is_everywhere() || it.placement.name() == placement)
}

/// The title of a column in one placement.
pub(crate) fn title(column: &str, placement: &str) -> String {
    if placement.is_empty() { column.into() } else { format!("{column}, {placement}") }
}

fn has_ranges<'a>(comparisons: impl IntoIterator<Item = &'a Comparison>) -> bool {
    let mut figures = comparisons.into_iter().flat_map(|comparison| &comparison.figures);
    figures.any(|figure| figure.placement == Placement::All)
}

fn cells(comparisons: &[&Comparison]) -> (Vec<String>, Vec<Vec<String>>) {
    let placements = placements(comparisons.iter().copied());
    let mut figures = comparisons.iter().flat_map(|comparison| &comparison.figures);
    let is_one_round = figures.all(|figure| figure.rounds == 1);
    let (second, columns): (_, &[_]) = match has_ranges(comparisons.iter().copied()) {
        true if is_one_round => ("case", &["value"]),
        true => ("case", &["least", "median", "greatest"]),
        false => ("beside", &["ours", "peer", "ratio"]),
    };
    let mut header = vec!["measure".to_owned(), second.to_owned()];
    for placement in &placements {
        header.extend(columns.iter().map(|column| title(column, placement)));
    }

    let mut rows = Vec::new();
    let mut what_above = "";
    for comparison in comparisons {
        let Comparison { what, peer, .. } = comparison;
        let shown = if what == what_above { "" } else { what };
        let mut row = vec![shown.to_owned(), peer.clone().unwrap_or_default()];
        for placement in &placements {
            row.extend(match figure(comparison, placement) {
                Some(Figure { placement: Placement::All, ours, .. }) if is_one_round => {
                    let is_count = ours.median.fract() == 0.0;
                    vec![if is_count { ours.median.to_string() } else { digits(ours.median) }]
                }
                Some(Figure { placement: Placement::All, ours, .. }) => {
                    [ours.low, ours.median, ours.high].map(digits).into()
                }
                Some(figure) => {
                    // Without a ratio, the values have to show how certain the figure is.
                    let value = |it: Interval| match figure.ratio.is_none() && it.is_wide() {
                        true => format!("{} to {}", digits(it.low), digits(it.high)),
                        false => digits(it.median),
                    };
                    let theirs = peer.as_ref().map(|_| value(figure.theirs));
                    vec![value(figure.ours), theirs.unwrap_or_default(), in_words(figure)]
                }
                None => vec![ABSENT.into(); columns.len()],
            });
        }
        rows.push(row);
        what_above = what;
    }
    (header, rows)
}
