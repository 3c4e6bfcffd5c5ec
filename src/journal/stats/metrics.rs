//! The statistics of a journal in the OpenMetrics text format.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::{ReaderStats, Stats};
use crate::base::metrics::{
    Families, Family, Labels, Value, counter, gauge, histogram, labels, labels_of, seconds,
};

type ReaderMetric = (Family, fn(&ReaderStats) -> Option<Value>);

const READER_METRICS: [ReaderMetric; 4] = [
    (gauge("journal_reader_applied", "The last applied number."), |it| {
        Some(it.applied.get().into())
    }),
    (gauge("journal_reader_records_behind", "Records that are not applied."), |it| {
        Some(it.records_behind.into())
    }),
    (seconds("journal_reader_behind_seconds", "Age of the oldest of them."), |it| {
        Some(it.time_behind.into())
    }),
    (gauge("journal_reader_backlog_limit", "Above this, the journal takes no input."), |it| {
        it.backlog_limit.map(Value::from)
    }),
];

#[cfg_attr(docsrs, doc(cfg(feature = "openmetrics")))]
impl Stats {
    /// Returns the report in the OpenMetrics text format, as a whole exposition.
    ///
    /// | family, after `mainspring_journal_` | value |
    /// |---|---|
    /// | `last` | the last number on the disk |
    /// | `records_total`, `gaps_total`, `bytes_total` | what was synced since the start |
    /// | `refused_total` | the messages that were too large, or that the codec has refused |
    /// | `snapshot`, `snapshot_age_seconds` | the number of the newest snapshot, or 0; its age, if there is one |
    /// | `folder_bytes` | the size of the files |
    /// | `syncs_total` | the syncs of blocks |
    /// | `sync_seconds_total`, `sync_max_seconds` | the time to write and sync all blocks, and the slowest |
    /// | `sync_duration_seconds` | a histogram of that time, for each block |
    /// | `reader_records_behind`, `reader_behind_seconds` | the backlog of each [reader](ReaderStats), and its age |
    /// | `reader_applied` | the number up to which each reader has applied all entries |
    /// | `reader_backlog_limit` | the limit of a reader that can hold the writer back |
    /// | `readers_dropped_total` | by `name`: the readers that were dropped before the end, as by a panic |
    /// | `failed` | 1 after an error |
    /// | `clock_lead_seconds` | how far the journal's time is ahead of the system's clock |
    /// | `role` | 0 for a writer, 1 for a [standby](crate::manual::standby), 2 for a mirror |
    /// | `messages_behind` | a mirror's lag |
    /// | `silence_seconds`, `retries_total` | with a stream: the time since the last message; the failed requests |
    ///
    /// A reader has the label `id`, and `name` if it has a name.
    pub fn to_open_metrics(&self) -> String {
        self.families().into_text()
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
        self.families().add_to(text);
    }

    pub(in crate::journal) fn families(&self) -> Families {
        let mut all = Families::of([
            (gauge("journal_last", "The last number on the disk."), self.last.get().into()),
            (counter("journal_records", "Records that were synced."), self.records.into()),
            (counter("journal_gaps", "Records that stand for lost messages."), self.gaps.into()),
            (counter("journal_refused", "Messages that were refused."), self.refused.into()),
            (
                gauge("journal_snapshot", "The newest snapshot."),
                self.snapshot.unwrap_or_default().get().into(),
            ),
            (gauge("journal_folder_bytes", "The size of the files."), self.folder_bytes.into()),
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
            (histogram("journal_sync_duration_seconds", "Time for each block."), self.sync_times()),
        ]);
        let age = self.snapshot_age.map(|age| (Labels::new(), age.into()));
        all.add(seconds("journal_snapshot_age_seconds", "Since the newest snapshot."), age);

        // An alert on a counter needs its zero.
        let mut dropped = self.dropped_readers.clone();
        for name in self.readers.iter().filter_map(|it| it.name.clone()) {
            dropped.entry(name).or_default();
        }
        let dropped = dropped.iter().map(|(name, it)| (labels([("name", name)]), (*it).into()));
        all.add(
            counter("journal_readers_dropped", "Readers that were dropped before the end."),
            dropped,
        );

        for (family, value_of) in READER_METRICS {
            let sample = |it: &ReaderStats| Some((labels_of(it.id, &it.name), value_of(it)?));
            all.add(family, self.readers.iter().filter_map(sample));
        }
        all
    }

    fn sync_times(&self) -> Value {
        let bounds = Self::SYNC_BOUNDS.iter().map(|it| it.as_secs_f64()).chain([f64::INFINITY]);
        let mut before = 0;
        let within = self.syncs_within.into_iter().chain([self.syncs]);
        let counts =
            within.map(|count| count.saturating_sub(std::mem::replace(&mut before, count)));
        let buckets = bounds.zip(counts).collect();
        Value::Histogram { sum: self.sync_time.as_secs_f64(), count: self.syncs, buckets }
    }
}

impl Collector for Stats {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.families().encode(encoder)
    }
}
