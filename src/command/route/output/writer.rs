//! A buffered output that knows which lines are certainly written.
//!
//! It keeps two checkpoints, each with the totals of every receiver whose lines it has. `buffered` is the place after
//! the last complete line in the buffer. `written` is the place after the last line of which the system has taken every
//! byte. A successful write sets `written` to `buffered`.
//!
//! A write may fail in the middle of a line. The file is then truncated to `written`, and the summary shows its totals.
//! A pipe cannot be truncated: there the summary shows what has certainly been written.
//!
//! After a failure the writer ignores all further lines, so the caller need not check each of them.

use std::fs::File;
use std::io::{self, Write};

use mainspring::Seq;

use crate::command::input::Line;
use crate::command::route::args::Args;
use crate::command::route::error::Error;
use crate::command::route::format::Format;
use crate::command::route::stop::StopNotifier;
use crate::command::terminal::Escapes;

#[derive(Debug)]
pub(crate) enum Output {
    /// All receivers share it.
    Stdout(File),
    /// With its name.
    File(File, String),
    /// The standard input of a command.
    Command(File),
}

#[derive(Debug)]
pub(crate) struct OutputWriter<'a> {
    output: Output,
    format: Format,
    escapes: Escapes,
    buffer: Vec<u8>,
    buffer_size: usize,
    /// The buffer is full at this length. The output then ends at a multiple of `buffer_size`: whole pages are cheaper.
    limit: usize,
    /// Bytes that the system has taken.
    position: u64,
    buffered: Checkpoint,
    written: Checkpoint,
    failure: Option<io::Error>,
    stop: &'a StopNotifier,
}

/// What an output has at the end of a run.
#[derive(Debug)]
pub(crate) struct OutputReport {
    /// Its name, or how its command ended.
    pub(crate) output: String,
    /// One for each receiver whose lines it has.
    pub(crate) totals: Vec<ReceiverTotals>,
    /// The output has every line for its receivers up to this sequence number.
    pub(crate) clock: Seq,
    pub(crate) error: Option<Error>,
}

/// A place between two lines of an output.
#[derive(Debug, Default)]
struct Checkpoint {
    /// One for each receiver.
    totals: Vec<ReceiverTotals>,
    /// Bytes from the start of the output.
    position: u64,
}

/// What an output has of one receiver's lines.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReceiverTotals {
    pub(crate) messages: u64,
    /// The length of the lines in their input files.
    pub(crate) bytes: u64,
    pub(crate) last: Option<Seq>,
}

impl<'a> OutputWriter<'a> {
    /// The output begins with `header`, which has the sequence number 0 and is not counted.
    pub(crate) fn new(
        output: Output,
        args: &Args,
        header: Option<Line<'_>>,
        stop: &'a StopNotifier,
    ) -> Self {
        let receivers = if matches!(output, Output::Stdout(_)) { args.receivers } else { 1 };
        let start =
            || Checkpoint { totals: vec![ReceiverTotals::default(); receivers], position: 0 };
        let (format, buffer_size) = (args.format(), args.memory_plan().write_buffer);
        let escapes = match output {
            Output::Stdout(_) => Escapes::of_stdout(format == Format::Json),
            Output::File(..) | Output::Command(_) => Escapes::None,
        };
        let mut writer = Self {
            output,
            format,
            escapes,
            buffer: Vec::with_capacity(buffer_size),
            buffer_size,
            limit: buffer_size,
            position: 0,
            buffered: start(),
            written: start(),
            failure: None,
            stop,
        };
        if let Some(header) = header {
            writer.put_line(Seq::ZERO, &header);
        }
        writer
    }

    /// Writes a line of the receiver with this index among those of the output.
    #[inline]
    pub(super) fn write_line(&mut self, receiver: usize, seq: Seq, line: &Line<'_>) {
        self.put_line(seq, line);
        let totals = &mut self.buffered.totals[receiver];
        totals.messages += 1;
        totals.bytes += line.text.len() as u64 + u64::from(line.has_line_end);
        totals.last = Some(seq);
    }

    #[inline]
    fn put_line(&mut self, seq: Seq, line: &Line<'_>) {
        if self.escapes == Escapes::None {
            self.format.write(seq, line, &mut |bytes| self.put(bytes));
        } else {
            self.put_escaped(seq, line);
        }
        self.buffered.position = self.position + self.buffer.len() as u64;
    }

    #[cold]
    fn put_escaped(&mut self, seq: Seq, line: &Line<'_>) {
        let mut whole = Vec::new();
        self.format.write(seq, line, &mut |bytes| whole.extend_from_slice(bytes));
        self.put(&self.escapes.apply(&whole));
    }

    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        if bytes.len() <= self.limit - self.buffer.len() {
            self.buffer.extend_from_slice(bytes);
        } else {
            self.put_and_flush(bytes);
        }
    }

    #[cold]
    fn put_and_flush(&mut self, mut bytes: &[u8]) {
        while let Some((fitting, rest @ [_, ..])) =
            bytes.split_at_checked(self.limit - self.buffer.len())
        {
            self.buffer.extend_from_slice(fitting);
            self.flush();
            bytes = rest;
        }
        self.buffer.extend_from_slice(bytes);
    }

    pub(super) fn flush(&mut self) {
        if self.failure.is_none() {
            self.failure = self.write_buffer().err();
            // The watcher of a command decides whether its failure stops the run.
            if self.failure.is_some() && !matches!(self.output, Output::Command(_)) {
                self.stop.notify();
            }
        }
        self.buffer.clear();
    }

    fn write_buffer(&mut self) -> io::Result<()> {
        let (Output::Stdout(file) | Output::File(file, _) | Output::Command(file)) =
            &mut self.output;
        file.write_all(&self.buffer)?;
        self.position += self.buffer.len() as u64;
        self.limit = self.buffer_size - (self.position % self.buffer_size as u64) as usize;
        self.written.totals.copy_from_slice(&self.buffered.totals);
        self.written.position = self.buffered.position;
        Ok(())
    }

    /// Flushes and closes the output. It was given all its lines up to `clock`.
    pub(super) fn finish(mut self, clock: Seq, quiet: bool) -> OutputReport {
        self.flush();
        let Self { output, failure, written: Checkpoint { totals, position }, .. } = self;
        // Lines are written in order. So after a failure the last one tells how far the output is complete.
        let last_written = totals.iter().filter_map(|totals| totals.last).max();
        let clock = if failure.is_none() { clock } else { last_written.unwrap_or(Seq::ZERO) };
        let (output, error) = match output {
            Output::Stdout(_) => {
                ("standard output".to_owned(), failure.map(|error| Error::of_stdout(error, quiet)))
            }
            Output::File(file, name) => {
                if failure.is_some() {
                    // The error to report is the write's.
                    file.set_len(position).ok();
                }
                (name.clone(), failure.map(|source| Error::Write { name, source }))
            }
            // The watcher replaces both if the command has failed.
            Output::Command(_) => {
                ("exit code 0".to_owned(), failure.map(Error::system("writing to a command")))
            }
        };
        OutputReport { output, totals, clock, error }
    }
}
