//! The threads of a journal. Each call of the disk blocks, so a task leaves it to one of them.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread::{self, Thread};

use super::error::{Error, Result};
use super::files::Folder;
use crate::Engine;
use crate::base::log;
use crate::codec::error::panic_message;
use crate::sync::without_signals;

pub(super) fn spawn(
    name: &str,
    folder: &Folder,
    run: impl FnOnce() + Send + 'static,
) -> Result<Thread> {
    let thread_start = folder.thread_start.clone();
    let run = move || {
        // Other threads wait for this one's work.
        if let Some(start) = thread_start
            && let Err(panic) = catch_unwind(AssertUnwindSafe(&*start))
        {
            log!(WARN, cause = panic_message(&*panic); "`on_thread_start` has panicked");
        }
        run();
    };
    match without_signals(|| thread::Builder::new().name(name.into()).spawn(run)) {
        Ok(handle) => Ok(handle.thread().clone()),
        Err(error) => Err(Error::of_call("start the thread of", folder.path().into(), error)),
    }
}

/// Begins a call on a new thread, and returns the future of its result.
pub(super) fn unblock<R, F>(
    folder: &Folder,
    call: F,
) -> impl Future<Output = Result<R>> + Send + use<R, F>
where
    R: Send + 'static,
    F: FnOnce() -> Result<R> + Send + 'static,
{
    // The program's engine may be closed by now.
    let channel = Engine::new().options().capacity(1).channel();
    let (mut sender, mut result) = channel.expect("the capacity is valid");
    let spawned = spawn("mainspring-files", folder, move || _ = sender.send(call()).ok());
    async move {
        spawned?;
        result.recv_async().await.expect("the call runs no code of the user").1
    }
}
