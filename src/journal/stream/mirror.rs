//! The handle of a mirror.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::thread::{self, Thread};
use std::time::SystemTime;
use std::{fmt, process};

use parking_lot::Mutex;

use super::following::{Control, Following};
use super::link::{Health, Link};
use super::settings::Stream;
use crate::Seq;
use crate::base::log;
use crate::codec::error::panic_message;
use crate::codec::named::Codec;
use crate::journal::builder::Builder;
use crate::journal::error::{Error, Result};
use crate::journal::files::{Cursor, Folder, MessageType};
use crate::journal::reader::{Reader, for_replay};
use crate::journal::shared::Shared;
use crate::journal::stats::{Role, Stats};
use crate::journal::threads::spawn;
use crate::journal::time::TimeSource;
use crate::sync::block_on;

const NAME_BYTES_MAX: usize = 255;

/// Fills a directory from a [`Stream`], on a thread of its own. As a *standby*, it can become the stream's writer.
///
/// [The manual](crate::manual::standby) has a whole program. A mirror holds the directory's lock, and prunes when the
/// writer does. Threads can share it, but the child of a fork cannot use it. Dropping it closes it.
pub struct Mirror {
    folder: Folder,
    shared: Arc<Shared>,
    control: Arc<Mutex<Control>>,
    health: Arc<Mutex<Health>>,
    thread: Thread,
    /// The process of that thread.
    process: u32,
}

impl Mirror {
    /// Starts a mirror, and returns when its directory has all that the stream had at the call.
    ///
    /// The directory may be new, an earlier copy of the stream, or a backup whose end the stream has not pruned yet.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the mirror has caught up. A task calls [`start`](Self::start).
    ///
    /// # Errors
    ///
    /// - [`Stream`](Error::Stream) with its reason, and [`Unreachable`](Error::Unreachable) after the patience.
    /// - [`Diverged`](Error::Diverged) if the directory contradicts the stream. It stays as it is then.
    /// - [`InUse`](Error::InUse), damage, or an error of the disk.
    pub fn open(folder: impl AsRef<Path>, stream: &Stream) -> Result<Self> {
        let mirror = Self::start(folder, stream)?;
        block_on(mirror.caught_up()).map(|_| mirror)
    }

    /// Starts a mirror, and returns at once. Await [`caught_up`](Self::caught_up) before you load a snapshot.
    ///
    /// # Errors
    ///
    /// If the path is empty, or the system refuses a thread.
    pub fn start(folder: impl AsRef<Path>, stream: &Stream) -> Result<Self> {
        Folder::at(folder.as_ref())?.mirror(stream)
    }

    /// Waits in a task until the directory has all that the stream had at the start. Returns the last record's number.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future only ends the wait.
    ///
    /// # Errors
    ///
    /// Those of [`open`](Self::open), and [`Closed`](Error::Closed) after a close.
    pub fn caught_up(&self) -> impl Future<Output = Result<Seq>> + Send + use<> {
        self.shared.stored(Seq::ZERO)
    }

    /// Returns the number of the last record that readers can get.
    pub fn last(&self) -> Seq {
        self.shared.head().last
    }

    /// Returns the mirror's role, how far it and its readers are behind, and what it has written.
    pub fn stats(&self) -> Stats {
        let shared = self.shared.stats();
        let control = self.control.lock();
        let role = match *control {
            Control { handover: Some(_), .. } => Role::Writer,
            Control { name: Some(_), is_closed: false, .. } => Role::Standby,
            _ => Role::Mirror,
        };
        let mut stats = Stats {
            role,
            has_failed: shared.has_failed,
            readers: shared.readers,
            dropped_readers: shared.dropped_readers,
            snapshot: shared.snapshot,
            snapshot_age: shared.snapshot_age,
            folder_bytes: shared.folder_bytes,
            ..control.stats
        };
        self.health.lock().add_to(&mut stats);
        stats
    }

    /// Returns a reader of the entries after a sequence number. It ends when the mirror has claimed, or is closed.
    ///
    /// The reader asks for no ticks: it gets those of the writer. At the journal's end, the call takes any schema,
    /// until a record comes. A first start and an upgrade need that.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the mirror has [caught up](Self::caught_up).
    ///
    /// # Errors
    ///
    /// Those of [`Reader::open`]. After [`Pruned`](Error::Pruned), here or from the reader, load the newest snapshot,
    /// and call again.
    pub fn read_after<T: 'static>(
        &self,
        schema: &str,
        codec: impl Codec<T>,
        seq: Seq,
    ) -> Result<Reader<T>> {
        block_on(self.caught_up())?;
        // A snapshot is in the folder a moment before the head that covers it is published.
        if seq > self.last() && self.folder.has_snapshot_from(seq)? {
            block_on(self.shared.stored(seq))?;
        }
        let expected = MessageType::of(schema, &codec);
        let cursor =
            Cursor::open_mirrored(self.folder.clone(), expected, seq, &self.shared.head())?;
        Reader::new(cursor, for_replay(codec), Some(self.shared.clone()))
    }

    /// Makes this mirror a standby: it claims the stream when the writer has closed, or was silent for its lease.
    ///
    /// The name is for operators, who see its first 255 bytes in the [status](Stream::status). From the claim on, the
    /// mirror keeps the lease, however long the program takes to apply the rest.
    pub fn stand_by(&self, name: &str) {
        self.control.lock().name = Some(name[..name.floor_char_boundary(NAME_BYTES_MAX)].into());
    }

    /// Returns a name for a standby: "process 17 on HOST". In containers, only the host tells two processes apart.
    pub fn default_name() -> String {
        let system = rustix::system::uname();
        format!("process {} on {}", process::id(), system.nodename().to_string_lossy())
    }

    /// Waits in a task until this standby has claimed the stream. Returns the number of the last record.
    ///
    /// For a mirror that does not stand by, only an error ends the wait.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future only ends the wait.
    ///
    /// # Errors
    ///
    /// The error that has ended the mirror, or [`Closed`](Error::Closed) after a close.
    pub fn claimed(&self) -> impl Future<Output = Result<Seq>> + Send + use<> {
        let (shared, control) = (self.shared.clone(), self.control.clone());
        async move {
            let last = shared.ended().await?;
            if control.lock().has_claimed { Ok(last) } else { Err(Error::Closed) }
        }
    }

    /// Waits for the claim, and opens the directory for writing. The journal stores each change in the stream first.
    ///
    /// A mirror that does not [stand by](Self::stand_by) yet does so now, under its [default name](Self::default_name).
    /// Dropping the builder releases the claim, as closing the journal does.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the claim, so a task awaits [`claimed`](Self::claimed) first. Then it reads what
    /// [`Journal::open`](crate::journal::Journal::open) reads.
    ///
    /// # Errors
    ///
    /// The error that has ended the mirror, [`Closed`](Error::Closed) after a close, and the errors of
    /// [`Journal::open`](crate::journal::Journal::open).
    pub fn into_journal<T: Send + 'static>(
        self,
        schema: &str,
        codec: impl Codec<T>,
    ) -> Result<Builder<T>> {
        self.open_journal(schema, codec)
    }

    /// See [`into_journal`](Self::into_journal).
    pub(in crate::journal) fn open_journal<T: Send + 'static>(
        &self,
        schema: &str,
        codec: impl Codec<T>,
    ) -> Result<Builder<T>> {
        self.folder.clone().open_by(schema, codec, |folder, schema| {
            self.control.lock().name.get_or_insert_with(Self::default_name);
            block_on(self.claimed())?;
            let handover = self.control.lock().handover.take();
            handover.ok_or(Error::Closed)?.recover(folder, schema)
        })
    }

    /// Ends the mirror, and releases its directory and any claim. Returns the number of the last record.
    ///
    /// Readers get the rest, and then their end. A second call returns the same.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the current request has ended, most often within a quarter of a second. A claim or a
    /// release that the servers do not answer takes the patience.
    ///
    /// # Errors
    ///
    /// The error that has ended the mirror, also long before the call.
    pub fn close(&self) -> Result<Seq> {
        self.request_close();
        let end = block_on(self.shared.clone().ended());
        let handover = self.control.lock().handover.take();
        drop(handover);
        end
    }

    pub(in crate::journal) fn request_close(&self) {
        self.control.lock().is_closed = true;
    }
}

impl Folder {
    /// See [`Mirror::start`].
    pub fn mirror(mut self, stream: &Stream) -> Result<Mirror> {
        self.thread_start.clone_from(&stream.thread_start);
        let time = TimeSource::after(SystemTime::UNIX_EPOCH, self.clone());
        let shared = Arc::new(Shared::new(None, time, None));
        let control = Arc::<Mutex<Control>>::default();
        let link = Link::new(stream.clone());
        let health = link.health.clone();

        let thread = spawn("mainspring-mirror", &self, {
            let (folder, shared, control) = (self.clone(), shared.clone(), control.clone());
            move || {
                let follow = || {
                    Following::open(link.stream.clone(), folder, shared.clone(), control)?.run(link)
                };
                let end = catch_unwind(AssertUnwindSafe(follow)).unwrap_or_else(|panic| {
                    Err(Error::Panicked { message: panic_message(&*panic).into() })
                });
                if let Err(error) = &end {
                    log!(ERROR, cause = error; "the mirror has ended");
                }
                shared.end(end);
            }
        })?;
        Ok(Mirror { folder: self, shared, control, health, thread, process: process::id() })
    }
}

impl Drop for Mirror {
    fn drop(&mut self) {
        if process::id() != self.process {
            // The child of a fork has no thread, and must not release its parent's claim.
            std::mem::forget(self.control.clone());
        } else if thread::current().id() == self.thread.id() {
            // A waker can own the handle. The thread must not wait for itself.
            self.request_close();
        } else {
            self.close().ok();
        }
    }
}

impl fmt::Debug for Mirror {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mirror")
            .field("folder", &self.folder)
            .field("last", &self.last())
            .finish_non_exhaustive()
    }
}
