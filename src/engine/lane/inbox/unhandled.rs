//! The messages that a receiver has passed although they are not handled.
//!
//! A receiver publishes one number. That does not stop for a job that a worker still has, nor for a message that is
//! lost. The receiver notes each of these here *before* it publishes a number beyond it. So a reader that has seen that
//! number finds the note.
//!
//! The same lock protects the list of [`Workers`], so that a worker ends its job with one lock.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use slab::Slab;
use smallvec::{SmallVec, smallvec};

use super::Inbox;
use crate::engine::clock::Seq;
use crate::engine::wait::Parker;
use crate::sync::{Arc, Count, DenseSlab, ENTRIES_KEPT, Mutex};

/// Beyond so many ranges of lost messages, the oldest two become one. The messages between them then count as lost.
const LOST_RANGES_MAX: usize = 1 << 16;

/// The numbers of the messages that one receiver has lost, or that its workers have not finished.
#[derive(Default)]
pub(crate) struct Unhandled {
    notes: Mutex<Notes>,
    /// How many handles the receiver has had as a shared one.
    handles: Count,
}

#[derive(Default)]
struct Notes {
    jobs: OpenJobs,
    workers: Workers,
}

/// The unfinished jobs, the threads and tasks that wait for them, and the lost messages.
#[derive(Default)]
pub(crate) struct OpenJobs {
    /// Each number, and whether its job is still open. Sorted, since a receiver sees rising numbers. The first is open.
    list: VecDeque<(u64, bool)>,
    /// How many jobs of the list have ended. They are deleted together, when they are half of it.
    stale: usize,
    /// The oldest job that was open when the receiver was dropped.
    oldest_at_drop: Option<u64>,
    /// How many jobs are finished or lost.
    ended: u64,
    waiters: BTreeMap<u64, Slab<Arc<Parker>>>,
    /// The waiters for jobs that have ended. They are woken outside the lock.
    to_wake: Vec<Arc<Parker>>,
    lost: LostRanges,
}

/// The first and the last number of each range of lost messages.
#[derive(Default)]
pub(crate) struct LostRanges(BTreeMap<u64, u64>);

impl Unhandled {
    /// The receiver has taken this message out of its lane, for a worker.
    #[inline]
    pub(crate) fn open(&self, seq: u64) {
        self.notes.lock().jobs.list.push_back((seq, true));
    }

    /// Returns the first job that is not finished, and not known to be lost while the receiver lives.
    pub(crate) fn oldest_job(&self) -> Option<u64> {
        let jobs = &self.notes.lock().jobs;
        jobs.oldest_at_drop.or_else(|| jobs.oldest())
    }

    /// Returns the key of a new handle of the shared receiver.
    pub(crate) fn add_handle(&self) -> usize {
        self.handles.add(1);
        self.notes.lock().workers.add_handle()
    }

    /// Whether the receiver is shared, or was.
    pub(crate) fn has_had_workers(&self) -> bool {
        self.handles.get() > 0
    }

    /// Changes the jobs and their workers, and then wakes the waiters of the jobs that have ended. True if one has.
    #[inline]
    pub(crate) fn change(&self, change: impl FnOnce(&mut OpenJobs, &mut Workers)) -> bool {
        let mut notes = self.notes.lock();
        let Notes { jobs, workers } = &mut *notes;
        let ended_before = jobs.ended;
        change(jobs, workers);
        let has_ended = jobs.ended > ended_before;
        if !jobs.to_wake.is_empty() {
            let to_wake = std::mem::take(&mut jobs.to_wake);
            drop(notes);
            to_wake.iter().for_each(|parker| parker.wake());
        }
        has_ended
    }

    /// The receiver is dropped, with the jobs that no worker has taken.
    pub(crate) fn abandon_all(&self) {
        self.change(|jobs, _| {
            jobs.oldest_at_drop = jobs.oldest();
            while let Some(seq) = jobs.oldest() {
                jobs.end(seq, true);
            }
        });
    }

    /// A message has become no job, because its `clone` has panicked.
    pub(crate) fn count_lost(&self) {
        self.notes.lock().jobs.ended += 1;
    }

    /// Returns how many jobs are finished or lost.
    pub(crate) fn ended(&self) -> u64 {
        self.notes.lock().jobs.ended
    }

    pub(crate) fn add_lost(&self, seqs: RangeInclusive<u64>) {
        self.notes.lock().jobs.lost.add(seqs);
    }

    pub(crate) fn is_open(&self, seq: u64) -> bool {
        self.notes.lock().jobs.find(seq).is_some()
    }

    /// If this message is lost, returns the first number of the adjacent messages that are.
    pub(crate) fn lost_from(&self, seq: u64) -> Option<u64> {
        self.notes.lock().jobs.lost.first_around(seq)
    }

    /// Returns the first lost number that is not below `seq`.
    pub(crate) fn first_lost_from(&self, seq: u64) -> Option<u64> {
        self.notes.lock().jobs.lost.first_from(seq)
    }

    /// Has the end of an open job wake `parker`. A last look has to follow. Returns the waiter's key.
    pub(crate) fn add_waiter(&self, seq: u64, parker: &Arc<Parker>) -> Option<usize> {
        let jobs = &mut self.notes.lock().jobs;
        jobs.find(seq)?;
        Some(jobs.waiters.entry(seq).or_default().insert(parker.clone()))
    }

    /// Returns the waiter, which the caller drops outside the lock.
    pub(crate) fn remove_waiter(&self, seq: u64, key: usize) -> Option<Arc<Parker>> {
        self.notes.lock().jobs.waiters.get_mut(&seq)?.try_remove(key)
    }
}

impl OpenJobs {
    #[inline]
    fn oldest(&self) -> Option<u64> {
        self.list.front().map(|&(seq, _)| seq)
    }

    #[inline]
    fn find(&self, seq: u64) -> Option<usize> {
        let place = self.list.binary_search_by_key(&seq, |&(seq, _)| seq).ok()?;
        self.list[place].1.then_some(place)
    }

    /// Ends a job. Returns whether an older one is open, or none if the job had ended before.
    #[inline]
    pub(crate) fn end(&mut self, seq: u64, is_lost: bool) -> Option<bool> {
        let is_ahead = self.oldest()? != seq;
        if !is_ahead {
            self.list.pop_front();
        } else if self.list.pop_back_if(|newest| *newest == (seq, true)).is_none() {
            let place = self.find(seq)?;
            self.list[place].1 = false;
            self.stale += 1;
        }
        if self.stale > 0 || self.list.capacity() > ENTRIES_KEPT {
            self.tidy();
        }

        self.ended += 1;
        if is_lost {
            self.lost.add(seq..=seq);
        }
        if !self.waiters.is_empty() {
            let of_job = self.waiters.remove(&seq).unwrap_or_default();
            self.to_wake.extend(of_job.into_iter().map(|(_, parker)| parker));
        }
        Some(is_ahead)
    }

    /// Deletes ended jobs, and frees the memory of a past peak.
    fn tidy(&mut self) {
        while self.list.pop_front_if(|(_, is_open)| !*is_open).is_some() {
            self.stale -= 1;
        }
        if self.stale > 0 && 2 * self.stale >= self.list.len() {
            self.list.retain(|&(_, is_open)| is_open);
            self.stale = 0;
        }
        if self.list.capacity() > 4 * self.list.len().max(ENTRIES_KEPT) {
            self.list.shrink_to(2 * self.list.len().max(ENTRIES_KEPT));
        }
    }
}

impl LostRanges {
    #[cfg(all(feature = "journal", unix))]
    pub(crate) fn ranges(&self) -> impl Iterator<Item = RangeInclusive<u64>> {
        self.0.iter().map(|(first, last)| *first..=*last)
    }

    /// Returns the first lost number that is not below `seq`.
    pub(crate) fn first_from(&self, seq: u64) -> Option<u64> {
        let next = || self.0.range(seq..).next().map(|(&first, _)| first);
        self.first_around(seq).map(|_| seq).or_else(next)
    }

    /// Returns the first number of the range that has this one.
    pub(crate) fn first_around(&self, seq: u64) -> Option<u64> {
        let (&first, &last) = self.0.range(..=seq).next_back()?;
        (seq <= last).then_some(first)
    }

    pub(crate) fn add(&mut self, seqs: RangeInclusive<u64>) {
        let (first, last) = seqs.into_inner();
        match self.0.range_mut(..=first).next_back() {
            Some((_, end)) if first - 1 <= *end => *end = last.max(*end),
            _ => _ = self.0.insert(first, last),
        }

        if self.0.len() > LOST_RANGES_MAX
            && let Some((first, _)) = self.0.pop_first()
            && let Some((_, last)) = self.0.pop_first()
        {
            self.0.insert(first, last);
        }
    }
}

impl Inbox {
    /// Returns the notes, if the receiver has ever needed them.
    pub(crate) fn unhandled(&self) -> Option<&Unhandled> {
        self.unhandled.get()
    }

    /// Returns the notes, for the receiver.
    #[inline]
    pub(crate) fn unhandled_or_new(&self) -> &Unhandled {
        self.unhandled.get_or_init(Box::default)
    }
}

/// Where a receiver notes the broadcasts that it loses: by a removal, or by a panic of their `clone`.
pub(crate) struct Losses {
    /// The first one. A stage takes it from here.
    pub(crate) first: Option<Seq>,
    inbox: Arc<Inbox>,
}

impl Losses {
    pub(crate) fn new(inbox: Arc<Inbox>) -> Self {
        Self { first: None, inbox }
    }

    #[cold]
    pub(crate) fn add(&mut self, seqs: RangeInclusive<u64>) {
        self.first.get_or_insert_with(|| Seq::new(*seqs.start()));
        // A skipping member is allowed to lose messages.
        if !self.inbox.skips() {
            self.inbox.unhandled_or_new().add_lost(seqs);
        }
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// Which worker of a shared receiver has which job.
//
// A worker is a handle. Threads that share one handle are told apart if they use the blocking calls. A task has
// nothing to tell it by: it moves between threads, and its waker can change.

/// The caller of a shared receiver.
#[derive(Clone, Copy)]
pub(crate) struct Worker {
    /// The key of the handle.
    pub(crate) handle: usize,
    /// Where the handle is. A handle that was moved had no other user.
    pub(crate) address: usize,
}

/// The sequence numbers of the jobs that have reached a worker, for each handle.
#[derive(Default)]
pub(crate) struct Workers(DenseSlab<HandleJobs>);

#[derive(Default)]
struct HandleJobs {
    /// Where the handle was at its last call.
    address: usize,
    /// The threads that have made a blocking call, sorted by their ids.
    threads: SmallVec<[ThreadJobs; 1]>,
    /// The jobs of the other calls, sorted by their first ones.
    others: VecDeque<Batch>,
}

struct ThreadJobs {
    thread: u64,
    batch: Batch,
}

/// The jobs that one call has returned.
type Batch = SmallVec<[u64; 1]>;

impl Workers {
    /// Returns the key of a new handle.
    fn add_handle(&mut self) -> usize {
        self.0.insert(HandleJobs::default())
    }

    /// Forgets a handle, and passes its jobs to `end`.
    pub(crate) fn remove_handle(&mut self, handle: usize, end: impl FnMut(u64)) {
        self.0.remove(handle).take_all(end);
    }

    /// Forgets a thread, and passes its jobs to `end`.
    pub(crate) fn remove_thread(&mut self, thread: u64, mut end: impl FnMut(u64)) {
        self.0.for_each_mut(|_, jobs| {
            if let Ok(place) = jobs.find(thread) {
                jobs.threads.remove(place).batch.into_iter().for_each(&mut end);
            }
        });
    }

    /// Gives a handle a job of the batch that begins with `first`. `thread` is the caller of a blocking call.
    #[inline]
    pub(crate) fn begin(&mut self, seq: u64, first: u64, handle: usize, thread: Option<u64>) {
        let jobs = &mut self.0[handle];
        match thread.map(|thread| (thread, jobs.find(thread))) {
            Some((_, Ok(place))) => jobs.threads[place].batch.push(seq),
            Some((thread, Err(place))) => {
                jobs.threads.insert(place, ThreadJobs { thread, batch: smallvec![seq] });
            }
            None => match jobs.others.binary_search_by_key(&first, |batch| batch[0]) {
                Ok(place) => jobs.others[place].push(seq),
                Err(place) => jobs.others.insert(place, smallvec![seq]),
            },
        }
    }

    /// Passes the jobs to `end` that are finished because a worker asks again on this thread.
    #[inline]
    pub(crate) fn finish(&mut self, asker: Worker, thread: Option<u64>, end: impl FnMut(u64)) {
        let jobs = &mut self.0[asker.handle];
        if std::mem::replace(&mut jobs.address, asker.address) != asker.address {
            return jobs.take_all(end);
        }
        match jobs.find_busy(thread) {
            Some(place) => {
                let batch = &mut jobs.threads[place].batch;
                batch.iter().copied().for_each(end);
                batch.clear();
            }
            None => jobs.others.pop_front().into_iter().flatten().for_each(end),
        }
    }

    /// Returns the jobs of the call that has returned `seq`, or else those that the worker's next call would finish.
    pub(crate) fn batch_of(&self, seq: u64, handle: usize, thread: Option<u64>) -> &[u64] {
        let jobs = &self.0[handle];
        let mut all = jobs.threads.iter().map(|it| &it.batch).chain(&jobs.others);
        let own = jobs.find_busy(thread).map(|place| &jobs.threads[place].batch);
        let with_seq = all.find(|batch| batch.contains(&seq));
        with_seq.or(own).or_else(|| jobs.others.front()).map_or(&[], |batch| batch)
    }
}

impl HandleJobs {
    #[inline]
    fn find(&self, thread: u64) -> Result<usize, usize> {
        self.threads.binary_search_by_key(&thread, |job| job.thread)
    }

    /// Returns the place of a thread that has a job.
    #[inline]
    fn find_busy(&self, thread: Option<u64>) -> Option<usize> {
        self.find(thread?).ok().filter(|&place| !self.threads[place].batch.is_empty())
    }

    fn take_all(&mut self, end: impl FnMut(u64)) {
        let of_threads = self.threads.drain(..).map(|jobs| jobs.batch);
        of_threads.chain(self.others.drain(..)).flatten().for_each(end);
    }
}

#[cfg(test)]
mod unhandled_tests {
    use super::{LOST_RANGES_MAX, Unhandled};

    #[test]
    fn a_full_list_forgets_no_loss_and_stays_exact_for_the_newest() {
        let unhandled = Unhandled::default();
        let lost = (1..=LOST_RANGES_MAX as u64 + 2).map(|nth| 2 * nth);
        for seq in lost.clone() {
            unhandled.open(seq);
            unhandled.abandon_all();
        }

        assert_eq!(unhandled.notes.lock().jobs.lost.0.len(), LOST_RANGES_MAX);
        assert!(lost.clone().all(|seq| unhandled.lost_from(seq).is_some()));
        assert!(lost.skip(2).all(|seq| unhandled.lost_from(seq + 1).is_none()));
    }
}

#[cfg(test)]
mod workers_tests {
    use super::*;

    /// Returns a table with one handle, which has the jobs 1 to 4: of the threads 9 and 7, and of two tasks.
    fn busy_handle() -> (Workers, Worker) {
        let mut workers = Workers::default();
        let worker = Worker { handle: workers.add_handle(), address: 100 };
        assert!(finished(&mut workers, worker, 9).is_empty());
        for (seq, thread) in [(1, Some(9)), (2, Some(7)), (4, None), (3, None)] {
            workers.begin(seq, seq, worker.handle, thread);
        }
        (workers, worker)
    }

    fn finished(workers: &mut Workers, asker: Worker, thread: u64) -> Vec<u64> {
        let mut jobs = Vec::new();
        workers.finish(asker, Some(thread), |seq| jobs.push(seq));
        jobs.sort_unstable();
        jobs
    }

    #[test]
    fn a_thread_finishes_its_own_job_or_else_the_oldest_of_a_task() {
        let (mut workers, worker) = busy_handle();
        let jobs = [7, 7, 8, 8, 9].map(|thread| finished(&mut workers, worker, thread));
        assert_eq!(jobs, [vec![2], vec![3], vec![4], vec![], vec![1]]);
    }

    #[test]
    fn a_handle_that_was_moved_has_finished_all_its_jobs() {
        let (mut workers, worker) = busy_handle();
        assert_eq!(finished(&mut workers, Worker { address: 200, ..worker }, 8), [1, 2, 3, 4]);
    }

    #[test]
    fn a_thread_and_a_handle_end_with_their_own_jobs() {
        let (mut workers, worker) = busy_handle();
        let other = workers.add_handle();
        workers.begin(5, 5, other, Some(9));
        workers.begin(6, 6, other, Some(7));

        let mut lost = Vec::new();
        workers.remove_thread(9, |seq| lost.push(seq));
        assert_eq!(lost, [1, 5]);
        workers.remove_handle(worker.handle, |seq| lost.push(seq));
        assert_eq!(lost, [1, 5, 2, 3, 4]);
    }
}
