//! The lines of inputs, one input after the other, as values that own their bytes: for `publish`, `ask` and `expose`.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use indicatif::ProgressBar;

use super::error::Error;
use super::files::{Inputs, ProtectedFiles};
use super::line::{SourceFile, Span};
use super::open::OpenInput;
use super::select::{Rule, Selector};
use super::split::{FieldArgs, Splitter};
use super::stream::Decoding;
use super::warning::{Warning, Warnings};

/// How much is read at once.
const CHUNK: usize = 64 << 10;
/// A span has 32 bits for its place.
const LINE_MAX: usize = 1 << 31;

pub(crate) struct RecordOptions<'a> {
    /// None stands for standard input.
    pub(crate) files: &'a [PathBuf],
    pub(crate) fields: &'a FieldArgs,
    /// Nothing is decoded.
    pub(crate) is_raw: bool,
    pub(crate) line_max: usize,
    /// The files that the command writes.
    pub(crate) protected: ProtectedFiles,
    /// Warnings are printed above this bar, if there is one.
    pub(crate) bar: Option<ProgressBar>,
}

pub(crate) struct Records {
    inputs: Inputs,
    open: Option<OpenInput>,
    decoding: Decoding,
    is_table: bool,
    skipped: u64,
    splitter: Splitter,
    /// The beginning of the next line.
    buffer: BytesMut,
    /// What was wrong after the lines of the last batch.
    deferred: Option<Error>,
}

/// Adjacent lines of one input; at least one.
pub(crate) struct Batch {
    /// With the line ends.
    pub(crate) text: Bytes,
    /// The header of the tables, if they have one.
    header: Option<Vec<u8>>,
    /// How many lines above a table are left out.
    skipped: u64,
    source: Arc<SourceFile>,
    spans: Vec<Span>,
    keys: Vec<Vec<u8>>,
}

impl Records {
    /// Tries all inputs, and reads nothing.
    pub(crate) fn open(options: RecordOptions<'_>) -> Result<Self, Error> {
        let RecordOptions { files, fields, is_raw, line_max, protected, bar } = options;
        let warnings = Warnings(bar);
        let syntax = fields.syntax(&warnings)?;
        if fields.reads_csv_as_words(files) {
            warnings.print(&Warning::CsvAsWords);
        }
        let splitter = Splitter {
            syntax,
            selector: Selector::keeping_keys(fields.key().map_or(Rule::Broadcast, Rule::Hash)),
            max_line: line_max.min(LINE_MAX),
            needs_text: fields.needs_text(),
            warnings,
        };

        let mut paths = if files.is_empty() { vec!["-".into()] } else { files.to_vec() };
        // Standard input has ended when its turn comes again.
        let mut has_stdin = false;
        paths.retain(|path| path != "-" || !std::mem::replace(&mut has_stdin, true));
        let inputs = Inputs::open(paths, 0, &protected)?;
        Ok(Self {
            inputs,
            open: None,
            decoding: if is_raw { Decoding::Raw } else { fields.decoding() },
            is_table: fields.is_table(),
            skipped: fields.skipped(),
            splitter,
            buffer: BytesMut::new(),
            deferred: None,
        })
    }

    pub(crate) fn set_line_max(&mut self, bytes: usize) {
        self.splitter.max_line = bytes.min(LINE_MAX);
    }

    /// Whether all inputs are regular files, which have an end.
    pub(crate) fn are_files(&self) -> bool {
        self.inputs.bytes().is_some()
    }

    pub(crate) fn is_table(&self) -> bool {
        self.is_table
    }

    /// Returns the next lines; none at the end. Waits for no more than a line.
    pub(crate) fn next_batch(&mut self) -> Result<Option<Batch>, Error> {
        loop {
            self.deferred.take().map_or(Ok(()), Err)?;
            if self.open.as_ref().is_none_or(|input| input.position.is_at_end) {
                let open = |input| OpenInput::new(input, self.decoding, None);
                self.open = self.inputs.next()?.map(open);
            }
            let Self { open: Some(input), splitter, buffer, .. } = self else {
                self.splitter.finish();
                return Ok(None);
            };

            let start = buffer.len();
            buffer.resize(start + CHUNK, 0);
            let read = input.read(&mut buffer[start..], &splitter.warnings)?;
            buffer.truncate(start + read);
            let mut spans = Vec::new();
            let used = splitter.split(buffer, &mut input.position, &mut spans);
            let len = used.map_err(|error| self.deferred = Some(error)).unwrap_or(buffer.len());
            // A copy: a line that waits for a subscriber must not keep a whole buffer.
            let text = Bytes::copy_from_slice(&buffer.split_to(len));
            if !spans.is_empty() {
                let header = splitter.header().map(|header| header.text.to_vec());
                let (source, keys) = (input.position.source.clone(), splitter.selector.take_keys());
                return Ok(Some(Batch {
                    text,
                    header,
                    skipped: self.skipped,
                    source,
                    spans,
                    keys,
                }));
            }
        }
    }
}

impl Batch {
    /// The lines without their line feeds, each with its key.
    pub(crate) fn lines(&self) -> impl Iterator<Item = (Bytes, &[u8])> {
        let keys = self.keys.iter().map(Vec::as_slice).chain(std::iter::repeat(&[][..]));
        self.spans.iter().map(|it| self.text.slice(it.start as usize..it.end as usize)).zip(keys)
    }

    /// Returns what has to precede these lines in a file, so that the same options read them again.
    pub(crate) fn head(&self) -> Vec<u8> {
        let mut head = vec![b'\n'; self.skipped as usize];
        if let Some(header) = &self.header {
            head.extend_from_slice(header);
            head.push(b'\n');
        }
        head
    }

    /// The name of the input, for messages.
    pub(crate) fn name(&self) -> &str {
        &self.source.name
    }

    /// The number of the last line in its input.
    pub(crate) fn last_line(&self) -> u64 {
        self.spans.last().map_or(0, |span| span.number)
    }
}
