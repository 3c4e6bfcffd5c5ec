//! A writer thread: takes all lines in batches, and writes those of its receivers.
//!
//! A few threads serve any number of receivers, so a thread wakes once for thousands of lines. An output is written
//! when its buffer is full, and all outputs after a short delay. So a run at full speed writes large pieces, and with a
//! slow input such as `tail -f` each line is written soon.

use std::ops::Range;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use mainspring::{Receiver, RecvTimeoutError, Seq, TryRecvError};

use super::writer::{OutputReport, OutputWriter};
use crate::command::input::Span;
use crate::command::route::chunk::Chunk;

/// Lines that are taken at once.
const BATCH: usize = 8 << 10;

/// How long a line may wait in a buffer. Each output adds to it: flushing them all must take a small part of the time.
const FLUSH_AFTER: Duration = Duration::from_millis(50);
const FLUSH_AFTER_PER_OUTPUT: Duration = Duration::from_millis(1);

pub(crate) struct WriterThread<'a> {
    /// The indices of its receivers.
    receivers: Range<usize>,
    /// One for each of its receivers, or one that they share.
    outputs: Vec<OutputWriter<'a>>,
    chunks: mpsc::Receiver<Arc<Chunk>>,
    /// The chunk of the next span, and how many of its lines are still to come.
    chunk: Option<(Arc<Chunk>, usize)>,
}

impl<'a> WriterThread<'a> {
    pub(crate) fn new(
        receivers: Range<usize>,
        outputs: Vec<OutputWriter<'a>>,
        chunks: mpsc::Receiver<Arc<Chunk>>,
    ) -> Self {
        Self { receivers, outputs, chunks, chunk: None }
    }

    /// Writes lines until the reader has ended.
    pub(crate) fn run(mut self, mut lines: Receiver<Span>, quiet: bool) -> Vec<OutputReport> {
        let delay = FLUSH_AFTER + FLUSH_AFTER_PER_OUTPUT * self.outputs.len() as u32;
        while self.write_until(&mut lines, Instant::now() + delay) {
            self.outputs.iter_mut().for_each(OutputWriter::flush);
            // All buffers are empty, so this wait needs no limit.
            let Ok(span) = lines.recv_ref() else { break };
            self.write(span.seq(), &span);
        }
        let clock = lines.caught_up_to();
        self.outputs.into_iter().map(|output| output.finish(clock, quiet)).collect()
    }

    /// Returns false if the reader has ended before `deadline`. The command sends no notices.
    fn write_until(&mut self, lines: &mut Receiver<Span>, deadline: Instant) -> bool {
        while let Some(timeout) = deadline.checked_duration_since(Instant::now()) {
            match lines.try_handle_batch_ref(BATCH, |seq, span| self.write(seq, span)) {
                Ok(_) => continue,
                Err(TryRecvError::Empty) => {}
                Err(TryRecvError::Closed | TryRecvError::Notice) => return false,
            }
            match lines.recv_ref_timeout(timeout) {
                Ok(span) => self.write(span.seq(), &span),
                Err(RecvTimeoutError::Timeout) => break,
                Err(RecvTimeoutError::Closed | RecvTimeoutError::Notice) => return false,
            }
        }
        true
    }

    #[inline]
    fn write(&mut self, seq: Seq, span: &Span) {
        let (chunk, left) = self.chunk.get_or_insert_with(|| {
            let chunk = self.chunks.recv().expect("a chunk is sent before its lines");
            let lines = chunk.lines;
            (chunk, lines)
        });
        match (span.receiver.map(|index| index as usize), &mut self.outputs[..]) {
            (Some(index), _) if !self.receivers.contains(&index) => {}
            (Some(index), [shared]) => {
                shared.write_line(index - self.receivers.start, seq, &chunk.line(*span));
            }
            (Some(index), outputs) => {
                outputs[index - self.receivers.start].write_line(0, seq, &chunk.line(*span));
            }
            (None, outputs) => {
                outputs.iter_mut().for_each(|output| output.write_line(0, seq, &chunk.line(*span)));
            }
        }
        *left -= 1;
        if *left == 0 {
            // The reader may wait for this buffer.
            self.chunk = None;
        }
    }
}
