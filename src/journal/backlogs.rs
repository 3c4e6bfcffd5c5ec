//! How far the readers of this process are behind, and the hold that a reader can put on the writer.
//!
//! Numbers have holes, so records are counted. A reader counts the entries that it has applied, and the writer counts
//! those that it has published. The *base* of a reader connects the two: a number, and the writer's count up to it.
//!
//! ```text
//!            earlier runs           │          this run
//!   ────────●───────────────────────┼─────────────┼──────●───────┼─────────▶ head
//!           a                       mark          mark   b       mark
//! ```
//!
//! The reader `b` counts from the mark in front of it, and so has its base where it begins. The reader `a` has its base
//! at the first mark, and estimates the records up to there from the size of the files.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant, SystemTime};

use crossbeam_utils::CachePadded;
use parking_lot::{Condvar, Mutex, MutexGuard};

use super::files::{Folder, Head, Time};
use super::stats::{ReaderStats, SLOW, WARNING_INTERVAL};
use crate::Seq;
use crate::base::log;
use crate::engine::now;

/// A segment has a further mark after so many bytes. A new reader counts at most that much, and one block.
const MARK_BYTES: u64 = 4 << 20;
/// The oldest marks are forgotten. Their records then count as those of an earlier run.
const MARKS_MAX: usize = 1 << 16;

/// The dropped readers are counted under so many names.
const DROPPED_NAMES_MAX: usize = 64;

/// The records that a new head adds to the one before.
#[derive(Clone, Copy, Default)]
pub(super) struct Added {
    pub(super) records: u64,
    /// The time of the first one.
    pub(super) since: Time,
}

/// A head, and the count of the records up to it.
#[derive(Clone, Copy)]
struct Mark {
    head: Head,
    records: u64,
}

/// The backlogs of all readers of one writer or mirror.
#[derive(Default)]
pub(super) struct Backlogs {
    state: Mutex<State>,
    /// The writer waits here while a reader holds it back.
    hold: Condvar,
}

#[derive(Default)]
struct State {
    marks: VecDeque<Mark>,
    /// The published head. None until a mirror has caught up.
    end: Option<Mark>,
    readers: BTreeMap<u64, Registered>,
    last_id: u64,
    dropped: BTreeMap<Box<str>, u64>,
    /// The limits of the readers that have one, by their ids.
    limits: BTreeMap<u64, u64>,
    ticks_requested: u64,
    is_close_requested: bool,
    /// When the writer has last warned of a hold.
    warned_at: Option<Instant>,
}

/// A reader, as the statistics and the writer see it.
struct Registered {
    name: Option<Box<str>>,
    origin: Origin,
    applied: Arc<CachePadded<Applied>>,
}

/// Where a reader has begun.
#[derive(Clone, Copy)]
struct Origin {
    after: Seq,
    /// It is not below `after`.
    base: Seq,
    /// The writer's count up to the base.
    records: u64,
    /// About so many records lie between `after` and the base.
    estimate: u64,
}

/// What a reader publishes for each entry. All accesses are relaxed: statistics may be a moment old, and the lock
/// orders the stores before the look of a writer that waits.
#[derive(Default)]
struct Applied {
    seq: AtomicU64,
    /// The last entry that the reader has returned, and may still be applying.
    returned: AtomicU64,
    /// The applied entries behind the base.
    count: AtomicU64,
    /// The time of the next record, if there is one.
    next_time: AtomicU64,
}

impl Registered {
    /// Returns how many records are not applied, when the writer has counted so many.
    fn records_behind(&self, records: u64) -> u64 {
        let Origin { after, base, records: at_base, estimate } = self.origin;
        let counted = records.saturating_sub(at_base + self.applied.count.load(Relaxed));

        // The estimate falls evenly, and reaches 0 exactly at the base.
        let seqs_left = base.get().saturating_sub(self.applied.seq.load(Relaxed));
        let seqs = (base.get() - after.get()).max(1);
        counted + (u128::from(estimate) * u128::from(seqs_left)).div_ceil(seqs.into()) as u64
    }
}

impl Backlogs {
    /// Counts the records of a new head. The caller keeps readers from seeing that head until this call has returned.
    pub(super) fn publish(&self, head: Head, added: Added) {
        let state = &mut *self.state.lock();
        let Some(before) = state.end else {
            state.end = Some(Mark { head, records: 0 });
            return state.marks.extend(state.end);
        };
        if head.last == before.head.last {
            return;
        }
        state.end = Some(Mark { head, records: before.records + added.records });

        // A reader that has applied everything cannot know the time of the next record.
        for Registered { applied, .. } in state.readers.values() {
            if applied.seq.load(Relaxed) == before.head.last.get() {
                applied.next_time.store(added.since.into(), Relaxed);
            }
        }

        // A prune deletes whole segments. So the mark for a new segment lies in front of its first record.
        let is_near = |mark: &Mark| {
            before.head.segment == head.segment && before.head.bytes_since(&mark.head) < MARK_BYTES
        };
        if !state.marks.back().is_some_and(is_near) {
            state.marks.drain(..(state.marks.len() + 1).saturating_sub(MARKS_MAX));
            state.marks.push_back(before);
        }
    }

    /// Adds a reader that begins after a number. That is not beyond the head. `now` is the journal's time.
    pub(super) fn register(
        self: &Arc<Self>,
        folder: &Folder,
        after: Seq,
        now: SystemTime,
    ) -> Backlog {
        let (origin, next_time) = self.find_origin(folder, after);
        let next_time = next_time.unwrap_or(now);
        let applied = Arc::new(CachePadded::new(Applied {
            seq: after.get().into(),
            returned: after.get().into(),
            count: 0.into(),
            next_time: AtomicU64::new(Time::from(next_time).into()),
        }));

        let mut state = self.state.lock();
        state.last_id += 1;
        let id = state.last_id;
        state.readers.insert(id, Registered { name: None, origin, applied: applied.clone() });
        Backlog { all: self.clone(), id, applied, base: origin.base, next_time, is_limited: false }
    }

    /// Returns the origin of a new reader, and the time of its first record. The reader itself reports bad files.
    fn find_origin(&self, folder: &Folder, after: Seq) -> (Origin, Option<SystemTime>) {
        let (front, behind) = {
            let state = self.state.lock();
            let end = state.end.expect("a reader is made after the first head");
            let index = state.marks.partition_point(|mark| mark.head.last <= after);
            let front = index.checked_sub(1).map(|index| state.marks[index]);
            (front, state.marks.get(index).copied().unwrap_or(end))
        };
        let exact = |records| Origin { after, base: after, records, estimate: 0 };
        if after >= behind.head.last {
            return (exact(behind.records), None);
        }

        if let Some(mark) = front
            && let Ok((count, time)) = folder.count_records(mark.head.last, after, &behind.head)
        {
            return (exact(mark.records + count), time);
        }
        let (estimate, time) = folder.estimate_records(after, &behind.head).unwrap_or((1, None));
        (Origin { after, base: behind.head.last, records: behind.records, estimate }, time)
    }

    /// Returns a report on each reader. `now` is the journal's time.
    pub(super) fn stats(&self, now: SystemTime) -> Vec<ReaderStats> {
        let state = self.state.lock();
        let report = |(&id, reader): (&u64, &Registered)| {
            let records_behind = reader.records_behind(state.end.map_or(0, |end| end.records));
            // Relaxed: the values may not fit together while the reader goes on.
            let next_time = Time::from(reader.applied.next_time.load(Relaxed));
            let applied = Seq::new(reader.applied.seq.load(Relaxed));
            let age = now.duration_since(next_time.into()).unwrap_or_default();
            ReaderStats {
                id,
                name: reader.name.clone(),
                applied,
                records_behind,
                backlog_limit: state.limits.get(&id).copied(),
                time_behind: if records_behind == 0 { Duration::ZERO } else { age },
            }
        };
        state.readers.iter().map(report).collect()
    }

    pub(super) fn dropped(&self) -> BTreeMap<Box<str>, u64> {
        self.state.lock().dropped.clone()
    }

    /// Returns how far a prune may go that aims at this number. Warns of the reader that holds it back.
    pub(super) fn limit_prune(&self, up_to: Seq) -> Seq {
        let state = self.state.lock();
        let readers = state.readers.iter();
        let slowest = readers.map(|(id, it)| (it.applied.returned.load(Relaxed), *id)).min();
        let Some((returned, id)) = slowest.filter(|(seq, _)| *seq < up_to.get()) else {
            return up_to;
        };
        let name = state.readers[&id].name.clone().unwrap_or_default();
        drop(state);
        log!(
            WARN, reader = id, name = name.escape_debug(), at = returned, up_to = up_to;
            "a prune stops in front of a reader that is behind"
        );
        returned.into()
    }

    /// Returns how many further records the writer may take, after it has taken so many records and ticks.
    pub(super) fn allowance(&self, records: u64, ticks: u64) -> u64 {
        self.state.lock().allowance(records, ticks)
    }

    /// Waits until the [allowance](Self::allowance) is not 0, and returns it.
    pub(super) fn wait_for_allowance(&self, records: u64, ticks: u64) -> u64 {
        let mut state = self.state.lock();
        let mut is_long = false;
        loop {
            match state.allowance(records, ticks) {
                0 if is_long => self.hold.wait(&mut state),
                0 if self.hold.wait_for(&mut state, SLOW).timed_out() => {
                    is_long = true;
                    warn_of_hold(&mut state, records);
                }
                0 => {}
                allowance => return allowance,
            }
        }
    }

    /// Lifts the hold until the writer has taken one more tick. That tick was sent.
    pub(super) fn lift_for_tick(&self) {
        self.change(|state| state.ticks_requested += 1);
    }

    /// Lifts the hold for good.
    pub(super) fn lift_for_close(&self) {
        self.change(|state| state.is_close_requested = true);
    }

    /// Changes the state, and has a writer that waits look at it again.
    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock());
        self.hold.notify_one();
    }
}

impl State {
    fn allowance(&self, records: u64, ticks: u64) -> u64 {
        match self.strictest(records) {
            Some((allowance, _)) if !self.is_close_requested => {
                // One at a time, so that the hold is back right behind the tick.
                allowance.max((self.ticks_requested > ticks).into())
            }
            _ => u64::MAX,
        }
    }

    /// Returns the lowest count of further records that a limit allows, and the id of its reader.
    fn strictest(&self, records: u64) -> Option<(u64, u64)> {
        let of_reader = |(id, limit): (&u64, &u64)| {
            (limit.saturating_add(1).saturating_sub(self.readers[id].records_behind(records)), *id)
        };
        self.limits.iter().map(of_reader).min()
    }
}

/// Names the reader for which the writer waits. To the senders, a hold looks like a slow disk.
#[cold]
fn warn_of_hold(state: &mut MutexGuard<'_, State>, records: u64) {
    let Some((0, id)) = state.strictest(records) else { return };
    if state.warned_at.is_none_or(|at| now() - at >= WARNING_INTERVAL) {
        state.warned_at = Some(now());
        let (name, limit) =
            (state.readers[&id].name.clone().unwrap_or_default(), state.limits[&id]);
        MutexGuard::unlocked(state, || {
            let name = name.escape_debug();
            log!(
                WARN, reader = id, name = name, limit = limit;
                "the journal waits for a reader that is too far behind"
            );
        });
    }
}

/// A reader's own end of its backlog. Its drop ends the reader's holds, and counts a named one as dropped.
pub(super) struct Backlog {
    all: Arc<Backlogs>,
    id: u64,
    applied: Arc<CachePadded<Applied>>,
    base: Seq,
    /// What this end has published last as the time of the next record.
    next_time: SystemTime,
    is_limited: bool,
}

impl Backlog {
    pub(super) fn set_name(&self, name: Box<str>) {
        let mut state = self.all.state.lock();
        state.readers.get_mut(&self.id).expect("only the drop removes it").name = Some(name);
    }

    /// Ends the reader as it should end.
    pub(super) fn retire(self) {
        self.all.state.lock().readers.entry(self.id).and_modify(|it| it.name = None);
    }

    #[inline]
    pub(super) fn note_returned(&self, seq: Seq) {
        self.applied.returned.store(seq.get(), Relaxed);
    }

    pub(super) fn set_limit(&mut self, records: u64) {
        self.is_limited = true;
        self.all.change(|state| _ = state.limits.insert(self.id, records));
    }

    /// The reader asks for the entry after this number. It has got at most one entry since the last call.
    #[inline]
    pub(super) fn note_applied(&self, seq: Seq) {
        let Applied { seq: last, count, .. } = &**self.applied;
        if last.load(Relaxed) != seq.get() {
            count.store(count.load(Relaxed) + u64::from(seq > self.base), Relaxed);
            last.store(seq.get(), Relaxed);
            if self.is_limited {
                self.all.change(|_| {});
            }
        }
    }

    /// The first entry that the reader has not applied has this time.
    #[inline]
    pub(super) fn note_next_time(&mut self, time: SystemTime) {
        if std::mem::replace(&mut self.next_time, time) != time {
            self.applied.next_time.store(Time::from(time).into(), Relaxed);
        }
    }
}

impl Drop for Backlog {
    fn drop(&mut self) {
        self.all.change(|state| {
            state.limits.remove(&self.id);
            if let Some(name) = state.readers.remove(&self.id).and_then(|it| it.name) {
                let has_room =
                    state.dropped.len() < DROPPED_NAMES_MAX || state.dropped.contains_key(&name);
                *state.dropped.entry(if has_room { name } else { "".into() }).or_default() += 1;
            }
        });
    }
}
