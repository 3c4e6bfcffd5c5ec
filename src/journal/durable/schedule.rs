//! When a snapshot begins, and when it slows or stops the calls. Without I/O: times are arguments.
//!
//! A snapshot repeats the work of the records that it covers, and also loads and saves, which takes a time *L*. So it
//! never keeps up with a writer that works all the time. Once a restart would replay for [`PACED_FROM`], the writer
//! works for at most half of the time until the snapshot is saved. A restart then replays for at most `PACED_FROM` +
//! *L*, or for 2 *L* if that is more.

use std::ops::{AddAssign, Sub};
use std::time::{Duration, SystemTime};

use super::error::Error;
use super::settings::{DAY, Settings};

/// A snapshot begins after so much work.
const WORK_MAX: Duration = Duration::from_secs(3);
const PACED_FROM: Duration = Duration::from_secs(5);
/// The writer pauses when it is so far ahead of its pace. A shorter pause would take longer than it should.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// A start finds more than so much work only if the writers before it have not got to save.
const OVERDUE_WORK: Duration = Duration::from_secs(15);
/// Saving takes longer than loading, so 2 *L* are up to so many times the loading.
const OVERDUE_LOADINGS: u32 = 10;
/// It finds no more than so many times the bytes that begin a snapshot.
const OVERDUE_FACTOR: u64 = 4;

/// Some records, as a restart has to replay them.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Load {
    /// The time for decoding and applying them.
    pub(super) work: Duration,
    pub(super) bytes: u64,
    pub(super) records: u64,
}

impl Load {
    /// Returns a share of the load, which is between 0 and 1.
    pub(super) fn share(self, share: f64) -> Self {
        let scale = |count: u64| (count as f64 * share) as u64;
        Self {
            work: self.work.mul_f64(share),
            bytes: scale(self.bytes),
            records: scale(self.records),
        }
    }
}

impl AddAssign for Load {
    fn add_assign(&mut self, other: Self) {
        self.work += other.work;
        self.bytes += other.bytes;
        self.records += other.records;
    }
}

impl Sub for Load {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            work: self.work - other.work,
            bytes: self.bytes - other.bytes,
            records: self.records - other.records,
        }
    }
}

/// The snapshots of one writer.
pub(super) struct Schedule {
    settings: Settings,
    /// The records after the newest snapshot.
    unsaved: Load,
    /// The part of them that the last attempt has covered.
    attempted: Load,
    /// The time of the last record of that attempt, or of the newest snapshot.
    since: SystemTime,
    snapshot_bytes: u64,
    is_saving: bool,
    /// Why the last attempt has failed. The keeper chooses the time of the next one.
    failure: Option<Error>,
}

impl Default for Schedule {
    fn default() -> Self {
        Self::new(Settings::default(), Load::default(), SystemTime::UNIX_EPOCH, 0)
    }
}

impl Schedule {
    pub(super) fn new(
        settings: Settings,
        unsaved: Load,
        since: SystemTime,
        snapshot_bytes: u64,
    ) -> Self {
        Self {
            settings,
            unsaved,
            attempted: Load::default(),
            since,
            snapshot_bytes,
            is_saving: false,
            failure: None,
        }
    }

    pub(super) fn add(&mut self, load: Load) {
        self.unsaved += load;
    }

    /// Returns about how long a restart would replay.
    pub(super) fn replay_time(&self) -> Duration {
        self.unsaved.work
    }

    pub(super) fn snapshot_bytes(&self) -> u64 {
        self.snapshot_bytes
    }

    /// Whether a snapshot has to begin, after a record with this time.
    pub(super) fn is_due(&self, time: SystemTime) -> bool {
        let Load { work, bytes, records } = self.unsaved - self.attempted;
        !self.is_saving
            && self.failure.is_none()
            && (work >= WORK_MAX
                || bytes >= self.bytes_max()
                || records >= self.settings.snapshot_records
                || time >= self.since + DAY)
    }

    /// Returns the next time from which any record makes a snapshot due, after a record with this time.
    pub(super) fn due_at(&self, time: SystemTime) -> SystemTime {
        if time >= self.since + DAY { time + DAY } else { self.since + DAY }
    }

    /// Whether a start has to save before it takes calls. It has loaded its snapshot in so much time.
    ///
    /// A close gives up its snapshot if the journal has a stream. So a program that runs briefly may never save one.
    pub(super) fn is_overdue(&self, loading: Duration) -> bool {
        let work_max =
            OVERDUE_WORK.max(loading * OVERDUE_LOADINGS).min(self.settings.unsavable_time);
        self.unsaved.work >= work_max || self.unsaved.bytes / OVERDUE_FACTOR >= self.bytes_max()
    }

    fn bytes_max(&self) -> u64 {
        self.settings.segment_bytes().max(self.snapshot_bytes)
    }

    /// An attempt covers all records so far, of which the last has this time. It can move on by a further call.
    pub(super) fn begin(&mut self, time: SystemTime) {
        self.attempted = self.unsaved;
        self.since = time;
        self.is_saving = true;
    }

    /// The attempt has saved a snapshot of this size, or has found nothing to save.
    pub(super) fn succeed(&mut self, snapshot_bytes: Option<u64>) {
        if let Some(bytes) = snapshot_bytes {
            self.unsaved = self.unsaved - std::mem::take(&mut self.attempted);
            self.snapshot_bytes = bytes;
        }
        self.is_saving = false;
        self.failure = None;
    }

    pub(super) fn fail(&mut self, error: Error) {
        self.is_saving = false;
        self.failure = Some(error);
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Whether a further attempt can succeed where the last one has failed. A state changes only by a record.
    pub(super) fn can_retry(&self) -> bool {
        self.unsavable().is_none() || self.unsaved.records > self.attempted.records
    }

    /// Whether the writer has to keep to its [`Pace`].
    pub(super) fn is_paced(&self) -> bool {
        self.is_saving && self.failure.is_none() && self.unsaved.work >= PACED_FROM
    }

    /// Returns why the machine takes no new input: its state cannot be saved, and a restart would take too long.
    pub(super) fn refusal(&self) -> Option<&str> {
        self.unsavable().filter(|_| self.unsaved.work >= self.settings.unsavable_time)
    }

    fn unsavable(&self) -> Option<&str> {
        if let Some(Error::Snapshot { cause, .. }) = &self.failure { Some(cause) } else { None }
    }
}

/// Keeps a writer's work to half of the time. The time for which it waits anyway counts as a pause.
#[derive(Default)]
pub(super) struct Pace {
    /// When the writer may work again, on a monotonic clock.
    next_work_at: Duration,
}

impl Pace {
    /// Takes work that has ended now, and returns the pause after it.
    pub(super) fn pause_after(&mut self, work: Duration, now: Duration) -> Option<Duration> {
        // A pause that was too long is made up for, and a long idle time is not.
        let began = now.saturating_sub(work + PAUSE_MIN);
        self.next_work_at = self.next_work_at.max(began) + 2 * work;
        self.next_work_at.checked_sub(now).filter(|pause| *pause >= PAUSE_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Seq;

    const MILLISECOND: Duration = Duration::from_millis(1);

    fn work(work: Duration) -> Load {
        Load { work, bytes: 1, records: 1 }
    }

    /// Runs a busy writer for an hour, beside snapshots that load and save in so much time. Returns the longest replay,
    /// and the longest pause of a call.
    fn under_full_load(loading_and_saving: Duration) -> (Duration, Duration) {
        let (mut schedule, mut pace) = (Schedule::default(), Pace::default());
        let (mut now, mut saved_at) = (Duration::ZERO, None);
        let (mut longest_replay, mut longest_pause) = (Duration::ZERO, Duration::ZERO);
        while now < Duration::from_hours(1) {
            now += 10 * MILLISECOND;
            schedule.add(work(10 * MILLISECOND));
            longest_replay = longest_replay.max(schedule.replay_time());
            if schedule.is_paced() {
                let pause = pace.pause_after(10 * MILLISECOND, now).unwrap_or_default();
                longest_pause = longest_pause.max(pause);
                now += pause;
            }
            if saved_at.take_if(|at| *at <= now).is_some() {
                schedule.succeed(Some(1));
            }
            if schedule.is_due(SystemTime::UNIX_EPOCH) {
                schedule.begin(SystemTime::UNIX_EPOCH);
                saved_at = Some(now + schedule.replay_time() + loading_and_saving);
            }
        }
        (longest_replay, longest_pause)
    }

    #[test]
    fn a_busy_writer_leaves_ten_seconds_to_replay_or_twice_the_loading_and_saving() {
        for seconds in [0, 1, 5, 20, 100] {
            let (replay, pause) = under_full_load(Duration::from_secs(seconds));
            assert!(
                replay <= Duration::from_secs(10.max(2 * seconds)) + 100 * MILLISECOND,
                "{seconds} s: {replay:?}"
            );
            assert!(pause <= 10 * MILLISECOND, "{seconds} s: {pause:?}");
        }
    }

    #[test]
    fn a_writer_that_is_idle_for_half_of_the_time_does_not_pause() {
        let mut pace = Pace::default();
        let work = Duration::from_micros(300);
        assert!((1..1000).all(|nth| pace.pause_after(work, 2 * nth * work).is_none()));
    }

    #[test]
    fn only_a_snapshot_that_is_under_way_slows_the_calls_and_none_after_a_failed_one() {
        let mut schedule = Schedule::default();
        schedule.add(work(2 * PACED_FROM));
        assert!(!schedule.is_paced());
        schedule.begin(SystemTime::UNIX_EPOCH);
        assert!(schedule.is_paced());
        schedule.fail(Error::Closed);
        schedule.begin(SystemTime::UNIX_EPOCH);
        assert!(!schedule.is_paced());
    }

    #[test]
    fn calls_are_refused_after_ten_minutes_only_if_the_state_itself_cannot_be_saved() {
        let mut schedule = Schedule::default();
        let unsavable = Error::Snapshot { seq: Seq::ZERO, cause: "too deep".into() };
        schedule.add(work(Duration::from_secs(599)));
        schedule.fail(unsavable.clone());
        assert_eq!(schedule.refusal(), None);
        schedule.add(work(Duration::from_secs(1)));
        assert_eq!(schedule.refusal(), Some("too deep"));
        schedule.fail(Error::Journal(crate::journal::Error::Full { file: "snapshot".into() }));
        assert_eq!(schedule.refusal(), None);
    }
}
