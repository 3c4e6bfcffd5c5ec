//! Standard error, behind a bounded queue and a thread: a reader that stalls must stop no service and no signal.
//!
//! A message waits until it is written, so that it keeps its place among the lines of standard output. It does not wait
//! while standard error is blocked. The log and the progress bars never wait. A full queue drops lines, and a warning
//! with their count takes their place.
//!
//! A command that has finished waits until its messages are written; after a signal, for one second at most. The
//! programs of `--exec` write to standard error directly, so they can still block there.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// The log is dropped while so many bytes wait. Messages have a higher limit, so a busy log does not displace them.
const LOG_BYTES_MAX: usize = 1 << 20;
const MESSAGE_BYTES_MAX: usize = 2 * LOG_BYTES_MAX;
/// How often a waiting thread checks whether it should give up.
const LOOK: Duration = Duration::from_millis(50);
/// How long a command that is told to end still waits for a blocked standard error.
const LAST_WAIT: Duration = Duration::from_secs(1);

static QUEUE: Mutex<Queue> =
    Mutex::new(Queue { texts: VecDeque::new(), added: 0, written: 0, dropped: 0 });
static ADDED: Condvar = Condvar::new();
static WRITTEN: Condvar = Condvar::new();
/// The writer starts with the first text. False if the system has refused the thread.
static HAS_WRITER: LazyLock<bool> =
    LazyLock::new(|| thread::Builder::new().name("stderr".to_owned()).spawn(write_queue).is_ok());
/// Relaxed: it orders no other data.
static IS_HURRIED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

struct Queue {
    texts: VecDeque<String>,
    /// Bytes since the start. Their difference includes the text that is being written.
    added: u64,
    written: u64,
    /// Lines that were dropped after the last of `texts`.
    dropped: usize,
}

impl Queue {
    fn waiting_bytes(&self) -> usize {
        (self.added - self.written) as usize
    }

    fn push(&mut self, text: String) {
        self.added += text.len() as u64;
        self.texts.push_back(text);
    }

    fn report_dropped(&mut self) {
        if let lines @ 1.. = std::mem::take(&mut self.dropped) {
            self.push(format!(
                "warning: standard error was blocked; lines missing here: {lines}\n"
            ));
        }
    }
}

/// Writes a message in one piece, because processes may share standard error.
pub(crate) fn write_message(text: String) {
    let end = add(text, MESSAGE_BYTES_MAX);
    wait_until(|queue| queue.written >= end || is_blocked());
}

/// Writes a line of the log or a progress bar, and never waits.
pub(crate) fn write_log(text: String) {
    add(text, LOG_BYTES_MAX);
}

/// Waits until the next message will not be dropped, or until the command is told to end.
pub(crate) fn wait_for_space() {
    wait_until(|queue| queue.waiting_bytes() < LOG_BYTES_MAX || is_hurried());
}

/// Waits until all that is queued now is written. To be called before the process exits.
pub(crate) fn flush() {
    let mut queue = QUEUE.lock();
    queue.report_dropped();
    let end = queue.added;
    drop(queue);

    let began = Instant::now();
    let gives_up = || is_hurried() && began.elapsed() >= LAST_WAIT && is_blocked();
    wait_until(|queue| queue.written >= end || gives_up());
}

/// The command is told to end: from now on, it does not wait long for a blocked standard error.
pub(crate) fn hurry() {
    IS_HURRIED.store(true, Ordering::Relaxed);
}

/// Gives a signal the effect of [`hurry`].
pub(crate) fn hurry_at(signal: libc::c_int) -> io::Result<()> {
    signal_hook::flag::register(signal, IS_HURRIED.clone()).map(drop)
}

fn is_hurried() -> bool {
    IS_HURRIED.load(Ordering::Relaxed)
}

/// Asks the system. A time limit could not tell a blocked writer from one that waits for a processor.
fn is_blocked() -> bool {
    poll(&mut [PollFd::new(&io::stderr(), PollFlags::OUT)], Some(&Timespec::default())) == Ok(0)
}

fn wait_until(is_over: impl Fn(&Queue) -> bool) {
    let mut queue = QUEUE.lock();
    while !is_over(&queue) {
        WRITTEN.wait_for(&mut queue, LOOK);
    }
}

/// Returns the count of written bytes at which the text is complete; 0 if there is nothing to wait for.
fn add(text: String, bytes_max: usize) -> u64 {
    if !*HAS_WRITER {
        write_now(&text);
        return 0;
    }

    let mut queue = QUEUE.lock();
    if queue.waiting_bytes() >= bytes_max {
        queue.dropped += text.matches('\n').count();
        return 0;
    }
    queue.report_dropped();
    queue.push(text);
    ADDED.notify_one();
    queue.added
}

fn write_queue() {
    let mut queue = QUEUE.lock();
    loop {
        if queue.texts.is_empty() {
            queue.report_dropped();
        }
        let Some(text) = queue.texts.pop_front() else {
            ADDED.wait(&mut queue);
            continue;
        };
        MutexGuard::unlocked(&mut queue, || write_now(&text));
        queue.written += text.len() as u64;
        WRITTEN.notify_all();
    }
}

/// A failure does not end the command.
fn write_now(text: &str) {
    io::stderr().write_all(text.as_bytes()).ok();
}
