//! `WeakSender`: a handle of a shared lane that does not keep the lane open.

use std::fmt;

use super::handle::WeakLane;
use super::sender::SharedSender;
use crate::engine::receive::Address;

/// A handle of a [`SharedSender`]'s lane that does not keep the receiver open.
///
/// [`SharedSender::downgrade`] creates it. An actor can keep one to send to itself, and still end with its last other
/// handle. Its messages have one order with those of the other handles.
///
/// The handles share one capacity, so an actor that waits at its own full lane waits for ever. It sends to itself with
/// [`try_send`](SharedSender::try_send).
///
/// ```
/// let (tx, mut rx) = mainspring::Engine::new().channel();
/// let jobs = tx.into_shared();
/// let weak = jobs.downgrade();
/// jobs.send("job")?;
/// weak.upgrade().unwrap().send("stop")?;
/// drop(jobs);
/// assert!(weak.upgrade().is_none());
/// assert_eq!(Vec::from_iter(rx.messages().map(|(_, message)| message)), ["job", "stop"]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct WeakSender<T: Send + 'static>(WeakLane<T, Address<T>>);

impl<T: Send + 'static> SharedSender<T> {
    /// Creates a [weak handle](WeakSender) of the same lane, which does not keep the receiver open.
    pub fn downgrade(&self) -> WeakSender<T> {
        WeakSender(self.lane.downgrade())
    }
}

impl<T: Send + 'static> WeakSender<T> {
    /// Returns a handle that can send, or `None` if each [`SharedSender`] of the lane was dropped.
    pub fn upgrade(&self) -> Option<SharedSender<T>> {
        self.0.upgrade().map(|lane| SharedSender { lane })
    }
}

impl<T: Send + 'static> Clone for WeakSender<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T: Send + 'static> fmt::Debug for WeakSender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WeakSender").finish_non_exhaustive()
    }
}
