//! The signals that end a command in order.
//!
//! A second signal of the same kind has its default effect at once. A run needs that if its output is a pipe that is no
//! longer read: it could never end in order. SIGHUP is the exception: a terminal that closes may cause two.
//!
//! The system gives no signal its default effect in process 1 of a container. There, a handler exits in its place.

use std::fmt;
use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::{flag, low_level};

use super::stderr;

/// For each [`Signal`], whether the command has yet to catch it.
static IS_UNCAUGHT: LazyLock<[Arc<AtomicBool>; 3]> =
    LazyLock::new(|| [true; 3].map(|it| Arc::new(it.into())));

#[derive(Clone, Copy, Debug)]
pub(crate) enum Signal {
    Hangup,
    Interrupt,
    Terminate,
}

impl Signal {
    pub(crate) fn number(self) -> libc::c_int {
        match self {
            Self::Hangup => SIGHUP,
            Self::Interrupt => SIGINT,
            Self::Terminate => SIGTERM,
        }
    }

    pub(crate) fn exit_code(self) -> u8 {
        128 + self.number() as u8
    }

    /// Whether the process ignores the signal, as it does SIGHUP under `nohup`.
    #[allow(unsafe_code, reason = "neither std nor signal-hook reads the action of a signal")]
    pub(crate) fn is_ignored(self) -> bool {
        // SAFETY: `sigaction` is a C struct of integers and nullable pointers, so all zeros are a valid value.
        let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
        // SAFETY: without a new action the call only writes the current one to `action`, which is valid for that.
        let result = unsafe { libc::sigaction(self.number(), std::ptr::null(), &raw mut action) };
        result == 0 && action.sa_sigaction == libc::SIG_IGN
    }

    /// Returns a socket that becomes readable at the first signal of this kind.
    pub(crate) fn catch(self) -> io::Result<UnixStream> {
        let (ours, handlers) = UnixStream::pair()?;
        let signal = self.number();
        if signal != SIGHUP {
            let seen = Arc::default();
            // Handlers run in the order of their registration: the first signal finds the flag unset, and sets it.
            self.end_process_if(&seen)?;
            flag::register(signal, seen)?;
        }
        low_level::pipe::register(signal, handlers)?;
        // Relaxed: a handler that still sees the old value acts on a signal that has come during this call.
        IS_UNCAUGHT[self as usize].store(false, Ordering::Relaxed);
        Ok(ours)
    }

    fn end_process_if(self, condition: &Arc<AtomicBool>) -> io::Result<()> {
        let (signal, condition) = (self.number(), Arc::clone(condition));
        if std::process::id() == 1 {
            flag::register_conditional_shutdown(signal, self.exit_code().into(), condition)
                .map(drop)
        } else {
            flag::register_conditional_default(signal, condition).map(drop)
        }
    }
}

/// Has SIGINT and SIGTERM end process 1, as they end any other process, until the command catches them.
pub(crate) fn heed_as_first_process() -> io::Result<()> {
    let signals = [Signal::Interrupt, Signal::Terminate].into_iter();
    let mut heeded = signals.filter(|it| std::process::id() == 1 && !it.is_ignored());
    heeded.try_for_each(|signal| signal.end_process_if(&IS_UNCAUGHT[signal as usize]))
}

/// The caught signals of a command whose main thread waits for input.
#[derive(Debug)]
pub(crate) struct StopSignals(Vec<(Signal, UnixStream)>);

impl StopSignals {
    /// Installs the handlers: from now on the first signal no longer ends the process.
    pub(crate) fn catch() -> io::Result<Self> {
        // `nohup` and a shell's `&` protect a process by letting it ignore these two.
        let heeded = [Signal::Interrupt, Signal::Hangup].into_iter().filter(|it| !it.is_ignored());
        let caught = heeded.chain([Signal::Terminate]).map(|signal| Ok((signal, signal.catch()?)));
        caught.collect::<io::Result<_>>().map(Self)
    }

    /// Lets each of these signals also shorten the waits for standard error.
    pub(crate) fn hurrying(self) -> io::Result<Self> {
        self.0.iter().try_for_each(|(signal, _)| stderr::hurry_at(signal.number()))?;
        Ok(self)
    }

    /// Returns a signal that has arrived, or arrives within this time.
    pub(crate) fn wait(&self, time: Duration) -> io::Result<Option<Signal>> {
        self.poll(&mut Vec::new(), Timespec::try_from(time).ok().as_ref())
    }

    /// Polls `entries` until one is ready, the time is up, or a signal has arrived. Returns the signal.
    pub(crate) fn poll<'a>(
        &'a self,
        entries: &mut Vec<PollFd<'a>>,
        timeout: Option<&Timespec>,
    ) -> io::Result<Option<Signal>> {
        let len = entries.len();
        entries.extend(self.0.iter().map(|(_, socket)| PollFd::new(socket, PollFlags::IN)));
        retry_on_intr(|| poll(entries, timeout))?;

        // Ctrl-C also ends the program that writes the input. A poll can return for that end, and the handler runs only
        // afterwards. Without a second look, an input that was cut off would count as complete.
        retry_on_intr(|| poll(&mut entries[len..], Some(&Timespec::default())))?;
        let arrived = entries.drain(len..).position(|entry| !entry.revents().is_empty());
        Ok(arrived.map(|index| self.0[index].0))
    }
}

/// Returns a check for a command that reloads at SIGHUP: has its terminal closed, so that the signal has to end it?
///
/// To be called before SIGHUP is caught: a command that ignores the signal, as under `nohup`, outlives its terminal.
pub(crate) fn watch_terminal() -> impl Fn() -> bool + Send {
    let terminal = File::open("/dev/tty").ok().filter(|_| !Signal::Hangup.is_ignored());
    move || terminal.as_ref().is_some_and(|it| !it.is_terminal())
}

impl fmt::Display for Signal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Hangup => "hung up",
            Self::Interrupt => "interrupted",
            Self::Terminate => "terminated",
        })
    }
}
