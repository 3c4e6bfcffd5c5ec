//! What the tables of all inputs share. The first record of the run decides it, because the outputs mix all inputs.

use std::borrow::Cow;
use std::sync::Arc;

use encoding_rs::WINDOWS_1252;

use super::dialect::guess_separator;
use super::record::Record;
use crate::command::input::error::{Error, Excerpt};
use crate::command::input::line::{Line, SourceFile};
use crate::command::input::select::Column;
use crate::command::input::warning::{Warning, Warnings};

#[derive(Debug)]
pub(crate) struct TableOptions {
    /// `None` until the first input has shown it.
    pub(crate) separator: Option<u8>,
    pub(crate) has_quotes: bool,
    pub(crate) has_header: bool,
    /// Lines that are left out at the start of each input.
    pub(crate) skip: u64,
    pub(crate) key: Vec<Column>,
}

#[derive(Debug)]
pub(crate) struct Table {
    pub(super) options: TableOptions,
    /// The indices of the key's columns. Names are resolved when the header is read.
    pub(super) key: Vec<usize>,
    header: Option<Header>,
    /// The number of fields in the first record.
    width: Option<usize>,
    is_ragged: bool,
    is_padded: bool,
    repeats_header: bool,
    has_joined_rows: bool,
    warnings: Warnings,
}

#[derive(Debug)]
struct Header {
    source: Arc<SourceFile>,
    number: u64,
    text: Vec<u8>,
    names: Vec<String>,
}

impl Table {
    pub(crate) fn new(options: TableOptions, warnings: Warnings) -> Self {
        let key = options.key.iter().filter_map(Column::number).map(|nth| nth - 1).collect();
        Self {
            options,
            key,
            header: None,
            width: None,
            is_ragged: false,
            is_padded: false,
            repeats_header: false,
            has_joined_rows: false,
            warnings,
        }
    }

    pub(super) fn header(&self) -> Option<Line<'_>> {
        let Header { source, number, text, .. } = self.header.as_ref()?;
        Some(Line { source, number: *number, text, has_line_end: true })
    }

    /// Returns the separator of the run. If it is unknown, the record at the start of `text` decides.
    pub(super) fn separator(&mut self, text: &[u8], line_end: u8, name: &str) -> u8 {
        let (guess, is_certain) = guess_separator(text, line_end);
        let first = text.split(|&byte| byte == line_end).next().unwrap_or_default();
        let is_doubtful = match self.options.separator {
            Some(known) => is_certain && guess != known && !first.contains(&known),
            None => !is_certain,
        };
        let chosen = *self.options.separator.get_or_insert(guess);
        // With the wrong separator a name is not found, but a number is.
        if is_doubtful && self.options.key.iter().any(|column| column.number().is_some()) {
            let (name, first) = (name.to_owned(), Excerpt::of(first));
            self.warnings.print(&Warning::Separator { name, chosen, first });
        }
        chosen
    }

    /// Keeps the first header of the run, and compares each later one with it.
    pub(super) fn add_header(
        &mut self,
        record: &Record<'_>,
        source: &Arc<SourceFile>,
        number: u64,
    ) -> Result<(), Error> {
        let names: Vec<_> = record.fields().map(|name| decode(name).into_owned()).collect();
        let (name, header) = (source.name.clone(), Excerpt::of(record.text));
        if let Some(first) = &self.header {
            if first.names == names {
                return Ok(());
            }
            let (first, expected) = (first.source.name.clone(), Excerpt::of(&first.text));
            return Err(Error::OtherHeader { name, header, first, expected });
        }
        self.key.clear();
        for wanted in &self.options.key {
            let column = wanted.to_string();
            match find(wanted, &names)[..] {
                [index] => self.key.push(index),
                [] => return Err(Error::NoColumn { name, column, header }),
                _ => return Err(Error::ColumnTwice { name, column, header }),
            }
        }
        // The first column has no name if it is the index of a data frame.
        if 2 * names.iter().skip(1).filter(|name| name.is_empty()).count() >= names.len() {
            self.warnings.print(&Warning::Title { name, header });
        }
        self.width = Some(names.len());
        let (source, text) = (Arc::clone(source), record.text.to_vec());
        self.header = Some(Header { source, number, text, names });
        Ok(())
    }

    /// Warns of the first record with tabs and line breaks inside quotes: many programs write TSV without quoting.
    pub(super) fn check_quotes(&mut self, record: &Record<'_>, name: &str, line: u64) {
        if record.line_breaks > 0
            && !self.has_joined_rows
            && self.options.separator == Some(b'\t')
            && record.fields().any(|field| field.contains(&b'\t'))
        {
            self.has_joined_rows = true;
            self.warnings.print(&Warning::JoinedRows { name: name.to_owned(), line });
        }
    }

    /// Warns of the first record that equals the header, as in `cat *.csv`.
    pub(super) fn check_repeat(&mut self, record: &Record<'_>, name: &str, line: u64) {
        let text = record.text.trim_prefix("\u{feff}".as_bytes());
        if !self.repeats_header && self.header.as_ref().is_some_and(|header| header.text == text) {
            self.repeats_header = true;
            self.warnings.print(&Warning::HeaderAgain { name: name.to_owned(), line });
        }
    }

    /// Warns of the first key with white space around it, as in `1, anna`.
    pub(super) fn check_key(&mut self, record: &Record<'_>, name: &str, line: u64) {
        let mut fields = self.key.iter().map(|&index| record.field(index));
        if !self.is_padded
            && let Some(field) = fields.find(|field| field.trim_ascii().len() < field.len())
        {
            self.is_padded = true;
            let (name, key) = (name.to_owned(), Excerpt::of(field));
            self.warnings.print(&Warning::Padded { name, line, key });
        }
    }

    /// Warns of the first record with more or fewer fields than the table: its key may be in another column.
    pub(super) fn check_width(&mut self, record: &Record<'_>, name: &str, line: u64) {
        let fields = record.fields().len();
        if self.width == Some(fields) || self.is_ragged || record.is_blank() {
            return;
        }
        let expected = *self.width.get_or_insert(fields);
        if fields != expected {
            self.is_ragged = true;
            self.warnings.print(&Warning::Width { name: name.to_owned(), line, fields, expected });
        }
    }
}

/// Returns the indices that `column` can mean. If no name is equal, case and surrounding spaces do not count.
fn find(column: &Column, names: &[String]) -> Vec<usize> {
    let indices = 0..names.len();
    let fold = |name: &str| name.trim().to_lowercase();
    match column {
        Column::Number(nth) => indices.filter(|at| at + 1 == *nth).collect(),
        Column::Name(name) if names.contains(name) => {
            indices.filter(|&at| names[at] == *name).collect()
        }
        Column::Name(name) => indices.filter(|&at| fold(&names[at]) == fold(name)).collect(),
    }
}

/// A name on the command line is UTF-8, also if the file is Latin-1.
fn decode(name: &[u8]) -> Cow<'_, str> {
    str::from_utf8(name)
        .map_or_else(|_| WINDOWS_1252.decode_without_bom_handling(name).0, Cow::from)
}
