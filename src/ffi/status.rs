//! What a call returns, and the border that no panic crosses.

use std::borrow::Cow;
use std::cell::RefCell;
use std::ffi::{CStr, CString, c_char, c_int};
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};

use mainspring_status::*;

/// The outcome of a call. Later versions may add further ones.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum mainspring_status {
    /// The call has succeeded.
    MAINSPRING_OK = 0,
    /// The time is up. The call has sent and received nothing, unless it counts a batch.
    MAINSPRING_TIMEOUT = 1,
    /// The waiter is cancelled.
    MAINSPRING_CANCELLED = 2,
    /// The handle has ended for good: its other end is gone, or its node has left, or its engine is closed.
    MAINSPRING_CLOSED = 3,
    /// A pointer is NULL that must not be.
    MAINSPRING_NULL_POINTER = 4,
    /// A text is no UTF-8.
    MAINSPRING_INVALID_UTF8 = 5,
    /// A text is no JSON, or cannot name an object.
    MAINSPRING_INVALID_JSON = 6,
    /// Another argument or a setting is wrong.
    MAINSPRING_INVALID_ARGUMENT = 7,
    /// The buffer is too short. The call has returned the length that it needs.
    MAINSPRING_SHORT_BUFFER = 8,
    /// A state, or the number of contracts or of waiting requests, is beyond its limit.
    MAINSPRING_LIMIT = 9,
    /// Messages, states or an answer have not arrived.
    MAINSPRING_LOST = 10,
    /// Another node, a server or the upstream cannot be reached.
    MAINSPRING_UNREACHED = 11,
    /// The upstream refuses the client or the contract.
    MAINSPRING_REFUSED = 12,
    /// A callback has used the handle that has called it.
    MAINSPRING_BUSY = 13,
    /// The system refuses an address, a file, a thread or a descriptor.
    MAINSPRING_SYSTEM = 14,
    /// The library has a bug. The handles of the call can only be freed.
    MAINSPRING_PANIC = 15,
}

/// By status.
const TEXTS: [&CStr; 16] = [
    c"the call has succeeded",
    c"the time is up",
    c"the wait is cancelled",
    c"the handle has ended",
    c"a pointer is NULL",
    c"a text is no UTF-8",
    c"a text is no JSON, or cannot name an object",
    c"an argument or a setting is wrong",
    c"the buffer is too short",
    c"a limit is reached",
    c"messages or states have not arrived",
    c"the other side cannot be reached",
    c"the upstream refuses",
    c"a callback has used the handle that has called it",
    c"the system refuses",
    c"the library has a bug",
];

thread_local!(static LAST_ERROR: RefCell<Cow<'static, CStr>> = const { RefCell::new(Cow::Borrowed(c"")) });

/// A status, and what is known beyond its text. A failure that a loop repeats has no cause, and does not allocate.
#[derive(Clone)]
pub(super) struct Failure {
    status: mainspring_status,
    cause: Option<CString>,
}

pub(super) type Outcome<T = ()> = Result<T, Failure>;

impl mainspring_status {
    pub(super) fn because(self, cause: impl Display) -> Failure {
        Failure { status: self, cause: Some(c_string(cause)) }
    }
}

impl From<mainspring_status> for Failure {
    fn from(status: mainspring_status) -> Self {
        Self { status, cause: None }
    }
}

pub(super) fn c_string(text: impl Display) -> CString {
    CString::new(text.to_string().replace('\0', "\\0")).expect("the text has no zero")
}

/// Runs the body of an exported function.
#[inline]
pub(super) fn call(body: impl FnOnce() -> Outcome) -> mainspring_status {
    match catch_unwind(AssertUnwindSafe(body)) {
        Ok(Ok(())) => MAINSPRING_OK,
        Ok(Err(failure)) => report(failure),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref().copied()).unwrap_or("a panic");
            report(MAINSPRING_PANIC.because(text))
        }
    }
}

/// Runs the body of a `_free` function.
pub(super) fn free<T>(handle: Option<Box<T>>) -> mainspring_status {
    call(|| {
        drop(handle);
        Ok(())
    })
}

#[cold]
fn report(Failure { status, cause }: Failure) -> mainspring_status {
    let text = cause.map_or(Cow::Borrowed(TEXTS[status as usize]), Cow::Owned);
    // A thread that ends has no variables any more.
    LAST_ERROR.try_with(|last| last.replace(text)).ok();
    status
}

/// Returns the text of a status, which lives as long as the library. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_status_text(status: c_int) -> *const c_char {
    let text = usize::try_from(status).ok().and_then(|index| TEXTS.get(index));
    text.unwrap_or(&c"the status is unknown").as_ptr()
}

/// Returns the cause of this thread's last failure, which lives until its next one. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_last_error() -> *const c_char {
    LAST_ERROR.try_with(|last| last.borrow().as_ptr()).unwrap_or(c"".as_ptr())
}

/// Returns the version of the library, which lives as long as the library. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_version() -> *const c_char {
    concat!(env!("CARGO_PKG_VERSION"), "\0").as_ptr().cast()
}

#[cfg(test)]
mod tests {
    use super::mainspring_status::MAINSPRING_PANIC;
    use super::{LAST_ERROR, TEXTS, call};

    #[test]
    fn a_panic_becomes_a_status_with_its_message() {
        assert_eq!(call(|| panic!("{}\0", 7)), MAINSPRING_PANIC);
        LAST_ERROR.with_borrow(|last| assert_eq!(**last, *c"7\\0"));
        assert_eq!(MAINSPRING_PANIC as usize, TEXTS.len() - 1);
    }
}
