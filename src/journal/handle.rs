//! The handle of a running journal.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, process, thread};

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
/// Threads can share it. It ends when all its inputs have closed, at [`close`](Self::close), or at an error of the disk
/// or of its NATS stream. Dropping it closes it; only `close` returns the error.
///
/// Timers that are left at the end fire in the next run. A failed sync is never tried again. A lack of descriptors does
/// not end the journal: its segment grows meanwhile.
pub struct Journal<T> {
    pub(super) running: Arc<Running>,
    pub(super) messages: MessageType,
    pub(super) codec: Arc<dyn Codec<T>>,
}

impl<T> Journal<T> {
    /// Returns the number of the last record on the disk.
    ///
    /// After a crash, the engine assigns higher numbers again. So store or publish only numbers up to this one.
    pub fn last(&self) -> Seq {
        self.running.shared.head().last
    }

    /// Waits until the disk has the message with this sequence number. Returns the number of the last record.
    ///
    /// The earlier messages are on the disk, too, except for those that were refused. To learn of these, call
    /// [`wait_for_range`](Self::wait_for_range).
    ///
    /// For the number of another event than a message to an input, the call waits for the next record. It also passes
    /// over a message that its input has lost: one that a skipping member or a topic reports as a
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
    /// [`Codec`](Error::Codec) or [`TooLarge`](Error::TooLarge) if the journal has refused the message, and goes on.
    /// After 4,096 further refusals, the error is [`NotStored`](Error::NotStored). After 65,536, the numbers between
    /// the oldest ones fail, too.
    ///
    /// `NotStored` also for a number that an earlier journal of this engine may have lost: one from before the start
    /// that neither the disk nor an input has reached.
    pub fn wait_for(&self, seq: Seq) -> Result<Seq> {
        block_on(self.reached(seq))
    }

    /// Waits until the disk has each message with a number in this range. Returns the number of the last record.
    ///
    /// It is the wait for a batch. The range can also have the messages of other senders.
    ///
    /// ```
    /// use mainspring::journal::{Error, Journal, Json};
    /// # let (folder, engine) = (tempfile::tempdir()?, mainspring::Engine::new());
    /// let (mut readings, input) = engine.channel();
    /// let journal = Journal::open(&folder, "readings/1", Json)?.input(input, |it| it).start(&engine)?;
    ///
    /// let first = readings.send_stamped(1.5)?;
    /// readings.send_batch([f64::NAN, 2.5])?;
    /// let batch = first..=readings.stamped()?;
    /// std::assert_matches!(journal.wait_for_range(batch), Err(Error::Codec { .. }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a record with at least the last of the numbers is synced, or the journal has ended.
    ///
    /// # Errors
    ///
    /// Those of [`wait_for`](Self::wait_for), for the first number of the range that fails. That error reports all
    /// refusals of the range. To find the next one, wait again from the number after it.
    pub fn wait_for_range(&self, seqs: RangeInclusive<Seq>) -> Result<Seq> {
        block_on(self.reached_range(seqs))
    }

    /// [Waits](Self::wait_for) until the disk has the message with this number, but no longer than `timeout`.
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

    /// [Waits](Self::wait_for) in a task until the disk has the message with this sequence number, on any runtime.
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

    /// [Waits](Self::wait_for_range) in a task until the disk has each message in a range of numbers, on any runtime.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future only ends the wait.
    ///
    /// # Errors
    ///
    /// Those of [`wait_for`](Self::wait_for), for the first number of the range that fails.
    pub fn reached_range(
        &self,
        seqs: RangeInclusive<Seq>,
    ) -> impl Future<Output = Result<Seq>> + Send + Sync + Unpin + use<T> {
        self.running.shared.stored_all(seqs)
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
    /// Until the reader has ended, or is dropped, the [statistics](Self::stats) list it, and no [prune](Self::prune)
    /// passes it.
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
        let mut cursor =
            Cursor::open(self.running.folder.clone(), Some(self.messages.clone()), seq)?;
        cursor.follow_writer(&self.running.shared.head())?;
        Reader::new(cursor, self.codec.clone(), Some(self.running.shared.clone()))
    }

    /// Stores a snapshot: the program's state after it has applied all entries up to `seq`.
    ///
    /// [`latest_snapshot`](super::latest_snapshot) returns it. The call also works after the journal has ended. In a
    /// NATS stream, a save with the number and the bytes of the newest snapshot stores nothing.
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
    /// Returns `up_to`, or the position of a slower reader from [`read_after`](Self::read_after): the call stops there,
    /// and a warning names the reader. Any other reader that still needs a deleted segment gets
    /// [`Pruned`](Error::Pruned). The last segment stays. A shape is deleted with its last segment.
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
    /// since this one was closed. An error of the disk, or of the journal's NATS stream. If only the purge of the
    /// stream has failed, the journal goes on, and the next call repeats the purge.
    pub fn prune(&self, up_to: Seq) -> Result<Seq> {
        self.running.prune(up_to)
    }

    /// [Deletes](Self::prune) old segments and snapshots from a task, on any runtime. Returns how far it has come.
    ///
    /// # Cancel safety
    ///
    /// The work begins with the call, on a thread of its own. Dropping the future does not stop it.
    ///
    /// # Errors
    ///
    /// Those of [`prune`](Self::prune), or if the system refuses a thread.
    pub fn prune_async(&self, up_to: Seq) -> impl Future<Output = Result<Seq>> + Send + use<T> {
        let running = self.running.clone();
        unblock(&self.running.folder, move || running.prune(up_to))
    }

    /// Records all that was sent to the inputs before the call, ends the journal, and releases the directory.
    ///
    /// Returns the number of the last record. Readers get the rest, and then their end. The call can be repeated.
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
    /// The error that has ended the journal, also long before the call. Otherwise the cause of the first refused
    /// message that no wait has reported: neither one of this journal, nor one for a [`Progress`](crate::Progress). All
    /// other messages are stored then. A topic's publisher gets a report of its own.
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
