//! A snapshot with the records behind it, from a folder or from a mirror.

use std::sync::Arc;
use std::time::Duration;

use super::call::Call;
use super::call_codec::CallCodec;
use super::error::{Error, Result};
use super::schedule::Load;
use super::settings::Limits;
use super::snapshot::{Front, Origin, Snapshot};
use super::tracker::{Point, Tracker};
use crate::Seq;
use crate::codec::message::Message;
use crate::engine::now;
use crate::journal::entry::{Entry, MachineFormat, Schema};
use crate::journal::error::{Error as JournalError, Result as JournalResult};
use crate::journal::files::{Cursor, Folder};
use crate::journal::raw::Raw;
use crate::journal::reader::Reader;
#[cfg(feature = "jetstream")]
use crate::journal::stream::Mirror;

/// Where records come from.
#[derive(Clone)]
pub(super) enum Source {
    Files(Folder),
    #[cfg(feature = "jetstream")]
    Mirror(Arc<Mirror>),
}

/// The records of one version of the machine, in each format.
pub(super) struct Records<I, O> {
    source: Source,
    machine: &'static str,
    format: MachineFormat,
    /// The number of the last record that a reader has returned.
    after: Seq,
    /// None until a record is asked for, since another version may have written the last one.
    reader: Option<Reader<Call<I, O>>>,
    returned: Option<Entry<Call<I, O>>>,
}

impl<I: Message, O: 'static> Records<I, O> {
    /// Returns the next entry. Without a timeout, it does not wait.
    pub(super) fn next(&mut self, timeout: Option<Duration>) -> Result<Option<Entry<Call<I, O>>>> {
        if let Some(entry) = self.returned.take() {
            return Ok(Some(entry));
        }
        loop {
            let entry = self.receive(timeout);
            if let Err(JournalError::OtherSchema { found, .. }) = &entry
                && let Some((format, machine)) = MachineFormat::split(&found.name)
                && machine == self.machine
                && format != self.format
            {
                self.format = format;
                self.reader = None;
                continue;
            }
            if let Ok(Some(entry)) = &entry {
                self.after = entry.seq;
            }
            return Ok(entry?);
        }
    }

    /// Has the next call return this entry again.
    pub(super) fn put_back(&mut self, entry: Entry<Call<I, O>>) {
        self.returned = Some(entry);
    }

    fn bytes(&self) -> u64 {
        self.reader.as_ref().map_or(0, Reader::bytes)
    }

    fn receive(&mut self, timeout: Option<Duration>) -> JournalResult<Option<Entry<Call<I, O>>>> {
        if self.reader.is_none() {
            self.reader = self.open(timeout)?;
        }
        self.reader.as_mut().map_or(Ok(None), |reader| receive(reader, timeout))
    }

    /// Returns none if the journal ends with another version or format, and no record comes.
    fn open(&self, timeout: Option<Duration>) -> JournalResult<Option<Reader<Call<I, O>>>> {
        let (schema, codec) =
            (self.format.schema(self.machine), || CallCodec::new::<I>(self.format));
        match &self.source {
            #[cfg(feature = "jetstream")]
            Source::Mirror(mirror) => mirror.read_after(&schema, codec(), self.after).map(Some),
            Source::Files(folder) => {
                let open = || folder.reader(&schema, codec(), self.after);
                match open() {
                    Err(JournalError::OtherSchema { .. }) => {}
                    reader => return reader.map(Some),
                }
                let cursor = Cursor::open(folder.clone(), None, self.after)?;
                let next = receive(&mut Reader::new(cursor, Arc::new(Raw), None)?, timeout)?;
                next.map(|_| open()).transpose()
            }
        }
    }
}

fn receive<T: 'static>(
    reader: &mut Reader<T>,
    timeout: Option<Duration>,
) -> JournalResult<Option<Entry<T>>> {
    match timeout {
        Some(timeout) => reader.recv_timeout(timeout),
        None => reader.try_recv(),
    }
}

pub(super) struct History {
    folder: Folder,
    source: Source,
    /// None once its state is decoded.
    pub(super) snapshot: Option<Snapshot>,
    /// The last record of that snapshot.
    pub(super) start: Point,
    /// How long it has taken to read and decode the snapshot.
    pub(super) loading: Duration,
    pub(super) tracker: Tracker,
    /// A replay ends here, or at the end of the mirror.
    pub(super) up_to: Seq,
    /// The records that were replayed.
    pub(super) replayed: Load,
    /// Gets the position before each record, and can end the replay.
    pub(super) on_progress: Box<dyn FnMut(Seq) -> Result>,
}

impl History {
    /// Loads the newest snapshot with a number up to `up_to`.
    pub(super) fn load(
        folder: &Folder,
        source: Source,
        up_to: Seq,
        limits: Option<Limits>,
    ) -> Result<Self> {
        let began = now();
        let found = match folder.snapshot_at(up_to)? {
            Some(found) => found,
            // The first snapshot may have come meanwhile.
            None => {
                let error = lack_of_snapshot(folder)?;
                folder.snapshot_at(up_to)?.ok_or(error)?
            }
        };
        let (snapshot, tracker) = Snapshot::parse(found.0, found.1, limits)?;
        Ok(Self {
            folder: folder.clone(),
            source,
            snapshot: Some(snapshot),
            start: tracker.point,
            loading: now() - began,
            tracker,
            up_to,
            replayed: Load::default(),
            on_progress: Box::new(|_| Ok(())),
        })
    }

    /// Passes the next records to `apply`, which have to be those of this machine. Returns the later ones.
    pub(super) fn replay<I: Message, O: 'static>(
        &mut self,
        machine: &'static str,
        mut apply: impl FnMut(&mut Tracker, Entry<Call<I, O>>) -> Result,
    ) -> Result<Records<I, O>> {
        let mut records = Records {
            source: self.source.clone(),
            machine,
            format: MachineFormat::NEWEST,
            after: self.tracker.point.seq,
            reader: None,
            returned: None,
        };
        let mut began = now();
        while self.tracker.point.seq < self.up_to {
            let last = self.tracker.point.seq;
            (self.on_progress)(last)?;
            let bytes_before = records.bytes();
            let entry = match records.next(None)? {
                Some(entry) => entry,
                None if matches!(self.source, Source::Files(_)) => {
                    return Err(JournalError::Ahead { last }.into());
                }
                None => {
                    let Some(entry) = records.next(Some(Duration::MAX))? else { break };
                    began = now();
                    entry
                }
            };
            if entry.seq > self.up_to {
                records.put_back(entry);
                break;
            }

            apply(&mut self.tracker, entry)?;
            let ended = now();
            let work = ended - std::mem::replace(&mut began, ended);
            // Another format has another reader, which counts from 0.
            self.replayed +=
                Load { work, bytes: records.bytes().saturating_sub(bytes_before), records: 1 };
        }
        Ok(records)
    }

    /// Returns the origin of this version's snapshot at the last record that was replayed, if there is one.
    pub(super) fn origin_here(&self) -> Result<Option<Origin>> {
        let Front { version, origin } = Front::of(&self.folder, self.tracker.point.seq)?;
        Ok((version == Some(self.tracker.version)).then_some(origin))
    }

    /// Returns about how much of the replay comes after a later snapshot. A standby has followed for a long time.
    pub(super) fn replayed_after(&self, snapshot: Seq) -> Load {
        let numbers_after =
            |seq: Seq| self.tracker.point.seq.get().saturating_sub(seq.get()) as f64;
        self.replayed
            .share((numbers_after(snapshot) / numbers_after(self.start.seq).max(1.0)).min(1.0))
    }
}

/// Returns why a folder has no snapshot that is old enough.
fn lack_of_snapshot(folder: &Folder) -> Result<Error> {
    let cursor = Cursor::open(folder.clone(), None, Seq::MAX)?;
    let schema = cursor.schema();
    if MachineFormat::split(&schema.name).is_none() && *schema != Schema::UNSET {
        return Ok(Error::BareJournal);
    }
    let has_records = folder.last_record()? > Seq::ZERO;
    Ok(match folder.snapshots()?.first() {
        Some(&first) => JournalError::Pruned { first }.into(),
        None if has_records => {
            Error::Snapshot { seq: Seq::ZERO, cause: "the directory has no snapshot".into() }
        }
        // The first writer is making the first state.
        None => JournalError::NoJournal { folder: folder.path().into() }.into(),
    })
}
