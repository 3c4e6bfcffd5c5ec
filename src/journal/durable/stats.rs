//! The report on a running machine.

use std::time::Duration;

use serde::Serialize;

use crate::Seq;
#[cfg(feature = "openmetrics")]
use crate::base::metrics::{Families, counter, gauge};
use crate::journal::stats::Stats as JournalStats;

/// A report on a machine, from [`Durable::stats`](super::Durable::stats). The counts begin at its `open`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Stats {
    /// The number of the last record that was applied.
    pub applied: Seq,
    /// Whether a panic or an error has ended the machine.
    pub has_failed: bool,
    /// The time that the writer has spent on applying records.
    pub apply_time: Duration,
    /// The inputs with a known key, which were not recorded again.
    pub repeats: u64,
    /// The inputs that the writer has refused.
    pub refused: u64,
    /// How many keys are kept.
    pub keys: usize,
    /// The size of these keys, as [`key_bytes_max`](super::Builder::key_bytes_max) counts it.
    pub key_bytes: usize,
    /// The number of the last event.
    pub events: u64,
    /// The snapshots that were saved since the recovery.
    pub snapshots: u64,
    /// The times that the writer's state has passed through its encoding for a snapshot.
    pub reloads: u64,
    /// About how long a restart would replay the records after the newest snapshot. Only a writer knows that.
    pub replay_time: Duration,
    /// The attempts to save a snapshot or to prune that have failed.
    pub failed_snapshots: u64,
    /// The replays, for a snapshot or on a standby, that have differed from the first run, or have panicked.
    pub differences: u64,
    /// The report of the journal or of the mirror, with the role and the newest snapshot.
    pub journal: JournalStats,
}

#[cfg(feature = "openmetrics")]
#[cfg_attr(docsrs, doc(cfg(feature = "openmetrics")))]
impl Stats {
    /// Returns the report in the OpenMetrics text format, as a whole exposition with the families of the journal.
    ///
    /// | family, after `mainspring_durable_` | value |
    /// |---|---|
    /// | `failed` | 1 after a panic or an error |
    /// | `applied`, `events` | the number of the last applied record, and of the last event |
    /// | `apply_seconds_total` | the time for applying records |
    /// | `repeats_total`, `refused_total` | the inputs without a record |
    /// | `keys`, `key_bytes` | the kept keys |
    /// | `snapshots_total`, `failed_snapshots_total` | the attempts to save |
    /// | `reloads_total` | the snapshots for which calls have paused |
    /// | `replay_seconds` | about how long a restart would replay |
    /// | `differences_total` | the replays that have differed |
    pub fn to_open_metrics(&self) -> String {
        self.families().into_text()
    }

    /// Adds the report to an exposition, such as that of a node. A text can hold one machine or one journal.
    pub fn add_to_open_metrics(&self, text: &mut String) {
        self.families().add_to(text);
    }

    fn families(&self) -> Families {
        let own = Families::of([
            (
                gauge("durable_failed", "1 after a panic or an error."),
                u64::from(self.has_failed).into(),
            ),
            (gauge("durable_applied", "The last applied record."), self.applied.get().into()),
            (gauge("durable_events", "The last event."), self.events.into()),
            (counter("durable_apply_seconds", "Time for applying."), self.apply_time.into()),
            (counter("durable_repeats", "Inputs with a known key."), self.repeats.into()),
            (counter("durable_refused", "Inputs that were refused."), self.refused.into()),
            (gauge("durable_keys", "Keys that are kept."), (self.keys as u64).into()),
            (gauge("durable_key_bytes", "Their size."), (self.key_bytes as u64).into()),
            (counter("durable_snapshots", "Snapshots that were saved."), self.snapshots.into()),
            (counter("durable_failed_snapshots", "Failed attempts."), self.failed_snapshots.into()),
            (counter("durable_reloads", "Reloads of the live state."), self.reloads.into()),
            (
                gauge("durable_replay_seconds", "Time that a restart would replay."),
                self.replay_time.into(),
            ),
            (
                counter("durable_differences", "Replays that have differed."),
                self.differences.into(),
            ),
        ]);
        own.and(self.journal.families())
    }
}

#[cfg(feature = "openmetrics")]
impl prometheus_client::collector::Collector for Stats {
    fn encode(
        &self,
        encoder: prometheus_client::encoding::DescriptorEncoder<'_>,
    ) -> std::fmt::Result {
        self.families().encode(encoder)
    }
}
