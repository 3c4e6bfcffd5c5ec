//! A consumer of the machine's events.

use std::fmt;
use std::sync::Arc;

use super::board::{Board, Published};
use super::error::{Error, Result};
use crate::codec::message::Message;
use crate::codec::stored::Encoding;
use crate::sync::{block_on, cooperative};

/// Gets the events of a machine in order, each once and with its number. It never delays the machine.
///
/// [`Durable::events_after`](super::Durable::events_after) makes it. An event comes only when its record is on the
/// disk, so it has the same number after a restart or a takeover. On a standby, events come from the takeover on.
pub struct Events<E> {
    board: Arc<Board>,
    position: u64,
    encoding: Encoding<E>,
}

/// The bytes of the next event. None at the end.
type Found = Result<Option<Arc<[u8]>>>;

impl<E: Message> Events<E> {
    pub(super) fn new(board: Arc<Board>, position: u64) -> Self {
        Self { board, position, encoding: Encoding::new() }
    }

    /// Returns the number of the last event that was returned or lost.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Returns the next event; waits until there is one. Returns none when the machine has closed, and all is read.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the machine has emitted the event, or has ended.
    ///
    /// # Errors
    ///
    /// [`Lost`](Error::Lost) or [`Unreadable`](Error::Unreadable), after which the next call goes on.
    /// [`Ahead`](Error::Ahead) for a position that the machine has not reached. The error that has ended the machine,
    /// after its last event.
    pub fn recv(&mut self) -> Result<Option<(u64, E)>> {
        block_on(self.recv_async())
    }

    /// Returns the next event; waits for it in a task. Returns none when the machine has closed, and all is read.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has taken no event.
    ///
    /// # Errors
    ///
    /// Those of [`recv`](Self::recv).
    pub async fn recv_async(&mut self) -> Result<Option<(u64, E)>> {
        let position = self.position;
        let found = cooperative(self.board.events.until(|events| find(events, position))).await;
        self.take(found)
    }

    /// Returns the next event, or none if there is none now. It has the events of each call that has returned.
    ///
    /// # Errors
    ///
    /// Those of [`recv`](Self::recv).
    pub fn try_recv(&mut self) -> Result<Option<(u64, E)>> {
        let found = find(&self.board.events.lock(), self.position);
        self.take(found.unwrap_or(Ok(None)))
    }

    fn take(&mut self, found: Found) -> Result<Option<(u64, E)>> {
        if let Err(Error::Lost { last, .. }) = found {
            self.position = last;
        }
        let Some(bytes) = found? else { return Ok(None) };
        self.position += 1;
        let number = self.position;
        if bytes.is_empty() {
            return Err(Error::Lost { first: number, last: number });
        }
        let event = self
            .encoding
            .read(&bytes)
            .map_err(|it| Error::Unreadable { number, cause: it.to_string() })?;
        Ok(Some((number, event)))
    }
}

fn find(Published { log, is_current, end }: &Published, position: u64) -> Option<Found> {
    if position < log.last_dropped() {
        Some(Err(Error::Lost { first: position + 1, last: log.last_dropped() }))
    } else if position < log.last() {
        Some(Ok(log.get(position + 1).cloned()))
    } else if position > log.last() && *is_current {
        Some(Err(Error::Ahead { last: log.last() }))
    } else {
        end.clone().map(|end| end.map(|()| None))
    }
}

impl<E> fmt::Debug for Events<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events").field("position", &self.position).finish_non_exhaustive()
    }
}
