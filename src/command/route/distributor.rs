//! Sends the lines to the writer threads. The engine assigns their sequence numbers.
//!
//! One broadcaster sends to the group of all writer threads. A line has one slot, and each thread reads there whether
//! the line is for one of its outputs. So a chunk is one batch, whatever the number of receivers.
//!
//! The chunk itself travels ahead of its lines, in a channel beside the engine: it must not use up a sequence number.

use std::sync::{Arc, mpsc};

use mainspring::{Broadcaster, Engine, Receiver};

use super::chunk::Chunk;
use super::error::Error;
use crate::command::input::Span;

/// Chunks that wait for a writer thread. So few are still in the cache when they are written.
const CHUNKS_AHEAD: usize = 8;

pub(super) struct Distributor {
    lines: Broadcaster<Span>,
    chunks: Vec<mpsc::SyncSender<Arc<Chunk>>>,
    /// Lines that were sent.
    sent: u64,
}

/// What a writer thread receives from. It closes when the distributor is dropped.
pub(super) struct Feed {
    pub(super) lines: Receiver<Span>,
    pub(super) chunks: mpsc::Receiver<Arc<Chunk>>,
}

impl Distributor {
    /// Returns the distributor, and a feed for each writer thread.
    pub(super) fn new(engine: &Engine, threads: usize) -> (Self, Vec<Feed>) {
        let group = engine.group();
        let connect = |_| {
            let (sender, chunks) = mpsc::sync_channel(CHUNKS_AHEAD);
            (sender, Feed { lines: group.subscribe(), chunks })
        };
        let (chunks, feeds) = (0..threads).map(connect).unzip();
        (Self { lines: group.broadcaster(), chunks, sent: 0 }, feeds)
    }

    pub(super) fn send(&mut self, chunk: Chunk, spans: &[Span]) -> Result<(), Error> {
        // A writer thread reads to the end, also after its outputs have failed. So this error follows a panic.
        let closed = || Error::Engine("it ended before the run did".to_owned());
        let chunk = Arc::new(chunk);
        for thread in &self.chunks {
            thread.send(Arc::clone(&chunk)).map_err(|_| closed())?;
        }
        self.sent += self.lines.send_batch(spans.iter().copied()).map_err(|_| closed())? as u64;
        Ok(())
    }

    /// Ends the writer threads after their last line. Returns the number of lines that were sent.
    pub(super) fn finish(self) -> u64 {
        self.sent
    }
}
