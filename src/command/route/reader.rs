//! Reads a chunk from each open input in turn. Of the regular files, only one is read at a time, so that the lines of a
//! key keep their order from one file to the next.
//!
//! ```text
//!  the first input that is ready ─▶ its partial line of the last chunk + what is read now
//!    ▲                                             │
//!    │                          [ complete lines ][ partial line ]
//!    │                              │ a chunk          └─▶ kept for the input's next turn
//!    └── new inputs replace ended ones
//! ```
//!
//! Between two turns an input holds no buffer, only a partial line of at most a usual chunk. The memory plan in
//! `args.rs` reserves that for each open input, beside the pool. A line that fills a chunk is read to its end at once,
//! before any other input. Otherwise the partial lines of many inputs could fill the memory.
//!
//! Pipes and terminals are read only when they are ready, so a silent one does not block the other inputs. If no input
//! is ready the reader waits in [`StopListener::poll`], which also returns at Ctrl-C.

use std::collections::VecDeque;
use std::os::fd::AsFd;
use std::sync::Arc;

use indicatif::ProgressBar;

use super::args::Args;
use super::buffers::{Buffer, BufferPool};
use super::chunk::Chunk;
use super::distributor::Distributor;
use super::error::Error;
use super::stop::{Blocking, StopListener};
use crate::command::input::{Decoding, Input, Inputs, Line, OpenInput, Span, Splitter};

pub(super) struct Reader<'a> {
    inputs: Inputs,
    /// In the order of their next turns.
    open: VecDeque<Reading>,
    /// The regular files that wait for the end of the one before them.
    waiting: VecDeque<Input>,
    /// The limit for both together.
    open_max: usize,
    decoding: Decoding,
    pool: Arc<BufferPool>,
    splitter: Splitter,
    distributor: Distributor,
    stop: &'a StopListener,
    bytes_read: ProgressBar,
    /// The chunk that is read and not sent, and its lines.
    chunk: Option<Chunk>,
    spans: Vec<Span>,
    /// What was wrong after the lines of the first chunk. It is reported when they are sent.
    deferred: Option<Error>,
}

/// An open input, between two turns.
struct Reading {
    input: OpenInput,
    is_file: bool,
    partial_line: Vec<u8>,
}

impl Reading {
    fn new(input: Input, decoding: Decoding, counter: Option<ProgressBar>) -> Self {
        let is_file = !input.may_block;
        Self { input: OpenInput::new(input, decoding, counter), is_file, partial_line: Vec::new() }
    }
}

impl<'a> Reader<'a> {
    pub(super) fn new(
        inputs: Inputs,
        args: &Args,
        splitter: Splitter,
        distributor: Distributor,
        stop: &'a StopListener,
        bytes_read: ProgressBar,
    ) -> Self {
        let memory = args.memory_plan();
        Self {
            inputs,
            open: VecDeque::new(),
            waiting: VecDeque::new(),
            open_max: memory.open_inputs,
            decoding: args.fields.decoding(),
            pool: BufferPool::new(memory.pool, memory.chunk),
            splitter,
            distributor,
            stop,
            bytes_read,
            chunk: None,
            spans: Vec::new(),
            deferred: None,
        }
    }

    /// Reads the start of each regular file with `trial`, and sends nothing. That finds a wrong file or header.
    pub(super) fn try_files(&mut self, trial: Splitter) -> Result<(), Error> {
        let splitter = std::mem::replace(&mut self.splitter, trial);
        for input in self.inputs.reopen_files() {
            let mut file = Reading::new(input?, self.decoding, None);
            let mut has_text = false;
            while !has_text && !file.input.position.is_at_end {
                first_ready([&file.input].into_iter(), self.stop)?;
                has_text = if self.splitter.needs_text {
                    self.read_chunk(&mut file)?;
                    self.chunk.take().is_some()
                } else {
                    file.input.read(self.pool.take().unfilled(), &self.splitter.warnings)? > 0
                };
            }
        }
        self.splitter = splitter;
        Ok(())
    }

    /// Reads up to the header or the first line of the run, and sends nothing.
    pub(super) fn read_ahead(&mut self) -> Result<(), Error> {
        while self.chunk.is_none() && self.header().is_none() {
            match self.take_turn() {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) if self.chunk.is_some() => self.deferred = Some(error),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    pub(super) fn header(&self) -> Option<Line<'_>> {
        self.splitter.header()
    }

    /// Sends the lines of all inputs. Returns how many were sent, and the reason if these are not all.
    pub(super) fn run(mut self) -> (u64, Option<Error>) {
        let error = self.send_all().err();
        self.splitter.finish();
        (self.distributor.finish(), error)
    }

    fn send_all(&mut self) -> Result<(), Error> {
        let mut has_more = self.deferred.take().map_or(Ok(true), Err);
        loop {
            // The lines before an error are sent, too.
            if let Some(chunk) = self.chunk.take() {
                self.distributor.send(chunk, &self.spans)?;
            }
            if !has_more? {
                return Ok(());
            }
            has_more = self.take_turn();
        }
    }

    /// Reads from the next input that is ready. Returns false if no input is left.
    fn take_turn(&mut self) -> Result<bool, Error> {
        self.open_more()?;
        if self.open.is_empty() {
            return Ok(false);
        }
        let ready = first_ready(self.open.iter().map(|it| &it.input), self.stop)?;
        if let Some(mut reading) = ready.and_then(|index| self.open.remove(index)) {
            self.read_chunk(&mut reading)?;
            if !reading.input.position.is_at_end {
                self.open.push_back(reading);
            }
        }
        Ok(true)
    }

    /// Begins to read each further pipe that may be open, and the next regular file if the last one has ended.
    fn open_more(&mut self) -> Result<(), Error> {
        let begin = |input| Reading::new(input, self.decoding, Some(self.bytes_read.clone()));
        while self.open.len() + self.waiting.len() < self.open_max {
            match self.inputs.next()? {
                Some(pipe) if pipe.may_block => self.open.push_back(begin(pipe)),
                Some(file) => self.waiting.push_back(file),
                None => break,
            }
        }
        if !self.open.iter().any(|it| it.is_file) {
            self.open.extend(self.waiting.pop_front().map(begin));
        }
        Ok(())
    }

    /// Sets `chunk` if the input has complete lines, also if an error follows them.
    fn read_chunk(&mut self, reading: &mut Reading) -> Result<(), Error> {
        let mut buffer = self.pool.take();
        self.spans.clear();
        let filled = self.fill(&mut buffer, reading);
        let (source, lines) = (Arc::clone(&reading.input.position.source), self.spans.len());
        self.chunk = (lines > 0).then_some(Chunk { buffer, source, lines });
        filled
    }

    /// Reads once, or to the end of a line that fills the buffer.
    ///
    /// The buffer then grows, but each read stays small. So the bytes after that line fit into the next buffer.
    fn fill(&mut self, buffer: &mut Buffer, reading: &mut Reading) -> Result<(), Error> {
        let Reading { input, partial_line, .. } = reading;
        buffer.put(partial_line);
        loop {
            if buffer.is_full() {
                buffer.grow(self.splitter.max_line + Splitter::LINE_END_MAX);
            }
            let read = input.read(buffer.unfilled(), &self.splitter.warnings)?;
            buffer.advance(read);
            let text = buffer.filled();
            let used = self.splitter.split(text, &mut input.position, &mut self.spans)?;
            if used > 0 || text.len() < self.pool.buffer_size() {
                text[used..].clone_into(partial_line);
                return Ok(());
            }
            first_ready([&*input].into_iter(), self.stop)?;
        }
    }
}

/// Returns the index of the first input whose read returns at once. Blocks only if every input may block.
fn first_ready<'a>(
    inputs: impl Iterator<Item = &'a OpenInput> + Clone,
    stop: &'a StopListener,
) -> Result<Option<usize>, Error> {
    let file = inputs.clone().position(|input| !input.stream.may_block());
    let blocking = if file.is_some() { Blocking::No } else { Blocking::Yes };
    let pipes = inputs.take(file.unwrap_or(usize::MAX)).map(|input| input.stream.as_fd());
    Ok(stop.poll(pipes, blocking)?.or(file))
}
