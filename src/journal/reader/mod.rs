//! Returns the entries of a journal: the stored ones, and then each new one when it is synced.
//!
//! `for_tasks` passes them on to a task.

mod for_tasks;

use std::fmt;
use std::future::{pending, poll_fn};
use std::path::Path;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant, SystemTime};

use super::backlogs::Backlog;
use super::entry::{Entry, Record, Schema};
use super::error::{Error, Result};
use super::files::{Cursor, Folder, Found, Head, MessageType, POLL, ShapeInUse, Watch};
use super::raw::Raw;
use super::shared::Shared;
use crate::Seq;
use crate::codec::compact::json::Shape;
use crate::codec::named::Codec;
use crate::engine::now;
use crate::sync::block_on_timeout;

pub use for_tasks::AsyncReader;

/// A reader that polls, and has found nothing for so long, pauses for [`POLL_AT_REST`].
const REST_AFTER: Duration = Duration::from_secs(1);
const POLL_AT_REST: Duration = Duration::from_millis(50);

/// Reads the entries of a journal in order, from the files. It returns only what is synced, and delays the writer
/// only if it [limits its backlog](Self::limit_backlog).
///
/// [`Journal::read_after`](super::Journal::read_after) makes a reader that the writer wakes. [`Reader::open`] makes one
/// for any process. After an error, a reader stays in front of the entry that it could not return. For a task,
/// call [`into_async`](Self::into_async).
///
/// A reader reads on its caller's thread, and holds 128 KiB, or the largest block that it has met.
pub struct Reader<T> {
    cursor: Cursor,
    codec: Arc<dyn Codec<T>>,
    /// The head as of the last look.
    head: Head,
    source: Source,
    /// Since when the reader has polled in vain.
    idle_since: Option<Instant>,
    /// None without a writer or a mirror in this process, and after the end.
    backlog: Option<Backlog>,
    shape: ShapeInUse,
    /// The stored bytes of the messages that were returned.
    bytes: u64,
}

/// Where a reader learns of new records.
enum Source {
    Writer(Arc<Shared>),
    Files(Watch),
    /// The reader goes no further than its head, and then returns this.
    Ended(Result),
}

/// The result of a look for new records.
#[derive(PartialEq)]
enum News {
    Records,
    Nothing,
    Closed,
}

impl<T: 'static> Reader<T> {
    /// Opens a journal for reading, after a sequence number. The reader takes no lock, and changes nothing.
    ///
    /// It follows the journal also across restarts of the writer, and so never ends. While it waits, it looks at the
    /// file `head` each millisecond, and after an idle second each 50 ms. On Linux, a write to that file on
    /// the same machine also wakes it at once, by one descriptor of inotify for the process. It asks for no ticks.
    ///
    /// After a loss of power or in a copy, `head` can be old. [`recv`](Self::recv) then waits for the next writer, and
    /// [`try_recv`](Self::try_recv) reads on to the last whole block. If a restore or a repair takes away what the
    /// reader has returned, the reader fails: open it again after the snapshot.
    ///
    /// The directory can be an *archive*, which has only some segments. It is read whole, also from a read-only disk.
    /// If the directory is moved, the reader keeps to the path.
    ///
    /// # Errors
    ///
    /// [`NoJournal`](Error::NoJournal); [`Pruned`](Error::Pruned) or [`Ahead`](Error::Ahead) for a number outside of
    /// the journal; [`OtherSchema`](Error::OtherSchema) or [`OtherType`](Error::OtherType); damage, or an error of the
    /// disk.
    pub fn open(
        folder: impl AsRef<Path>,
        schema: &str,
        codec: impl Codec<T>,
        after: Seq,
    ) -> Result<Self> {
        Folder::at(folder.as_ref())?.reader(schema, codec, after)
    }

    /// [Opens](Self::open) a journal for reading, at the first record that is not earlier than `time`.
    ///
    /// If there is none yet, the reader begins with the next record, whatever its time is.
    ///
    /// # Errors
    ///
    /// Those of [`seq_before`](super::seq_before) and of [`open`](Self::open).
    pub fn open_at(
        folder: impl AsRef<Path>,
        schema: &str,
        codec: impl Codec<T>,
        time: SystemTime,
    ) -> Result<Self> {
        let folder = Folder::at(folder.as_ref())?;
        folder.reader(schema, codec, folder.seq_before(time)?)
    }

    /// Creates a reader. Without a writer, it reads the head from its file.
    pub(super) fn new(
        mut cursor: Cursor,
        codec: Arc<dyn Codec<T>>,
        writer: Option<Arc<Shared>>,
    ) -> Result<Self> {
        let (head, source) = match writer {
            Some(shared) => (shared.head(), Source::Writer(shared)),
            None => {
                let watch = Watch::open(&mut cursor)?;
                (watch.end.head, Source::Files(watch))
            }
        };
        if cursor.returned() > head.last {
            return Err(Error::Ahead { last: head.last });
        }

        let backlog = if let Source::Writer(shared) = &source {
            let (now, _) = shared.time.lock().read();
            Some(shared.backlogs.register(cursor.folder(), cursor.returned(), now))
        } else {
            None
        };
        let shape = ShapeInUse::default();
        Ok(Self { cursor, codec, head, source, idle_since: None, backlog, shape, bytes: 0 })
    }

    /// Names the reader in the [statistics](super::ReaderStats) of its journal or mirror.
    ///
    /// If a named reader is dropped before the end, as by a panic, the statistics
    /// [count](super::Stats::dropped_readers) that. A reader from [`open`](Self::open) is in no statistics.
    #[must_use]
    pub fn name(self, name: impl Into<Box<str>>) -> Self {
        if let Some(backlog) = &self.backlog {
            backlog.set_name(name.into());
        }
        self
    }

    /// Ends the reader on purpose, so that the statistics do not count it as [dropped](super::Stats::dropped_readers).
    pub fn retire(self) {
        self.backlog.into_iter().for_each(Backlog::retire);
    }

    /// Has the journal take no further input while this reader is more than `records` behind.
    ///
    /// The senders then wait as they do for a slow disk. A record counts until the reader asks for the next entry, and
    /// so do the records of a recovery. The limit stays with [`into_async`](Self::into_async). It ends when the reader
    /// is dropped, or when an [`AsyncReader`] returns an error. With several limits, the journal keeps to each.
    ///
    /// A [tick](Self::recv_by) or a [close](super::Journal::close) lifts the hold until it is recorded, with all that
    /// was sent before it. That also holds for the ticks of other readers, so let those call [`recv`](Self::recv).
    /// `save`, `prune` and the lease of a NATS stream never wait for the hold. The close of the engine does not lift
    /// it, and neither does the drop of all senders: the journal then ends when the reader has let it take their
    /// messages.
    ///
    /// A [skipping member](crate::Group::subscribe_skipping) or a skipping topic does not make its senders wait. As an
    /// input, it loses messages during the hold, and the journal records [gaps](Record::Gap).
    ///
    /// # Errors
    ///
    /// [`NoWriter`](Error::NoWriter) for a reader from [`open`](Self::open) or from a mirror, and after
    /// [`until_now`](Self::until_now).
    ///
    /// # Deadlocks
    ///
    /// While it applies an entry, the reader must not wait for its own journal: by a blocking send to an input, by
    /// [`wait_for`](super::Journal::wait_for), or for a thread that does one of these. The journal may be waiting for
    /// the reader. Use `try_send` there.
    pub fn limit_backlog(mut self, records: u64) -> Result<Self> {
        let has_writer = self.writer().is_some_and(|shared| shared.has_writer());
        self.backlog.as_mut().filter(|_| has_writer).ok_or(Error::NoWriter)?.set_limit(records);
        Ok(self)
    }

    /// Runs a closure at the start of the thread of [`into_async`](Self::into_async), in place of the
    /// [journal's closure](super::Builder::on_thread_start).
    #[must_use]
    pub fn on_thread_start(mut self, start: impl Fn() + Send + Sync + 'static) -> Self {
        self.cursor.folder_mut().thread_start = Some(Arc::new(start));
        self
    }

    /// Has the reader end after the records that are on the disk now, however many a writer adds.
    ///
    /// # Blocking
    ///
    /// Looks for records behind an old head, as [`try_recv`](Self::try_recv) does.
    ///
    /// # Errors
    ///
    /// Those of [`recv`](Self::recv).
    pub fn until_now(mut self) -> Result<Self> {
        let (_, end) = self.confirmed_end()?;
        self.source = Source::Ended(end.unwrap_or(Ok(())));
        Ok(self)
    }

    /// Returns the last number that is on the disk now, and how the reading ends there, if it does.
    fn confirmed_end(&mut self) -> Result<(Seq, Option<Result>)> {
        self.confirm_head()?;
        let end = self.read_head()?;
        Ok((self.head.last, end))
    }

    /// Returns the writer, if it is in this process.
    fn writer(&self) -> Option<&Arc<Shared>> {
        if let Source::Writer(shared) = &self.source { Some(shared) } else { None }
    }

    /// Returns the next entry; waits until there is one. Returns none when the journal has closed, and all is read.
    ///
    /// # Blocking
    ///
    /// Reads from the disk, and blocks the thread until the next record is synced.
    ///
    /// # Errors
    ///
    /// The error that has ended the writer, after all that was synced. Damage, an error of the disk or of the codec,
    /// [`OtherSchema`](Error::OtherSchema) or [`OtherType`](Error::OtherType), and [`Pruned`](Error::Pruned) if the
    /// reader has fallen that far behind.
    /// [`Diverged`](Error::Diverged) or [`Ahead`](Error::Ahead) if a restore or a cut has taken away what it has read,
    /// and [`NoJournal`](Error::NoJournal) if the directory is gone.
    #[inline]
    pub fn recv(&mut self) -> Result<Option<Entry<T>>> {
        self.recv_by(None)
    }

    /// Returns the next entry; makes sure that one comes by the time `tick_at`. Returns none when the journal has
    /// closed, and all is read.
    ///
    /// If all is read and that time has come, the journal records a [tick](Record::Tick). Pass
    /// [`Timers::first`](super::Timers::first), and take the due timers at each entry: otherwise each call records
    /// another tick. A reader from [`open`](Self::open) or from a mirror leaves the ticks to the writer's process.
    ///
    /// # Blocking
    ///
    /// Reads from the disk, and blocks the thread until the next record is synced.
    ///
    /// # Errors
    ///
    /// Those of [`recv`](Self::recv).
    #[inline]
    pub fn recv_by(&mut self, tick_at: Option<SystemTime>) -> Result<Option<Entry<T>>> {
        if self.begin_call() || self.wait(tick_at, None)? { self.next() } else { Ok(None) }
    }

    /// Returns the next entry; waits for it, but no longer than `timeout`. Returns none when the journal has closed,
    /// and all is read.
    ///
    /// # Blocking
    ///
    /// Reads from the disk, and blocks the thread until the next record is synced, or the time is up.
    ///
    /// # Errors
    ///
    /// [`Timeout`](Error::Timeout), and those of [`recv`](Self::recv).
    pub fn recv_timeout(&mut self, timeout: Duration) -> Result<Option<Entry<T>>> {
        if self.begin_call() || self.wait(None, Some(timeout))? { self.next() } else { Ok(None) }
    }

    /// Returns the next entry, or none if there is none now.
    ///
    /// # Blocking
    ///
    /// Reads from the disk, and waits for no new record. But before a reader from [`open`](Self::open) first returns
    /// none, it looks behind the file `head`, which may be old. If it finds records there, it gives a writer a quarter
    /// of a second to confirm them. Otherwise it syncs them itself, and returns them.
    ///
    /// # Errors
    ///
    /// Those of [`recv`](Self::recv).
    #[inline]
    pub fn try_recv(&mut self) -> Result<Option<Entry<T>>> {
        if self.begin_call() || self.look_thoroughly()? { self.next() } else { Ok(None) }
    }

    /// Returns the number of the last entry that was returned, or the number after which the reader has started.
    pub fn position(&self) -> Seq {
        self.cursor.returned()
    }

    /// Returns the schema of the last entry that was returned. Only for a [raw](Self::open_raw) reader can it change.
    pub fn schema(&self) -> &Schema {
        self.cursor.schema()
    }

    /// Returns the stored bytes of the entries that were returned.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Counts the last entry as applied. Returns whether the current block has a further one.
    #[inline]
    fn begin_call(&self) -> bool {
        if let Some(backlog) = &self.backlog {
            backlog.note_applied(self.cursor.returned());
        }
        self.cursor.has_block() && self.cursor.returned() < self.head.last
    }

    #[inline]
    fn next(&mut self) -> Result<Option<Entry<T>>> {
        let found = self.cursor.find()?;
        let Entry { seq, time, .. } = found.entry;
        let record = match found.entry.record {
            Record::Message(ref bytes) => {
                // The entry is built in place, since each move of a large message costs as much as reading it.
                if self.cursor.is_type_settled()
                    && let Ok(message) = self.codec.decode(self.cursor.bytes(bytes.clone()))
                {
                    self.pass(&found);
                    return Ok(Some(Entry { seq, time, record: Record::Message(message) }));
                }
                Record::Message(self.cursor.decode_checked(&*self.codec, seq, bytes.clone())?)
            }
            Record::Tick => Record::Tick,
            Record::Gap(missed) => Record::Gap(missed),
        };
        self.pass(&found);
        Ok(Some(Entry { seq, time, record }))
    }

    #[inline]
    fn pass(&mut self, found: &Found) {
        self.bytes += self.cursor.pass(found) as u64;
        if let Some(backlog) = &self.backlog {
            backlog.note_returned(found.entry.seq);
        }
    }

    /// Reads the head again. Returns how the reading ends there, if it does.
    fn read_head(&mut self) -> Result<Option<Result>> {
        let end;
        (self.head, end) = match &mut self.source {
            Source::Writer(shared) => shared.head_and_end(),
            Source::Files(watch) => {
                watch.look(&mut self.cursor)?;
                (watch.end.head, watch.end.damage.clone().map(Err))
            }
            Source::Ended(end) => (self.head, Some(end.clone())),
        };
        Ok(end)
    }

    /// Looks behind a head that may be old. Returns whether it has looked.
    fn confirm_head(&mut self) -> Result<bool> {
        let Source::Files(watch) = &mut self.source else { return Ok(false) };
        watch.confirm_end(&self.cursor)
    }

    /// Reads the next block, if there is one.
    fn look(&mut self) -> Result<News> {
        let end = if self.position() < self.head.last { None } else { self.read_head()? };
        if self.position() < self.head.last {
            self.idle_since = None;
            if !self.cursor.has_block() {
                self.cursor.read_block(&self.head)?;
            }
            if let Some(backlog) = &mut self.backlog {
                backlog.note_next_time(self.cursor.time());
            }
            return Ok(News::Records);
        }
        match end {
            // The journal was cut.
            _ if self.position() > self.head.last => Err(Error::Ahead { last: self.head.last }),
            Some(end) => {
                self.backlog.take().into_iter().for_each(Backlog::retire);
                end.map(|()| News::Closed)
            }
            None => Ok(News::Nothing),
        }
    }

    /// Returns whether there is a record, also behind an old head.
    fn look_thoroughly(&mut self) -> Result<bool> {
        Ok(self.look()? == News::Records || self.confirm_head()? && self.look()? == News::Records)
    }

    /// Waits for a record. Returns false if the journal has closed.
    fn wait(&mut self, mut tick_at: Option<SystemTime>, timeout: Option<Duration>) -> Result<bool> {
        let deadline = timeout.and_then(|timeout| now().checked_add(timeout));
        loop {
            match self.look()? {
                News::Records => return Ok(true),
                News::Closed => return Ok(false),
                News::Nothing => {}
            }
            let mut time_left = deadline.map(|it| it.saturating_duration_since(now()));
            if time_left == Some(Duration::ZERO) {
                return Err(Error::Timeout);
            }
            if let (Some(at), Some(shared)) = (tick_at, self.writer()) {
                time_left = shared.request_tick_at(at);
                tick_at = time_left.and(tick_at);
            }
            self.rest(time_left.unwrap_or(Duration::MAX), pending::<()>());
        }
    }

    /// Blocks until the next look may find something. That is at most until `limit`, or soon after `interrupt`.
    fn rest(&mut self, limit: Duration, interrupt: impl Future) {
        match self.writer().filter(|_| self.position() >= self.head.last) {
            Some(shared) => {
                let (mut passed, mut interrupt) = (shared.passed(self.position()), pin!(interrupt));
                let either = poll_fn(|cx| match Pin::new(&mut passed).poll(cx) {
                    Poll::Ready(_) => Poll::Ready(()),
                    Poll::Pending => interrupt.as_mut().poll(cx).map(drop),
                });
                block_on_timeout(limit, either);
            }
            None => {
                let idle_since = *self.idle_since.get_or_insert_with(now);
                let pause = if now() - idle_since < REST_AFTER { POLL } else { POLL_AT_REST };
                match &mut self.source {
                    Source::Files(watch) => watch.pause(self.cursor.folder(), pause.min(limit)),
                    _ => self.cursor.folder().pause(pause.min(limit)),
                }
            }
        }
    }
}

impl Reader<Vec<u8>> {
    /// [Opens](Self::open) a journal of any schema. Its messages are returned as they are stored, without decoding.
    ///
    /// [`schema`](Self::schema) says what they are.
    ///
    /// # Errors
    ///
    /// Those of [`open`](Self::open), except for the schema.
    pub fn open_raw(folder: impl AsRef<Path>, after: Seq) -> Result<Self> {
        Self::new(Cursor::open(Folder::at(folder.as_ref())?, None, after)?, Arc::new(Raw), None)
    }

    /// Returns the stored shape of the last entry that was returned. It turns that message into JSON.
    ///
    /// Returns none for another codec than [`Postcard`](super::Postcard), and if the writer has stored no shape.
    ///
    /// ```
    /// use mainspring::journal::{Journal, Postcard, Reader, Record};
    /// # let folder = tempfile::tempdir()?;
    /// # let engine = mainspring::Engine::new();
    /// # let (mut sender, input) = engine.channel();
    /// # let journal = Journal::open(&folder, "prices/1", Postcard)?.input(input, |it| it).start(&engine)?;
    /// sender.send(("ACME".to_owned(), Some(58_533_u32)))?;
    /// journal.close()?;
    ///
    /// let mut reader = Reader::open_raw(&folder, mainspring::Seq::ZERO)?;
    /// let Record::Message(bytes) = reader.try_recv()?.unwrap().record else { panic!() };
    /// assert_eq!(reader.shape()?.unwrap().to_json(&bytes)?, r#"["ACME",58533]"#);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Reads the shape's file when the reader has come to another shape.
    ///
    /// # Errors
    ///
    /// [`DamagedShape`](Error::DamagedShape), or an error of the disk. The entries can still be read.
    pub fn shape(&mut self) -> Result<Option<&Shape>> {
        self.shape.at(&self.cursor)
    }
}

impl Folder {
    /// See [`Reader::open`].
    pub fn reader<T: 'static>(
        &self,
        schema: &str,
        codec: impl Codec<T>,
        after: Seq,
    ) -> Result<Reader<T>> {
        let expected = MessageType::of(schema, &codec);
        Reader::new(Cursor::open(self.clone(), Some(expected), after)?, for_replay(codec), None)
    }
}

/// Returns the codec with which a reader decodes.
pub(super) fn for_replay<T: 'static>(codec: impl Codec<T>) -> Arc<dyn Codec<T>> {
    codec.for_replay().map_or_else(|| Arc::new(codec) as _, Arc::from)
}

impl<T> fmt::Debug for Reader<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reader")
            .field("folder", self.cursor.folder())
            .field("position", &self.cursor.returned())
            .finish_non_exhaustive()
    }
}
