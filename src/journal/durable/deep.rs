//! Values that may be nested too deeply for a thread's stack.
//!
//! The encoders stop at their limit of levels. But a drop recurses through all levels, and nothing can stop it.

use std::ops::{Deref, DerefMut};
use std::panic::resume_unwind;
use std::thread;

use crate::sync::{drop_catching, without_signals};

/// It has a KiB for each of a million levels. Only the pages in use take memory.
const STACK_BYTES: usize = 1 << 30;

/// A value that is dropped on a large stack. A panic of its destructor ends there.
pub(super) struct Deep<T: Send>(Option<T>);

impl<T: Send> Deep<T> {
    pub(super) fn new(value: T) -> Self {
        Self(Some(value))
    }

    pub(super) fn into_inner(mut self) -> T {
        self.0.take().expect("only this call and the drop take the value")
    }

    /// Drops a value that was encoded, and so is not deep, on this thread.
    pub(super) fn drop_shallow(self) {
        drop_catching(self.into_inner(), &mut None);
    }
}

impl<T: Send> Deref for Deep<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_ref().expect("the value is there until the end")
    }
}

impl<T: Send> DerefMut for Deep<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.as_mut().expect("the value is there until the end")
    }
}

impl<T: Send> Drop for Deep<T> {
    fn drop(&mut self) {
        if let Some(value) = self.0.take().filter(|_| std::mem::needs_drop::<T>()) {
            on_large_stack(|| drop_catching(value, &mut None));
        }
    }
}

/// Runs a function on a thread with a large stack, and waits for it. Runs it here if the system refuses that thread.
pub(super) fn on_large_stack<R: Send>(run: impl FnOnce() -> R + Send) -> R {
    let (mut run, mut result) = (Some(run), None);
    run_once(&mut || result = run.take().map(|run| run()));
    result.expect("the function has run once")
}

/// Not generic, since the code that starts a thread is large.
fn run_once(run: &mut (dyn FnMut() + Send)) {
    let joined = thread::scope(|scope| {
        let builder = thread::Builder::new().name("mainspring-deep".into()).stack_size(STACK_BYTES);
        without_signals(|| builder.spawn_scoped(scope, &mut *run)).map(|thread| thread.join())
    });
    match joined {
        Ok(Ok(())) => {}
        Ok(Err(panic)) => resume_unwind(panic),
        Err(_) => run(),
    }
}
