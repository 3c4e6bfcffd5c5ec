//! Ends a run early, and lets the reader wait for inputs.
//!
//! ```text
//!  Ctrl-C   ──▶ socket ─┐
//!  TERM, HUP ─▶ socket ─┼─ poll ──▶ the reader: the only place where a run stops
//!  a failed output ─────┤
//!  a closed pipe ───────┤
//!  inputs that may block┘
//! ```
//!
//! A signal handler may do next to nothing, and a thread that blocks in `read` notices no flag. So each reason to stop
//! is a socket that becomes readable. The reader polls these sockets together with the inputs that may block, before it
//! reads any of them. When the reader stops, its broadcaster closes, and that wakes the writer threads.

use std::io::{self, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;

use rustix::event::{PollFd, PollFlags, Timespec};

use super::error::Error;
use crate::command::pipe;
use crate::command::signal::{Signal, StopSignals};

/// Polls the reasons to stop, together with inputs. The reader has it.
#[derive(Debug)]
pub(super) struct StopListener {
    signals: StopSignals,
    output_failed: UnixStream,
    /// The run writes to standard output, so it ends with the reader of that.
    uses_stdout: bool,
    quiet: bool,
}

/// Tells the reader that an output has failed. The outputs share it.
#[derive(Debug)]
pub(super) struct StopNotifier(UnixStream);

/// Whether [`StopListener::poll`] waits when no input is ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Blocking {
    No,
    Yes,
}

impl StopListener {
    /// Installs the signal handlers: from now on the first signal no longer ends the process.
    pub(super) fn new(uses_stdout: bool, quiet: bool) -> io::Result<(Self, StopNotifier)> {
        let (output_failed, notifier) = UnixStream::pair()?;
        notifier.set_nonblocking(true)?;
        let signals = StopSignals::catch()?.hurrying()?;
        Ok((Self { signals, output_failed, uses_stdout, quiet }, StopNotifier(notifier)))
    }

    /// Returns a signal that has arrived.
    pub(super) fn signal(&self) -> Option<Signal> {
        match self.poll(std::iter::empty(), Blocking::No) {
            Err(Error::Signal(signal)) => Some(signal),
            _ => None,
        }
    }

    /// Returns the index of the first of `inputs` whose read would return at once. A reason to stop takes precedence.
    pub(super) fn poll<'a>(
        &'a self,
        inputs: impl Iterator<Item = BorrowedFd<'a>>,
        blocking: Blocking,
    ) -> Result<Option<usize>, Error> {
        let fds = std::iter::once(self.output_failed.as_fd()).chain(inputs);
        let mut fds: Vec<_> = fds.map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN)).collect();
        let input_count = fds.len() - 1;
        fds.extend(pipe::poll_entry().filter(|_| self.uses_stdout && blocking == Blocking::Yes));
        let timeout = match blocking {
            Blocking::No => Some(&Timespec { tv_sec: 0, tv_nsec: 0 }),
            Blocking::Yes => None,
        };
        let polled = self.signals.poll(&mut fds, timeout);
        if let Some(signal) = polled.map_err(Error::system("waiting for input"))? {
            return Err(Error::Signal(signal));
        }

        // Any event counts, errors too: the next read returns at once and reports them.
        let mut ready = fds.iter().map(|fd| !fd.revents().is_empty());
        if ready.next() == Some(true) {
            return Err(Error::OutputFailed);
        }
        // A closed pipe counts last: an input that is ready may have only its end left.
        match ready.position(|is_ready| is_ready) {
            Some(index) if index == input_count => Err(Error::ClosedPipe { quiet: self.quiet }),
            index => Ok(index),
        }
    }
}

impl StopNotifier {
    pub(super) fn notify(&self) {
        // The write fails if the socket is full of earlier notifications, or if the reader has ended. Neither needs
        // another one.
        (&self.0).write_all(&[1]).ok();
    }
}
