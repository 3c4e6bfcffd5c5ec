//! The jobs of a shared receiver: the messages that its workers have taken, and have not finished.
//!
//! They are counted if the program has asked for a `Progress` of the receiver. A job is handled when its worker asks
//! for the next one, and lost if the worker ends before. A close waits until each job is one or the other.
//!
//! The inbox has the list of these jobs (`lane/inbox/unhandled.rs`). This file adds what concerns threads and waiters.

use std::cell::RefCell;
use std::sync::Weak;

use crate::engine::clock::Seq;
use crate::engine::driver::Shard;
use crate::engine::lane::{Unhandled, Worker};
use crate::engine::receive::progress::ProgressCell;
use crate::engine::wait::ALL_REACHED;
use crate::sync::{Arc, unique_id};

thread_local! {
    static THREAD: WorkingThread = WorkingThread { id: unique_id(), queues: RefCell::default() };
}

/// Names a thread, and ends its jobs when it ends.
struct WorkingThread {
    id: u64,
    /// The receivers at which the thread has had a job.
    queues: RefCell<Vec<Weak<Jobs>>>,
}

/// Follows the jobs of one shared receiver.
pub(crate) struct Jobs {
    progress: Arc<ProgressCell>,
    shard: Weak<Shard>,
    /// How many messages the receiver has had before it was shared.
    received_before: u64,
}

impl Jobs {
    pub(super) fn new(shard: Weak<Shard>, progress: Arc<ProgressCell>, received: u64) -> Arc<Self> {
        progress.inbox.unhandled_or_new();
        Arc::new(Self { progress, shard, received_before: received })
    }

    /// Has the waiters for the progress look again. Their last look then locks the list of jobs, which
    /// [`open`](Self::open) relies on.
    pub(super) fn wake_earlier_waiters(&self) {
        self.progress.waiters.wake(ALL_REACHED);
    }

    #[inline]
    pub(in crate::engine::receive) fn list(&self) -> &Unhandled {
        self.progress.inbox.unhandled_or_new()
    }

    /// A message has left its lane. To be called before the receiver looks for the next one.
    #[inline]
    pub(crate) fn open(&self, seq: Seq) {
        self.list().open(seq.get());
        // Its waiters go on to the job itself. No barrier: a waiter adds itself before it locks the list of jobs. So it
        // finds the job, or this thread, which has held that lock since, finds the waiter.
        if self.progress.waiters.least().is_some_and(|least| least <= seq.get()) {
            self.progress.waiters.wake(seq.get());
        }
    }

    /// A job has reached its worker. With `is_blocking`, that worker is the calling thread.
    #[inline]
    pub(crate) fn begin(self: &Arc<Self>, seq: Seq, worker: Worker, is_blocking: bool) {
        let thread = if is_blocking { THREAD.try_with(|it| it.work_for(self)).ok() } else { None };
        self.list().begin(seq.get(), worker, thread);
    }

    /// A worker asks for its next job, on this thread. True if that ends a job, which the caller tells a close.
    #[inline]
    pub(crate) fn finish_last(&self, asker: Worker) -> bool {
        self.list().finish_last(asker, THREAD.try_with(|it| it.id).ok())
    }

    /// Returns how many of the receiver's messages are handled or lost.
    pub(super) fn ended(&self) -> u64 {
        self.received_before + self.list().ended()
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
            if jobs.list().remove_thread(self.id)
                && let Some(shard) = jobs.shard.upgrade()
            {
                shard.notify_drain();
            }
        }
    }
}
