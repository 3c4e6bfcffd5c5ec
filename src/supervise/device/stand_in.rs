//! `StandIn`: a device that stands for a device of another node. Also the form in which a report travels there.

use std::sync::Arc;

use super::line::Line;
use crate::supervise::panic::{Panic, shorten};
use crate::supervise::report::{Reason, Report, Summary};

/// How many causes in front of the first one a report keeps on its way to another node.
const CAUSES_MAX: usize = 16;

/// Ends with the report of the other device. If it is dropped before that, it ends as [`Reason::NodeLost`].
pub(crate) struct StandIn {
    line: Line,
    node: Arc<str>,
}

impl StandIn {
    pub(crate) fn new(node: &str) -> Self {
        Self { line: Line::new(), node: node.into() }
    }

    pub(crate) fn line(&self) -> Line {
        self.line.clone()
    }

    /// Whether the program can still learn of the end. False stays false, unless `line` is called.
    pub(crate) fn is_watched(&self) -> bool {
        let state = self.line.lock();
        let attachment = state.attachment.as_ref();
        // The attachment holds a reference, too. It outlasts the monitors of receivers.
        let has_other_line = self.line.references() > 1 + usize::from(attachment.is_some());
        !state.is_over && (has_other_line || attachment.is_some_and(|it| it.is_in_use()))
    }

    /// Ends with the reason and the name of the other device.
    pub(crate) fn end_like(self, report: Report) {
        let mut state = self.line.lock();
        if report.summary.is_some() && !state.is_over {
            self.line.attach(&mut state).summary = report.summary;
        }
        drop(state);
        self.end(report.reason);
    }

    pub(crate) fn end(self, reason: Reason) {
        self.line.end(reason);
    }
}

impl Drop for StandIn {
    fn drop(&mut self) {
        self.line.end(Reason::NodeLost { node: self.node.clone() });
    }
}

impl Report {
    /// Returns a copy of bounded size: at most 18 reports in a chain, each with up to three texts of 4 KiB.
    pub(crate) fn abridged(&self) -> Self {
        abridge(self, CAUSES_MAX)
    }
}

fn abridge(report: &Report, causes_left: usize) -> Report {
    let abridge_cause = |cause: &Report| match causes_left {
        0 => Arc::new(abridge(cause.first_cause(), 0)),
        _ => Arc::new(abridge(cause, causes_left - 1)),
    };
    let reason = match &report.reason {
        Reason::Error(text) => Reason::Error(shorten(text)),
        Reason::Panic(Panic { text, place }) => {
            Reason::Panic(Panic { text: shorten(text), place: place.as_deref().map(shorten) })
        }
        Reason::Linked { from, cause } => {
            Reason::Linked { from: *from, cause: abridge_cause(cause) }
        }
        Reason::StartFailed { child, cause } => {
            Reason::StartFailed { child: shorten(child), cause: abridge_cause(cause) }
        }
        Reason::GaveUp { child, cause } => {
            Reason::GaveUp { child: shorten(child), cause: abridge_cause(cause) }
        }
        Reason::NodeLost { node } => Reason::NodeLost { node: shorten(node) },
        plain @ (Reason::Returned
        | Reason::Stopped
        | Reason::Cancelled
        | Reason::Killed
        | Reason::Overdue
        | Reason::NotReady
        | Reason::Unhandled { .. }) => plain.clone(),
    };

    let summary = report.name().map(|name| Summary { name: shorten(name), failures: Vec::new() });
    Report { device: report.device, summary: summary.map(Arc::new), reason, seq: report.seq }
}
