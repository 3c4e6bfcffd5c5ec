//! `NodeThread`: runs a node whose program has given it no runtime.

use std::thread::JoinHandle;

use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::error::StartError;
use crate::sync::without_signals;

/// A thread with a runtime of its own.
pub(in crate::node) struct NodeThread {
    thread: JoinHandle<()>,
    /// The thread ends when this is dropped.
    stop: oneshot::Sender<()>,
}

impl NodeThread {
    pub(super) fn start() -> Result<(Handle, Self), StartError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(StartError::Thread)?;
        let (handle, (stop, stopped)) = (runtime.handle().clone(), oneshot::channel::<()>());
        let work = move || drop(runtime.block_on(stopped));
        let builder = std::thread::Builder::new().name("mainspring-node".to_owned());
        let thread = without_signals(|| builder.spawn(work));
        Ok((handle, Self { thread: thread.map_err(StartError::Thread)?, stop }))
    }

    /// Ends the thread, and waits for it.
    pub(in crate::node) fn stop(self) {
        drop(self.stop);
        // A panic there was reported there.
        drop(self.thread.join());
    }
}
