//! Devices: the presence of a task or thread, whose end is reported to the devices that are linked to it.
//!
//! In reading order:
//!
//! - `table`, `targets`, `attachment`: what a device knows of other devices, and of an engine.
//! - `line`: links, and the end. [`Device`], here, is the owner's handle.
//! - `order`: the end on the engine's clock.
//! - `stop`, `run`: requests to end, and the work that a device runs.
//! - `stand_in`: a device that stands for one of another node.

mod attachment;
mod line;
mod order;
mod run;
#[cfg(feature = "net")]
mod stand_in;
mod stop;
mod table;
mod targets;

pub(super) use attachment::{EndHook, Subtree};
pub(super) use line::Request;
pub use line::{Line, LinkMode};
pub use order::{Monitor, OwnError};
pub use run::{Crash, Watched};
#[cfg(feature = "net")]
pub(crate) use stand_in::StandIn;

use std::future::poll_fn;
use std::ops::Deref;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_core::Stream;

use super::report::{Reason, Report};
use crate::sync::{block_on, block_on_timeout};
use line::DeviceState;

/// How long an executor has to drop a killed future, before the device ends as overdue.
pub(super) const KILL_GRACE: Duration = Duration::from_secs(1);

/// The presence of one task or thread. It ends once: with its work, by [`disconnect`](Self::disconnect), or by a drop.
///
/// A device dereferences to its [`Line`], which has the methods for links and senders. It is an endless `Stream` of
/// [messages](Message). A device that is leaked never ends.
///
/// ```
/// use mainspring::supervise::{Device, LinkMode, Message, Reason};
///
/// let (mut boss, worker) = (Device::new(), Device::new());
/// boss.link(&worker, LinkMode::Monitor);
/// std::thread::spawn(move || worker.disconnect(Reason::error("no disk")));
///
/// let Message::Disconnected(report) = boss.recv() else { panic!("no report") };
/// assert_eq!(report.reason, Reason::error("no disk"));
/// ```
#[derive(Debug)]
#[must_use = "a device that is dropped ends as cancelled"]
pub struct Device {
    line: Line,
    /// Saves the destructor a lock.
    is_disconnected: bool,
}

/// What the owner of a device receives. Only the library can send one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A monitored device has ended. Reports come in the order of their arrival.
    Disconnected(Report),
    /// This device is asked to stop. The message comes once, before the reports that wait.
    Shutdown,
}

impl Device {
    /// Creates a device without links.
    #[inline]
    pub fn new() -> Self {
        Self { line: Line::new(), is_disconnected: false }
    }

    /// Returns the address of this device.
    pub fn line(&self) -> Line {
        self.line.clone()
    }

    /// Ends the device with this reason.
    pub fn disconnect(mut self, reason: Reason) {
        self.is_disconnected = true;
        self.line.end(reason);
    }

    /// Takes the next message, if there is one now.
    #[inline]
    pub fn receive(&self) -> Option<Message> {
        let subject = next_subject(&mut self.lock());
        subject.map(to_message)
    }

    /// Takes the next message; blocks the thread until there is one.
    pub fn recv(&mut self) -> Message {
        block_on(self.recv_async())
    }

    /// Takes the next message; blocks the thread until there is one, for `timeout` at most.
    pub fn recv_timeout(&mut self, timeout: Duration) -> Option<Message> {
        block_on_timeout(timeout, self.recv_async())
    }

    /// Takes the next message; the task waits until there is one.
    ///
    /// # Cancel safety
    ///
    /// Safe: a future that is dropped before it is ready has taken nothing.
    pub fn recv_async(&mut self) -> impl Future<Output = Message> + Send + Unpin + '_ {
        poll_fn(|cx| self.poll_message(cx))
    }

    fn poll_message(&self, cx: &Context<'_>) -> Poll<Message> {
        self.find_or_register(cx, next_subject).map(to_message).map_or(Poll::Pending, Poll::Ready)
    }
}

/// Takes what the next message is about: a target that has ended, or else the request to stop.
#[inline]
fn next_subject(state: &mut DeviceState) -> Option<Option<Line>> {
    let is_asked = state.request.is_some() && !std::mem::replace(&mut state.knows_request, true);
    if is_asked { Some(None) } else { state.targets.pop().map(Some) }
}

/// Locks the target, so the caller holds no lock.
#[inline]
fn to_message(target: Option<Line>) -> Message {
    target.map_or(Message::Shutdown, |target| Message::Disconnected(target.into_report()))
}

impl Default for Device {
    fn default() -> Self {
        Self::new()
    }
}

impl Deref for Device {
    type Target = Line;

    fn deref(&self) -> &Line {
        &self.line
    }
}

impl Stream for Device {
    type Item = Message;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Message>> {
        self.poll_message(cx).map(Some)
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        if !self.is_disconnected && self.line.is_observed() {
            self.line.end(Reason::Cancelled);
        }
    }
}
