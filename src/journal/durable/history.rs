//! A snapshot with the records behind it, from a folder or from a mirror.

use std::sync::Arc;
use std::time::Duration;

use super::error::{Error, Result};
use super::settings::{Limits, Unsaved};
use super::snapshot::Snapshot;
use super::tracker::Tracker;
use crate::Seq;
use crate::codec::message::Message;
use crate::codec::named::Postcard;
use crate::engine::now;
use crate::journal::entry::{Entry, MACHINE_PREFIX};
use crate::journal::error::Error as JournalError;
use crate::journal::files::{Cursor, Folder};
use crate::journal::raw::Raw;
use crate::journal::reader::Reader;
#[cfg(feature = "jetstream")]
use crate::journal::stream::Mirror;

/// Returns the schema of a machine's journal.
pub(super) fn journal_schema(machine: &str) -> String {
    format!("{MACHINE_PREFIX}{machine}")
}

/// Where records come from.
#[derive(Clone)]
pub(super) enum Source {
    Files(Folder),
    #[cfg(feature = "jetstream")]
    Mirror(Arc<Mirror>),
}

/// The records of one version of the machine.
pub(super) struct Records<T> {
    source: Source,
    schema: String,
    after: Seq,
    /// None until a record is asked for, since another version may have written the last one.
    reader: Option<Reader<T>>,
    returned: Option<Entry<T>>,
}

impl<T: Message> Records<T> {
    /// Returns the next entry. Without a timeout, it does not wait.
    pub(super) fn next(&mut self, timeout: Option<Duration>) -> Result<Option<Entry<T>>> {
        if let Some(entry) = self.returned.take() {
            return Ok(Some(entry));
        }
        if self.reader.is_none() {
            self.reader = self.open(timeout)?;
        }
        self.reader.as_mut().map_or(Ok(None), |reader| receive(reader, timeout))
    }

    /// Has the next call return this entry again.
    pub(super) fn put_back(&mut self, entry: Entry<T>) {
        self.returned = Some(entry);
    }

    fn bytes(&self) -> u64 {
        self.reader.as_ref().map_or(0, Reader::bytes)
    }

    /// Returns none if the journal ends with another version, and no record comes.
    fn open(&self, timeout: Option<Duration>) -> Result<Option<Reader<T>>> {
        match &self.source {
            #[cfg(feature = "jetstream")]
            Source::Mirror(mirror) => {
                Ok(Some(mirror.read_after(&self.schema, Postcard, self.after)?))
            }
            Source::Files(folder) => {
                let open = || folder.reader(&self.schema, Postcard, self.after);
                match open() {
                    Err(JournalError::OtherSchema { .. }) => {}
                    reader => return Ok(Some(reader?)),
                }
                let cursor = Cursor::open(folder.clone(), None, self.after)?;
                let next = receive(&mut Reader::new(cursor, Arc::new(Raw), None)?, timeout)?;
                Ok(next.map(|_| open()).transpose()?)
            }
        }
    }
}

fn receive<T: 'static>(
    reader: &mut Reader<T>,
    timeout: Option<Duration>,
) -> Result<Option<Entry<T>>> {
    Ok(match timeout {
        Some(timeout) => reader.recv_timeout(timeout)?,
        None => reader.try_recv()?,
    })
}

pub(super) struct History {
    source: Source,
    /// None once its state is decoded.
    pub(super) snapshot: Option<Snapshot>,
    pub(super) snapshot_bytes: u64,
    pub(super) tracker: Tracker,
    /// A replay ends here, or at the end of the mirror.
    up_to: Seq,
    pub(super) unsaved: Unsaved,
    /// A snapshot at the last record, if an earlier version has written that.
    pub(super) boundary: Option<Vec<u8>>,
    /// Whether a writer will start behind the replay, and so needs that snapshot.
    pub(super) is_for_writer: bool,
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
        let Some((seq, bytes)) = folder.snapshot_at(up_to)? else {
            return Err(lack_of_snapshot(folder)?);
        };
        let snapshot_bytes = bytes.len() as u64;
        let (snapshot, tracker) = Snapshot::parse(seq, bytes, limits)?;
        Ok(Self {
            source,
            snapshot: Some(snapshot),
            snapshot_bytes,
            unsaved: Unsaved::since(tracker.point.time),
            tracker,
            up_to,
            boundary: None,
            is_for_writer: false,
            on_progress: Box::new(|_| Ok(())),
        })
    }

    /// Passes the next records to `apply`, which have to be those of this machine. Returns the later ones.
    pub(super) fn replay<T: Message>(
        &mut self,
        machine: &str,
        mut apply: impl FnMut(&mut Tracker, Entry<T>) -> Result,
    ) -> Result<Records<T>> {
        let mut records = Records {
            source: self.source.clone(),
            schema: journal_schema(machine),
            after: self.tracker.point.seq,
            reader: None,
            returned: None,
        };
        let timeout = (!matches!(self.source, Source::Files(_))).then_some(Duration::MAX);
        while self.tracker.point.seq < self.up_to {
            let last = self.tracker.point.seq;
            (self.on_progress)(last)?;
            let bytes_before = records.bytes();
            let entry = match records.next(timeout)? {
                Some(entry) => entry,
                None if timeout.is_some() => break,
                None => return Err(JournalError::Ahead { last }.into()),
            };
            if entry.seq > self.up_to {
                records.put_back(entry);
                break;
            }

            let began = now();
            apply(&mut self.tracker, entry)?;
            self.unsaved.work += now() - began;
            self.unsaved.bytes += records.bytes() - bytes_before;
            self.unsaved.records += 1;
        }
        Ok(records)
    }
}

/// Returns why a folder has no snapshot that is old enough.
fn lack_of_snapshot(folder: &Folder) -> Result<Error> {
    let cursor = Cursor::open(folder.clone(), None, Seq::MAX)?;
    Ok(match folder.snapshots()?.first() {
        _ if !cursor.schema().name.starts_with(MACHINE_PREFIX) => Error::BareJournal,
        Some(&first) => JournalError::Pruned { first }.into(),
        None => Error::Snapshot { seq: Seq::ZERO, cause: "the directory has no snapshot".into() },
    })
}
