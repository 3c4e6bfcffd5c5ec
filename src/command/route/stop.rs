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

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::error::Error;
use crate::command::signal::Signal;
use crate::command::{pipe, stderr};

/// Polls the reasons to stop, together with inputs. The reader has it.
#[derive(Debug)]
pub(super) struct StopListener {
    signals: Vec<(Signal, UnixStream)>,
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
        // `nohup` and a shell's `&` protect a process by letting it ignore these two.
        let heeded = [Signal::Interrupt, Signal::Hangup].into_iter().filter(|it| !it.is_ignored());
        let signals = heeded.chain([Signal::Terminate]).map(|signal| {
            let socket = signal.catch()?;
            stderr::hurry_at(signal.number())?;
            Ok((signal, socket))
        });
        let signals = signals.collect::<io::Result<_>>()?;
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
        let stops = self
            .signals
            .iter()
            .map(|(_, socket)| socket)
            .chain([&self.output_failed])
            .map(AsFd::as_fd);
        let mut fds: Vec<PollFd<'_>> =
            stops.chain(inputs).map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN)).collect();
        let input_count = fds.len() - self.signals.len() - 1;
        fds.extend(pipe::poll_entry().filter(|_| self.uses_stdout && blocking == Blocking::Yes));
        let timeout = match blocking {
            Blocking::No => Some(&Timespec { tv_sec: 0, tv_nsec: 0 }),
            Blocking::Yes => None,
        };
        loop {
            match poll(&mut fds, timeout) {
                Ok(_) => break,
                // The signal has made its socket readable: poll again.
                Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(Error::system("waiting for input")(error.into())),
            }
        }
        // Any event counts, errors too: the next read returns at once and reports them.
        let mut ready = fds.iter().map(|fd| !fd.revents().is_empty());
        for (signal, _) in &self.signals {
            if ready.next() == Some(true) {
                return Err(Error::Signal(*signal));
            }
        }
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
