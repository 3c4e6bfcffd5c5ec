//! Notices that the reader of standard output has gone, while a command has nothing to write.
//!
//! A command checks that only while it waits for more work. A thread that watched all the time would race with the
//! end of a complete run, and `subscribe --count 1 | head -n 1` would sometimes end with 141.

use std::io::{self, ErrorKind, Stdout};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fstat};

/// How often a waiting command checks for its reader.
const LOOK: Duration = Duration::from_millis(200);

/// Standard output, if it is a pipe. Some shells make their pipes of sockets.
static PIPE: LazyLock<Option<Stdout>> = LazyLock::new(|| {
    let kind = fstat(io::stdout()).map(|stat| FileType::from_raw_mode(stat.st_mode));
    matches!(kind, Ok(FileType::Fifo | FileType::Socket)).then(io::stdout)
});

pub(crate) fn is_stdout_a_pipe() -> bool {
    PIPE.is_some()
}

/// Returns an entry for `poll` that has an event when the reader has gone; none if standard output is no pipe.
pub(crate) fn poll_entry() -> Option<PollFd<'static>> {
    // Errors and hang-ups are reported unasked. But macOS ignores an entry that asks for nothing.
    PIPE.as_ref().map(|pipe| PollFd::new(pipe, PollFlags::RDBAND))
}

/// Fails as a write would, if the reader has gone.
fn check_reader() -> io::Result<()> {
    let has_event = |entry| poll(&mut [entry], Some(&Timespec::default())) == Ok(1);
    if poll_entry().is_some_and(has_event) { Err(ErrorKind::BrokenPipe.into()) } else { Ok(()) }
}

/// Repeats `wait`, which gets a time limit, until it finds something. Returns none after `limit`.
///
/// Fails as a write would, if the reader goes meanwhile.
pub(crate) fn wait_while_read<T>(
    limit: Duration,
    mut wait: impl FnMut(Duration) -> Option<T>,
) -> io::Result<Option<T>> {
    let look = if is_stdout_a_pipe() { LOOK } else { Duration::MAX };
    let began = Instant::now();
    let mut rest = limit;
    loop {
        if let Some(found) = wait(rest.min(look)) {
            return Ok(Some(found));
        }
        check_reader()?;
        rest = limit.saturating_sub(began.elapsed());
        if rest.is_zero() {
            return Ok(None);
        }
    }
}

/// Waits until the reader has gone. Returns the error that a write would have.
pub(crate) async fn reader_gone() -> io::Error {
    while is_stdout_a_pipe() {
        tokio::time::sleep(LOOK).await;
        if let Err(error) = check_reader() {
            return error;
        }
    }
    std::future::pending().await
}
