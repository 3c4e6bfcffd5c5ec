//! Panics of foreign destructors: caught, so that the values after them are dropped too, and resumed at the end.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// Drops a value. Keeps the panic of its destructor if it is the first.
pub(crate) fn drop_catching<T>(value: T, panic: &mut Option<Box<dyn Any + Send>>) {
    if let Err(payload) = catch_unwind(AssertUnwindSafe(|| drop(value))) {
        panic.get_or_insert(payload);
    }
}

/// Resumes a destructor's panic, unless this thread is panicking already.
#[inline]
pub(crate) fn resume_panic(panic: Option<Box<dyn Any + Send>>) {
    if let Some(payload) = panic
        && !std::thread::panicking()
    {
        resume_unwind(payload);
    }
}
