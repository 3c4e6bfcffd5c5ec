//! What a check tells.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use crate::Seq;
use crate::journal::entry::Schema;
use crate::journal::error::Error;

/// What [`check`](super::check()) has found.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
#[must_use = "the journal is intact only if `damage` is empty"]
pub struct Report {
    /// The segments up to the first damage, each as far as it is good.
    pub segments: Vec<SegmentReport>,
    /// The numbers of the intact snapshots from which a program can recover.
    pub snapshots: Vec<Seq>,
    /// The bytes of a last block that was not written whole. That is no damage: the next writer cuts it.
    pub torn_bytes: u64,
    /// The first damage in the segments, the first that no snapshot covers, and each other damaged file. It is empty if
    /// the journal is intact.
    pub damage: Vec<Error>,
    /// The segments behind the first damage. They are read only if a snapshot covers it.
    pub unread: Vec<PathBuf>,
    /// An intact snapshot behind the first damage, and the segment that goes on there. A program can recover from
    /// the snapshot, and keeps its newer records.
    pub covered_by: Option<(Seq, PathBuf)>,
    /// Why a service cannot start from the directory as it is.
    pub obstacle: Option<Error>,
    /// What a [cut](super::cut()) would achieve. None if there is no damage.
    pub repair: Option<Repair>,
    /// How far the time of the last record is ahead of the system's clock.
    pub clock_lead: Duration,
    pub(super) last: Seq,
}

impl Report {
    /// Returns the last good number. Damage that a snapshot covers does not lower it.
    pub fn last(&self) -> Seq {
        self.last
    }

    /// Returns whether a service can open the journal, load its newest snapshot, and read all records after that.
    ///
    /// Without a snapshot, it needs the records from the beginning.
    pub fn can_start(&self) -> bool {
        self.obstacle.is_none()
    }
}

/// What a [cut](super::cut()) achieves for a damaged journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Repair {
    /// It keeps all that a recovery needs.
    Lossless,
    /// It gives up the records after the [last good number](Report::last).
    Lossy,
    /// No state can be recovered afterwards either. Only files from a backup help.
    Useless,
}

/// One segment in a [`Report`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SegmentReport {
    /// Its file.
    pub file: PathBuf,
    /// The schema of its messages.
    pub schema: Schema,
    /// The last number before it.
    pub after: Seq,
    /// The number of its last record. It is `after` if the segment has none.
    pub last: Seq,
    /// The times of its first and its last record.
    pub times: Option<(SystemTime, SystemTime)>,
    /// Its messages, ticks and gaps.
    pub records: u64,
    /// How many of the records are gaps.
    pub gaps: u64,
    /// The bytes of its header and its good blocks.
    pub bytes: u64,
}
