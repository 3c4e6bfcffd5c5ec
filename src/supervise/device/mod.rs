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
///
/// # How the work is stopped
///
/// | cause | a future in `manage` | a closure in `run_thread` | an owner that reads, or `watch` |
/// |---|---|---|---|
/// | a monitored device fails | is dropped | sees `Line::is_stopping` | gets the report |
/// | `Line::stop` | is dropped | sees `is_stopping` | gets `Shutdown` |
/// | `Line::stop_within` | sees `is_stopping` | sees `is_stopping` | gets `Shutdown` |
/// | `Line::kill`, or the deadline of `stop_within` | is dropped: `Killed` | runs on: `Overdue` | `Overdue` |
///
/// # From async-backplane
///
/// | async-backplane 0.1.1 | here | what differs |
/// |---|---|---|
/// | `Device`, `new`, `device_id`, `line`, `receive`, `Stream` | the same | is `Sync`; threads have `Device::recv` |
/// | `Device::disconnect(Option<Fault>)` | `Device::disconnect` | takes a `Reason` |
/// | `link`, `link_line` of `Device` and `Line` | [`Line::link`] | one method for all; never fails or panics |
/// | none | [`Line::ended`] | a monitor that is independent of all links |
/// | `unlink`, `unlink_line` | `Line::unlink` | removes a link however it was made, and its unread report |
/// | `LinkMode` | `LinkMode` | `==` in place of `monitor()`, `notify()`, `peer()` |
/// | `LinkError` | none | a device that has ended reports at once |
/// | `watch`, `Watched` | `Device::watch`, `Watched` | needs no `Unpin`, `Debug` or type annotation |
/// | `part_manage`, `manage` | the same | no `Unpin`; the work is dropped before the report |
/// | these two, with an error without `Display` | `part_manage_with`, `manage_with` | a function describes the error |
/// | `spawn` | `Device::spawn` | takes a spawner |
/// | `Line`, `Line::device_id` | `Line` | is `Hash` |
/// | `Line::send` | `Line::stop` | reports cannot be forged |
/// | `Message::Disconnected`, `sender` | [`Message`], [`Report::device`] | |
/// | `Message::Shutdown` | the same | comes once, and names no sender |
/// | `Fault::Drop`, `Error` | [`Reason::Cancelled`], `Error` or `Panic` | has the text |
/// | `Fault::Cascade` | [`Reason::Linked`] | has the first cause |
/// | `Crash` | `Crash` | adds `Killed` |
/// | `is_…` and `unwrap_…` of the enums | patterns | |
/// | `DeviceID` | `DeviceID` | is never reused; converts to `u64` |
/// | `panic::dont_panic`, `Unwind` | `Device::watch`, `Panic` | has the text, not the payload |
/// | `panic::chain_panic_hook`, `replace_panic_hook` | `chain_panic_hook` | to print nothing, set an empty hook first |
/// | `prelude` | `supervise::*` | without the variants |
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
