//! The table at the end of a run, on standard error: each receiver's messages, last sequence number and clock, and the
//! totals with their rate. It shows what is in the files, also if the run ended early.

use std::time::Duration;

use comfy_table::{CellAlignment, LineStyle, Table, presets};
use mainspring::Seq;
use ratatui::text::Span;

use super::writer::{OutputReport, ReceiverTotals};
use crate::command::stderr;

/// The columns of a terminal that the table may fill.
const WIDTH: usize = 80;

/// Writes the table. A closed standard error is no error of the run.
pub(crate) fn print_summary(reports: &[OutputReport], elapsed: Duration) {
    let mut table = Table::new();
    let line = LineStyle::none().fill('─').junction('─');
    table.load_style(presets::NOTHING.header_separator(line));
    let titles = ["receiver", "messages", "bytes", "last seq", "clock", "output"];
    table.set_header(titles);
    let total = Total::of(reports);
    let last_row = [
        "total".to_owned(),
        total.messages.to_string(),
        total.bytes.to_string(),
        last(total.last),
        total.clock.get().to_string(),
    ];
    // The totals are the longest figures. Each cell has a space on both sides, and one stands between two cells.
    let figures = last_row.iter().zip(titles).map(|(cell, title)| cell.len().max(title.len()) + 3);
    let name_width = WIDTH.saturating_sub(figures.sum::<usize>() + 2);
    for (index, (report, totals)) in rows(reports).enumerate() {
        table.add_row([
            (index + 1).to_string(),
            totals.messages.to_string(),
            totals.bytes.to_string(),
            last(totals.last),
            report.clock.get().to_string(),
            shorten(&report.output, name_width),
        ]);
    }
    table.add_row(last_row);
    for index in 1..5 {
        if let Some(column) = table.column_mut(index) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    stderr::write_message(format!("{}\n {}\n", table.trim_fmt(), total.rate(elapsed)));
}

/// Keeps the end of a name that needs more than `width` columns.
fn shorten(name: &str, width: usize) -> String {
    if Span::raw(name).width() <= width {
        return name.to_owned();
    }
    let mut ends = name.char_indices().map(|(at, _)| &name[at..]);
    format!("…{}", ends.find(|&end| Span::raw(end).width() < width).unwrap_or_default())
}

/// The totals of each receiver, with the report of its output.
fn rows(reports: &[OutputReport]) -> impl Iterator<Item = (&OutputReport, &ReceiverTotals)> {
    reports.iter().flat_map(|report| report.totals.iter().map(move |totals| (report, totals)))
}

struct Total {
    messages: u64,
    bytes: u64,
    last: Option<Seq>,
    clock: Seq,
}

impl Total {
    fn of(reports: &[OutputReport]) -> Self {
        Self {
            messages: rows(reports).map(|(_, totals)| totals.messages).sum(),
            bytes: rows(reports).map(|(_, totals)| totals.bytes).sum(),
            last: rows(reports).filter_map(|(_, totals)| totals.last).max(),
            clock: reports.iter().map(|report| report.clock).max().unwrap_or(Seq::ZERO),
        }
    }

    fn rate(&self, elapsed: Duration) -> String {
        let seconds = elapsed.as_secs_f64().max(1e-9);
        format!(
            "{seconds:.3} s, {:.0} messages/s, {:.1} MB/s",
            self.messages as f64 / seconds,
            self.bytes as f64 / seconds / 1e6
        )
    }
}

fn last(seq: Option<Seq>) -> String {
    seq.map_or_else(|| "-".to_owned(), |seq| seq.get().to_string())
}
