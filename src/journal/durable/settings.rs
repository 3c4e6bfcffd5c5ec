//! What the builder sets.

use std::time::Duration;

use super::error::{Error, Result};
use crate::Seq;

pub(super) const DAY: Duration = Duration::from_hours(24);
const SEGMENT_BYTES_MIN: u64 = 4 << 10;
const SEGMENT_BYTES_MAX: u64 = 64 << 20;
/// A prune deletes whole segments, so the history has at least so many.
const SEGMENTS_PER_HISTORY: u64 = 16;

#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub(super) capacity: usize,
    pub(super) limits: Limits,
    /// None keeps all.
    pub(super) history: Option<Retention>,
    pub(super) snapshot_records: u64,
    /// A state that cannot be saved takes inputs until a restart would replay for so long.
    pub(super) unsavable_time: Duration,
    pub(super) repairs: Repairs,
}

/// How much is kept beside the machine. No limit changes the state or an output.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) key_time: Duration,
    pub(super) keys: usize,
    pub(super) key_bytes: usize,
    pub(super) event_bytes: usize,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Retention {
    pub(super) time: Duration,
    pub(super) bytes: u64,
}

/// What a replay lets pass.
#[derive(Clone, Debug, Default)]
pub(super) struct Repairs {
    pub(super) accepted: Vec<Seq>,
    pub(super) skipped: Vec<Seq>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            capacity: 1024,
            limits: Limits {
                key_time: DAY,
                keys: 1_000_000,
                key_bytes: 128 << 20,
                event_bytes: 16 << 20,
            },
            history: Some(Retention { time: 7 * DAY, bytes: 1 << 30 }),
            snapshot_records: u64::MAX,
            unsavable_time: Duration::from_mins(10),
            repairs: Repairs::default(),
        }
    }
}

impl Settings {
    /// Returns the settings for a stream that holds so many bytes.
    pub(super) fn within(&self, stream_bytes: Option<u64>) -> Self {
        let half = stream_bytes.map_or(u64::MAX, |bytes| bytes / 2);
        let history = self.history.map(|it| Retention { bytes: it.bytes.min(half), ..it });
        Self { history, ..self.clone() }
    }

    pub(super) fn segment_bytes(&self) -> u64 {
        self.history
            .map_or(u64::MAX, |it| it.bytes / SEGMENTS_PER_HISTORY)
            .clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX)
    }
}

impl Repairs {
    /// Fails if a repair names a record that is yet to come. A later restart would skip a call that was answered.
    pub(super) fn check(&self, last: Seq) -> Result {
        match self.accepted.iter().chain(&self.skipped).find(|seq| **seq > last) {
            Some(seq) => Err(Error::of_program(format!(
                "`skip` or `accept_difference` names the number {seq}, and the last record is {last}"
            ))),
            None => Ok(()),
        }
    }
}
