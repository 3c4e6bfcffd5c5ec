//! The handle of a running journal.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, process, thread};

use super::entry::Schema;
use super::error::{Error, Result};
use super::files::{Cursor, MessageType};
use super::reader::Reader;
use super::running::Running;
use super::stats::Stats;
use super::threads::unblock;
use crate::Seq;
use crate::codec::named::Codec;
use crate::sync::{block_on, block_on_timeout};

/// A journal that records its inputs, on a thread of its own. [The manual](super) has an example.
///
/// Threads can share it. It ends when all its inputs have closed, at [`close`](Self::close), or at its first error.
/// Dropping it closes it; only `close` returns the error.
///
/// Timers that are left at the end fire in the next run. A failed sync is never tried again. A lack of descriptors does
/// not end the journal: its segment grows meanwhile.
pub struct Journal<T> {
    pub(super) running: Arc<Running>,
    pub(super) schema: Schema,
    pub(super) codec: Arc<dyn Codec<T>>,
}

impl<T> Journal<T> {
    /// Returns the number of the last record on the disk.
    ///
    /// After a crash, the engine assigns higher numbers again. So store or publish only numbers up to this one.
    pub fn last(&self) -> Seq {
        self.running.shared.head().last
    }

    /// Waits until the disk has all records up to a sequence number. Returns the number of the last record.
    ///
    /// Pass the number of a message that was sent to an input. For the number of another event, the call waits for the
    /// next record. It also passes over a message that its input has lost: one that is recorded as a
    /// [gap](super::Record::Gap), or that [`Group::remove`](crate::Group::remove) has dropped.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a record with at least this number is synced, or the journal has ended.
    ///
    /// # Errors
    ///
    /// [`Closed`](Error::Closed) if the journal has closed before. If it has failed, the error that has ended it: the
    /// next recovery may find the message, or not.
    ///
    /// [`NotStored`](Error::NotStored) for a topic's message that the journal has refused. Also for a number that an
    /// earlier journal of this engine may have lost: one from before the start that neither the disk nor an input has
    /// reached. After 65,536 refusals, the numbers between the oldest ones fail, too.
    pub fn wait_for(&self, seq: Seq) -> Result<Seq> {
        block_on(self.reached(seq))
    }

    /// [Waits](Self::wait_for) until the disk has all records up to a sequence number, but no longer than `timeout`.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a record with at least this number is synced, the journal has ended, or the time is up.
    ///
    /// # Errors
    ///
    /// [`Timeout`](Error::Timeout), and those of [`wait_for`](Self::wait_for).
    pub fn wait_for_timeout(&self, seq: Seq, timeout: Duration) -> Result<Seq> {
        block_on_timeout(timeout, self.reached(seq)).ok_or(Error::Timeout)?
    }

    /// [Waits](Self::wait_for) in a task until the disk has all records up to a sequence number, on any runtime.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future only ends the wait.
    ///
    /// # Errors
    ///
    /// Those of [`wait_for`](Self::wait_for).
    pub fn reached(
        &self,
        seq: Seq,
    ) -> impl Future<Output = Result<Seq>> + Send + Sync + Unpin + use<T> {
        self.running.shared.stored(seq)
    }

    /// Waits in a task until the journal has failed or closed. Returns the number of the last record.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future only ends the wait.
    ///
    /// # Errors
    ///
    /// The error that has ended the journal.
    pub fn ended(&self) -> impl Future<Output = Result<Seq>> + Send + use<T> {
        self.running.shared.clone().ended()
    }

    /// Returns the error that has ended the journal, if any.
    pub fn failure(&self) -> Option<Error> {
        self.running.shared.head_and_end().1?.err()
    }

    /// Returns what the journal has written since its start, and how far its readers are behind.
    pub fn stats(&self) -> Stats {
        let mut stats = self.running.shared.stats();
        if let Some(upstream) = &self.running.upstream {
            upstream.add_to(&mut stats);
        }
        stats
    }

    /// Returns a reader of the entries after a sequence number: the stored ones, and then each new one.
    ///
    /// The [statistics](Self::stats) list the reader until it has ended, or is dropped.
    ///
    /// # Blocking
    ///
    /// Reads up to a few MiB near that number, to learn how many records follow. It does not read the backlog.
    ///
    /// # Errors
    ///
    /// [`Pruned`](Error::Pruned) or [`Ahead`](Error::Ahead) for a number outside of the journal;
    /// [`OtherSchema`](Error::OtherSchema) if the records after it were written with another schema; damage, or an
    /// error of the disk.
    pub fn read_after(&self, seq: Seq) -> Result<Reader<T>>
    where
        T: 'static,
    {
        // Opening has compared the shapes.
        let expected = MessageType { schema: self.schema.clone(), shape: None };
        let mut cursor = Cursor::open(self.running.folder.clone(), Some(expected), seq)?;
        cursor.trust_segment();
        Reader::new(cursor, self.codec.clone(), Some(self.running.shared.clone()))
    }

    /// Stores a snapshot: the program's state after it has applied all entries up to `seq`.
    ///
    /// [`latest_snapshot`](super::latest_snapshot) returns it. The call also works after the journal has ended. In a
    /// stream, a save with the number and the bytes of the newest snapshot stores nothing.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the snapshot is synced. The journal goes on recording.
    ///
    /// # Errors
    ///
    /// [`Ahead`](Error::Ahead) if `seq` is above [`last`](Self::last). [`InUse`](Error::InUse) if another writer has
    /// opened the journal since this one was closed. An error of the disk, which leaves the earlier snapshots as they
    /// are. An error of the journal's stream, which also ends the journal.
    pub fn save(&self, seq: Seq, state: &[u8]) -> Result {
        self.running.save(seq, state)
    }

    /// [Stores](Self::save) a snapshot from a task, on any runtime.
    ///
    /// # Cancel safety
    ///
    /// The work begins with the call, on a thread of its own. Dropping the future does not stop it.
    ///
    /// # Errors
    ///
    /// Those of [`save`](Self::save), or if the system refuses a thread.
    pub fn save_async(
        &self,
        seq: Seq,
        state: Vec<u8>,
    ) -> impl Future<Output = Result> + Send + use<T> {
        let running = self.running.clone();
        unblock(&self.running.folder, move || running.save(seq, &state))
    }

    /// Deletes the segments whose records all have numbers up to `up_to`, and the snapshots below that number.
    ///
    /// The last segment stays. A reader that still needs a deleted segment gets [`Pruned`](Error::Pruned).
    ///
    /// A plain log has no snapshot to prune up to. If no program replays it from its beginning, move its oldest
    /// segments into an [archive](Reader::open), with a copy of the files `*.shape`.
    ///
    /// # Blocking
    ///
    /// Reads the newest snapshot to check it, and blocks the thread until the deletions are synced.
    ///
    /// # Errors
    ///
    /// Nothing is deleted after [`Unsaved`](Error::Unsaved), if `up_to` is above the newest snapshot, or after
    /// [`DamagedSnapshot`](Error::DamagedSnapshot). [`InUse`](Error::InUse) if another writer has opened the journal
    /// since this one was closed. An error of the disk, or of the journal's stream. If only the purge of the stream has
    /// failed, the journal goes on, and the next call repeats the purge.
    pub fn prune(&self, up_to: Seq) -> Result {
        self.running.prune(up_to)
    }

    /// [Deletes](Self::prune) old segments and snapshots from a task, on any runtime.
    ///
    /// # Cancel safety
    ///
    /// The work begins with the call, on a thread of its own. Dropping the future does not stop it.
    ///
    /// # Errors
    ///
    /// Those of [`prune`](Self::prune), or if the system refuses a thread.
    pub fn prune_async(&self, up_to: Seq) -> impl Future<Output = Result> + Send + use<T> {
        let running = self.running.clone();
        unblock(&self.running.folder, move || running.prune(up_to))
    }

    /// Records all that was sent to the inputs before the call, ends the journal, and releases the folder.
    ///
    /// Returns the number of the last record. Readers get the rest, and then their end. A second call returns the same.
    ///
    /// The channels are [closed](crate::Receiver::close) first, so each send that has succeeded is recorded. A member
    /// of a group or a topic is read up to one point of the order, and then dropped: [`wait_for`](Self::wait_for) fails
    /// for a later broadcast, and a topic reports it as undelivered.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the rest is synced.
    ///
    /// # Errors
    ///
    /// The error that has ended the journal, also long before the call.
    ///
    /// # Deadlocks
    ///
    /// The inputs have to deliver their rest, also for a drop. So another thread has to run [manual
    /// passes](crate::Drive::Manual), and the stages that an input is [behind](crate::Receiver::behind) have to go on,
    /// or be dropped.
    pub fn close(&self) -> Result<Seq> {
        self.running.close()
    }

    /// [Closes](Self::close) the journal from a task, on any runtime. Returns the number of the last record.
    ///
    /// # Cancel safety
    ///
    /// The work begins with the call, on a thread of its own. Dropping the future does not stop it.
    ///
    /// # Errors
    ///
    /// Those of [`close`](Self::close), or if the system refuses a thread.
    pub fn close_async(&self) -> impl Future<Output = Result<Seq>> + Send + use<T> {
        let running = self.running.clone();
        unblock(&self.running.folder, move || running.close())
    }
}

impl<T> Drop for Journal<T> {
    fn drop(&mut self) {
        // The child of a fork has no writer.
        if process::id() != self.running.process {
            return;
        }
        // A message or a waker can own the handle. The writer must not wait for itself.
        if thread::current().id() == self.running.writer.id() {
            self.running.request_close();
        } else {
            self.close().ok();
        }
    }
}

impl<T> fmt::Debug for Journal<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Journal")
            .field("folder", &self.running.folder)
            .field("last", &self.last())
            .finish_non_exhaustive()
    }
}
