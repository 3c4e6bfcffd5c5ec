//! When a standby may claim: after one leader of the stream has reported the same end for a whole lease.
//!
//! A new leader and any failure restart the count. A writer cannot append while the servers elect, so their elections
//! would otherwise depose healthy writers.

use std::time::Duration;

use super::message::ENDLESS;

/// For how long the stream has not grown.
#[derive(Default)]
pub(super) struct Silence {
    /// The leader's term, and the index of the last message.
    report: Option<(String, u64)>,
    since: Duration,
    until: Duration,
}

impl Silence {
    /// Takes the report of a leader.
    pub(super) fn observe(&mut self, term: &str, last: u64, now: Duration) {
        let report = Some((term.to_owned(), last));
        if self.report != report {
            (self.report, self.since) = (report, now);
        }
        self.until = now;
    }

    pub(super) fn restart(&mut self) {
        self.report = None;
    }

    /// Whether the message with this index is the last one, and its lease is over.
    pub(super) fn outlasts(&self, index: u64, lease_ms: u32) -> bool {
        self.report.as_ref().is_some_and(|(_, last)| *last == index)
            && lease_ms != ENDLESS
            && self.until - self.since >= Duration::from_millis(lease_ms.into())
    }
}
