//! The jobs of a shared receiver: the messages that its workers have taken, and have not finished.
//!
//! A close waits for them if the program holds a `Progress` of the receiver. A worker has finished its job when it asks
//! for the next one, or when its handle is dropped.
//!
//! A worker is a handle. Threads that share one handle are told apart if they use the blocking calls. A task has
//! nothing to tell it by: it moves between threads, and its waker can change.

use std::sync::Weak;

use crate::sync::{Arc, Mutex};

thread_local! {
    /// Names the thread for as long as it lives.
    static THREAD: Arc<()> = Arc::new(());
}

/// See the module's documentation.
pub(crate) struct Jobs(Mutex<JobList>);

struct JobList {
    /// The worker of each job that has reached one.
    workers: Vec<Worker>,
    /// How many of the receiver's messages are finished, since its first one.
    finished: u64,
}

/// The caller of a shared receiver.
pub(in crate::engine::receive) struct Worker {
    /// The id of the handle.
    handle: u64,
    /// Where the handle is. A handle that was moved had no other user.
    address: usize,
    thread: Option<Weak<()>>,
}

impl Worker {
    pub(in crate::engine::receive) fn new(handle: u64, address: usize) -> Self {
        Self { handle, address, thread: None }
    }

    pub(in crate::engine::receive) fn on_this_thread(self) -> Self {
        Self { thread: THREAD.try_with(Arc::downgrade).ok(), ..self }
    }

    fn is_on_thread(&self) -> bool {
        let is_this = |thread| THREAD.try_with(|it| Arc::as_ptr(it) == Weak::as_ptr(thread));
        self.thread.as_ref().is_some_and(|thread| is_this(thread) == Ok(true))
    }

    fn has_ended(&self) -> bool {
        self.thread.as_ref().is_some_and(|thread| thread.strong_count() == 0)
    }
}

impl Jobs {
    /// The receiver has had so many messages before it was shared.
    pub(super) fn new(finished: u64) -> Self {
        Self(Mutex::new(JobList { workers: Vec::new(), finished }))
    }

    pub(in crate::engine::receive) fn begin(&self, worker: Worker) {
        self.0.lock().workers.push(worker);
    }

    /// A worker asks for its next job, on this thread.
    pub(in crate::engine::receive) fn finish_last(&self, asker: &Worker) {
        let list = &mut *self.0.lock();
        list.finish(|it| {
            it.handle == asker.handle && it.address != asker.address || it.has_ended()
        });

        let of_handle =
            || list.workers.iter().enumerate().filter(|(_, it)| it.handle == asker.handle);
        let of_thread = of_handle().find(|(_, it)| it.is_on_thread());
        if let Some((at, _)) = of_thread.or_else(|| of_handle().find(|(_, it)| it.thread.is_none()))
        {
            list.workers.swap_remove(at);
            list.finished += 1;
        }
    }

    /// A handle is dropped.
    pub(in crate::engine::receive) fn finish_all_of(&self, handle: u64) {
        self.0.lock().finish(|worker| worker.handle == handle);
    }

    /// A message has become no job, because its `clone` has panicked.
    pub(in crate::engine::receive) fn finish_lost(&self) {
        self.0.lock().finished += 1;
    }

    /// Returns how many of the receiver's messages are finished.
    pub(super) fn finished(&self) -> u64 {
        let mut list = self.0.lock();
        list.finish(Worker::has_ended);
        list.finished
    }
}

impl JobList {
    fn finish(&mut self, is_finished: impl Fn(&Worker) -> bool) {
        self.finished += self.workers.extract_if(.., |worker| is_finished(worker)).count() as u64;
    }
}
