//! The handle of a running journal.

use std::fmt;
use std::sync::Arc;
use std::thread::{self, Thread};
use std::time::Duration;

use parking_lot::Mutex;

use super::entry::Schema;
use super::error::{Error, Result};
use super::files::{Cursor, Folder, Id, Lock};
use super::reader::Reader;
use super::shared::{Request, Shared};
use super::stats::Stats;
use crate::codec::named::Codec;
use crate::{Address, Sender, Seq};

/// A journal that records its inputs, on a thread of its own. [The manual](super) has an example.
///
/// Threads can share it. It ends when all its inputs have closed, at [`close`](Self::close), or at its first error.
/// Dropping it closes it; only `close` returns the error.
pub struct Journal<T> {
    pub(super) folder: Folder,
    pub(super) id: Id,
    pub(super) schema: Schema,
    pub(super) codec: Arc<dyn Codec<T>>,
    pub(super) shared: Arc<Shared>,
    pub(super) writer: Thread,
    pub(super) inputs: Vec<Address<()>>,
    /// Sends the request to close, once. It has a lane of its own, which ticks cannot fill.
    pub(super) closer: Mutex<Option<Sender<Request>>>,
    /// None once the journal is closed. The writer has it, too. The mutex also keeps `save` and `prune` apart.
    pub(super) folder_lock: Arc<Mutex<Option<Lock>>>,
}

impl<T> Journal<T> {
    /// Returns the number of the last record on the disk.
    ///
    /// After a crash, the engine assigns higher numbers again. So store or publish only numbers up to this one.
    pub fn last(&self) -> Seq {
        self.shared.head().last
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
    pub fn wait_for(&self, seq: Seq) -> Result<Seq> {
        self.shared.wait_for(seq, None)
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
        self.shared.wait_for(seq, Some(timeout))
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
        self.shared.reached(seq)
    }

    /// Returns the error that has ended the journal, if any.
    pub fn failure(&self) -> Option<Error> {
        self.shared.head_and_end().1?.err()
    }

    /// Returns what the journal has written since its start.
    pub fn stats(&self) -> Stats {
        self.shared.stats()
    }

    /// Returns a reader of the entries after a sequence number: the stored ones, and then each new one.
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
        let cursor = Cursor::open(self.folder.clone(), Some(self.schema.clone()), seq)?;
        Reader::new(cursor, self.codec.clone(), Some(self.shared.clone()))
    }

    /// Stores a snapshot: the program's state after it has applied all entries up to `seq`.
    ///
    /// [`latest_snapshot`](super::latest_snapshot) returns it. The call also works after the journal has ended.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the snapshot is synced. The journal goes on recording.
    ///
    /// # Errors
    ///
    /// [`Ahead`](Error::Ahead) if `seq` is above [`last`](Self::last). [`InUse`](Error::InUse) if another writer has
    /// opened the journal since this one was closed. An error of the disk, which leaves the earlier snapshots as they
    /// are.
    pub fn save(&self, seq: Seq, state: &[u8]) -> Result {
        let last = self.last();
        if seq > last {
            return Err(Error::Ahead { last });
        }
        self.with_lock(|| self.folder.save(self.id, seq, state))
    }

    /// Deletes the segments whose records all have numbers up to `up_to`, and the snapshots below that number.
    ///
    /// The last segment stays. A reader that still needs a deleted segment gets [`Pruned`](Error::Pruned).
    ///
    /// # Blocking
    ///
    /// Reads the newest snapshot to check it, and blocks the thread until the deletions are synced.
    ///
    /// # Errors
    ///
    /// Nothing is deleted after [`Unsaved`](Error::Unsaved), if `up_to` is above the newest snapshot, or after
    /// [`DamagedSnapshot`](Error::DamagedSnapshot). [`InUse`](Error::InUse) if another writer has opened the journal
    /// since this one was closed. An error of the disk.
    pub fn prune(&self, up_to: Seq) -> Result {
        self.with_lock(|| self.folder.prune(self.id, up_to, self.shared.head()))
    }

    /// Changes the folder. After a close, it takes the folder's lock again for that time.
    fn with_lock(&self, change: impl FnOnce() -> Result) -> Result {
        let lock = self.folder_lock.lock();
        let _again = if lock.is_none() { Some(self.folder.lock()?) } else { None };
        change()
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
        self.request_close();
        // No record has the highest number, so only the end of the writer ends this wait.
        let end = self.shared.wait_for(Seq::new(u64::MAX), None);
        *self.folder_lock.lock() = None;
        match end {
            Err(Error::Closed) => Ok(self.last()),
            end => end,
        }
    }

    fn request_close(&self) {
        let Some(mut closer) = self.closer.lock().take() else { return };
        let writer = self.writer.clone();
        Address::close_channels_then(&self.inputs, move || {
            // The send fails only if the writer has ended.
            closer.send(Request::Close).ok();
            writer.unpark();
        });
        // An engine that has closed may not make that call.
        self.writer.unpark();
    }
}

impl<T> Drop for Journal<T> {
    fn drop(&mut self) {
        // A message or a waker can own the handle. The writer must not wait for itself.
        if thread::current().id() == self.writer.id() {
            self.request_close();
        } else {
            self.close().ok();
        }
    }
}

impl<T> fmt::Debug for Journal<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Journal")
            .field("folder", &self.folder)
            .field("last", &self.last())
            .finish_non_exhaustive()
    }
}
