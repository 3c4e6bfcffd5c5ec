//! One endpoint: a listener takes every pipe, and a dialer keeps one. After a failure both wait and try again.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::link::Origin;
use super::pipes::Pipes;
use crate::base::{RetryPauses, log};
use crate::sp::error::Fault;
use crate::sp::mailbox::Watcher;
use crate::sp::protocol::Step;
use crate::sp::transport::Connector;

/// A listener accepts this many pipes in one turn.
const ACCEPTS_MAX: usize = 64;
/// When descriptors run out, a handshake of this age has to give up its own.
const SILENT_AGE: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sp) enum Side {
    Listener,
    Dialer,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The connector is asked whenever it is ready.
    Asking,
    /// The dialer has its pipe.
    Connected,
    Backoff {
        until: Option<Instant>,
    },
}

pub(in crate::sp) struct Port {
    connector: Box<dyn Connector>,
    watcher: Watcher,
    pub(super) origin: Arc<Origin>,
    side: Side,
    state: State,
    pauses: RetryPauses,
    /// Why the last attempt has failed, if it has.
    last_fault: Option<Fault>,
}

impl Port {
    pub(in crate::sp) fn new(
        side: Side,
        connector: Box<dyn Connector>,
        watcher: Watcher,
        origin: Arc<Origin>,
    ) -> Self {
        let first = origin.options.retry_ivl;
        // Only the pauses of a dialer grow.
        let longest = origin.options.retry_ivl_max.filter(|_| side == Side::Dialer);
        let pauses = RetryPauses::new(first, longest.unwrap_or(first).max(first));
        log!(DEBUG, url = origin.url, side = format_args!("{side:?}"); "a new endpoint");
        Self { connector, watcher, origin, side, state: State::Asking, pauses, last_fault: None }
    }

    /// Makes the I/O thread ask the connector in its next round.
    pub(super) fn request_turn(&self) {
        self.watcher.waker().wake();
    }

    pub(super) fn handle_ready(&mut self, pipes: &mut Pipes, step: &mut Step) {
        for _ in 0..ACCEPTS_MAX {
            if self.state != State::Asking {
                return;
            }
            match self.connector.next_pipe() {
                Ok(None) => return,
                Ok(Some(pipe)) => {
                    if self.side == Side::Dialer {
                        self.state = State::Connected;
                    }
                    self.last_fault = None;
                    pipes.add(pipe, &self.origin, step);
                }
                Err(fault) => {
                    self.log_failure(fault);
                    pipes.totals.count(fault);
                    if !(fault == Fault::NoDescriptors && pipes.evict(SILENT_AGE, step)) {
                        self.back_off(pipes, step.now);
                    }
                }
            }
        }
        self.request_turn();
    }

    pub(super) fn handle_pipe_end(&mut self, was_open: bool, pipes: &mut Pipes, now: Instant) {
        if self.side == Side::Dialer {
            if was_open {
                self.pauses.reset();
            }
            self.back_off(pipes, now);
        }
    }

    pub(super) fn handle_alarm(&mut self, pipes: &mut Pipes, step: &mut Step) {
        let State::Backoff { until: Some(until) } = self.state else { return };
        if until > step.now {
            pipes.schedule.at(until);
        } else {
            self.state = State::Asking;
            self.handle_ready(pipes, step);
        }
    }

    /// An endpoint tries many times a second, so only a new cause is a warning.
    fn log_failure(&mut self, fault: Fault) {
        if self.last_fault.replace(fault) == Some(fault) {
            log!(DEBUG, url = self.origin.url, cause = fault; "still no pipe");
        } else {
            log!(WARN, url = self.origin.url, cause = fault; "no pipe, trying again");
        }
    }

    fn back_off(&mut self, pipes: &mut Pipes, now: Instant) {
        let pause = self.pauses.take();
        // The jitter spreads the dialers that have lost the same peer.
        let wait = pause - (pause / 4).mul_f32(fastrand::f32());
        self.state = State::Backoff { until: pipes.schedule.after(now, wait) };
    }
}
