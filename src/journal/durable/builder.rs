//! The settings of a machine, and its start.

use std::error;
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::error::Result;
use super::handle::Durable;
use super::hub::Hub;
use super::inputs::{Inputs, MakeInputs};
use super::keeper::{First, Keeper};
use super::machine::StateMachine;
use super::settings::{Retention, Settings};
use crate::journal::error::Result as JournalResult;
use crate::journal::files::{Folder, ThreadStart};
#[cfg(feature = "jetstream")]
use crate::journal::stream::Stream;
use crate::journal::threads::spawn;
use crate::sync::block_on;
use crate::{Engine, Seq};

/// The settings of a machine. [`Durable::builder`] makes it. They can change from one start to the next.
#[must_use = "a machine does nothing until it is opened"]
pub struct Builder<M: StateMachine> {
    folder: JournalResult<Folder>,
    first: First<M>,
    settings: Settings,
    inputs: Option<MakeInputs<M>>,
    thread_start: Option<ThreadStart>,
    #[cfg(feature = "jetstream")]
    stream: Option<Stream>,
}

impl<M: StateMachine> Durable<M> {
    /// Opens the machine in a directory, and returns when it has recovered. A new directory gets the state from
    /// `first`.
    ///
    /// # Blocking
    ///
    /// Loads the newest snapshot, replays the records behind it, and fires the timers that are overdue.
    ///
    /// # Errors
    ///
    /// Those of [`Builder::open`].
    pub fn open(
        folder: impl AsRef<Path>,
        first: impl FnOnce() -> M + Send + 'static,
    ) -> Result<Self> {
        Self::builder(folder, first).open()
    }

    /// Returns the settings for the machine in a directory. A new directory gets the state from `first`.
    pub fn builder(
        folder: impl AsRef<Path>,
        first: impl FnOnce() -> M + Send + 'static,
    ) -> Builder<M> {
        Builder::new(Folder::at(folder.as_ref()), Box::new(first))
    }
}

impl Folder {
    /// See [`Durable::builder`].
    pub fn durable<M: StateMachine>(
        self,
        first: impl FnOnce() -> M + Send + 'static,
    ) -> Builder<M> {
        Builder::new(Ok(self), Box::new(first))
    }
}

impl<M: StateMachine> Builder<M> {
    fn new(folder: JournalResult<Folder>, first: Box<dyn FnOnce() -> M + Send>) -> Self {
        Self {
            folder,
            first: First::Function(first),
            settings: Settings::default(),
            inputs: None,
            thread_start: None,
            #[cfg(feature = "jetstream")]
            stream: None,
        }
    }

    /// Sets how many calls can wait for the writer: 1,024 by default. Further callers wait for a place.
    pub fn capacity(mut self, calls: usize) -> Self {
        self.settings.capacity = calls;
        self
    }

    /// Sets how long a key is kept while the table is not full: 24 hours by default, and at least 60 seconds.
    ///
    /// A key does not age while no writer runs.
    pub fn keep_keys(mut self, time: Duration) -> Self {
        self.settings.limits.key_time = time;
        self
    }

    /// Sets how many keys the table holds: a million by default.
    ///
    /// A new key pushes the oldest one out of a full table, unless that is in its first 60 seconds. Then the new key is
    /// [refused](super::Refusal::TooManyKeys). So the default lasts for 16,000 new keys a second.
    pub fn keys_max(mut self, count: usize) -> Self {
        self.settings.limits.keys = count;
        self
    }

    /// Sets the size at which the [table of keys](Self::keys_max) is full: 128 MiB by default.
    ///
    /// A key counts with its text, its encoded output, and 64 bytes. In memory, it takes about 100 bytes more.
    pub fn key_bytes_max(mut self, bytes: usize) -> Self {
        self.settings.limits.key_bytes = bytes;
        self
    }

    /// Sets the size of the last events that are kept: 16 MiB by default. Each counts with its encoding, and 32 bytes.
    pub fn event_bytes_max(mut self, bytes: usize) -> Self {
        self.settings.limits.event_bytes = bytes;
        self
    }

    /// Sets how far back a [`Replay`](super::Replay) can begin: by default 7 days, within 1 GiB of files.
    ///
    /// The machine prunes at its start and after each snapshot, and further if the disk is full. It always keeps the
    /// last two snapshots, with the records behind them. Of the older ones, about 16 stay, spread over the history. In
    /// a NATS stream with a limit, the history has at most half of that.
    pub fn history(mut self, time: Duration, bytes: u64) -> Self {
        self.settings.history = Some(Retention { time, bytes });
        self
    }

    /// Has the machine prune nothing: neither records nor snapshots, also not on a full disk.
    pub fn keep_all_history(mut self) -> Self {
        self.settings.history = None;
        self
    }

    /// Has a snapshot begin after so many records at the latest.
    ///
    /// One also begins after 3 seconds of applying, and after a day. It also begins when the records are larger than
    /// both the last snapshot and a segment, which has 64 MiB, or a sixteenth of the history's size if that is less.
    pub fn snapshot_every(mut self, records: u64) -> Self {
        self.settings.snapshot_records = records.max(1);
        self
    }

    /// Sets how long a restart may replay while the state cannot be saved: 10 minutes by default.
    ///
    /// Beyond that, new calls are [refused](super::Refusal::Unsavable), and further inputs wait, until a snapshot
    /// succeeds. Timers, repeats and reads go on. A failure of the disk refuses no call.
    ///
    /// `Duration::MAX` lifts the limit. Start with that to make a call that mends the state.
    pub fn unsavable_for(mut self, replay_time: Duration) -> Self {
        self.settings.unsavable_time = replay_time;
        self
    }

    /// Gives the machine inputs beside its calls, such as a subscription to a topic.
    ///
    /// The function runs at the start and at each takeover, on the machine's thread, and gets a new engine. What it
    /// returns lives until that writer has ended, such as a node. [The manual](super#further-inputs) has an example.
    pub fn inputs<K: Send + 'static>(
        mut self,
        mut make: impl FnMut(&Engine, &mut Inputs<M>) -> Result<K, Box<dyn error::Error + Send + Sync>>
        + Send
        + 'static,
    ) -> Self {
        self.inputs = Some(Box::new(move |engine, inputs| Ok(Box::new(make(engine, inputs)?))));
        self
    }

    /// Keeps the journal in a NATS stream. The process begins as a standby, and takes over when the stream has no
    /// writer.
    ///
    /// The stream has to [exist](Stream::create). After a lost lease, the process stands by again.
    #[cfg(feature = "jetstream")]
    #[cfg_attr(docsrs, doc(cfg(feature = "jetstream")))]
    pub fn stream(mut self, stream: Stream) -> Self {
        self.stream = Some(stream);
        self
    }

    /// Lets the recovery go on behind the [difference](super::Error::Differs) that ends at this number.
    ///
    /// The state is then the one of the replay, although callers have got other outputs. The start saves a snapshot, so
    /// the next one does not need the option. Each further difference needs a call of its own.
    pub fn accept_difference(mut self, last: impl Into<Seq>) -> Self {
        self.settings.repairs.accepted.push(last.into());
        self
    }

    /// Has the recovery skip the record at which the machine has [panicked](super::Error::Panicked).
    ///
    /// Its key stays [refused](super::Refusal::Skipped). The start saves a snapshot, so the next one does not need the
    /// option. A timer that panics fires again at the next record, so only a mended program gets past it.
    ///
    /// The start fails for a number behind the last record.
    pub fn skip(mut self, seq: impl Into<Seq>) -> Self {
        self.settings.repairs.skipped.push(seq.into());
        self
    }

    /// Runs a closure at the start of each thread of the machine, for example to pin it to a core.
    ///
    /// `mainspring-journal` records and applies, and `mainspring-durable` recovers and makes the snapshots. With a
    /// NATS stream, the closure also replaces that of the `Stream`.
    pub fn on_thread_start(mut self, start: impl Fn() + Send + Sync + 'static) -> Self {
        self.thread_start = Some(Arc::new(start));
        self
    }

    /// Opens the machine, and returns when it has recovered. With a NATS stream, it returns as a standby that has
    /// caught up.
    ///
    /// # Blocking
    ///
    /// Loads the newest snapshot, replays the records behind it, and fires the timers that are overdue.
    ///
    /// # Errors
    ///
    /// - [`Differs`](super::Error::Differs) or [`Panicked`](super::Error::Panicked) if the replay fails.
    /// - [`BareJournal`](super::Error::BareJournal) or [`OtherMachine`](super::Error::OtherMachine) for the directory
    ///   of another program, and [`Snapshot`](super::Error::Snapshot) if the state's type does not fit.
    /// - [`Program`](super::Error::Program) if a function or a setting of the program is at fault.
    /// - Those of [`Journal::open`](crate::journal::Journal::open), such as `InUse` or `OtherType`.
    pub fn open(self) -> Result<Durable<M>> {
        let mut folder = self.folder?;
        folder.thread_start.clone_from(&self.thread_start);
        folder.frees_space = self.settings.history.is_some();
        #[cfg(feature = "jetstream")]
        let has_stream = self.stream.is_some();
        #[cfg(not(feature = "jetstream"))]
        let has_stream = false;
        let hub = Arc::new(Hub::new(has_stream));
        let keeper = Keeper {
            hub: hub.clone(),
            folder: folder.clone(),
            settings: self.settings,
            first: Some(self.first),
            inputs: self.inputs,
            #[cfg(feature = "jetstream")]
            stream: self.stream.map(|stream| match self.thread_start {
                Some(start) => stream.on_thread_start(move || start()),
                None => stream,
            }),
        };
        spawn("mainspring-durable", &folder, move || keeper.run())?;
        block_on(
            hub.board.status.until(|status| status.role.map(Ok).or_else(|| status.failure())),
        )?;
        Ok(Durable::new(hub))
    }
}

impl<M: StateMachine> fmt::Debug for Builder<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("folder", &self.folder)
            .field("settings", &self.settings)
            .finish_non_exhaustive()
    }
}
