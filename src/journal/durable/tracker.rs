//! What is kept beside the machine: its position, the open digest, the keys and the events.

use std::time::SystemTime;

use serde::Serialize;

use super::call::Key;
use super::error::{Error, Result};
use super::event_log::EventLog;
use super::keys::{Kept, Keys};
use super::settings::{Limits, Repairs};
use crate::Seq;
use crate::codec::digest::{Counting, digest, mix};
use crate::codec::error::catching;

/// What a value is, for the digest.
const EVENT: u64 = 1;
const OUTPUT: u64 = 2;

/// Turns a stored output or event of one version into that of the next.
pub(super) type Conversion = Box<dyn FnMut(&[u8]) -> Vec<u8>>;

/// The last applied record, with the digest of what callers and consumers have got.
#[derive(Clone, Copy, Debug)]
pub(super) struct Point {
    pub(super) seq: Seq,
    pub(super) time: SystemTime,
    /// It covers the outputs and events of the records after `checked`.
    pub(super) digest: u64,
    pub(super) checked: Seq,
}

impl Point {
    pub(super) fn first(time: SystemTime) -> Self {
        Self { seq: Seq::ZERO, time, digest: 0, checked: Seq::ZERO }
    }

    /// Fails unless the first run had this digest here.
    pub(super) fn compare(&self, digest: u64) -> Result {
        let first = Seq::new(self.checked.get() + 1).min(self.seq);
        if digest == self.digest { Ok(()) } else { Err(Error::Differs { first, last: self.seq }) }
    }
}

pub(super) struct Tracker {
    pub(super) point: Point,
    /// How many upgrades the machine has behind it.
    pub(super) version: u32,
    /// How often the state has passed through its encoding since the last record.
    pub(super) reloads: u32,
    /// Whether the state had a slab when it last did that.
    pub(super) has_slab: bool,
    /// Whether a rehearsal of this version has differed.
    pub(super) has_differed: bool,
    pub(super) keys: Keys,
    pub(super) events: EventLog,
    /// The number of the last event of an earlier version.
    pub(super) earlier_events: u64,
    /// None in a follower, which keeps neither keys nor events.
    pub(super) limits: Option<Limits>,
    pub(super) repairs: Repairs,
    /// Whether the start has to save this version's state, since the next replay would need a repair.
    pub(super) is_repaired: bool,
}

impl Tracker {
    pub(super) fn new(point: Point, limits: Option<Limits>) -> Self {
        Self {
            point,
            version: 0,
            reloads: 0,
            has_slab: false,
            has_differed: false,
            keys: Keys::new(),
            events: EventLog::default(),
            earlier_events: 0,
            limits,
            repairs: Repairs::default(),
            is_repaired: false,
        }
    }

    /// Compares a recorded digest with the open one, and begins the next. After an error, nothing has changed.
    pub(super) fn check(&mut self, recorded: u64) -> Result {
        if let Err(difference) = self.point.compare(recorded) {
            if !self.repairs.accepted.contains(&self.point.seq) {
                return Err(difference);
            }
            self.is_repaired = true;
        }
        self.point.digest = 0;
        self.point.checked = self.point.seq;
        Ok(())
    }

    pub(super) fn note_upgrade(&mut self) {
        self.version += 1;
        self.earlier_events = self.events.last();
        self.reloads = 0;
        self.has_slab = false;
        self.has_differed = false;
    }

    /// Converts the kept outputs and events of earlier versions.
    pub(super) fn convert_earlier(
        &mut self,
        outputs: Option<Conversion>,
        events: Option<Conversion>,
    ) {
        if let Some(convert) = outputs {
            self.keys.convert_outputs(self.version, convert);
        }
        if let Some(convert) = events {
            self.events.convert(self.earlier_events, convert);
        }
    }

    /// Moves to a record. Returns whether the machine applies it.
    pub(super) fn enter(&mut self, seq: Seq, time: SystemTime) -> bool {
        self.point.seq = seq;
        self.point.time = time;
        self.reloads = 0;
        let is_skipped = self.repairs.skipped.contains(&seq);
        self.is_repaired |= is_skipped;
        !is_skipped
    }

    /// Adds an event with its stored form. A tracker without limits does not read that.
    pub(super) fn add_event(&mut self, event: &impl Serialize, stored: &[u8]) {
        self.add_to_digest(EVENT, event);
        match self.limits {
            Some(limits) => self.events.push(stored.into(), limits.event_bytes),
            None => self.events = EventLog::after(self.events.last() + 1),
        }
    }

    pub(super) fn add_output(&mut self, output: &impl Serialize) {
        self.add_to_digest(OUTPUT, output);
    }

    pub(super) fn add_key(&mut self, key: Key, input_digest: u64, output: Option<Box<[u8]>>) {
        let Some(limits) = &self.limits else { return };
        self.keys.insert(Kept { key, version: self.version, input_digest, output }, limits);
    }

    fn add_to_digest(&mut self, kind: u64, value: &impl Serialize) {
        let words = [kind, self.point.seq.get(), digest_of(value, Counting::OnlyData)];
        self.point.digest = words.into_iter().fold(self.point.digest, mix);
    }
}

/// Returns the digest by which a repeat is compared with its first call.
pub(super) fn digest_of_input(input: &impl Serialize) -> u64 {
    digest_of(input, Counting::OrderOfLists)
}

/// Returns 0 for a value that cannot be serialized.
fn digest_of(value: &impl Serialize, counting: Counting) -> u64 {
    catching(|| digest(value, counting)).unwrap_or(0)
}
