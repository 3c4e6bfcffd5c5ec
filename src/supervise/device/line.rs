//! `Line`: the shared state of a device, its links, and its end.
//!
//! A link from a *watcher* to a *target* has an entry on each side. Each device has one lock.
//!
//! - `link` and `unlink` hold both locks, taken in the order of the ids. Everything else holds one lock at a time.
//! - The end of a target stores its report and takes its watchers in one step. So a link either is among these
//!   watchers, or finds the report.
//! - The watcher's entry decides: an entry is queued once at most, and `unlink` removes it, whether queued or
//!   not. So a link yields one report, and none after `unlink`.
//! - No waker is woken or dropped, and no pass of the engine runs, under a lock.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::mem::take;
use std::task::{Context, Waker};

use super::attachment::{Attachment, EndHook, Subtree};
use super::table::Table;
use super::targets::Targets;
use crate::Seq;
use crate::supervise::report::{DeviceID, Reason, Report, Summary};
use crate::supervise::wait::Signal;
use crate::sync::{Arc, Guard, Mutex, wake_task};

/// The address of a [`Device`](super::Device). Clones name the same device, and do not keep it from ending.
///
/// ```
/// use mainspring::supervise::{Device, Reason};
///
/// let device = Device::new();
/// let line = device.line();
/// assert_eq!(line.report(), None);
///
/// drop(device);
/// assert_eq!(line.report().unwrap().reason, Reason::Cancelled);
/// ```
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

impl Default for Core {
    #[inline]
    fn default() -> Self {
        Self { id: DeviceID::next(), state: Mutex::default() }
    }
}

#[derive(Default)]
pub(super) struct DeviceState {
    watchers: Table<Line>,
    /// Of the life of a child: tells its supervisor.
    life: Option<Arc<dyn EndHook>>,
    pub(super) targets: Targets<Line>,
    pub(super) runner: Runner,
    /// The strongest request so far.
    pub(super) request: Option<Request>,
    /// The owner has received `Message::Shutdown`.
    pub(super) knows_request: bool,
    /// The end has begun. The report follows when the children have ended, and the owned senders are fenced.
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

impl Line {
    #[inline]
    pub(crate) fn new() -> Self {
        // `Arc::new` would build the state on the stack, and copy it.
        Self(Arc::default())
    }

    /// Makes a line that stands in for a device whose report is not out yet. A link to it yields `report` at once.
    pub(crate) fn reporting(report: Report) -> Self {
        let line = Self::new();
        let mut state = line.lock();
        (state.is_over, state.report) = (true, Some(report));
        drop(state);
        line
    }

    /// Returns the id of the device.
    pub fn device_id(&self) -> DeviceID {
        self.0.id
    }

    /// Returns the report of the device, if it has ended.
    pub fn report(&self) -> Option<Report> {
        self.lock().report.clone()
    }

    /// Returns the report of a device that is known to have one. The last line needs neither lock nor copy.
    #[inline]
    pub(crate) fn into_report(mut self) -> Report {
        let unshared = Arc::get_mut(&mut self.0).and_then(|it| it.state.get_mut().report.take());
        unshared.or_else(|| self.report()).expect("the device has ended")
    }

    /// Links two devices, so that one or each of them gets the other's [`Report`], exactly once.
    ///
    /// A device that has ended reports at once. Modes add up: `Monitor` and `Notify` make `Peer`. Repeating a link does
    /// nothing, and neither does a link from a device to itself.
    ///
    /// If several devices monitor one device, they get its report in no particular order.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// let (left, right) = (Device::new(), Device::new());
    /// let id = left.device_id();
    /// left.link(&right, LinkMode::Peer);
    /// drop(left);
    /// std::assert_matches!(right.receive(), Some(Message::Disconnected(report)) if report.device == id);
    /// assert_eq!(right.receive(), None);
    /// ```
    pub fn link(&self, other: &Self, mode: LinkMode) {
        self.change_link(other, mode, |(watcher, watching), (target, watched)| {
            let is_new = !watching.is_over && watching.targets.add(target.device_id(), target);
            let end = watched.report.as_ref();
            if is_new && end.is_none() {
                watched.watchers.insert(watcher.device_id(), watcher.clone());
            }
            end.is_some_and(|end| watching.deliver(target.device_id(), end.reason.is_fault()))
        });
    }

    /// Removes a link, and withdraws its report if that has not been received.
    ///
    /// Modes subtract: `Peer` without `Notify` is `Monitor`. Removing a link that does not exist does nothing.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// let (boss, worker) = (Device::new(), Device::new());
    /// let line = worker.line();
    /// boss.link(&line, LinkMode::Monitor);
    /// drop(worker); // its report waits for the boss
    /// boss.unlink(&line, LinkMode::Monitor);
    /// assert_eq!(boss.receive(), None);
    /// ```
    pub fn unlink(&self, other: &Self, mode: LinkMode) {
        self.change_link(other, mode, |(watcher, watching), (target, watched)| {
            watching.targets.remove(target.device_id());
            watched.watchers.remove(watcher.device_id());
            false
        });
    }

    /// Calls `change` with the watcher and the target of each direction of `mode`, under both locks. Wakes the
    /// watcher if `change` returns true.
    fn change_link(
        &self,
        other: &Self,
        mode: LinkMode,
        change: impl Fn((&Self, &mut DeviceState), (&Self, &mut DeviceState)) -> bool,
    ) {
        if self == other {
            return;
        }
        let earlier = (other.device_id() < self.device_id()).then(|| other.lock());
        let (mut ours, mut theirs) = (self.lock(), earlier.unwrap_or_else(|| other.lock()));
        let here = mode != LinkMode::Notify && change((self, &mut ours), (other, &mut theirs));
        let there = mode != LinkMode::Monitor && change((other, &mut theirs), (self, &mut ours));
        drop((ours, theirs));
        here.then(|| self.wake());
        there.then(|| other.wake());
    }

    /// Makes a new device the life of a child. A kill that comes before the work exists is left for the work to find.
    pub(crate) fn set_life(&self, life: Arc<dyn EndHook>) {
        let mut state = self.lock();
        (state.runner, state.life) = (Runner::Future, Some(life));
    }

    /// Makes the device that of a supervisor.
    pub(crate) fn set_supervisor(&self, subtree: Arc<dyn Subtree>) {
        let mut state = self.lock();
        state.runner = Runner::Supervisor;
        if !state.is_over {
            self.attach(&mut state).subtree = Some(subtree);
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
        self.references() > 1
    }

    pub(super) fn references(&self) -> usize {
        Arc::strong_count(&self.0)
    }

    /// Ends the device, unless its end has begun.
    pub(crate) fn end(&self, reason: Reason) {
        let mut state = self.lock();
        if std::mem::replace(&mut state.is_over, true) {
            // An overdue owner leaves no waker behind: a watcher can drop the last line under its lock.
            return unlock_and_wake(state);
        }
        let Some(attachment) = &state.attachment else { return self.publish(state, reason, None) };
        match attachment.subtree.clone() {
            Some(subtree) => {
                unlock_and_wake(state);
                subtree.wind_down(reason);
            }
            None => self.revoke_and_publish(state, reason),
        }
    }

    /// Goes on with the end of a supervisor whose children have ended.
    pub(in crate::supervise) fn end_supervisor(&self, reason: Reason, summary: Summary) {
        let mut state = self.lock();
        self.attach(&mut state).summary = Some(Arc::new(summary));
        self.revoke_and_publish(state, reason);
    }

    /// Ends the device as overdue. A supervisor that is ending already passes that on to its children.
    pub(crate) fn abandon(&self) {
        let state = self.lock();
        let ending = state.attachment.as_ref().filter(|_| state.is_over);
        let subtree = ending.and_then(|it| it.subtree.clone());
        drop(state);
        match subtree {
            Some(subtree) => subtree.abandon(),
            None => self.end(Reason::Overdue),
        }
    }

    /// Fences the owned senders, and then delivers the report.
    #[inline(never)]
    fn revoke_and_publish(&self, mut state: Guard<'_, DeviceState>, reason: Reason) {
        let Some(owned) = state.attachment.as_mut().and_then(|it| it.owned.take()) else {
            return self.publish(state, reason, None);
        };
        let (line, life) = (self.clone(), state.life.clone());
        drop(state);
        life.inspect(|life| life.handle_end(false));
        owned.revoke(move |seq| line.publish(line.lock(), reason, seq));
    }

    /// Delivers the report, and removes all links of the device.
    #[inline(always)]
    fn publish(&self, mut state: Guard<'_, DeviceState>, reason: Reason, seq: Option<Seq>) {
        let (mut attachment, life) = (state.attachment.take(), state.life.take());
        let device = self.device_id();
        let summary = attachment.as_mut().and_then(|it| it.summary.take());
        let (is_fault, has_waiters) = (reason.is_fault(), state.has_waiters());
        state.report = Some(Report { device, summary, reason, seq });
        let (watchers, targets) = (take(&mut state.watchers), take(&mut state.targets));
        drop(state);
        // Receivers first: what a watcher sends because of the report comes after their notices.
        if let Some(attachment) = attachment {
            attachment.notify(&self.clone().into_report());
        }
        targets.for_each(|target| drop(target.lock().watchers.remove(device)));
        watchers.for_each(|watcher| {
            let mut state = watcher.lock();
            if state.deliver(device, is_fault) {
                unlock_and_wake(state);
            }
        });
        has_waiters.then(|| self.wake());
        // The supervisor last: a watcher of both gets the report of a child before that of its supervisor.
        life.inspect(|life| life.handle_end(true));
    }

    /// Wakes the owner of the device.
    pub(crate) fn wake(&self) {
        unlock_and_wake(self.lock());
    }

    /// Returns what `find` finds. If that is nothing, the next change wakes the task.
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
    /// Queues the end of a target. True if there is a waiter to wake for it.
    #[inline]
    fn deliver(&mut self, target: DeviceID, is_fault: bool) -> bool {
        self.targets.push(target, is_fault);
        (self.runner == Runner::Owner || self.has_fault()) && self.has_waiters()
    }

    /// Whether the device runs work, and a target has ended with a fault. Work ignores all other reports.
    pub(super) fn has_fault(&mut self) -> bool {
        self.runner != Runner::Owner && self.targets.skip_to_fault()
    }

    fn has_waiters(&self) -> bool {
        self.waker.is_some() || self.stopping.is_some()
    }
}

/// Releases the lock of a device, and then wakes its waiters.
pub(super) fn unlock_and_wake(mut state: Guard<'_, DeviceState>) {
    let (owner, stopping) = (state.waker.take(), state.stopping.clone());
    drop(state);
    owner.into_iter().for_each(wake_task);
    stopping.inspect(|signal| signal.wake_all());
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
