//! The jobs of a shared receiver or of a `Kept`: the messages that its workers have taken, and have not finished.
//!
//! They are followed if the program has asked for a `Progress` of the receiver, or a node needs their outcomes. A job
//! of a shared receiver is handled when its worker asks for the next one, and lost if the worker ends before. A close
//! waits until each job is one or the other.
//!
//! The inbox has the list of these jobs (`lane/inbox/unhandled.rs`). This file adds what concerns threads, waiters and
//! the observer.

use std::cell::RefCell;
use std::sync::Weak;

use crate::engine::clock::Seq;
use crate::engine::driver::Shard;
use crate::engine::lane::{Unhandled, Worker, Workers};
use crate::engine::receive::Receiver;
use crate::engine::receive::progress::{Observer, Outcome, ProgressCell};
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

/// Follows the jobs of one receiver.
pub(crate) struct Jobs {
    progress: Arc<ProgressCell>,
    shard: Weak<Shard>,
    /// The receiver owns it.
    observer: Option<Weak<Observer>>,
    /// How many messages the receiver has had before.
    received_before: u64,
}

impl<T: Send + 'static> Receiver<T> {
    /// Workers finish the messages from now on. Returns their jobs, unless no other thread needs to know of them.
    pub(crate) fn follow_jobs(&self) -> Option<Arc<Jobs>> {
        let state = self.endpoint.table.lock();
        let is_needed = state.is_progress_public || self.reports_outcomes();
        let progress = state.progress.clone().filter(|_| is_needed)?;
        let observer = self.events.dependencies.as_ref().and_then(|it| it.observer.as_ref());
        progress.begin_jobs();
        Some(Arc::new(Jobs {
            progress,
            shard: Arc::downgrade(&self.shard),
            observer: observer.map(Arc::downgrade),
            received_before: state.received(),
        }))
    }

    /// Says whether a worker has a message, although the receiver may wait for the next one.
    #[inline]
    pub(crate) fn set_lent(&self, is_lent: bool) {
        self.endpoint.is_lent.set(is_lent.into());
    }

    /// The receiver has just taken this message, for a worker.
    #[inline]
    pub(crate) fn open_job(&mut self, jobs: &Jobs, seq: Seq) {
        jobs.list().open(seq.get());
        match self.events.dependencies.as_deref_mut() {
            Some(dependencies) if !dependencies.is_stage() => dependencies.publish(seq.get()),
            _ => self.handled(seq),
        }
    }

    /// Ends a job that has no handle of a shared receiver as its worker.
    pub(crate) fn end_job(&self, jobs: &Jobs, seq: Seq, outcome: Outcome) {
        jobs.end(&self.shard, seq, outcome);
    }
}

impl Jobs {
    #[inline]
    pub(in crate::engine::receive) fn list(&self) -> &Unhandled {
        self.progress.inbox.unhandled_or_new()
    }

    /// A job of the batch that begins with `first` has reached its worker. With `is_blocking`, that worker is the
    /// calling thread.
    #[inline]
    pub(crate) fn begin(self: &Arc<Self>, seq: Seq, first: Seq, worker: Worker, is_blocking: bool) {
        let thread = if is_blocking { THREAD.try_with(|it| it.work_for(self)).ok() } else { None };
        self.list()
            .change(|_, workers| workers.begin(seq.get(), first.get(), worker.handle, thread));
        self.tell(seq.get(), Outcome::Running);
    }

    /// Ends one job. A worker of a shared receiver keeps it until it asks again.
    pub(crate) fn end(&self, shard: &Shard, seq: Seq, outcome: Outcome) {
        self.end_each(shard, outcome, |_, end| _ = end(seq.get()));
    }

    /// A worker asks for its next job, on this thread.
    #[inline]
    pub(crate) fn finish_last(&self, shard: &Shard, asker: Worker) {
        let thread = THREAD.try_with(|it| it.id).ok();
        self.end_each(shard, Outcome::Handled, |workers, end| {
            workers.finish(asker, thread, |seq| _ = end(seq));
        });
    }

    /// A worker has handled its jobs up to this number.
    pub(crate) fn finish_up_to(&self, shard: &Shard, last: Seq, worker: Worker) {
        let (last, thread) = (last.get(), THREAD.try_with(|it| it.id).ok());
        self.end_each(shard, Outcome::Handled, |workers, end| {
            let batch = workers.batch_of(last, worker.handle, thread);
            batch.iter().copied().filter(|&seq| seq <= last).for_each(|seq| _ = end(seq));
        });
    }

    /// Whether a node follows the outcomes, so that publishers get lost jobs back.
    pub(crate) fn is_observed(&self) -> bool {
        self.observer.is_some()
    }

    /// A handle is dropped, so its unfinished jobs are lost.
    pub(crate) fn remove_handle(&self, shard: &Shard, handle: usize) {
        // The report of a close counts a panic's jobs, unless their publishers get them back.
        let is_counted = std::thread::panicking() && !self.is_observed();
        self.end_each(shard, Outcome::Abandoned, |workers, end| {
            workers.remove_handle(handle, |seq| {
                if end(seq) && is_counted {
                    shard.add_discarded(1);
                }
            });
        });
    }

    /// Ends the jobs that `find` names, unless they have ended before. It is told which.
    #[inline]
    fn end_each(
        &self,
        shard: &Shard,
        outcome: Outcome,
        find: impl FnOnce(&mut Workers, &mut dyn FnMut(u64) -> bool),
    ) {
        let is_lost = outcome != Outcome::Handled;
        let has_ended = self.list().change(|jobs, workers| {
            // Under the lock, so that the observer knows of a loss before the progress passes it.
            find(workers, &mut |seq| {
                let ended = jobs.end(seq, is_lost);
                if ended.is_some_and(|is_ahead| is_ahead || is_lost) {
                    self.tell(seq, outcome);
                }
                ended.is_some()
            });
        });
        if has_ended {
            self.progress.note_end_of_job();
            shard.notify_drain();
        }
    }

    #[inline]
    fn tell(&self, seq: u64, outcome: Outcome) {
        if let Some(observer) = self.observer.as_ref().and_then(Weak::upgrade) {
            observer(Seq::new(seq), outcome);
        }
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
            let Some(shard) = jobs.shard.upgrade() else { continue };
            jobs.end_each(&shard, Outcome::Abandoned, |workers, end| {
                workers.remove_thread(self.id, |seq| _ = end(seq));
            });
        }
    }
}
