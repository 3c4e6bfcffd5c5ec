//! Parses one record after the other with `csv-core`, from text that arrives in pieces.
//!
//! `csv-core` accepts any bytes. A stray quote at the start of a field would silently join all lines up to the next
//! quote. So a field with a line break must be quoted exactly as RFC 4180 says.

use csv_core::{ReadRecordResult, Reader, ReaderBuilder, Terminator};
use memchr::{memchr_iter, memmem};

/// The entries that each of the two buffers keeps after a large record.
const KEPT: usize = 4 << 10;

#[derive(Debug)]
pub(super) struct RecordParser {
    reader: Reader,
    line_end: u8,
    /// The fields without their quotes, one after the other.
    bytes: Vec<u8>,
    /// Where each field ends in `bytes`.
    ends: Vec<usize>,
    partial: Partial,
}

/// How far the current record is parsed.
#[derive(Debug, Default)]
struct Partial {
    text: usize,
    bytes: usize,
    fields: usize,
}

#[derive(Debug, Default)]
pub(super) struct Record<'a> {
    /// As in the file, without the last byte of the line end.
    pub(super) text: &'a [u8],
    /// Line ends inside quotes.
    pub(super) line_breaks: u64,
    bytes: &'a [u8],
    ends: &'a [usize],
}

/// A quote opens a field, and no quote ends that field.
#[derive(Debug)]
pub(super) struct UnclosedQuote;

impl RecordParser {
    pub(super) fn new(separator: u8, line_end: u8, has_quotes: bool) -> Self {
        let reader = ReaderBuilder::new()
            .delimiter(separator)
            .quoting(has_quotes)
            .terminator(Terminator::Any(line_end))
            .build();
        Self { reader, line_end, bytes: vec![0; 64], ends: vec![0; 8], partial: Partial::default() }
    }

    /// Returns the record at the start of `text`. After `None`, the next call passes the same text with more behind it.
    pub(super) fn parse<'a>(
        &'a mut self,
        text: &'a [u8],
        is_at_end: bool,
    ) -> Result<Option<Record<'a>>, UnclosedQuote> {
        // `csv-core` would skip an empty line.
        if text.first() == Some(&self.line_end) {
            return Ok(Some(Record::default()));
        }
        if !self.feed(&text[self.partial.text..]) {
            if !is_at_end {
                return Ok(None);
            }
            if !self.feed(&[self.line_end]) {
                return Err(UnclosedQuote);
            }
        }
        let parsed = std::mem::take(&mut self.partial);
        let (text, ends) = (&text[..parsed.text - 1], &mut self.ends[..parsed.fields]);
        // The CR of a CRLF is no part of the last field.
        ends[parsed.fields - 1] -= text.iter().rev().take_while(|&&byte| byte == b'\r').count();
        let line_breaks = memchr_iter(self.line_end, text).count() as u64;
        let record = Record { text, line_breaks, bytes: &self.bytes, ends };
        if line_breaks > 0 && !record.quotes_fields_with(self.line_end) {
            return Err(UnclosedQuote);
        }
        Ok(Some(record))
    }

    /// Returns whether the record has ended in `text`.
    fn feed(&mut self, mut text: &[u8]) -> bool {
        let Self { reader, bytes, ends, partial, .. } = self;
        while !text.is_empty() {
            let (result, read, written, fields) =
                reader.read_record(text, &mut bytes[partial.bytes..], &mut ends[partial.fields..]);
            text = &text[read..];
            partial.text += read;
            partial.bytes += written;
            partial.fields += fields;
            match result {
                ReadRecordResult::Record => return true,
                ReadRecordResult::OutputFull => bytes.resize(bytes.len() * 2, 0),
                ReadRecordResult::OutputEndsFull => ends.resize(ends.len() * 2, 0),
                ReadRecordResult::InputEmpty | ReadRecordResult::End => {}
            }
        }
        false
    }

    /// Frees the memory that a large record needed: each open input has a parser.
    pub(super) fn shrink(&mut self) {
        self.bytes.truncate(KEPT.max(2 * self.partial.bytes));
        self.bytes.shrink_to_fit();
        self.ends.truncate(KEPT.max(2 * self.partial.fields));
        self.ends.shrink_to_fit();
    }
}

impl Record<'_> {
    /// Returns the field with this index, or no bytes if the record is shorter.
    pub(super) fn field(&self, index: usize) -> &[u8] {
        let Some(&end) = self.ends.get(index) else { return &[] };
        &self.bytes[index.checked_sub(1).map_or(0, |before| self.ends[before])..end]
    }

    pub(super) fn fields(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        (0..self.ends.len()).map(|index| self.field(index))
    }

    pub(super) fn is_blank(&self) -> bool {
        self.fields().all(|field| field.trim_ascii().is_empty())
    }

    /// Whether the text has each field with `byte` in its correctly quoted form.
    fn quotes_fields_with(&self, byte: u8) -> bool {
        let mut rest = self.text;
        self.fields().filter(|field| field.contains(&byte)).all(|field| {
            // `a"b` is `"a"` and `"b"` side by side.
            let mut quoted = Vec::with_capacity(field.len() + 2);
            for part in field.split(|&byte| byte == b'"') {
                quoted.push(b'"');
                quoted.extend_from_slice(part);
                quoted.push(b'"');
            }
            memmem::find(rest, &quoted).inspect(|at| rest = &rest[at + quoted.len()..]).is_some()
        })
    }
}
