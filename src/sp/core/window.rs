//! How many unanswered requests a raw replier takes from one pipe.
//!
//! A full pipe stops its requests too late if thousands are on their way to a worker. So the window closes when the
//! replies that are expected would fill half of what a full pipe takes. The other half is for a wrong estimate.

use std::time::{Duration, Instant};

use super::schedule::Schedule;

/// A full pipe of a raw replier takes this many more bytes.
pub(super) const RAW_REPLIES_MAX: usize = 64 << 20;
/// The window before the first reply, in requests.
const FIRST: usize = 64;
/// A closed window opens after this time without a reply. A worker may have lost the requests, or may wait for more.
/// A worker that only pauses looks the same, so a longer time would slow down those that wait for more.
const PATIENCE: Duration = Duration::from_millis(250);

pub(super) struct Window {
    unanswered: usize,
    /// The expected size of a reply. It rises to a larger reply at once, and sinks by an eighth with a smaller one.
    reply_size: usize,
    /// Set while the window is closed.
    pub(super) expiry: Option<Instant>,
}

impl Window {
    pub(super) fn new() -> Self {
        Self { unanswered: 0, reply_size: RAW_REPLIES_MAX / 2 / FIRST, expiry: None }
    }

    fn is_spent(&self) -> bool {
        self.unanswered.saturating_mul(self.reply_size) >= RAW_REPLIES_MAX / 2
    }

    pub(super) fn count_request(&mut self, schedule: &mut Schedule, now: Instant) {
        self.unanswered += 1;
        if self.is_spent() {
            self.expiry = schedule.after(now, PATIENCE);
        }
    }

    /// Returns whether the reply has opened the window.
    pub(super) fn count_reply(
        &mut self,
        size: usize,
        schedule: &mut Schedule,
        now: Instant,
    ) -> bool {
        self.unanswered = self.unanswered.saturating_sub(1);
        self.reply_size = size.max(self.reply_size - self.reply_size / 8);
        let was_closed = self.expiry.take().is_some();
        if self.is_spent() {
            self.expiry = schedule.after(now, PATIENCE);
        }
        was_closed && self.expiry.is_none()
    }

    /// Forgets the requests and doubles the window, if its time has come. Returns whether it did.
    pub(super) fn expire(&mut self, now: Instant) -> bool {
        let is_due = self.expiry.take_if(|at| *at <= now).is_some();
        if is_due {
            (self.unanswered, self.reply_size) = (0, self.reply_size.div_ceil(2));
        }
        is_due
    }
}
