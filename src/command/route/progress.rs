//! The progress bar: bytes, messages per second, and the clock.
//!
//! Only the bytes are counted for it. Sequence numbers are dense, so the engine's clock is the number of messages. The
//! reader counts the bytes in a second bar, which is never drawn: so it never waits for the terminal. Another thread
//! copies that count to the visible bar.

use std::io::{self, IsTerminal};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use mainspring::Clock;

use super::args::Args;
use crate::command::bar::draw_target;
use crate::command::input::Warnings;
use crate::command::pipe::is_stdout_a_pipe;

/// The time between two updates.
const UPDATE_INTERVAL: Duration = Duration::from_millis(100);

/// The time over which the rate is measured.
const RATE_WINDOW: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct ProgressDisplay {
    bar: ProgressBar,
    /// Never drawn: the reader counts here.
    bytes_read: ProgressBar,
    clock: Clock,
    /// Where the current measurement of the rate began: the time and the clock.
    since: (Instant, u64),
    rate: f64,
    quiet: bool,
}

impl ProgressDisplay {
    /// `bytes` is the size of all inputs, if known. The bar is hidden if standard error is not a terminal, or if
    /// other text may appear there: the lines, or the output of a pipeline or of the commands.
    pub(super) fn new(args: &Args, bytes: Option<u64>, clock: Clock) -> Self {
        let is_shared = is_stdout_a_pipe()
            || args.exec.is_some()
            || (args.out.is_none() && io::stdout().is_terminal());
        let is_visible = !args.quiet && io::stderr().is_terminal() && !is_shared;
        let bar = if is_visible { bar(bytes) } else { ProgressBar::hidden() };
        let since = (Instant::now(), 0);
        Self { bar, bytes_read: ProgressBar::hidden(), clock, since, rate: 0.0, quiet: args.quiet }
    }

    /// Updates the bar until `ended` closes, and then removes it.
    pub(super) fn show_until(mut self, ended: &mpsc::Receiver<()>) {
        while !self.bar.is_hidden()
            && ended.recv_timeout(UPDATE_INTERVAL) == Err(RecvTimeoutError::Timeout)
        {
            self.update();
        }
        self.bar.finish_and_clear();
    }

    pub(super) fn warnings(&self) -> Warnings {
        Warnings((!self.quiet).then(|| self.bar.clone()))
    }

    /// The counter for the reader.
    pub(super) fn counter(&self) -> ProgressBar {
        self.bytes_read.clone()
    }

    fn update(&mut self) {
        let (then, before) = self.since;
        let (now, seq) = (Instant::now(), self.clock.now().get());
        let passed = now.duration_since(then);
        if passed >= RATE_WINDOW || self.rate == 0.0 {
            self.rate = (seq - before) as f64 / passed.as_secs_f64().max(f64::MIN_POSITIVE);
        }
        if passed >= RATE_WINDOW {
            self.since = (now, seq);
        }
        self.bar.set_message(format!("{:.0} messages/s, clock {seq}", self.rate));
        self.bar.set_position(self.bytes_read.position());
    }
}

fn bar(bytes: Option<u64>) -> ProgressBar {
    let (bar, template) = match bytes {
        Some(bytes) => {
            let template = "{bar:24} {bytes}/{total_bytes} {msg} [{elapsed}]";
            (ProgressBar::new(bytes), template)
        }
        None => (ProgressBar::no_length(), "{spinner} {bytes} {msg} [{elapsed}]"),
    };
    bar.set_draw_target(draw_target());
    // Both templates are valid. Without a template the bar would still show the bytes.
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar
}
