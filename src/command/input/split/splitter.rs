//! Turns text into spans: the place of each complete line, with its line number and its receiver.

use std::sync::Arc;

use memchr::{memchr, memchr_iter};

use super::dialect::{Quotes, declared_separator, line_end, record_end};
use super::json_key::JsonKey;
use super::record::{Record, RecordParser, UnclosedQuote};
use super::table::Table;
use crate::command::input::error::Error;
use crate::command::input::line::{Line, SourceFile, Span};
use crate::command::input::select::{KeyField, Selector};
use crate::command::input::warning::{Warning, Warnings};

#[derive(Debug)]
pub(crate) enum Syntax {
    /// Lines, and the fields of their key.
    Lines(Vec<KeyField>),
    Json(JsonKey),
    Table(Table),
}

#[derive(Debug)]
pub(crate) struct Splitter {
    pub(crate) syntax: Syntax,
    pub(crate) selector: Selector,
    pub(crate) max_line: usize,
    /// Whether an input whose lines end in CR alone is an error.
    pub(crate) needs_text: bool,
    pub(crate) warnings: Warnings,
}

/// How far one input is split.
#[derive(Debug)]
pub(crate) struct Position {
    pub(crate) source: Arc<SourceFile>,
    /// No text follows that of the next call.
    pub(crate) is_at_end: bool,
    /// The number of the next line.
    line: u64,
    /// So many bytes of the next line are known to have no line end. A table's parser knows that itself.
    searched: usize,
    /// Exists from a table's first record on.
    parser: Option<Box<RecordParser>>,
    is_past_header: bool,
}

/// The text of one call, and what is found in it.
struct Scan<'a> {
    text: &'a [u8],
    /// Where the next line begins. One beyond the text if the last line had no line end.
    start: usize,
    max_line: usize,
    selector: &'a mut Selector,
    spans: &'a mut Vec<Span>,
}

impl Position {
    pub(crate) fn new(source: Arc<SourceFile>) -> Self {
        Self { source, is_at_end: false, line: 1, searched: 0, parser: None, is_past_header: false }
    }
}

impl Splitter {
    /// Bytes that can be needed to see where a line ends.
    pub(crate) const LINE_END_MAX: usize = 3;

    /// Appends the complete lines of `text` to `spans`, and returns the number of bytes that are used up.
    ///
    /// After an error `spans` has the lines before it.
    pub(crate) fn split(
        &mut self,
        text: &[u8],
        at: &mut Position,
        spans: &mut Vec<Span>,
    ) -> Result<usize, Error> {
        let is_table = matches!(self.syntax, Syntax::Table(_));
        if !is_table && at.is_at_end && at.line == 1 && text.trim_ascii_end().contains(&b'\r') {
            self.report_lone_returns(&at.source)?;
        }
        let max_line = self.max_line;
        let mut scan = Scan { text, start: 0, max_line, selector: &mut self.selector, spans };
        let fits = match &mut self.syntax {
            Syntax::Lines(key) => scan.lines(at, |scan, line, at| {
                scan.push(line, at.line, key.iter().map(|field| field.find(line)));
            }),
            Syntax::Json(key) => scan.lines(at, |scan, line, at| {
                let fields = key.find(line, &at.source.name, at.line);
                scan.push(line, at.line, fields.iter().map(|field| field.as_bytes()));
            }),
            Syntax::Table(table) => scan.records(table, at)?,
        };
        let used = scan.start.min(text.len());
        if !fits || text.len() - used >= max_line + Self::LINE_END_MAX {
            let (name, line) = (at.source.name.clone(), at.line);
            return Err(Error::LineTooLong { name, line, limit: max_line as u64, is_table });
        }
        Ok(used)
    }

    /// Refuses an input whose lines end in CR alone, or warns of it.
    fn report_lone_returns(&self, source: &SourceFile) -> Result<(), Error> {
        let why = "its lines end in CR alone: convert it with tr '\\r' '\\n'";
        let error = Error::NotText { name: source.name.clone(), why };
        if self.needs_text {
            return Err(error);
        }
        self.warnings.print(&Warning::NotText(error));
        Ok(())
    }

    /// The header of the run, once the first input has shown it.
    pub(crate) fn header(&self) -> Option<Line<'_>> {
        match &self.syntax {
            Syntax::Lines(_) | Syntax::Json(_) => None,
            Syntax::Table(table) => table.header(),
        }
    }

    pub(crate) fn finish(&self) {
        let later_field = match &self.syntax {
            Syntax::Lines(key) => key.iter().find(|key| key.field > 1),
            Syntax::Json(_) | Syntax::Table(_) => None,
        };
        self.selector.finish(later_field.and_then(|key| key.delimiter.as_deref()), &self.warnings);
    }
}

impl Scan<'_> {
    /// Takes the complete lines. Returns false at a line that is too long.
    fn lines(
        &mut self,
        at: &mut Position,
        mut push: impl FnMut(&mut Self, &[u8], &Position),
    ) -> bool {
        let (text, searched) = (self.text, at.searched);
        let is_unterminated = at.is_at_end && text.last().is_some_and(|&last| last != b'\n');
        let ends = memchr_iter(b'\n', &text[searched..]).map(|end| searched + end);
        for end in ends.chain(is_unterminated.then_some(text.len())) {
            let line = &text[self.start..end];
            if line.len() > self.max_line {
                return false;
            }
            push(self, line, at);
            self.start = end + 1;
            at.line += 1;
        }
        at.searched = text.len().saturating_sub(self.start);
        true
    }

    /// Takes the complete records. Returns false at a record that is too long.
    fn records(&mut self, table: &mut Table, at: &mut Position) -> Result<bool, Error> {
        if at.parser.is_none() {
            at.parser = self.begin_table(table, at).map(Box::new);
        }
        let Some(parser) = &mut at.parser else { return Ok(true) };
        let name = &at.source.name;
        while self.start < self.text.len() {
            let unclosed = |UnclosedQuote| Error::Quote { name: name.clone(), line: at.line };
            let record = parser.parse(&self.text[self.start..], at.is_at_end).map_err(unclosed)?;
            let Some(record) = record else { break };
            let Record { text, line_breaks, .. } = record;
            if text.len() > self.max_line {
                return Ok(false);
            }
            if at.is_past_header || !table.options.has_header {
                table.check_width(&record, name, at.line);
                table.check_quotes(&record, name, at.line);
                table.check_repeat(&record, name, at.line);
                table.check_key(&record, name, at.line);
                self.push(text, at.line, table.key.iter().map(|&index| record.field(index)));
            } else if !record.is_blank() {
                table.add_header(&record, &at.source, at.line)?;
                at.is_past_header = true;
            }
            self.start += text.len() + 1;
            at.line += line_breaks + 1;
        }
        parser.shrink();
        Ok(true)
    }

    /// Passes the lines above a table. Returns its parser, or `None` if more text is needed.
    fn begin_table(&mut self, table: &mut Table, at: &mut Position) -> Option<RecordParser> {
        while self.start < self.text.len() {
            let rest = &self.text[self.start..];
            let line_end = line_end(rest, at.is_at_end)?;
            let line = &rest[..memchr(line_end, rest).unwrap_or(rest.len())];
            if let Some(separator) = declared_separator(line) {
                table.options.separator.get_or_insert(separator);
            } else if at.line > table.options.skip {
                if !line.trim_ascii().is_empty() {
                    let quotes = Quotes::new(table.options.separator);
                    let has_quotes = table.options.has_quotes;
                    let line_end =
                        if has_quotes { record_end(rest, quotes, at.is_at_end)? } else { line_end };
                    let separator = table.separator(rest, line_end, &at.source.name);
                    return Some(RecordParser::new(separator, line_end, has_quotes));
                }
                if !table.options.has_header {
                    self.push(line, at.line, table.key.iter().map(|_| &[][..]));
                }
            }
            self.start += line.len() + 1;
            at.line += 1;
        }
        None
    }

    /// Adds the span of `line`, which begins at `start`.
    #[inline]
    fn push<'k>(&mut self, line: &'k [u8], number: u64, key: impl Iterator<Item = &'k [u8]>) {
        let (start, end) = (self.start as u32, (self.start + line.len()) as u32);
        self.spans.push(Span { start, end, number, receiver: self.selector.select(line, key) });
    }
}
