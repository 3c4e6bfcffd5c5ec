//! The jobs of a shared receiver: the messages that its workers have taken, and have not finished.
//!
//! They are counted if the program has asked for a `Progress` of the receiver. A job is handled when its worker asks
//! for the next one, and lost if the worker ends before. A close waits until each job is one or the other.
//!
//! A worker is a handle. Threads that share one handle are told apart if they use the blocking calls. A task has
//! nothing to tell it by: it moves between threads, and its waker can change.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::{RangeBounds, RangeInclusive};
use std::sync::Weak;

use smallvec::SmallVec;

use crate::engine::clock::Seq;
use crate::engine::driver::Shard;
use crate::engine::lane::Unhandled;
use crate::engine::receive::progress::ProgressCell;
use crate::sync::{Arc, Mutex, unique_id};

thread_local! {
    static THREAD: WorkingThread = WorkingThread { id: unique_id(), queues: RefCell::default() };
}

/// Names a thread, and ends its jobs when it ends.
struct WorkingThread {
    id: u64,
    /// The receivers at which the thread has had a job.
    queues: RefCell<Vec<Weak<Jobs>>>,
}

/// See the module's documentation.
pub(crate) struct Jobs {
    list: Mutex<JobList>,
    progress: Arc<ProgressCell>,
    shard: Weak<Shard>,
}

struct JobList {
    /// The jobs that have reached a worker.
    begun: BTreeSet<Job>,
    /// How many of the receiver's messages are handled or lost, since its first one.
    ended: u64,
}

/// The jobs of one handle are adjacent in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Job {
    worker: Worker,
    /// None unless a blocking call has returned the job.
    thread: Option<u64>,
    seq: Seq,
}

/// The caller of a shared receiver.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Worker {
    /// The id of the handle.
    pub(crate) handle: u64,
    /// Where the handle is. A handle that was moved had no other user.
    pub(crate) address: usize,
}

impl Jobs {
    /// The receiver has had `ended` messages before it was shared.
    pub(super) fn new(shard: Weak<Shard>, progress: Arc<ProgressCell>, ended: u64) -> Self {
        Self { list: Mutex::new(JobList { begun: BTreeSet::new(), ended }), progress, shard }
    }

    fn unhandled(&self) -> &Unhandled {
        self.progress.inbox.unhandled_or_new()
    }

    /// A message has left its lane. To be called before the receiver looks for the next one.
    pub(crate) fn open(&self, seq: Seq) {
        self.unhandled().open(seq.get());
        // Its waiters go on to the job itself. Each has added itself under the list's lock before its last look.
        self.progress.waiters.wake(seq.get());
    }

    /// A job has reached its worker. With `is_blocking`, that worker is the calling thread.
    pub(crate) fn begin(self: &Arc<Self>, seq: Seq, worker: Worker, is_blocking: bool) {
        let thread = if is_blocking { THREAD.try_with(|it| it.work_for(self)).ok() } else { None };
        self.list.lock().begun.insert(Job { seq, worker, thread });
    }

    /// The closure of a batch has returned for a job. A close still waits until its worker asks again.
    pub(crate) fn set_handled(&self, seq: Seq) {
        self.unhandled().finish(seq.get());
    }

    /// A worker asks for its next job, on this thread.
    pub(crate) fn finish_last(&self, asker: Worker) {
        let finished = self.list.lock().take_last(asker);

        finished.iter().for_each(|job| self.set_handled(job.seq));
        self.count_ended(finished.len());
    }

    /// A handle is dropped.
    pub(crate) fn abandon_all_of(&self, handle: u64) {
        self.abandon_if(Job::all_of(handle), |_| true);
    }

    fn abandon_if(&self, among: impl RangeBounds<Job>, is_lost: impl Fn(&Job) -> bool) {
        let lost: SmallVec<[_; 2]> = self.list.lock().begun.extract_if(among, is_lost).collect();
        lost.iter().for_each(|job| self.unhandled().abandon(job.seq.get()));
        self.count_ended(lost.len());
    }

    /// Tells a close of jobs that have ended. Their waiters know that already, so the close cannot overtake them.
    fn count_ended(&self, jobs: usize) {
        if jobs > 0 {
            self.list.lock().ended += jobs as u64;
            if let Some(shard) = self.shard.upgrade() {
                shard.notify_drain();
            }
        }
    }

    /// A message has become no job, because its `clone` has panicked.
    pub(super) fn count_lost(&self) {
        self.list.lock().ended += 1;
    }

    /// Returns how many of the receiver's messages are handled or lost.
    pub(super) fn ended(&self) -> u64 {
        self.list.lock().ended
    }
}

impl JobList {
    /// Takes the jobs that are finished because a worker asks again on this thread.
    fn take_last(&mut self, asker: Worker) -> SmallVec<[Job; 2]> {
        let mut of_handle = self.begun.range(Job::all_of(asker.handle));
        let Some(&first) = of_handle.clone().next() else { return SmallVec::new() };
        let oldest = |thread| {
            let lowest = Job { worker: asker, thread, seq: Seq::ZERO };
            // Most handles have one job, and need no second search.
            let next =
                if first >= lowest { Some(&first) } else { self.begun.range(lowest..).next() };
            next.filter(|job| job.worker == asker && job.thread == thread).copied()
        };
        let last = oldest(THREAD.try_with(|it| it.id).ok()).or_else(|| oldest(None));
        let mut finished: SmallVec<_> = last.into_iter().collect();

        // The jobs from before a move of the handle stand before and behind those with its present address.
        finished.extend(of_handle.by_ref().take_while(|job| job.worker != asker).copied());
        finished.extend(of_handle.rev().take_while(|job| job.worker != asker).copied());
        finished.iter().for_each(|job| _ = self.begun.remove(job));
        finished
    }
}

impl Job {
    fn all_of(handle: u64) -> RangeInclusive<Self> {
        let at =
            |address| Self { worker: Worker { handle, address }, thread: None, seq: Seq::ZERO };
        at(0)..=at(usize::MAX)
    }
}

impl WorkingThread {
    /// Notes that the thread has a job of this receiver. Returns the thread's id.
    fn work_for(&self, jobs: &Arc<Jobs>) -> u64 {
        let mut queues = self.queues.borrow_mut();
        if !queues.iter().any(|known| known.as_ptr() == Arc::as_ptr(jobs)) {
            queues.retain(|known| known.strong_count() > 0);
            queues.push(Arc::downgrade(jobs));
        }
        self.id
    }
}

impl Drop for WorkingThread {
    fn drop(&mut self) {
        for jobs in self.queues.get_mut().iter().filter_map(Weak::upgrade) {
            jobs.abandon_if(.., |job| job.thread == Some(self.id));
        }
    }
}
