//! Reads lines on a thread of its own: a read may block for ever, and a signal must still end the command.

use std::{io, thread};

use tokio::sync::mpsc;

use super::error::Error;
use crate::command::input::{Batch, Records};

/// A longer line ends the command. One that is only too long for a message fails alone.
pub(super) const LINE_MAX: usize = 16 << 20;

/// One batch waits in the channel, and one in front of it.
pub(super) struct ReadAhead(mpsc::Receiver<Result<Option<Batch>, Error>>);

impl ReadAhead {
    pub(super) fn start(mut records: Records) -> Result<Self, Error> {
        let (sender, batches) = mpsc::channel(1);
        let read = move || {
            loop {
                let batch = records.next_batch().map_err(Error::Input);
                let is_last = !matches!(batch, Ok(Some(_)));
                if sender.blocking_send(batch).is_err() || is_last {
                    break;
                }
            }
        };
        thread::Builder::new().name("input".to_owned()).spawn(read).map_err(Error::System)?;
        Ok(Self(batches))
    }

    /// Returns the next lines; none at the end. Not to be called after the end or an error. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Batch>, Error> {
        let crashed = || Err(Error::System(io::Error::other("the reader has crashed")));
        self.0.recv().await.unwrap_or_else(crashed)
    }
}
