//! Returns the entries of a journal: the stored ones, and then each new one when it is synced.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use super::entry::{Entry, Record, Schema};
use super::error::{Error, Result};
use super::files::{Cursor, Folder, Head, HeadFile};
use super::raw::Raw;
use super::shared::Shared;
use crate::Seq;
use crate::codec::named::Codec;
use crate::engine::now;

/// A reader with a deadline reads the clock again after this time, since the clock can jump.
const CLOCK_LOOK: Duration = Duration::from_secs(1);
/// A reader in another process opens the head again after so many looks, since the file may have been replaced.
const LOOKS_PER_OPENING: u32 = 256;

/// Reads the entries of a journal in order, from the files. It returns only what is synced, and never delays the
/// writer.
///
/// [`Journal::read_after`](super::Journal::read_after) makes a reader that the writer wakes. [`Reader::open`] makes one
/// for any process. After an error, a reader stays in front of the entry that it could not return.
pub struct Reader<T> {
    cursor: Cursor,
    codec: Arc<dyn Codec<T>>,
    /// The head as of the last look.
    head: Head,
    source: Source,
}

/// Where a reader learns of new records.
enum Source {
    Writer(Arc<Shared>),
    File {
        file: HeadFile,
        /// The looks since the file was opened.
        looks: u32,
    },
}

/// The result of a look for new records.
enum News {
    Records,
    Nothing,
    Closed,
}

impl<T: 'static> Reader<T> {
    /// Opens a journal for reading, after a sequence number. The reader takes no lock, and changes nothing.
    ///
    /// It follows the journal also across restarts of the writer, and so never ends. While it waits, it looks at the
    /// file `head` each millisecond. It asks for no ticks.
    ///
    /// # Errors
    ///
    /// [`NoJournal`](Error::NoJournal); [`Pruned`](Error::Pruned) or [`Ahead`](Error::Ahead) for a number outside of
    /// the journal; [`OtherSchema`](Error::OtherSchema); damage, or an error of the disk.
    pub fn open(
        folder: impl AsRef<Path>,
        schema: &str,
        codec: impl Codec<T>,
        after: Seq,
    ) -> Result<Self> {
        Folder::at(folder.as_ref())?.reader(schema, codec, after)
    }

    /// Creates a reader. Without a writer, it reads the head from its file.
    pub(super) fn new(
        cursor: Cursor,
        codec: Arc<dyn Codec<T>>,
        writer: Option<Arc<Shared>>,
    ) -> Result<Self> {
        let (head, source) = match writer {
            Some(shared) => (shared.head(), Source::Writer(shared)),
            None => {
                let file = cursor.open_head()?;
                (file.read(cursor.folder())?, Source::File { file, looks: 0 })
            }
        };
        if cursor.returned() > head.last {
            return Err(Error::Ahead { last: head.last });
        }
        Ok(Self { cursor, codec, head, source })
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
    /// [`OtherSchema`](Error::OtherSchema), and [`Pruned`](Error::Pruned) if the reader has fallen that far behind.
    #[inline]
    pub fn recv(&mut self) -> Result<Option<Entry<T>>> {
        self.recv_by(None)
    }

    /// Returns the next entry; makes sure that one comes by the time `tick_at`. Returns none when the journal has
    /// closed, and all is read.
    ///
    /// If all is read and that time has come, the journal records a [tick](Record::Tick). Pass
    /// [`Timers::first`](super::Timers::first), and take the due timers at each entry: otherwise each call records
    /// another tick. A reader from [`open`](Self::open) leaves the ticks to the writer's process.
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
        if self.has_records() || self.wait(tick_at, None)? { self.next() } else { Ok(None) }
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
        if self.has_records() || self.wait(None, Some(timeout))? { self.next() } else { Ok(None) }
    }

    /// Returns the next entry, or none if there is none now.
    ///
    /// # Blocking
    ///
    /// Reads from the disk, and does not wait for the writer.
    ///
    /// # Errors
    ///
    /// Those of [`recv`](Self::recv).
    #[inline]
    pub fn try_recv(&mut self) -> Result<Option<Entry<T>>> {
        if self.has_records() || matches!(self.look()?, News::Records) {
            self.next()
        } else {
            Ok(None)
        }
    }

    /// Returns the number of the last entry that was returned, or the number after which the reader has begun.
    pub fn position(&self) -> Seq {
        self.cursor.returned()
    }

    /// Returns the schema of the last entry that was returned. Only for a [raw](Self::open_raw) reader can it change.
    pub fn schema(&self) -> &Schema {
        self.cursor.schema()
    }

    #[inline]
    fn has_records(&self) -> bool {
        self.cursor.returned() < self.head.last
    }

    #[inline]
    fn next(&mut self) -> Result<Option<Entry<T>>> {
        let found = self.cursor.find(&self.head)?;
        let Entry { seq, time, .. } = found.entry;
        let record = match found.entry.record {
            // The entry is built in place, since each move of a large message costs as much as reading it.
            Record::Message(ref bytes) => match self.codec.decode(self.cursor.bytes(bytes.clone()))
            {
                Ok(message) => {
                    self.cursor.pass(&found);
                    return Ok(Some(Entry { seq, time, record: Record::Message(message) }));
                }
                Err(source) => return Err(Error::Codec { seq, source: source.into() }),
            },
            Record::Tick => Record::Tick,
            Record::Gap(missed) => Record::Gap(missed),
        };
        self.cursor.pass(&found);
        Ok(Some(Entry { seq, time, record }))
    }

    /// Reads the head again.
    fn look(&mut self) -> Result<News> {
        let end;
        (self.head, end) = match &mut self.source {
            Source::Writer(shared) => shared.head_and_end(),
            Source::File { file, looks } => {
                *looks = (*looks + 1) % LOOKS_PER_OPENING;
                if *looks == 0 {
                    file.reopen(self.cursor.folder())?;
                }
                (file.read(self.cursor.folder())?, None)
            }
        };
        match end {
            _ if self.has_records() => Ok(News::Records),
            // The journal was cut.
            _ if self.position() > self.head.last => Err(Error::Ahead { last: self.head.last }),
            Some(end) => end.map(|()| News::Closed),
            None => Ok(News::Nothing),
        }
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
            let Source::Writer(shared) = &self.source else {
                self.cursor.folder().pause();
                continue;
            };

            if let Some(at) = tick_at {
                // A tick has at least the time of the last record, also after the clock was set back.
                let time = self.cursor.folder().now();
                if at <= time.max(shared.time()) {
                    shared.request_tick();
                    tick_at = None;
                } else {
                    time_left = at.duration_since(time).ok().map(|left| left.min(CLOCK_LOOK));
                }
            }
            // The next look tells why the wait has ended.
            shared.wait_for(Seq::new(self.position().get() + 1), time_left).ok();
        }
    }
}

impl Reader<Vec<u8>> {
    /// [Opens](Self::open) a journal of any schema. Its messages are returned as they are stored, without decoding.
    ///
    /// [`schema`](Self::schema) tells what they are.
    ///
    /// # Errors
    ///
    /// Those of [`open`](Self::open), except for the schema.
    pub fn open_raw(folder: impl AsRef<Path>, after: Seq) -> Result<Self> {
        Self::new(Cursor::open(Folder::at(folder.as_ref())?, None, after)?, Arc::new(Raw), None)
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
        let schema = Schema { name: schema.into(), codec: codec.name().into() };
        Reader::new(Cursor::open(self.clone(), Some(schema), after)?, Arc::new(codec), None)
    }
}

impl<T> fmt::Debug for Reader<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reader")
            .field("folder", self.cursor.folder())
            .field("position", &self.cursor.returned())
            .finish_non_exhaustive()
    }
}
