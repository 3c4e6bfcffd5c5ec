//! Keeps a C program's signals away from the threads of the library.
//!
//! The system gives a signal to any thread that does not block it. On one of ours, the signal would interrupt no call
//! of the program, and the program's `sigwait` would miss it.

/// Blocks signals while `spawn` runs. The new thread inherits that mask, so it takes no signal even as it starts.
#[cfg(all(unix, feature = "ffi", not(miri)))]
#[clippy::msrv = "1.100"]
#[expect(unsafe_code, reason = "the standard library has no signal masks")]
pub(crate) fn without_signals<T>(spawn: impl FnOnce() -> T) -> T {
    use libc::{SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP, sigset_t};

    // SAFETY: a set consists of integers, so all zeros are a valid value.
    let [mut blocked, mut before]: [sigset_t; 2] = unsafe { std::mem::zeroed() };
    // SAFETY: the pointer is to a set of this function.
    unsafe { libc::sigfillset(&mut blocked) };
    // A thread causes these itself. If they were blocked, the process would end without its crash handler.
    for fault in [SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP] {
        // SAFETY: the pointer is to an initialized set of this function.
        unsafe { libc::sigdelset(&mut blocked, fault) };
    }

    // SAFETY: both pointers are to initialized sets. The call fails only for an unknown first argument.
    unsafe { libc::pthread_sigmask(libc::SIG_BLOCK, &blocked, &mut before) };
    let _restore = std::mem::DropGuard::new(before, |before| {
        // SAFETY: the set is initialized, and the pointer for the old one may be null.
        unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, &before, std::ptr::null_mut()) };
    });
    spawn()
}

/// Runs `spawn`. This build has no C interface, or no signals.
#[cfg(not(all(unix, feature = "ffi", not(miri))))]
pub(crate) fn without_signals<T>(spawn: impl FnOnce() -> T) -> T {
    spawn()
}
