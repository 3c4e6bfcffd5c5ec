//! Threads that are blocked during a run: asleep in a receive, or waiting for a free slot in a
//! send.
//!
//! There can be hundreds of them, so their stacks are small. They count neither for the start nor
//! for the end of the run. Before [`BackgroundThreads::join`], the scenario has to close the
//! channels on which they wait.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::failure::{Failure, Result};

const STACK: usize = 128 * 1024;
/// Long enough for every waiting thread to fall asleep.
const TIME_TO_BLOCK: Duration = Duration::from_millis(20);

pub(super) struct BackgroundThreads {
    /// Each thread holds a clone until it ends, even by a panic.
    present: mpsc::Sender<()>,
    /// Disconnected once all threads have ended.
    all_gone: mpsc::Receiver<()>,
    threads: Vec<JoinHandle<()>>,
}

impl BackgroundThreads {
    pub(super) fn new() -> Self {
        let (present, all_gone) = mpsc::channel();
        Self { present, all_gone, threads: Vec::new() }
    }

    pub(super) fn spawn(&mut self, name: &str, work: impl FnOnce() + Send + 'static) -> Result<()> {
        let present = self.present.clone();
        let body = move || {
            let _until_the_end = present;
            work();
        };
        let thread = thread::Builder::new().name(name.into()).stack_size(STACK).spawn(body);
        self.threads.push(thread.map_err(Failure::Thread)?);
        Ok(())
    }

    /// Gives the threads enough time to block.
    pub(super) fn wait_until_blocked(&self) {
        thread::sleep(TIME_TO_BLOCK);
    }

    /// Whether no thread has ended.
    pub(super) fn all_running(&self) -> bool {
        self.threads.iter().all(|thread| !thread.is_finished())
    }

    /// Waits for all threads to end. Fails at the timeout, without joining a thread that hangs.
    pub(super) fn join(self, timeout: Duration) -> Result<()> {
        let Self { present, all_gone, threads } = self;
        drop(present);
        match all_gone.recv_timeout(timeout) {
            Err(RecvTimeoutError::Timeout) => return Err(Failure::Stalled(timeout)),
            Ok(()) | Err(RecvTimeoutError::Disconnected) => {}
        }
        threads.into_iter().try_for_each(|thread| thread.join().map_err(|_| Failure::Died))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn background_threads_run_until_their_channels_close() {
        let mut threads = BackgroundThreads::new();
        let (end, ended) = mpsc::channel::<()>();
        threads.spawn("waits", move || assert!(ended.recv().is_err())).unwrap();
        assert!(threads.all_running());
        drop(end);
        threads.join(Duration::from_secs(10)).unwrap();
    }

    #[test]
    fn a_hang_and_a_panic_are_failures() {
        let mut threads = BackgroundThreads::new();
        let (_end, ended) = mpsc::channel::<()>();
        threads.spawn("hangs", move || assert!(ended.recv().is_err())).unwrap();
        let failure = threads.join(Duration::from_millis(10)).unwrap_err();
        assert!(matches!(failure, Failure::Stalled(_)));

        let mut threads = BackgroundThreads::new();
        threads.spawn("clumsy", || panic!("as the test wants it")).unwrap();
        let failure = threads.join(Duration::from_secs(10)).unwrap_err();
        assert!(matches!(failure, Failure::Died));
    }
}
