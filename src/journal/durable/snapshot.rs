//! The bytes of a snapshot: a header, the kept events and the keys in postcard, and then the state as a stored value.

use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use super::call::Key;
use super::error::{Error, Result};
use super::event_log::EventLog;
use super::keys::Kept;
use super::settings::Limits;
use super::tracker::{Point, Tracker};
use crate::Seq;
use crate::base::varint;
use crate::codec::stored;
use crate::journal::entry::MachineFormat;
use crate::journal::files::{Folder, Time};

const MAGIC: &[u8] = b"MSPR-DUR";
/// The magic, the header and the origin are shorter.
const FRONT_BYTES_MAX: usize = 512;

#[derive(Serialize, Deserialize)]
struct Header<'a> {
    schema: &'a str,
    version: u32,
    nanos: u64,
    digest: u64,
    checked: Seq,
    /// The number of the last event of an earlier version.
    earlier_events: u64,
    dropped_events: u64,
    events: usize,
    keys: usize,
}

/// How a snapshot came about. The first format has none.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Origin {
    /// The writer's state was loaded from these bytes at this reload since the last record, or at none for 0.
    pub(super) reloads: u32,
    /// Whether a replay of this version has differed.
    pub(super) has_differed: bool,
    /// Whether a replay from the snapshot before this one may fail, or need another version. It is never thinned out.
    pub(super) is_anchor: bool,
    /// The size of all snapshots before this one. A stream keeps those that were thinned out.
    pub(super) bytes_before: u64,
}

impl Default for Origin {
    fn default() -> Self {
        Self { reloads: 0, has_differed: false, is_anchor: true, bytes_before: 0 }
    }
}

#[derive(Serialize, Deserialize)]
struct StoredKey<'a> {
    text: &'a str,
    uptime: u32,
    version: u32,
    input_digest: [u8; 8],
    output: Option<&'a [u8]>,
}

/// A snapshot whose state is not decoded yet.
pub(super) struct Snapshot {
    pub(super) seq: Seq,
    pub(super) format: MachineFormat,
    pub(super) schema: String,
    keys: usize,
    bytes: Vec<u8>,
    /// Where the state begins.
    start: usize,
}

impl Snapshot {
    /// Reads all but the state. Without limits, the tracker gets neither keys nor events.
    pub(super) fn parse(
        seq: Seq,
        bytes: Vec<u8>,
        limits: Option<Limits>,
    ) -> Result<(Self, Tracker)> {
        let mut input = Input { seq, rest: &bytes };
        let (format, header, origin) = input.take_front()?;
        let time = SystemTime::from(Time::from(header.nanos));
        let mut tracker = Tracker::new(
            Point { seq, time, digest: header.digest, checked: header.checked },
            limits,
        );
        tracker.version = header.version;
        tracker.reloads = origin.reloads.max(1);
        tracker.has_differed = origin.has_differed;
        tracker.events = EventLog::after(header.dropped_events);
        tracker.earlier_events = header.earlier_events;
        for _ in 0..header.events {
            let event: &[u8] = input.take()?;
            tracker.events.push(event.into(), limits.map_or(0, |it| it.event_bytes));
        }
        for _ in 0..header.keys {
            let StoredKey { text, uptime, version, input_digest, output } = input.take()?;
            let Some(limits) = &limits else { continue };
            let key = Key { text: text.into(), uptime };
            let input_digest = u64::from_le_bytes(input_digest);
            tracker
                .keys
                .insert(Kept { key, version, input_digest, output: output.map(Box::from) }, limits);
        }

        let (schema, keys) = (header.schema.to_owned(), header.keys);
        let start = bytes.len() - input.rest.len();
        Ok((Self { seq, format, schema, keys, bytes, start }, tracker))
    }

    pub(super) fn state(&self) -> &[u8] {
        &self.bytes[self.start..]
    }
}

/// What the first bytes of a snapshot tell. The default stands for one that cannot be read.
#[derive(Default)]
pub(super) struct Front {
    /// How many upgrades the machine had behind it.
    pub(super) version: Option<u32>,
    pub(super) origin: Origin,
}

impl Front {
    pub(super) fn of(folder: &Folder, seq: Seq) -> Result<Self> {
        let bytes = folder.peek_at_snapshot(seq, FRONT_BYTES_MAX)?;
        let front = Input { seq, rest: &bytes }.take_front();
        Ok(front
            .map(|(_, header, origin)| Self { version: Some(header.version), origin })
            .unwrap_or_default())
    }
}

struct Input<'a> {
    seq: Seq,
    rest: &'a [u8],
}

impl<'a> Input<'a> {
    fn take_front(&mut self) -> Result<(MachineFormat, Header<'a>, Origin)> {
        self.rest = self.rest.strip_prefix(MAGIC).ok_or(Error::BareJournal)?;
        let number: u32 = self.take()?;
        let format = MachineFormat::ALL.into_iter().find(|it| *it as u32 == number);
        let format = format.ok_or_else(|| {
            self.misfit(format!("version {number} of its format is unknown here"))
        })?;
        let header = self.take()?;
        let origin = if format == MachineFormat::First { Origin::default() } else { self.take()? };
        Ok((format, header, origin))
    }

    fn take<T: Deserialize<'a>>(&mut self) -> Result<T> {
        let value;
        (value, self.rest) = postcard::take_from_bytes(self.rest)
            .map_err(|_| self.misfit("it is malformed".into()))?;
        Ok(value)
    }

    fn misfit(&self, cause: String) -> Error {
        Error::Snapshot { seq: self.seq, cause }
    }
}

/// Returns the bytes of a snapshot, which are made of those of its state.
pub(super) fn assemble(
    schema: &str,
    tracker: &Tracker,
    origin: Origin,
    mut state: Vec<u8>,
) -> Vec<u8> {
    let Tracker { point, version, keys, events, .. } = tracker;
    let header = Header {
        schema,
        version: *version,
        nanos: Time::from(point.time).into(),
        digest: point.digest,
        checked: point.checked,
        earlier_events: tracker.earlier_events,
        dropped_events: events.last_dropped(),
        events: events.iter().len(),
        keys: keys.iter().len(),
    };

    let mut bytes = MAGIC.to_vec();
    put(&(MachineFormat::NEWEST as u32, header, origin), &mut bytes);
    for event in events.iter() {
        varint::put(&mut bytes, event.len() as u64);
        bytes.extend_from_slice(event);
    }
    for Kept { key, version, input_digest, output } in keys.iter() {
        let stored = StoredKey {
            text: &key.text,
            uptime: key.uptime,
            version: *version,
            input_digest: input_digest.to_le_bytes(),
            output: output.as_deref(),
        };
        put(&stored, &mut bytes);
    }
    // The state is the larger part, so it stays in its buffer.
    state.splice(..0, bytes);
    state
}

fn put(value: &impl Serialize, bytes: &mut Vec<u8>) {
    postcard::serialize_with_flavor(value, bytes).expect("postcard holds numbers and texts");
}

/// Returns the snapshot of any machine as one line of JSON. [`snapshot_at`](crate::journal::snapshot_at) loads it.
///
/// The JSON has the form `{"seq":7,"schema":"seats/1","keys":3,"events":0,"state":…}`, with the count of the kept
/// keys, and the last event's number. A map's key that is no text becomes one, and so does a float that is not finite.
///
/// # Errors
///
/// [`BareJournal`](Error::BareJournal) if no machine has written the bytes. [`Snapshot`](Error::Snapshot) if they have
/// a later format, or if the state is stored without names because its type does not read the names that it writes.
pub fn snapshot_to_json(seq: Seq, bytes: &[u8]) -> Result<String> {
    let (snapshot, tracker) = Snapshot::parse(seq, bytes.to_vec(), None)?;
    let state = stored::to_json(snapshot.state())
        .map_err(|it| Error::Snapshot { seq, cause: it.to_string() })?;
    let (keys, events) = (snapshot.keys, tracker.events.last());
    let schema = serde_json::Value::from(snapshot.schema);
    Ok(format!(
        r#"{{"seq":{seq},"schema":{schema},"keys":{keys},"events":{events},"state":{state}}}"#
    ))
}
