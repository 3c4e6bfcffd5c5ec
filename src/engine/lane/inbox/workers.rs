//! Which worker of a shared receiver has which job.
//!
//! A worker is a handle. Threads that share one handle are told apart if they use the blocking calls. A task has
//! nothing to tell it by: it moves between threads, and its waker can change.

use std::collections::VecDeque;

use smallvec::{SmallVec, smallvec};

use crate::sync::DenseSlab;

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
    pub(super) fn add_handle(&mut self) -> usize {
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
mod tests {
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
