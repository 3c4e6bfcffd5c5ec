//! The tables of `members` and `objects`. Their cells have names that other nodes have chosen.

use std::fmt;
use std::ops::Range;

use comfy_table::{CellAlignment, presets};

use crate::command::terminal::printable;

/// Columns without borders, with the control characters of each cell escaped.
pub(super) struct Table(comfy_table::Table);

impl Table {
    /// The columns with the indices `figures` are aligned at their right ends.
    pub(super) fn new(header: &[&str], figures: Range<usize>) -> Self {
        let mut table = comfy_table::Table::new();
        table.load_style(presets::NOTHING);
        table.set_header(header);
        for column in table.column_iter_mut().take(figures.end).skip(figures.start) {
            column.set_cell_alignment(CellAlignment::Right);
        }
        Self(table)
    }

    pub(super) fn add_row(&mut self, cells: impl IntoIterator<Item: AsRef<str>>) {
        self.0.add_row(cells.into_iter().map(|cell| printable(cell.as_ref())));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
