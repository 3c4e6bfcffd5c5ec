//! What ends a command early: signals and refusals. SIGHUP may reload files instead.
//!
//! A command with nothing to reload leaves SIGHUP ignored, as under `nohup`.

use std::io::Read;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{process, thread};

use tokio::sync::watch;

use super::error::Error;
use crate::command::signal::{Signal, watch_terminal};
use crate::command::stderr;
use crate::command::terminal::say;

/// How long a command that is told to end may take to tell the other nodes.
pub(super) const FAREWELL: Duration = Duration::from_secs(1);

/// How long the reader of answers may pause after an early end.
const READER_PAUSE_MAX: Duration = Duration::from_secs(3);

/// Reads some files of the command again, and tells the user.
pub(super) type Reload = Box<dyn Fn() + Send>;

/// What the threads share that can end a command early.
pub(super) struct EarlyEnd {
    /// Tells the other nodes, or the upstream. Empty while the command starts.
    leave: OnceLock<Box<dyn Fn() + Send + Sync>>,
    action: OnEarlyEnd,
    reason: watch::Sender<Option<Error>>,
    /// The command has printed something since the last look. Relaxed: it orders no other data.
    has_printed: AtomicBool,
}

/// What a signal or a refusal does to a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnEarlyEnd {
    /// The node stays. The command learns of the reason, finishes its work, and leaves by itself.
    Continue,
    /// The node leaves. So the command's subscriptions close, and it ends by itself.
    Close,
    /// The node leaves, and the process exits a moment later if it still runs: its output may block for ever.
    CloseThenExit,
    /// The node leaves, and the command prints the answers that it has. The process exits if they are not read.
    CloseThenPrint,
    /// The node leaves, and the process exits: the command may wait for input for ever.
    Exit,
}

impl EarlyEnd {
    /// To be called first: a start can wait for a name server or a file.
    pub(super) fn catch_signals(
        action: OnEarlyEnd,
        reloads: Vec<Reload>,
    ) -> Result<Arc<Self>, Error> {
        let this = Arc::new(Self {
            leave: OnceLock::new(),
            action,
            reason: watch::Sender::new(None),
            has_printed: AtomicBool::new(false),
        });
        this.catch(Signal::Interrupt, || false)?;
        this.catch(Signal::Terminate, || false)?;

        if Signal::Hangup.is_ignored() && reloads.is_empty() {
            return Ok(this);
        }
        let has_terminal_closed = (!reloads.is_empty()).then(watch_terminal);
        this.catch(Signal::Hangup, move || {
            let goes_on = has_terminal_closed.as_ref().is_some_and(|has_closed| !has_closed());
            reloads.iter().filter(|_| goes_on).for_each(|reload| reload());
            goes_on
        })?;
        Ok(this)
    }

    /// The command has started. An early end calls `leave` from now on.
    pub(super) fn set_leave(&self, leave: impl Fn() + Send + Sync + 'static) {
        self.leave.get_or_init(|| Box::new(leave));
    }

    /// Runs a thread that waits for a reason to end early.
    pub(super) fn spawn(
        self: &Arc<Self>,
        name: &str,
        wait: impl FnOnce() -> Option<Error> + Send + 'static,
    ) -> Result<(), Error> {
        let this = self.clone();
        let work = move || wait().map(|reason| this.begin(reason));
        thread::Builder::new().name(name.to_owned()).spawn(work).map(drop).map_err(Error::System)
    }

    /// Makes a signal end the command, unless `goes_on` has handled it.
    fn catch(
        self: &Arc<Self>,
        signal: Signal,
        goes_on: impl Fn() -> bool + Send + 'static,
    ) -> Result<(), Error> {
        let mut socket = signal.catch().map_err(Error::System)?;
        self.spawn("signal", move || {
            loop {
                socket.read_exact(&mut [0]).ok()?;
                if !goes_on() {
                    return Some(Error::Signal(signal));
                }
            }
        })
    }

    fn begin(&self, reason: Error) {
        stderr::hurry();
        let code = reason.exit_code();
        let Some(leave) = self.leave.get() else { exit(code) };
        if self.action == OnEarlyEnd::Exit && !reason.is_silent() {
            say(format_args!("error: {reason}"));
        }
        self.reason.send_modify(|first| _ = first.get_or_insert(reason));
        if self.action == OnEarlyEnd::Continue {
            return;
        }

        leave();
        match self.action {
            OnEarlyEnd::Continue | OnEarlyEnd::Close => return,
            OnEarlyEnd::CloseThenExit => thread::sleep(FAREWELL),
            OnEarlyEnd::CloseThenPrint => self.wait_while_printing(),
            OnEarlyEnd::Exit => {}
        }
        exit(code);
    }

    fn wait_while_printing(&self) {
        self.note_printed();
        while self.has_printed.swap(false, Ordering::Relaxed) {
            thread::sleep(READER_PAUSE_MAX);
        }
        say(format_args!("error: standard output is not read, so the last answers are lost"));
    }

    /// Standard output has taken some bytes. That delays the exit of [`OnEarlyEnd::CloseThenPrint`].
    pub(super) fn note_printed(&self) {
        self.has_printed.store(true, Ordering::Relaxed);
    }

    /// Blocks for good if another thread is ending the process.
    pub(super) fn halt_if_exiting(&self) {
        if self.action == OnEarlyEnd::Exit && self.reason.borrow().is_some() {
            loop {
                thread::park();
            }
        }
    }

    /// Waits until the command has to end early.
    pub(super) async fn wait(&self) {
        drop(self.reason.subscribe().wait_for(Option::is_some).await);
    }

    pub(super) fn take_reason(&self) -> Option<Error> {
        self.reason.send_replace(None)
    }
}

fn exit(code: u8) -> ! {
    stderr::flush();
    process::exit(code.into())
}
