//! Suspends a thread for a moment, at any instruction. So two cores show the interleavings of many.

use std::thread::JoinHandle;

#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "signals")]
pub(super) fn suspend(thread: &JoinHandle<()>) {
    use std::os::unix::thread::JoinHandleExt;
    use std::sync::Once;

    extern "C" fn sleep(_: libc::c_int) {
        // The sleep is the suspension itself, not a wait for an event.
        std::thread::sleep(std::time::Duration::from_micros(200));
    }
    static HANDLER: Once = Once::new();
    // SAFETY: the handler only sleeps. No other test uses this signal.
    HANDLER.call_once(|| _ = unsafe { libc::signal(libc::SIGUSR1, sleep as *const () as usize) });
    // SAFETY: the thread is not joined yet. The call fails if it has ended.
    unsafe { libc::pthread_kill(thread.as_pthread_t() as _, libc::SIGUSR1) };
}

/// Elsewhere, only the scheduler suspends threads.
#[cfg(not(target_os = "linux"))]
pub(super) fn suspend(_: &JoinHandle<()>) {}
