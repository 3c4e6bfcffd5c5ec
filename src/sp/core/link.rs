//! One pipe, with what the socket knows about it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::window::Window;
use crate::base::log;
use crate::sp::error::Fault;
use crate::sp::mailbox::{Key, Watcher};
use crate::sp::message::PipeId;
use crate::sp::options::Options;
use crate::sp::stats::{PipeStats, Traffic};
use crate::sp::transport::Pipe;

/// What an endpoint shares with its pipes.
#[derive(Debug)]
pub(in crate::sp) struct Origin {
    pub(in crate::sp) key: Key,
    pub(in crate::sp) url: String,
    pub(in crate::sp) options: Options,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Handshake {
        since: Instant,
    },
    /// The protocol knows the pipe.
    Open,
    /// The pipe writes what is queued, and then waits for the peer to close. It discards its input meanwhile: a close
    /// with unread input would reset the connection, and the peer would lose messages.
    Linger,
}

/// The state of the writing direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Writing {
    /// Everything is written.
    Idle,
    /// A batch gathers, and the pipe is on the socket's list of pipes to flush.
    Gathering,
    /// The pipe waits for readiness.
    Blocked,
    /// The direction is finished or broken. The pipe stays until its input has been read.
    Ended,
}

pub(super) struct Link {
    pub(super) pipe: Box<dyn Pipe>,
    watcher: Watcher,
    pub(super) origin: Arc<Origin>,
    pub(super) phase: Phase,
    pub(super) writing: Writing,
    /// The end of the handshake, of the incomplete frame, or of the linger.
    pub(super) deadline: Option<Instant>,
    /// When the deadline was set: how much of the incomplete frame had arrived, or what the linger had yet to send.
    pub(super) bytes_then: u64,
    /// When the linger began, or last found that the peer had taken bytes.
    pub(super) taken_at: Instant,
    /// Whether the pipe is in the rotation of readable pipes.
    pub(super) is_readable: bool,
    /// Whether the pipe is in the rotation of writable pipes.
    pub(super) is_writable: bool,
    /// Whether a message was queued since everything was last written.
    pub(super) has_unsent: bool,
    pub(super) sent: Traffic,
    pub(super) received: Traffic,
    pub(super) dropped: u64,
    /// Only a raw replier uses it.
    pub(super) window: Window,
}

impl Link {
    pub(super) fn new(
        pipe: Box<dyn Pipe>,
        watcher: Watcher,
        origin: Arc<Origin>,
        since: Instant,
    ) -> Self {
        Self {
            pipe,
            watcher,
            origin,
            phase: Phase::Handshake { since },
            writing: Writing::Idle,
            deadline: None,
            bytes_then: 0,
            taken_at: since,
            is_readable: false,
            is_writable: false,
            has_unsent: false,
            sent: Traffic::default(),
            received: Traffic::default(),
            dropped: 0,
            window: Window::new(),
        }
    }

    pub(super) fn id(&self) -> PipeId {
        PipeId(self.watcher.key)
    }

    /// Writes what the pipe takes now.
    pub(super) fn flush(&mut self) {
        if self.writing == Writing::Ended {
            return;
        }
        let flushed = self.pipe.flush();
        self.has_unsent &= flushed != Ok(true);
        self.writing = match flushed {
            Ok(_) if self.phase == Phase::Linger => match self.pipe.finish() {
                Ok(false) => Writing::Blocked,
                finished => {
                    self.has_unsent &= finished.is_err() || self.pipe.queued() > 0;
                    Writing::Ended
                }
            },
            Ok(true) => Writing::Idle,
            Ok(false) => Writing::Blocked,
            Err(_) => Writing::Ended,
        };
    }

    pub(super) fn has_space(&self) -> bool {
        self.phase == Phase::Open
            && self.writing != Writing::Ended
            && self.pipe.queued() <= self.origin.options.send_buffer
    }

    /// Returns whether the pipe has no space until its peer reads.
    pub(super) fn is_full(&self) -> bool {
        !self.is_writable && self.phase == Phase::Open && self.writing != Writing::Ended
    }

    /// Returns whether a replier takes no requests from the pipe now.
    pub(super) fn is_held(&self) -> bool {
        self.is_full() || (self.window.expiry.is_some() && self.phase == Phase::Open)
    }

    /// Returns what may be lost if the pipe ends now. It is a lower bound, because TLS has a buffer of its own.
    pub(super) fn unsent_bytes(&self) -> u64 {
        let queued = if self.has_unsent { self.pipe.queued().max(1) } else { 0 };
        (queued + self.pipe.unacknowledged()) as u64
    }

    /// Returns whether a lingering pipe has unsent messages, and its peer has taken bytes within `patience`.
    pub(super) fn is_sending(&mut self, patience: Duration, now: Instant) -> bool {
        // The system reports readiness only when much of its buffer is free, so a write finds progress sooner.
        self.flush();
        let unsent = self.unsent_bytes();
        if unsent < self.bytes_then {
            self.bytes_then = unsent;
            self.taken_at = now;
        }
        unsent > 0 && now - self.taken_at < patience
    }

    /// Names the peer in an event.
    pub(super) fn peer(&self) -> String {
        self.pipe.peer().unwrap_or_else(|| "unknown".to_owned())
    }

    pub(super) fn log_end(&self, fault: Option<Fault>, unsent: u64) {
        let url = &self.origin.url;
        match fault {
            None | Some(Fault::Disconnected) if unsent == 0 => {
                log!(INFO, url = url, peer = self.peer(); "a pipe has ended");
            }
            None => log!(WARN, url = url, peer = self.peer(), unsent = unsent; "a pipe has ended"),
            Some(cause) => {
                let peer = || self.peer();
                log!(WARN, url = url, peer = peer(), unsent = unsent, cause = cause; "a pipe has failed");
            }
        }
    }

    pub(super) fn stats(&self) -> PipeStats {
        PipeStats {
            id: self.id(),
            url: self.origin.url.clone(),
            peer: self.pipe.peer(),
            sent: self.sent,
            received: self.received,
            dropped: self.dropped,
            queued_bytes: self.pipe.queued(),
        }
    }
}
