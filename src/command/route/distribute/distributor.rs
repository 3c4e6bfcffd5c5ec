//! Sends the lines to the writer threads. The engine assigns their sequence numbers.
//!
//! One broadcaster sends to the group of all writer threads. A line has one slot, and each thread reads there whether
//! the line is for one of its outputs. So a chunk is one batch, whatever the number of receivers.
//!
//! No writer thread can remove a message. The broadcaster drops the messages that all threads have passed, and that
//! returns their chunks to the pool.

use std::sync::Arc;

use mainspring::{Broadcaster, Engine, Progress, Receiver, Seq};

use crate::command::route::buffers::{BufferPool, BufferRequest};
use crate::command::route::error::Error;
use crate::command::route::line::{Chunk, Message, Span};

pub(crate) struct Distributor {
    broadcaster: Broadcaster<Message>,
    /// The progress of the slowest writer thread.
    handled: Progress,
    /// Lines that were sent.
    sent: u64,
}

impl Distributor {
    /// Returns the distributor, and an end for each writer thread. The ends close when the distributor is dropped.
    pub(crate) fn new(engine: &Engine, threads: usize) -> (Self, Vec<Receiver<Message>>) {
        let group = engine.group();
        let mut ends: Vec<_> = (0..threads).map(|_| group.subscribe()).collect();
        let handled = ends.iter_mut().map(Receiver::progress).collect();
        (Self { broadcaster: group.broadcaster(), handled, sent: 0 }, ends)
    }

    pub(crate) fn send(&mut self, chunk: Chunk, spans: &[Span]) -> Result<(), Error> {
        let mut chunk = Some(Arc::new(chunk));
        let messages = spans.iter().map(|&span| Message { chunk: chunk.take(), span });
        self.sent += self.broadcaster.send_batch(messages).map_err(|_| closed())? as u64;
        Ok(())
    }

    /// Blocks until the pool can fulfil `request`.
    pub(crate) fn wait_for_capacity(
        &mut self,
        pool: &BufferPool,
        request: BufferRequest,
    ) -> Result<(), Error> {
        loop {
            // The progress is read first. Otherwise the wait could begin after the last buffer was passed.
            let handled = self.handled.now();
            self.broadcaster.reclaim();
            if pool.has_capacity(request) {
                return Ok(());
            }
            if handled == Seq::MAX {
                return Err(closed());
            }
            self.handled.wait_for(Seq::new(handled.get() + 1)).map_err(|_| closed())?;
        }
    }

    /// Ends the writer threads after their last line. Returns the number of lines that were sent.
    pub(crate) fn finish(self) -> u64 {
        self.sent
    }
}

/// A writer thread reads to the end, also after its outputs have failed. So this error follows a panic.
fn closed() -> Error {
    Error::Engine("it ended before the run did".to_owned())
}
