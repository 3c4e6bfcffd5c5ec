//! What changes a whole process after its first engine was made: a sandbox that refuses `membarrier`, and a fork.
//!
//! Other tests must not be affected. So each test starts this program again, to run itself alone in there.

#![expect(unsafe_code, reason = "no safe crate puts up a filter, or forks")]

use std::env;
use std::process::Command;
use std::thread;
use std::time::Duration;

use crate::support::executors::{block_on, only_own};
use crate::support::to_the_end;
use mainspring::{Engine, RecvTimeoutError, parts};

/// In the environment of the inner process.
const INSIDE: &str = "MAINSPRING_INSIDE_SANDBOX";

/// Runs `work` in a process of its own, in which `test` is the only test.
fn in_own_process(test: &str, work: fn()) {
    if env::var_os(INSIDE).is_some() {
        return to_the_end(work);
    }
    let mut inner = Command::new(env::current_exe().unwrap());
    inner
        .args(["--exact", test, "--nocapture"])
        .env(INSIDE, "yes")
        .env_remove("MAINSPRING_BARRIER");
    let ended = inner.output().unwrap();
    let (out, err) =
        (String::from_utf8_lossy(&ended.stdout), String::from_utf8_lossy(&ended.stderr));
    assert!(ended.status.success() && out.contains("1 passed"), "{}\n{out}\n{err}", ended.status);
}

/// Makes the kernel refuse `membarrier` to every thread of this process.
fn forbid_membarrier() {
    let step = |code, jt, jf, k| libc::sock_filter { code, jt, jf, k };
    let filter = [
        step(0x20, 0, 0, 0), // loads the number of the system call
        step(0x15, 0, 1, libc::SYS_membarrier as u32),
        step(0x06, 0, 0, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32),
        step(0x06, 0, 0, libc::SECCOMP_RET_ALLOW),
    ];
    let program = libc::sock_fprog { len: 4, filter: filter.as_ptr().cast_mut() };
    // SAFETY: takes numbers only.
    assert_eq!(unsafe { libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) }, 0);
    let (set, all_threads) = (libc::SECCOMP_SET_MODE_FILTER, libc::SECCOMP_FILTER_FLAG_TSYNC);
    // SAFETY: the kernel copies the filter, which lives until the call returns.
    assert_eq!(unsafe { libc::syscall(libc::SYS_seccomp, set, all_threads, &program) }, 0);
}

/// Goal: waits end after the change, on threads that ran before it. Method: an echo on another thread, and a wait that
/// parks for certain.
#[test]
fn waits_go_on_when_a_sandbox_refuses_membarrier() {
    in_own_process("driver::sandbox::waits_go_on_when_a_sandbox_refuses_membarrier", || {
        let engine = Engine::new();
        let ((mut ask, mut asked), (mut reply, mut replies)) = (engine.channel(), engine.channel());
        let echo = thread::spawn(move || {
            while let Ok((_, value)) = asked.recv() {
                reply.send(value).unwrap();
            }
        });
        let mut exchange = |values: std::ops::Range<u32>| {
            for value in values {
                ask.send(value).unwrap();
                assert_eq!(replies.recv().unwrap().1, value);
            }
        };
        exchange(0..500);
        forbid_membarrier();
        exchange(500..2000);
        let (mut tx, mut rx) = engine.channel::<()>();
        let nothing = rx.recv_timeout(Duration::from_millis(1));
        assert!(matches!(nothing, Err(RecvTimeoutError::Timeout)), "{nothing:?}");
        // The receiver of a new lane parks without a heavy barrier. Its sender does not, in the middle of a run.
        tx.send_stamped(()).unwrap();
        while tx.send_timeout((), Duration::from_millis(500)).is_ok() {}
        assert_eq!(parts::barrier_form(), "fence");
        exchange(2000..3000);
        drop(ask);
        echo.join().unwrap();
    });
}

/// Goal: a destructor that is the first to meet the refusal does not panic. Method: a receiver leaves with messages
/// unread.
#[test]
fn receivers_leave_when_a_sandbox_refuses_membarrier() {
    in_own_process("driver::sandbox::receivers_leave_when_a_sandbox_refuses_membarrier", || {
        let engine = Engine::new();
        let (mut tx, rx) = engine.channel();
        tx.send_batch(0..100).unwrap();
        forbid_membarrier();
        drop(rx);
        assert_eq!(parts::barrier_form(), "fence");
        assert_eq!(tx.send(2).unwrap_err().value, 2);
    });
}

/// The limit of the first close starts the timer thread, which the child does not inherit.
#[test]
fn the_limit_of_a_close_holds_after_a_fork() {
    // The thread sanitizer allows no new thread after such a fork.
    if only_own() {
        return;
    }
    in_own_process("driver::sandbox::the_limit_of_a_close_holds_after_a_fork", || {
        let times_out = || {
            let engine = Engine::new();
            let (mut tx, _rx) = engine.channel();
            tx.send(1).is_ok()
                && !block_on(engine.close_async(Duration::from_millis(50))).is_clean()
        };
        assert!(times_out());

        // SAFETY: the child uses nothing that the other threads can have locked, and ends by `_exit`.
        let child = unsafe { libc::fork() };
        if child == 0 {
            // SAFETY: takes a number only. The signal ends a child that hangs.
            unsafe { libc::alarm(20) };
            let code = i32::from(!times_out());
            // SAFETY: takes a number only.
            unsafe { libc::_exit(code) };
        }
        let mut status = -1;
        // SAFETY: `status` lives until the call returns.
        assert_eq!(unsafe { libc::waitpid(child, &mut status, 0) }, child);
        assert_eq!(status, 0);
    });
}
