//! When the I/O thread gives the socket its next turn. A request is posted only if it makes that turn earlier.

use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::sp::mailbox::{Mailbox, Request, SocketId, Watcher};

pub(super) struct Schedule {
    socket: SocketId,
    mailbox: Arc<Mailbox>,
    is_requested: bool,
    /// No deadline of the socket is earlier. A cancelled deadline leaves it, and costs one turn for nothing.
    alarm: Option<Instant>,
}

impl Schedule {
    pub(super) fn new(socket: SocketId, mailbox: Arc<Mailbox>) -> Self {
        Self { socket, mailbox, is_requested: false, alarm: None }
    }

    pub(super) fn watcher(&self) -> Watcher {
        self.mailbox.watcher(self.socket)
    }

    pub(super) fn is_requested(&self) -> bool {
        self.is_requested
    }

    pub(super) fn soon(&mut self) {
        if !mem::replace(&mut self.is_requested, true) {
            self.mailbox.post(Request::Turn(self.socket));
        }
    }

    pub(super) fn at(&mut self, time: Instant) {
        if self.alarm.is_none_or(|alarm| time < alarm) {
            self.alarm = Some(time);
            self.mailbox.post(Request::Alarm(self.socket, time));
        }
    }

    /// Sets the alarm and returns its time, unless that is beyond the clock's range.
    pub(super) fn after(&mut self, now: Instant, wait: Duration) -> Option<Instant> {
        now.checked_add(wait).inspect(|&time| self.at(time))
    }

    /// Begins a turn. Returns whether the alarm is due; then all remaining deadlines must be set again.
    pub(super) fn begin(&mut self, now: Instant) -> bool {
        self.is_requested = false;
        self.alarm.take_if(|alarm| *alarm <= now).is_some()
    }
}
