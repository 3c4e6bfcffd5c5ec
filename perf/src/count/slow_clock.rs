//! Slows the monotonic clock of a process under valgrind, so that its timers fire about as often for each message as at
//! full speed. Otherwise a count would mostly show how slow valgrind is.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use crate::failure::{Failure, Result};

const SLOWDOWN: u32 = 50;

/// Relaxed: it is set before the process starts its threads.
static IS_SLOW: AtomicBool = AtomicBool::new(false);

/// Slows the clock. That also sets it back, so the process must not have noted any time.
pub(crate) fn start() -> Result<()> {
    // The linker would remove a function without a caller.
    #[cfg(target_os = "linux")]
    std::hint::black_box(clock_gettime as *const ());

    let before = Instant::now();
    IS_SLOW.store(true, Relaxed);
    if Instant::now() >= before {
        return Err(Failure::Child("only valgrind on Linux can slow the clock".into()));
    }
    Ok(())
}

/// The name tells valgrind to call this in place of the function of `libc.so*`. Nothing else calls it.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "it replaces a function of libc")]
// SAFETY: no other symbol has this name.
#[unsafe(export_name = "_vgr00000ZU_libcZdsoZa_clock_gettime")]
extern "C" fn clock_gettime(
    clock: libc::clockid_t,
    out: &mut std::mem::MaybeUninit<libc::timespec>,
) -> libc::c_int {
    let time = out.write(libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: the kernel writes one `timespec`, and `time` is one.
    let status = unsafe { libc::syscall(libc::SYS_clock_gettime, clock, &raw mut *time) };
    if clock == libc::CLOCK_MONOTONIC && IS_SLOW.load(Relaxed) {
        let slow = Duration::new(time.tv_sec as u64, time.tv_nsec as u32) / SLOWDOWN;
        (time.tv_sec, time.tv_nsec) = (slow.as_secs() as _, slow.subsec_nanos().into());
    }
    status as libc::c_int
}
