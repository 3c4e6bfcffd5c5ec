//! The statistics of a journal in the OpenMetrics text format.

use std::fmt;

use super::{ReaderStats, Stats};
use crate::engine::open_metrics::{
    END, Escaped, Family, Labels, Value, counter, gauge, histogram, seconds,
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
        text.truncate(text.strip_suffix(END).map_or(text.len(), str::len));
        self.write_families(text).expect("a string takes everything");
        text.push_str(END);
    }

    fn write_families(&self, text: &mut String) -> fmt::Result {
        let samples: [(_, Value); _] = [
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
        ];
        for (family, value) in samples {
            family.write(text, [("", value)])?;
        }
        seconds("journal_snapshot_age_seconds", "Since the newest snapshot.")
            .write(text, self.snapshot_age.map(|age| ("", age.into())))?;
        // An alert on a counter needs its zero.
        let mut dropped = self.dropped_readers.clone();
        self.readers
            .iter()
            .filter_map(|it| it.name.clone())
            .for_each(|name| _ = dropped.entry(name).or_default());
        let dropped = dropped.iter();
        counter("journal_readers_dropped", "Readers that were dropped before the end.").write(
            text,
            dropped
                .map(|(name, count)| (format!("{{name=\"{}\"}}", Escaped(name)), (*count).into())),
        )?;

        // Each sample of a histogram has its own suffix, which stands where the labels begin.
        let bucket = |bound: &dyn fmt::Display| format!("_bucket{{le=\"{bound}\"}}");
        let buckets = Self::SYNC_BOUNDS.into_iter().zip(self.syncs_within);
        let buckets = buckets.map(|(bound, count)| (bucket(&Value::from(bound)), count.into()));
        let totals = [
            (bucket(&"+Inf"), self.syncs.into()),
            ("_count".into(), self.syncs.into()),
            ("_sum".into(), self.sync_time.into()),
        ];
        histogram("journal_sync_duration_seconds", "Time for each block.")
            .write(text, buckets.chain(totals))?;

        for (family, value_of) in READER_METRICS {
            let samples =
                self.readers.iter().map(|it| Some((Labels::of(it.id, &it.name), value_of(it)?)));
            family.write(text, samples.flatten())?;
        }
        Ok(())
    }
}
