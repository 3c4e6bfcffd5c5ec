//! `Line`: the shared state of a device, its links, and its end.
//!
//! A link from a *watcher* to a *target* has an entry on each side. Each device has one lock, and there are no atomics.
//!
//! - `link` and `unlink` hold both locks, taken in the order of the ids. Everything else holds one lock at a time.
//! - The end of a target stores its report and takes its watchers in one step. So a link either is among these
//!   watchers, or finds the report.
//! - The watcher's entry decides: a report is queued only in place of a live entry, and `unlink` removes the entry in
//!   either form. So a link yields one report, and none after `unlink`.
//! - No waker is woken or dropped, and no pass of the engine runs, under a lock.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::mem::take;
use std::task::{Context, Waker};

use super::attachment::Attachment;
use super::table::Table;
use super::targets::Targets;
use crate::supervise::report::{DeviceID, Reason, Report};
use crate::supervise::wait::Signal;
use crate::sync::{Arc, Guard, Mutex, wake_task};

/// The address of a [`Device`](super::Device). Clones name the same device, and do not keep it from ending.
#[derive(Clone)]
pub struct Line(Arc<Core>);

/// Which side of a link learns of the other side's end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LinkMode {
    /// This device gets the report of the other.
    Monitor,
    /// The other device gets the report of this one.
    Notify,
    /// Each device gets the report of the other.
    Peer,
}

struct Core {
    id: DeviceID,
    state: Mutex<DeviceState>,
}

#[derive(Default)]
pub(super) struct DeviceState {
    watchers: Table<Line>,
    pub(super) targets: Targets<Line>,
    pub(super) runner: Runner,
    /// The strongest request so far.
    pub(super) request: Option<Request>,
    /// The owner has received `Message::Shutdown`.
    pub(super) knows_request: bool,
    /// The device is a life of a child, and was ready before its end.
    pub(super) is_ready: bool,
    /// The end has begun. The report follows when the owned senders are fenced.
    pub(super) is_over: bool,
    pub(super) report: Option<Report>,
    /// The waker of the device's owner.
    pub(super) waker: Option<Waker>,
    /// The waiters of `Line::stopping`.
    pub(super) stopping: Option<Arc<Signal>>,
    pub(super) attachment: Option<Box<Attachment>>,
}

/// What reacts to the reports and requests that a device gets.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Runner {
    /// The owner, which receives them as messages.
    #[default]
    Owner,
    Thread,
    Future,
    /// A future that `Request::Stop` does not drop, because it has to stop its children first.
    Supervisor,
}

/// A request to end, from the weakest to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Request {
    /// The work is to return by itself.
    Finish,
    Stop,
    Kill,
}

/// The waiters to wake when the lock is released.
#[derive(Default)]
#[must_use]
pub(super) struct Waiters(Option<Waker>, Option<Arc<Signal>>);

impl Line {
    #[inline]
    pub(crate) fn new() -> Self {
        Self(Arc::new(Core { id: DeviceID::next(), state: Mutex::default() }))
    }

    /// Returns the id of the device.
    pub fn device_id(&self) -> DeviceID {
        self.0.id
    }

    /// Returns the report of the device, if it has ended.
    pub fn report(&self) -> Option<Report> {
        self.lock().report.clone()
    }

    /// Links two devices, so that one or each of them gets the other's [`Report`], exactly once.
    ///
    /// A device that has ended reports at once. Modes add up: `Monitor` and `Notify` make `Peer`. Repeating a link does
    /// nothing, and neither does a link from a device to itself.
    pub fn link(&self, other: &Self, mode: LinkMode) {
        self.change_link(other, mode, |(watcher, watching), (target, watched)| {
            if watching.is_over {
                return Waiters::default();
            }
            let is_new = watching.targets.add(target.device_id(), target);
            match &watched.report {
                Some(report) => return watching.deliver(report),
                None if is_new => watched.watchers.insert(watcher.device_id(), watcher.clone()),
                None => {}
            }
            Waiters::default()
        });
    }

    /// Removes a link, and withdraws its report if that has not been received.
    ///
    /// Modes subtract: `Peer` without `Notify` is `Monitor`. Removing a link that does not exist does nothing.
    pub fn unlink(&self, other: &Self, mode: LinkMode) {
        self.change_link(other, mode, |(watcher, watching), (target, watched)| {
            watching.targets.remove(target.device_id());
            watched.watchers.remove(watcher.device_id());
            Waiters::default()
        });
    }

    /// Calls `change` with the watcher and the target of each direction of `mode`, under both locks.
    #[inline]
    fn change_link(
        &self,
        other: &Self,
        mode: LinkMode,
        change: impl Fn((&Self, &mut DeviceState), (&Self, &mut DeviceState)) -> Waiters,
    ) {
        if self == other {
            return;
        }
        let earlier = (other.device_id() < self.device_id()).then(|| other.lock());
        let (mut ours, mut theirs) = (self.lock(), earlier.unwrap_or_else(|| other.lock()));
        let (mut here, mut there) = <(Waiters, Waiters)>::default();
        if mode != LinkMode::Notify {
            here = change((self, &mut ours), (other, &mut theirs));
        }
        if mode != LinkMode::Monitor {
            there = change((other, &mut theirs), (self, &mut ours));
        }
        drop((ours, theirs));
        here.wake();
        there.wake();
    }

    /// Sets the name that the report will have.
    pub(crate) fn set_name(&self, name: &str) {
        let mut state = self.lock();
        if !state.is_over {
            self.attach(&mut state).name = Some(Arc::new(name.to_owned()));
        }
    }

    /// Returns the attachment of a device that has no report yet.
    pub(super) fn attach<'a>(&self, state: &'a mut DeviceState) -> &'a mut Attachment {
        let attachment = state.attachment.get_or_insert_default();
        attachment.device.get_or_insert_with(|| self.0.clone());
        attachment
    }

    /// Whether an end would have any effect. Each line, each link and the attachment hold a reference.
    pub(super) fn is_observed(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    /// Ends the device, unless its end has begun.
    pub(crate) fn end(&self, reason: Reason) {
        let mut state = self.lock();
        if std::mem::replace(&mut state.is_over, true) {
            return;
        }
        let name = state.attachment.as_mut().and_then(|it| it.name.take());
        let report = Report { device: self.device_id(), name, reason, seq: None };
        let Some(owned) = state.attachment.as_mut().and_then(|it| it.owned.take()) else {
            return self.publish(state, report);
        };
        drop(state);
        let line = self.clone();
        owned.revoke(move |seq| line.publish(line.lock(), Report { seq, ..report }));
    }

    /// Delivers the report, and removes all links of the device.
    fn publish(&self, mut state: Guard<'_, DeviceState>, report: Report) {
        state.report = Some(report.clone());
        let (watchers, targets) = (take(&mut state.watchers), take(&mut state.targets));
        let (attachment, waiters) = (state.attachment.take(), state.waiters());
        drop(state);
        // Receivers first: what a watcher sends because of the report comes after their notices.
        if let Some(attachment) = attachment {
            attachment.notify(&report);
        }
        targets.for_each_live(|target| drop(target.lock().watchers.remove(report.device)));
        watchers.for_each(|watcher| {
            let waiters = watcher.lock().deliver(&report);
            waiters.wake();
        });
        waiters.wake();
    }

    /// Wakes the owner of the device.
    pub(crate) fn wake(&self) {
        let waiters = self.lock().waiters();
        waiters.wake();
    }

    /// Returns what `find` finds. If that is nothing, the next change wakes the task.
    #[inline]
    pub(super) fn find_or_register<T>(
        &self,
        cx: &Context<'_>,
        find: impl FnOnce(&mut DeviceState) -> Option<T>,
    ) -> Option<T> {
        let mut state = self.lock();
        let found = find(&mut state);
        if found.is_none() && !state.waker.as_ref().is_some_and(|it| it.will_wake(cx.waker())) {
            let _previous = state.waker.replace(cx.waker().clone());
            drop(state);
        }
        found
    }

    #[inline]
    pub(super) fn lock(&self) -> Guard<'_, DeviceState> {
        self.0.state.lock()
    }
}

impl DeviceState {
    #[inline]
    fn deliver(&mut self, report: &Report) -> Waiters {
        self.targets.push(report);
        let is_news = self.runner == Runner::Owner || self.has_fault();
        if is_news { self.waiters() } else { Waiters::default() }
    }

    /// Whether the device runs work, and a target has ended with a fault. Work ignores all other reports.
    #[inline]
    pub(super) fn has_fault(&mut self) -> bool {
        self.runner != Runner::Owner && self.targets.skip_to_fault()
    }

    #[inline]
    pub(super) fn waiters(&mut self) -> Waiters {
        Waiters(self.waker.take(), self.stopping.clone())
    }
}

impl Waiters {
    #[inline]
    pub(super) fn wake(self) {
        if let Some(owner) = self.0 {
            wake_task(owner);
        }
        if let Some(stopping) = self.1 {
            stopping.wake_all();
        }
    }
}

impl PartialEq for Line {
    fn eq(&self, other: &Self) -> bool {
        self.device_id() == other.device_id()
    }
}

impl Eq for Line {}

impl Hash for Line {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.device_id().hash(state);
    }
}

impl fmt::Debug for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Line").field(&self.device_id()).finish()
    }
}
