//! Opens a journal, collects its inputs, and starts its thread.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, thread};

use super::entry::Schema;
use super::error::{Error, Result};
use super::files::{Folder, Recovered};
use super::handle::Journal;
use super::shared::Shared;
use super::writer::{Input, Settings, Writer};
use crate::codec::named::Codec;
use crate::sync::without_signals;
use crate::{Engine, Merge, Receiver, Seq};

const SEGMENT_BYTES: u32 = 64 << 20;
/// The offset of a block has 32 bits, and the last block of a segment begins below its limit.
const SEGMENT_BYTES_MAX: u32 = 1 << 31;

/// A journal that is locked and recovered, and does not record yet. [`Journal::open`] makes it.
#[must_use = "a journal records nothing until it is started"]
pub struct Builder<T: 'static> {
    folder: Folder,
    schema: Schema,
    codec: Arc<dyn Codec<T>>,
    recovered: Recovered,
    inputs: Vec<Merge<Input<T>>>,
    settings: Settings,
}

impl<T: Send + 'static> Journal<T> {
    /// Opens the journal in a folder for writing, or creates it. Cuts a last block that a crash has torn.
    ///
    /// `schema` names the type of the messages, such as `book/1`. Choose a new name when their encoding changes: a
    /// reader refuses records of another schema or codec.
    ///
    /// # Blocking
    ///
    /// Reads the header of each segment, and the whole last segment. Syncs the files.
    ///
    /// # Errors
    ///
    /// [`InUse`](Error::InUse) while another writer has the journal. Damage, which changes nothing.
    /// [`Name`](Error::Name), [`Version`](Error::Version), [`OtherJournal`](Error::OtherJournal), or an error of the
    /// disk.
    pub fn open(
        folder: impl AsRef<Path>,
        schema: &str,
        codec: impl Codec<T>,
    ) -> Result<Builder<T>> {
        Folder::at(folder.as_ref())?.open(schema, codec)
    }
}

impl Folder {
    /// See [`Journal::open`].
    pub fn open<T: 'static>(self, schema: &str, codec: impl Codec<T>) -> Result<Builder<T>> {
        let schema = Schema { name: checked(schema)?, codec: checked(codec.name())? };
        Ok(Builder {
            recovered: self.recover(&schema)?,
            folder: self,
            schema,
            codec: codec.prepared_for_many().map_or_else(|| Arc::new(codec) as _, Arc::from),
            inputs: Vec::new(),
            settings: Settings { segment_bytes: SEGMENT_BYTES.into(), poll: None },
        })
    }
}

fn checked(name: &str) -> Result<String> {
    let name = name.to_owned();
    if matches!(u8::try_from(name.len()), Ok(1..)) { Ok(name) } else { Err(Error::Name { name }) }
}

impl<T: Send + 'static> Builder<T> {
    /// Returns the number of the last record, or 0. The engine has to [start after](crate::Builder::start_after) it.
    pub fn last(&self) -> Seq {
        self.recovered.appender.head().last
    }

    /// Returns the schema with which the journal was last started, or created.
    ///
    /// If it is not the one that was given to `open`, [`start`](Self::start) begins a new segment.
    pub fn stored_schema(&self) -> &Schema {
        self.recovered.appender.schema()
    }

    /// Adds an input: each of its messages is recorded as what `wrap` makes of it.
    ///
    /// The senders of a channel, and the broadcasters of a member, wait for a slow disk. What a
    /// [skipping member](crate::Group::subscribe_skipping) or a topic loses is recorded as a
    /// [gap](super::Record::Gap). No two inputs may get the same broadcast. Notices are not recorded.
    pub fn input<M: Send + 'static>(
        mut self,
        from: Receiver<M>,
        mut wrap: impl FnMut(M) -> T + Send + Sync + 'static,
    ) -> Self {
        let map = move |message| Input::Message(wrap(message));
        self.inputs.push(from.map_with_gaps(map, || Input::Ended));
        self
    }

    /// Has an idle writer sleep for this time between two looks at its inputs. Then no sender has to wake it.
    ///
    /// That saves a sender a system call, and delays a record or a tick by up to `pause`.
    pub fn poll_every(mut self, pause: Duration) -> Self {
        self.settings.poll = Some(pause);
        self
    }

    /// Sets the size at which the next block begins a new segment: 64 MiB by default, and 2 GiB at most.
    ///
    /// Opening reads the last segment, and pruning deletes whole segments.
    pub fn segment_bytes(mut self, bytes: u32) -> Self {
        self.settings.segment_bytes = bytes.min(SEGMENT_BYTES_MAX).into();
        self
    }

    /// Starts the thread that records the inputs. A journal without inputs records only ticks, until it is closed.
    ///
    /// # Blocking
    ///
    /// Unites the [shards](crate::how_it_works#words) of the inputs, for good, as a [`Merge`] does.
    ///
    /// # Errors
    ///
    /// [`Order`](Error::Order) if the engine's clock is below [`last`](Self::last). [`Foreign`](Error::Foreign) if an
    /// input belongs to another engine. An error of the disk, or if the system refuses a thread.
    pub fn start(self, engine: &Engine) -> Result<Journal<T>> {
        let (last, clock) = (self.last(), engine.clock().now());
        if clock < last {
            return Err(Error::Order { seq: clock, last });
        }
        let Self { folder, schema, codec, recovered, mut inputs, settings } = self;
        let Recovered { lock, mut appender } = recovered;

        let open_inputs = inputs.len();
        let channel = engine.options().name("journal ticks").channel();
        let (ticks, tick_input) = channel.expect("the options are the engine's own");
        inputs.push(tick_input.map_with_gaps(|()| Input::Tick, || Input::Close));
        let inputs = Merge::new(inputs).map_err(|_| Error::Foreign)?;

        if *appender.schema() != schema {
            appender.begin_segment(schema.clone())?;
        }
        let id = appender.id();
        let shared = Arc::new(Shared::new(appender.head(), appender.time().into(), ticks, lock));
        let writer = Writer::new(codec.clone(), shared.clone(), settings, appender, open_inputs);
        let thread = thread::Builder::new().name("mainspring-journal".into());
        let writer = without_signals(|| thread.spawn(move || writer.run(inputs)))
            .map_err(|error| Error::of_call("start the thread of", folder.path().into(), error))?;
        Ok(Journal { folder, id, schema, codec, shared, writer: writer.thread().clone() })
    }
}

impl<T> fmt::Debug for Builder<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("folder", &self.folder)
            .field("inputs", &self.inputs.len())
            .finish_non_exhaustive()
    }
}
