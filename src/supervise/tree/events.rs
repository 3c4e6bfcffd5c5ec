//! The log of a tree: its latest events, which each reader follows at its own pace. They go to `tracing`, too.

use std::collections::VecDeque;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_core::Stream;

use crate::supervise::rules::Change;
use crate::supervise::wait::{Listener, Signal};
use crate::sync::{Arc, Mutex, block_on};

const EVENTS_MAX: usize = 1024;

/// Something has happened to a child.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Event {
    /// The names of the supervisors above the child, from the root down, with `/` between them.
    #[cfg_attr(feature = "serde", serde(with = "crate::base::serde_arc"))]
    pub supervisor: Arc<str>,
    /// The name of the child.
    #[cfg_attr(feature = "serde", serde(with = "crate::base::serde_arc"))]
    pub child: Arc<str>,
    /// What has happened.
    pub change: Change,
}

/// The events of a tree, as a `Stream` that ends with the root supervisor.
///
/// A tree keeps its last 1,024 events, and a reader begins with the oldest of them. A slow reader
/// [misses](Self::missed) events, and delays no supervisor.
///
/// With the feature `tracing`, the same events are logged with the target `supervise`. Giving up is an error, faults
/// and dead letters are warnings, and the rest has the level debug.
///
/// ```
/// # use mainspring::supervise::*;
/// # let idle = |name| Child::task(name, |cx| cx.stopping());
/// let app = Supervisor::builder("app").child(idle("worker")).start_blocking()?;
/// let mut events = app.events();
/// assert_eq!(events.recv().unwrap().change, Change::Starting);
/// assert_eq!(events.recv().unwrap().change, Change::Ready);
/// assert_eq!(events.try_recv(), None);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Events {
    log: Arc<Log>,
    listener: Listener,
    /// How many events this reader has taken or missed.
    position: u64,
    missed: u64,
}

#[derive(Default)]
pub(super) struct Log {
    recent: Mutex<Recent>,
    readers: Arc<Signal>,
}

#[derive(Default)]
struct Recent {
    events: VecDeque<Event>,
    discarded: u64,
    is_closed: bool,
    /// A reader has found nothing since the last event.
    is_awaited: bool,
}

impl Log {
    /// Moves the changes of a supervisor's children to the log.
    pub(super) fn append(&self, path: &Arc<str>, changes: &mut Vec<(Arc<str>, Change)>) {
        // A subscriber is user code. Its panic must not end the supervisor.
        #[cfg(feature = "tracing")]
        for (child, change) in &*changes {
            crate::supervise::panic::catch(|| trace(path, child, change)).ok();
        }
        let mut recent = self.recent.lock();
        for (child, change) in changes.drain(..) {
            let is_full = recent.events.len() == EVENTS_MAX;
            recent.discarded += u64::from(is_full);
            let supervisor = match recent.events.pop_front_if(|_| is_full) {
                Some(oldest) if Arc::ptr_eq(&oldest.supervisor, path) => oldest.supervisor,
                _ => path.clone(),
            };
            recent.events.push_back(Event { supervisor, child, change });
        }
        if std::mem::take(&mut recent.is_awaited) {
            drop(recent);
            self.readers.wake_all();
        }
    }

    pub(super) fn close(&self) {
        self.recent.lock().is_closed = true;
        self.readers.wake_all();
    }

    pub(super) fn read(self: &Arc<Self>) -> Events {
        let position = self.recent.lock().discarded;
        Events { log: self.clone(), listener: self.readers.listen(), position, missed: 0 }
    }
}

#[cfg(feature = "tracing")]
fn trace(supervisor: &str, child: &str, change: &Change) {
    const TARGET: &str = "mainspring::supervise";
    let is_fault = matches!(change, Change::Ended(report) if report.reason.is_fault());
    if *change == Change::GaveUp {
        tracing::error!(target: TARGET, %supervisor, %child, "{change}");
    } else if is_fault || matches!(change, Change::SetAside(_)) {
        tracing::warn!(target: TARGET, %supervisor, %child, "{change}");
    } else {
        tracing::debug!(target: TARGET, %supervisor, %child, "{change}");
    }
}

impl Events {
    /// Takes the next event; blocks the thread until there is one. Returns `None` after the last event of the tree.
    pub fn recv(&mut self) -> Option<Event> {
        block_on(poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)))
    }

    /// Takes the next event, if there is one now.
    pub fn try_recv(&mut self) -> Option<Event> {
        if let Poll::Ready(event) = self.find() { event } else { None }
    }

    /// Returns how many events this reader has skipped, because the tree no longer kept them.
    pub fn missed(&self) -> u64 {
        self.missed
    }

    fn find(&mut self) -> Poll<Option<Event>> {
        let mut recent = self.log.recent.lock();
        self.missed += recent.discarded.saturating_sub(self.position);
        self.position = self.position.max(recent.discarded);
        let event = recent.events.get((self.position - recent.discarded) as usize).cloned();
        if event.is_none() && !recent.is_closed {
            recent.is_awaited = true;
            return Poll::Pending;
        }
        self.position += u64::from(event.is_some());
        Poll::Ready(event)
    }
}

impl Stream for Events {
    type Item = Event;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Event>> {
        self.listener.register(cx);
        self.find()
    }
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events").field("missed", &self.missed).finish_non_exhaustive()
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{} {}", self.supervisor, self.child, self.change)
    }
}
