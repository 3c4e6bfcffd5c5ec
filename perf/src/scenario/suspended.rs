//! The latency of one channel, while the thread of another channel is suspended again and again.
//!
//! ```text
//!  S ─ ─ ─ ─ ─▶ R     a message after each pause: the way is measured
//!  N ═════════▶ N     sends and receives in turn, as fast as possible
//!  ▲
//!  └─ a signal every 50 ms, whose handler sleeps for 5 ms
//! ```
//!
//! The signal meets the neighbour at any instruction, so also inside each lock that it takes. The
//! neighbour is suspended for a tenth of the time. So a lock that both channels need shows in the
//! 99th percentile.
//!
//! Only the neighbour spins. The sender sleeps between two messages, and the receiver parks. So two
//! cores are enough.

use std::os::unix::thread::JoinHandleExt;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{io, thread};

use super::wakeups::{PARKED, one_way, ways};
use super::{Figures, Load};
use crate::contenders::{Pair, Receiver, Sender};
use crate::failure::{Failure, Result, check};
use crate::message::Message;

const PERIOD: Duration = Duration::from_millis(50);
const SUSPENSION: Duration = Duration::from_millis(5);

/// Measures the way of each message. The second setting has the neighbour.
pub(super) fn suspended_neighbour<C: Pair, T: Message>(load: &Load) -> Figures {
    let contender = C::open(load)?;
    let ends = one_way::<T>(&contender, PARKED, load)?;
    // A send that waits delays only one message, so it shows in a higher percentile.
    let measure = || ways(ends, 3, load.messages, &[("send p99.9", 0.999)], load);
    if load.setting == 0 {
        return measure();
    }

    let (mut sender, mut receiver) = contender.pair::<T>(load)?;
    let turn = move || {
        sender.send(T::of(1))?;
        check("sum", T::of(1).checksum(), receiver.recv()?.checksum())
    };
    beside_suspended(turn, measure)?
}

/// Calls `measure`, while another thread repeats `turn` and is suspended once in each period.
fn beside_suspended<R>(
    mut turn: impl FnMut() -> Result<()> + Send + 'static,
    measure: impl FnOnce() -> R,
) -> Result<R> {
    install_handler()?;
    let over = Arc::new(AtomicBool::new(false));
    let is_over = over.clone();
    let neighbour = spawn("neighbour", move || {
        while !is_over.load(Relaxed) {
            turn()?;
        }
        Ok(())
    })?;

    let (running, has_ended) = mpsc::channel::<()>();
    let suspender = spawn("suspender", move || {
        let mut suspended = Ok(());
        while suspended.is_ok() && has_ended.recv_timeout(PERIOD) == Err(RecvTimeoutError::Timeout)
        {
            suspended = suspend(&neighbour);
        }
        over.store(true, Relaxed);
        join(neighbour).and(suspended)
    })?;

    let measured = measure();
    drop(running);
    join(suspender).map(|()| measured)
}

type Thread = thread::JoinHandle<Result<()>>;

fn spawn(name: &str, work: impl FnOnce() -> Result<()> + Send + 'static) -> Result<Thread> {
    thread::Builder::new().name(name.into()).spawn(work).map_err(Failure::Thread)
}

fn join(thread: Thread) -> Result<()> {
    thread.join().map_err(|_| Failure::Died)?
}

/// Makes the signal suspend the thread that gets it, for the rest of the process.
fn install_handler() -> Result<()> {
    static INSTALLED: OnceLock<io::Result<()>> = OnceLock::new();
    let installed = INSTALLED.get_or_init(|| {
        let sleep = || thread::sleep(SUSPENSION);
        // SAFETY: the handler makes one system call, which is async-signal-safe, and cannot panic.
        unsafe { signal_hook::low_level::register(libc::SIGUSR1, sleep) }.map(drop)
    });
    installed.as_ref().copied().map_err(Failure::set_up)
}

fn suspend(thread: &Thread) -> Result<()> {
    // SAFETY: the handle is borrowed, so the thread is neither joined nor detached.
    match unsafe { libc::pthread_kill(thread.as_pthread_t(), libc::SIGUSR1) } {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(error).into()),
    }
}
