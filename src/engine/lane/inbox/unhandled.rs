//! The messages that a receiver's progress passes although they are not handled.
//!
//! Progress is one number. It does not stop for a job that a worker of a shared receiver still has, nor for a message
//! that is lost. The receiver notes each of these here *before* it publishes a progress beyond it. So a waiter that
//! has seen that progress finds the note.
//!
//! The same lock protects the list of [`workers`](super::workers), so that a worker ends its job with one lock.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use slab::Slab;

use super::Inbox;
use super::workers::{Worker, Workers};
use crate::engine::clock::Seq;
use crate::engine::wait::Parker;
use crate::sync::{Arc, Mutex, shrink_list};

/// Beyond so many ranges of lost messages, the oldest two become one. The messages between them then count as lost.
const LOST_RANGES_MAX: usize = 1 << 16;

/// The numbers of the messages that one receiver has lost, or that its workers have not finished.
#[derive(Default)]
pub(crate) struct Unhandled(Mutex<Notes>);

#[derive(Default)]
struct Notes {
    /// The number of the last message that has become a job.
    last_job: u64,
    open: OpenJobs,
    workers: Workers,
    /// How many jobs the workers have finished or lost.
    ended: u64,
    lost: LostRanges,
}

/// The unfinished jobs, and the threads and tasks that wait for them.
#[derive(Default)]
struct OpenJobs {
    /// Each number, and whether its job is still open. Sorted, since a receiver sees rising numbers.
    list: Vec<(u64, bool)>,
    /// How many jobs of the list have ended. They are deleted together, when they are half of it.
    stale: usize,
    waiters: BTreeMap<u64, Slab<Arc<Parker>>>,
}

/// The waiters for jobs that have ended. They are woken outside the lock.
type Waiters = Vec<Arc<Parker>>;

/// The first and the last number of each range of lost messages.
#[derive(Default)]
pub(crate) struct LostRanges(BTreeMap<u64, u64>);

impl Unhandled {
    /// A shared receiver has taken this message out of its lane.
    #[inline]
    pub(crate) fn open(&self, seq: u64) {
        let mut notes = self.0.lock();
        notes.last_job = seq;
        notes.open.list.push((seq, true));
    }

    /// Whether a shared receiver has taken each of its messages up to this number out of its lane.
    pub(crate) fn has_taken(&self, seq: u64) -> bool {
        self.0.lock().last_job >= seq
    }

    /// Returns the key of a new handle of the shared receiver.
    pub(crate) fn add_handle(&self) -> usize {
        self.0.lock().workers.add_handle()
    }

    /// A job has reached its worker. `thread` is the caller of a blocking call.
    #[inline]
    pub(crate) fn begin(&self, seq: u64, worker: Worker, thread: Option<u64>) {
        self.0.lock().workers.begin(seq, worker.handle, thread);
    }

    /// A job is handled, although its worker keeps it until it asks again.
    pub(crate) fn set_handled(&self, seq: u64) {
        self.end_jobs(|notes, waiters| _ = notes.open.remove(seq, waiters));
    }

    /// A worker asks again on this thread, so its last job is handled. True if it had one.
    #[inline]
    pub(crate) fn finish_last(&self, asker: Worker, thread: Option<u64>) -> bool {
        self.end_jobs(|Notes { open, workers, ended, .. }, waiters| {
            workers.finish(asker, thread, |seq| {
                open.remove(seq, waiters);
                *ended += 1;
            });
        })
    }

    /// A handle is dropped, so its unfinished jobs are lost. True if it had a job.
    pub(crate) fn remove_handle(&self, handle: usize) -> bool {
        self.abandon(|workers, lose| workers.remove_handle(handle, lose))
    }

    /// A thread ends, so its unfinished jobs are lost. True if it had a job.
    pub(crate) fn remove_thread(&self, thread: u64) -> bool {
        self.abandon(|workers, lose| workers.remove_thread(thread, lose))
    }

    /// Ends the jobs that `take` takes from their workers. Each is lost, unless it was handled before.
    fn abandon(&self, take: impl FnOnce(&mut Workers, &mut dyn FnMut(u64))) -> bool {
        self.end_jobs(|Notes { open, workers, ended, lost, .. }, waiters| {
            take(workers, &mut |seq| {
                if open.remove(seq, waiters) {
                    lost.add(seq..=seq);
                }
                *ended += 1;
            });
        })
    }

    /// The receiver is dropped, with the jobs that no worker has taken.
    pub(crate) fn abandon_all(&self) {
        self.end_jobs(|Notes { open, lost, .. }, waiters| {
            let open = std::mem::take(open);
            open.list.iter().filter(|(_, is_open)| *is_open).for_each(|&(it, _)| lost.add(it..=it));
            waiters.extend(open.waiters.into_values().flatten().map(|(_, parker)| parker));
        });
    }

    /// Changes the notes, and then wakes the waiters of the jobs that have ended. True if a worker has ended one.
    #[inline(always)]
    fn end_jobs(&self, change: impl FnOnce(&mut Notes, &mut Waiters)) -> bool {
        let mut waiters = Waiters::new();
        let mut notes = self.0.lock();
        let ended_before = notes.ended;
        change(&mut notes, &mut waiters);
        let has_ended = notes.ended > ended_before;
        drop(notes);

        waiters.iter().for_each(|parker| parker.wake());
        has_ended
    }

    /// A message has become no job, because its `clone` has panicked.
    pub(crate) fn count_lost(&self) {
        self.0.lock().ended += 1;
    }

    /// Returns how many messages of a shared receiver are finished or lost.
    pub(crate) fn ended(&self) -> u64 {
        self.0.lock().ended
    }

    pub(crate) fn add_lost(&self, seqs: RangeInclusive<u64>) {
        self.0.lock().lost.add(seqs);
    }

    pub(crate) fn is_open(&self, seq: u64) -> bool {
        self.0.lock().open.find(seq).is_some()
    }

    /// If this message is lost, returns the first number of the adjacent messages that are.
    pub(crate) fn lost_from(&self, seq: u64) -> Option<u64> {
        self.0.lock().lost.first_around(seq)
    }

    /// Has the end of an open job wake `parker`. A last look has to follow. Returns the waiter's key.
    pub(crate) fn add_waiter(&self, seq: u64, parker: &Arc<Parker>) -> Option<usize> {
        let open = &mut self.0.lock().open;
        open.find(seq)?;
        Some(open.waiters.entry(seq).or_default().insert(parker.clone()))
    }

    /// Returns the waiter, which the caller drops outside the lock.
    pub(crate) fn remove_waiter(&self, seq: u64, key: usize) -> Option<Arc<Parker>> {
        self.0.lock().open.waiters.get_mut(&seq)?.try_remove(key)
    }
}

impl OpenJobs {
    #[inline]
    fn find(&self, seq: u64) -> Option<usize> {
        let place = self.list.binary_search_by_key(&seq, |&(seq, _)| seq).ok()?;
        self.list[place].1.then_some(place)
    }

    /// Ends a job, and adds its waiters to `waiters`. False if it had ended before.
    #[inline]
    fn remove(&mut self, seq: u64, waiters: &mut Waiters) -> bool {
        let Some(place) = self.find(seq) else { return false };
        self.list[place].1 = false;
        self.stale += 1;
        if 2 * self.stale >= self.list.len() {
            self.list.retain(|&(_, is_open)| is_open);
            self.stale = 0;
            shrink_list(&mut self.list, 0);
        }
        if !self.waiters.is_empty() {
            let of_job = self.waiters.remove(&seq).unwrap_or_default();
            waiters.extend(of_job.into_iter().map(|(_, parker)| parker));
        }
        true
    }
}

impl LostRanges {
    #[cfg(all(feature = "journal", unix))]
    pub(crate) fn ranges(&self) -> impl Iterator<Item = RangeInclusive<u64>> {
        self.0.iter().map(|(first, last)| *first..=*last)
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

#[cfg(test)]
mod tests {
    use super::{LOST_RANGES_MAX, Unhandled};

    #[test]
    fn a_full_list_forgets_no_loss_and_stays_exact_for_the_newest() {
        let unhandled = Unhandled::default();
        let lost = (1..=LOST_RANGES_MAX as u64 + 2).map(|nth| 2 * nth);
        for seq in lost.clone() {
            unhandled.open(seq);
            unhandled.abandon_all();
        }

        assert_eq!(unhandled.0.lock().lost.0.len(), LOST_RANGES_MAX);
        assert!(lost.clone().all(|seq| unhandled.lost_from(seq).is_some()));
        assert!(lost.skip(2).all(|seq| unhandled.lost_from(seq + 1).is_none()));
    }
}
