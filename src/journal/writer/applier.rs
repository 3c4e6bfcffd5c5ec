//! What a writer calls if it also applies its records. That saves a reader, and the wake-up of its thread.

use std::time::SystemTime;

use crate::Seq;
use crate::codec::error::AnyError;
use crate::journal::entry::Record;
use crate::journal::error::{Error, Result};
use crate::journal::stats::Synced;

/// What the writer does with a message.
pub(in crate::journal) enum Admission {
    Record,
    /// The message needs no record. It counts as stored when the open block is.
    Answered,
    Refused(Error),
}

/// Keeps the records of the open block, and applies them when the block is on the disk.
pub(in crate::journal) trait Applier<T>: Send {
    /// Sees a message before it is encoded, and may complete it.
    fn admit(&mut self, seq: Seq, message: &mut T) -> Admission;

    /// Replaces `out` with a message, as the journal's codec encodes it. Returns the message as a replay decodes it.
    fn encode(&self, message: &T, out: &mut Vec<u8>) -> Result<T, AnyError>;

    /// Takes a refused message. Returns whether its sender is told. Otherwise the writer records a gap.
    fn refuse(&mut self, message: T, cause: &Error) -> bool;

    /// Sees a tick or a gap before it is added. Returns a message to record in its place, if that has to say more.
    fn wrap(&mut self, record: Record<!>) -> Option<T>;

    /// Takes a record of the open block. A message comes as a replay decodes it, and as it was sent.
    fn keep(&mut self, seq: Seq, record: Record<T>, sent: Option<T>);

    /// Applies the block, which has this time. An error ends the writer.
    fn apply_block(&mut self, time: SystemTime, synced: Synced) -> Result;

    /// Whether the inputs after the first one have to wait. The writer asks before each block.
    fn holds_inputs(&self) -> bool;

    /// Returns when the writer has to record a tick, unless another record comes before.
    fn tick_at(&self) -> Option<SystemTime>;

    /// Learns how the writer has ended, before any sender does.
    fn end(&mut self, end: &Result);
}
