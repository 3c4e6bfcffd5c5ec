//! What ties a device to an engine: the senders that it owns, and the receivers that monitor it.
//!
//! What only a supervisor has is here, too, so that other devices need no space for it.

use crate::supervise::report::{Reason, Report, Summary};
use crate::sync::{Arc, Mutex};
use crate::{Marker, Notice, Sender, Seq, Source};

#[derive(Default)]
pub(super) struct Attachment {
    /// Makes the device count as observed. The end drops the attachment, and so breaks this cycle.
    pub(super) device: Option<Arc<dyn Send + Sync>>,
    pub(super) summary: Option<Arc<Summary>>,
    pub(super) subtree: Option<Arc<dyn Subtree>>,
    pub(super) owned: Option<Owned>,
    monitors: Vec<Arc<dyn IdleSender>>,
}

/// The life of a child, which learns of the end of its own device. That costs less than a link.
pub(crate) trait EndHook: Send + Sync {
    /// Called without a lock, after the watchers have got the report. If the report of a life has to wait for a fence,
    /// a call without `has_report` comes first.
    fn handle_end(&self, has_report: bool);
}

/// The children of a supervisor's device. The report of the device waits for them. Both calls come without a lock.
pub(crate) trait Subtree: Send + Sync {
    /// The end of the device has begun. Ends the children that still run, and then calls `Line::end_supervisor`.
    fn wind_down(self: Arc<Self>, reason: Reason);

    /// Ends the children for which the report still waits as overdue.
    fn abandon(&self);
}

/// Senders of one engine.
pub(super) struct Owned {
    pub(super) marker: Marker,
    pub(super) sources: Vec<Source>,
}

/// Keeps a receiver of any type open for one notice.
pub(super) trait IdleSender: Send + Sync {
    /// Drops the sender, after the notice if there is one. False if an earlier call has dropped it.
    fn end(&self, notice: Option<Notice>) -> bool;

    /// Whether the sender or its receiver is gone.
    fn is_spent(&self) -> bool;
}

impl Attachment {
    /// Adds a monitor. Returns spent monitors, which the caller drops after it has released its lock.
    pub(super) fn add_monitor(&mut self, monitor: Arc<dyn IdleSender>) -> Vec<Arc<dyn IdleSender>> {
        let (monitors, mut spent) = (&mut self.monitors, Vec::new());
        if monitors.len() == monitors.capacity() {
            spent.extend(monitors.extract_if(.., |monitor| monitor.is_spent()));
            // The next sweep comes when the list has doubled: constant time for each monitor.
            monitors.shrink_to(2 * monitors.len());
            monitors.reserve_exact(monitors.len());
        }
        monitors.push(monitor);
        spent
    }

    /// Whether the end would fence a sender, or reach a receiver.
    #[cfg(feature = "net")]
    pub(super) fn is_in_use(&self) -> bool {
        let mut owned = self.owned.iter().flat_map(|owned| &owned.sources);
        owned.any(|it| !it.has_ended()) || self.monitors.iter().any(|it| !it.is_spent())
    }

    pub(super) fn notify(&self, report: &Report) {
        let mut notice = None;
        for monitor in &self.monitors {
            monitor.end(Some(notice.get_or_insert_with(|| Notice::new(report.clone())).clone()));
        }
    }
}

impl Owned {
    /// Fences the senders, and calls `then` with the number of the fence. A closed engine gives none.
    pub(super) fn revoke(self, then: impl FnOnce(Option<Seq>) + Send + 'static) {
        let ticket = self.marker.fence_then(&self.sources, |seq| then(seq.ok()));
        drop(ticket.expect("the sources belong to the marker's engine"));
    }
}

impl<T: Send + 'static> IdleSender for Mutex<Option<Sender<T>>> {
    fn end(&self, notice: Option<Notice>) -> bool {
        let Some(sender) = self.lock().take() else { return false };
        if let Some(notice) = notice {
            sender.end_with_notice(notice);
        }
        true
    }

    fn is_spent(&self) -> bool {
        self.lock().as_ref().is_none_or(Sender::is_closed)
    }
}
