//! The bytes of a snapshot: a header, the kept events and the keys in postcard, and then the state in CBOR.

use std::fmt::Display;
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
use crate::codec::described::{self, Value};
use crate::codec::digest::{Counting, digest};
use crate::codec::error::catching;
use crate::journal::files::Time;

const MAGIC: &[u8] = b"MSPR-DUR";
const FORMAT: u32 = 1;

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
    seq: Seq,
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
        let mut input = Input { seq, rest: bytes.strip_prefix(MAGIC).ok_or(Error::BareJournal)? };
        let format: u32 = input.take()?;
        if format != FORMAT {
            return Err(misfit(
                seq,
                format_args!("version {format} of its format is unknown here"),
            ));
        }

        let header: Header<'_> = input.take()?;
        let time = SystemTime::from(Time::from(header.nanos));
        let mut tracker = Tracker::new(
            Point { seq, time, digest: header.digest, checked: header.checked },
            limits,
        );
        tracker.version = header.version;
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
        Ok((Self { seq, schema, keys, bytes, start }, tracker))
    }

    pub(super) fn state<S: Value>(&self) -> Result<S> {
        catching(|| described::read_whole(&self.bytes[self.start..]))
            .map_err(|it| misfit(self.seq, it))
    }
}

struct Input<'a> {
    seq: Seq,
    rest: &'a [u8],
}

impl<'a> Input<'a> {
    fn take<T: Deserialize<'a>>(&mut self) -> Result<T> {
        let value;
        (value, self.rest) = postcard::take_from_bytes(self.rest)
            .map_err(|_| misfit(self.seq, "it is malformed"))?;
        Ok(value)
    }
}

/// A snapshot that was not read back yet.
pub(super) struct Draft {
    pub(super) seq: Seq,
    bytes: Vec<u8>,
    state_digest: u64,
}

impl Draft {
    pub(super) fn new(schema: &str, tracker: &Tracker, state: &impl Value) -> Result<Self> {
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
        put(&(FORMAT, header), &mut bytes);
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
        catching(|| described::write(state, &mut bytes)).map_err(|it| misfit(point.seq, it))?;
        Ok(Self { seq: point.seq, bytes, state_digest: digest_of(point.seq, state)? })
    }

    /// Returns the bytes, if a restart would get the same state from them.
    pub(super) fn read_back<S: Value>(self) -> Result<Vec<u8>> {
        let (snapshot, _) = Snapshot::parse(self.seq, self.bytes, None)?;
        if digest_of(self.seq, &snapshot.state::<S>()?)? == self.state_digest {
            Ok(snapshot.bytes)
        } else {
            Err(misfit(
                self.seq,
                "its `Deserialize` returns another value than `Serialize` was given",
            ))
        }
    }
}

fn put(value: &impl Serialize, bytes: &mut Vec<u8>) {
    postcard::serialize_with_flavor(value, bytes).expect("postcard holds numbers and texts");
}

fn digest_of(seq: Seq, state: &impl Serialize) -> Result<u64> {
    catching(|| digest(state, Counting::TypeNames)).map_err(|it| misfit(seq, it))
}

fn misfit(seq: Seq, cause: impl Display) -> Error {
    Error::Snapshot { seq, cause: cause.to_string() }
}

/// Returns the snapshot of any machine as one line of JSON. [`snapshot_at`](crate::journal::snapshot_at) loads it.
///
/// The JSON has the form `{"seq":7,"schema":"seats/1","keys":3,"events":0,"state":…}`, with the count of the kept
/// keys, and the last event's number. A map's key that is no text becomes one, and so does a float that is not finite.
///
/// # Errors
///
/// [`BareJournal`](Error::BareJournal) if no machine has written the bytes, and [`Snapshot`](Error::Snapshot) if they
/// have a later format.
pub fn snapshot_to_json(seq: Seq, bytes: &[u8]) -> Result<String> {
    let (Snapshot { schema, keys, bytes, start, .. }, tracker) =
        Snapshot::parse(seq, bytes.to_vec(), None)?;
    let state = described::to_json(&bytes[start..]).map_err(|it| misfit(seq, it))?;
    let (schema, events) = (serde_json::Value::from(schema), tracker.events.last());
    Ok(format!(
        r#"{{"seq":{seq},"schema":{schema},"keys":{keys},"events":{events},"state":{state}}}"#
    ))
}
