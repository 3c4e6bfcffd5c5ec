//! The lines to send, and what becomes of them when the command gives up.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::undelivered::List;
use crate::command::input::{Batch, Records};
use crate::command::node::error::Error;
use crate::command::node::read_ahead::ReadAhead;

/// How long a pipe is still read after the command has given up.
const REST_OF_PIPE: Duration = Duration::from_secs(1);

pub(super) struct Input<'a> {
    batches: ReadAhead,
    undelivered: &'a List,
    are_files: bool,
    /// The input and the number of the last line that was taken.
    last: Option<(String, u64)>,
    has_ended: bool,
}

impl<'a> Input<'a> {
    pub(super) fn start(records: Records, undelivered: &'a List) -> Result<Self, Error> {
        let are_files = records.are_files();
        let batches = ReadAhead::start(records)?;
        Ok(Self { batches, undelivered, are_files, last: None, has_ended: false })
    }

    pub(super) fn has_pipe(&self) -> bool {
        !self.are_files
    }

    /// Returns the next lines; none at the end. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Batch>, Error> {
        let next = self.batches.next().await;
        match &next {
            Ok(Some(batch)) => {
                if self.last.replace((batch.name().to_owned(), batch.last_line())).is_none() {
                    self.undelivered.set_head(batch.head());
                }
            }
            _ => self.has_ended = true,
        }
        next
    }

    /// Lists the lines that were read ahead as undelivered; `to_end`, the rest of the input, too.
    pub(super) async fn give_up(mut self, to_end: bool, reason: &str) -> Result<(), Error> {
        let deadline = Instant::now() + if to_end { REST_OF_PIPE } else { REST_OF_PIPE / 20 };
        // One batch waits in the channel, and one in front of it. The end may follow.
        let mut ahead = 0..3;
        while !self.has_ended {
            let next = if to_end && self.are_files {
                Some(self.next().await)
            } else if (to_end || ahead.next().is_some()) && Instant::now() < deadline {
                timeout_at(deadline, self.next()).await.ok()
            } else {
                None
            };
            match next {
                Some(batch) => {
                    let batch = batch?;
                    let lines = batch.iter().flat_map(Batch::lines).map(|(line, _)| line);
                    self.undelivered.add(lines, reason);
                }
                // A silent pipe has no line that waits.
                None if !to_end && !ahead.is_empty() && !self.are_files => break,
                None => return Err(Error::Unread { after: self.last }),
            }
        }
        Ok(())
    }
}
