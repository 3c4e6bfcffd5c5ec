//! The states in the input of `expose`: each line, or the input as a whole.

use std::io;

use bytes::Bytes;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use super::observe::is_json;
use crate::command::input::{Batch, Records};
use crate::command::node::error::Error;
use crate::command::terminal::say;

/// What one state is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    /// The whole input, as the user has said.
    Whole,
    /// Each line, as the user has said.
    Line,
    /// A whole file. If it begins as JSON, it has to be JSON.
    Document,
    /// Each line of standard input, of a pipe or of a table, with a warning if they look like one document.
    Stream,
}

pub(super) struct States {
    pub(super) records: Records,
    pub(super) unit: Unit,
    pub(super) is_raw: bool,
    pub(super) state_max: usize,
}

impl States {
    /// Passes each state to `offer`.
    pub(super) fn read(mut self, offer: impl FnMut(Bytes)) -> Result<(), Error> {
        match self.unit {
            Unit::Whole | Unit::Document => self.read_whole().map(offer),
            Unit::Line | Unit::Stream => self.read_lines(offer),
        }
    }

    fn read_whole(&mut self) -> Result<Bytes, Error> {
        let first = self.records.next_batch().map_err(Error::Input)?;
        let first = first.ok_or(Error::StateLost("the input is empty"))?;
        let text = self.read_rest(&first)?;
        if self.is_raw {
            return self.fit(text, &first);
        }
        let mut lines = text.trim_ascii_start().split(|byte| *byte == b'\n');
        if self.unit == Unit::Document && lines.next().is_some_and(opens_json) {
            last_json(&text, &first)?;
        }
        let mut values = serde_json::Deserializer::from_slice(&text).into_iter::<IgnoredAny>();
        if self.unit == Unit::Document && values.all(|it| it.is_ok()) && !is_json(&text) {
            warn("the file has no single JSON value, so it is one text: --lines offers each line");
        }
        self.fit(text.slice_ref(text.trim_ascii_end()), &first)
    }

    fn read_lines(&mut self, mut offer: impl FnMut(Bytes)) -> Result<(), Error> {
        let (is_file, is_told) = (self.records.are_files(), self.unit == Unit::Line);
        let (mut has_text, mut ends_blank, mut has_warned) = (false, false, is_told);
        let mut document = Document::default();
        while let Some(batch) = self.records.next_batch().map_err(Error::Input)? {
            document.add(&batch, is_file);
            for (line, _) in batch.lines() {
                if self.is_raw {
                    offer(self.fit(line, &batch)?);
                    continue;
                }
                ends_blank = line.trim_ascii().is_empty();
                let is_first = !ends_blank && !std::mem::replace(&mut has_text, true);
                if is_first && is_file && !is_told && opens_json(&line) {
                    let text = self.read_rest(&batch)?;
                    return self.fit(text.slice_ref(last_json(&text, &batch)?), &batch).map(offer);
                }
                // A comment may stand before the JSON.
                let may_open = is_first || matches!(line.trim_ascii(), b"{" | b"[");
                if may_open && opens_json(&line) && !std::mem::replace(&mut has_warned, true) {
                    warn(
                        "each line is a state of its own: give --whole for JSON over several lines",
                    );
                }
                // An editor leaves empty lines. A program that writes one means it.
                if !(ends_blank && is_file && has_text) {
                    let state = line.slice_ref(line.trim_suffix(b"\r"));
                    offer(self.fit(state, &batch)?);
                }
            }
        }
        if document.has_several_lines() && !has_warned && !self.records.is_table() {
            warn("only the last line stays as the state: give --whole to offer all lines as one");
        }
        if ends_blank && has_text && !is_file {
            warn("the last line is empty, and so is the state");
        }
        Ok(())
    }

    fn read_rest(&mut self, first: &Batch) -> Result<Bytes, Error> {
        let mut text = first.text.to_vec();
        while let Some(batch) = self.records.next_batch().map_err(Error::Input)? {
            text.extend_from_slice(&batch.text);
            if text.len() > self.state_max.saturating_add(b"\r\n".len()) {
                return self.fit(text.into(), first);
            }
        }
        Ok(text.into())
    }

    fn fit(&self, state: Bytes, of: &Batch) -> Result<Bytes, Error> {
        let max = self.state_max;
        if state.len() > max {
            return Err(invalid(of, format!("a state is longer than {max} bytes")));
        }
        Ok(state)
    }
}

/// Tells a text such as `config.yaml` from a series of states: lines of JSON, or lines that a pipe yields over time.
#[derive(Default)]
struct Document {
    /// Lines that are not blank.
    lines: u64,
    has_plain_text: bool,
    is_stream: bool,
}

impl Document {
    fn add(&mut self, batch: &Batch, is_file: bool) {
        // A last line without a line feed is always a batch of its own.
        self.is_stream |= !is_file && self.lines > 0 && batch.text.ends_with(b"\n");
        if self.is_stream {
            return;
        }
        for (line, _) in batch.lines().filter(|(line, _)| !line.trim_ascii().is_empty()) {
            self.lines += 1;
            self.has_plain_text = self.has_plain_text || !is_json(&line);
        }
    }

    fn has_several_lines(&self) -> bool {
        self.lines > 1 && self.has_plain_text && !self.is_stream
    }
}

/// Returns the last JSON value of a text that begins as JSON.
fn last_json<'a>(text: &'a [u8], of: &Batch) -> Result<&'a [u8], Error> {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter::<&RawValue>();
    let last = values.try_fold("", |_, value| value.map(RawValue::get));
    last.map(str::as_bytes).map_err(|error| {
        invalid(of, format!("begins as JSON, but is none: {error}; --whole offers it as text"))
    })
}

/// Whether a line is the beginning of an object or array, and not its end.
fn opens_json(line: &[u8]) -> bool {
    matches!(line.trim_ascii_start(), [b'{' | b'[', ..])
        && serde_json::from_slice::<IgnoredAny>(line).is_err_and(|error| error.is_eof())
}

fn invalid(batch: &Batch, why: String) -> Error {
    let source = io::Error::new(io::ErrorKind::InvalidData, why);
    Error::File { name: batch.name().to_owned(), source }
}

fn warn(text: &str) {
    say(format_args!("warning: {text}"));
}
