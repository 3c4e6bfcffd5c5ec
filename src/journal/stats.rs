//! What a journal has written, and how long the disk has taken.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Seq;

/// What a process does with its journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Role {
    /// It records.
    #[default]
    Writer,
    /// It follows a stream, and takes over when the writer ends.
    Standby,
    /// It only follows a stream.
    Mirror,
}

/// A report on a running journal, from [`Journal::stats`](super::Journal::stats). The counts begin at its start.
///
/// A mirror has the same report. It counts bytes and syncs, but no records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Stats {
    /// The number of the last record on the disk.
    pub last: Seq,
    /// The records that were synced: messages, ticks and gaps.
    pub records: u64,
    /// How many of the records are gaps.
    pub gaps: u64,
    /// The bytes of the records and of their blocks.
    pub bytes: u64,
    /// The syncs of blocks. Each sync of a writer has one block.
    pub syncs: u64,
    /// The time for writing and syncing all blocks.
    pub sync_time: Duration,
    /// The time for writing and syncing the slowest block.
    pub sync_time_max: Duration,
    /// Whether an error has ended the writer.
    pub has_failed: bool,
    /// How far the journal's time is ahead of the system's clock.
    #[serde(default)]
    pub clock_lead: Duration,
    /// Whether the process writes or follows.
    #[serde(default)]
    pub role: Role,
    /// How many messages of the stream a mirror has not applied yet, as of the servers' last answer.
    #[serde(default)]
    pub messages_behind: u64,
    /// The time since this process has last stored or received a message of the stream. Zero without a stream.
    #[serde(default)]
    pub silence: Duration,
    /// The requests to the stream's servers that have failed.
    #[serde(default)]
    pub retries: u64,
}

impl Stats {
    /// Counts a sync of so many bytes, whose last record has this number.
    pub(super) fn count_sync(&mut self, last: Seq, bytes: usize, took: Duration) {
        self.last = last;
        self.bytes += bytes as u64;
        self.syncs += 1;
        self.sync_time += took;
        self.sync_time_max = self.sync_time_max.max(took);
    }
}

#[cfg(feature = "openmetrics")]
#[cfg_attr(docsrs, doc(cfg(feature = "openmetrics")))]
impl Stats {
    /// Returns the report in the OpenMetrics text format, as a whole exposition.
    ///
    /// | family, after `mainspring_journal_` | value |
    /// |---|---|
    /// | `last` | the last number on the disk |
    /// | `records_total`, `gaps_total`, `bytes_total` | what was synced since the start |
    /// | `syncs_total` | the syncs of blocks |
    /// | `sync_seconds_total`, `sync_max_seconds` | the time to write and sync all blocks, and the slowest |
    /// | `failed` | 1 after an error |
    /// | `clock_lead_seconds` | how far the journal's time is ahead of the system's clock |
    /// | `role` | 0 for a writer, 1 for a [standby](crate::manual::standby), 2 for a mirror |
    /// | `messages_behind` | a mirror's lag |
    /// | `silence_seconds`, `retries_total` | with a stream: the time since the last message; the failed requests |
    pub fn to_open_metrics(&self) -> String {
        let mut text = String::new();
        self.add_to_open_metrics(&mut text);
        text
    }

    /// Adds the report to an exposition, such as that of an engine or a node. A text can hold one journal.
    ///
    /// ```
    /// let mut text = mainspring::Engine::new().stats().to_open_metrics();
    /// mainspring::journal::Stats::default().add_to_open_metrics(&mut text);
    /// assert!(text.contains("mainspring_clock 0\n") && text.contains("mainspring_journal_last 0\n"));
    /// assert_eq!(text.matches("# EOF").count(), 1);
    /// ```
    pub fn add_to_open_metrics(&self, text: &mut String) {
        use crate::engine::open_metrics::{END, Value, counter, gauge, seconds};

        let samples: [(_, Value); _] = [
            (gauge("journal_last", "The last number on the disk."), self.last.get().into()),
            (counter("journal_records", "Records that were synced."), self.records.into()),
            (counter("journal_gaps", "Records that stand for lost messages."), self.gaps.into()),
            (counter("journal_bytes", "Bytes that were synced."), self.bytes.into()),
            (counter("journal_syncs", "Blocks that were synced."), self.syncs.into()),
            (counter("journal_sync_seconds", "Time for all blocks."), self.sync_time.into()),
            (seconds("journal_sync_max_seconds", "The slowest block."), self.sync_time_max.into()),
            (gauge("journal_failed", "1 after an error."), u64::from(self.has_failed).into()),
            (seconds("journal_clock_lead_seconds", "Ahead of the clock."), self.clock_lead.into()),
            (gauge("journal_role", "0 writer, 1 standby, 2 mirror."), (self.role as u64).into()),
            (gauge("journal_messages_behind", "Lag of a mirror."), self.messages_behind.into()),
            (seconds("journal_silence_seconds", "Since the last message."), self.silence.into()),
            (counter("journal_retries", "Failed requests to servers."), self.retries.into()),
        ];
        text.truncate(text.strip_suffix(END).map_or(text.len(), str::len));
        for (family, value) in samples {
            family.write(text, [("", value)]).expect("a string takes everything");
        }
        text.push_str(END);
    }
}
