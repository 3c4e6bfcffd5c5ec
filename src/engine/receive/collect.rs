//! Batches that the program collects, to work on them after the call.
//!
//! A batch looks for further messages, and a look publishes that all earlier ones are handled. So the receiver holds
//! its progress while it collects.

use std::time::Duration;

use super::Receiver;
use super::event_reader::EventReader;
use super::forms::{Reader, WaitGuard};
use super::progress::Dependencies;
use crate::engine::clock::Seq;
use crate::engine::driver::Caller;
use crate::engine::error::{RecvError, RecvTimeoutError, TryRecvError};
use crate::engine::wait::Deadline;

impl<T: Send + 'static> Receiver<T> {
    /// Waits for a message, then appends it and the messages behind it, up to `max`, to `batch`. Returns how many.
    ///
    /// The batch counts as handled at the next call that receives, or at [`handled`](Self::handled). A drop does not
    /// finish it. So do the work, and clear the vector, before the next call.
    ///
    /// ```
    /// let (mut tx, mut rx) = mainspring::Engine::new().channel();
    /// std::thread::spawn(move || tx.send_batch(["ada", "grace"]).is_ok());
    /// let mut rows = Vec::new();
    /// while rx.recv_batch(100, &mut rows).is_ok() {
    ///     println!("{rows:?}"); // one write for all
    ///     rows.clear();
    /// }
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a message or a notice comes, or none will. Does not wait for a full batch.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come, and [`Notice`](RecvError::Notice) if a
    /// [notice](crate::Notice) comes next.
    pub fn recv_batch(
        &mut self,
        max: usize,
        batch: &mut Vec<(Seq, T)>,
    ) -> Result<usize, RecvError> {
        self.waiter.recv_batch(&mut self.events, max, |it| it.collect(max, Caller::Thread, batch))
    }

    /// Appends the messages that are there now, up to `max`, to `batch`. Returns how many.
    ///
    /// The batch counts as handled at the next call that receives, or at [`handled`](Self::handled).
    ///
    /// # Blocking
    ///
    /// Does not wait for a message. Can wait for what [`try_recv`](Self::try_recv) waits for.
    ///
    /// # Errors
    ///
    /// [`Empty`](TryRecvError::Empty) if there is no message now, [`Closed`](TryRecvError::Closed) if none will come,
    /// and [`Notice`](TryRecvError::Notice) if a [notice](crate::Notice) comes next.
    pub fn try_recv_batch(
        &mut self,
        max: usize,
        batch: &mut Vec<(Seq, T)>,
    ) -> Result<usize, TryRecvError> {
        self.waiter
            .try_recv_batch(&mut self.events, max, |it| it.collect(max, Caller::Thread, batch))
    }

    /// Waits for a message, but no longer than `timeout`; then appends it and those behind it, up to `max`, to `batch`.
    ///
    /// Returns how many. The batch counts as handled at the next call that receives, or at [`handled`](Self::handled).
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a message or a notice comes, none will, or the time is up.
    ///
    /// # Errors
    ///
    /// [`Timeout`](RecvTimeoutError::Timeout) if no message came in time, [`Closed`](RecvTimeoutError::Closed) if none
    /// will come, and [`Notice`](RecvTimeoutError::Notice) if a [notice](crate::Notice) comes next.
    pub fn recv_batch_timeout(
        &mut self,
        max: usize,
        timeout: Duration,
        batch: &mut Vec<(Seq, T)>,
    ) -> Result<usize, RecvTimeoutError> {
        self.waiter.recv_batch_until(&mut self.events, max, Deadline::after(timeout), |it| {
            it.collect(max, Caller::Thread, batch)
        })
    }

    /// Waits as a task for a message, then appends it and the messages behind it, up to `max`, to `batch`.
    ///
    /// Returns how many. The batch counts as handled at the next call that receives, or at [`handled`](Self::handled).
    ///
    /// # Cancel safety
    ///
    /// Safe: a future that is dropped before it is ready has received nothing.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come, and [`Notice`](RecvError::Notice) if a
    /// [notice](crate::Notice) comes next.
    pub fn recv_batch_async<'a>(
        &'a mut self,
        max: usize,
        batch: &'a mut Vec<(Seq, T)>,
    ) -> impl Future<Output = Result<usize, RecvError>> + Unpin + use<'a, T> {
        WaitGuard::new(self).batch(max, move |it| it.collect(max, Caller::Task, batch))
    }
}

impl<T: Send + 'static> EventReader<T> {
    /// Appends up to `max` messages to `batch`, and leaves the progress before them. The caller has found the first.
    fn collect(&mut self, max: usize, caller: Caller, batch: &mut Vec<(Seq, T)>) -> usize {
        self.for_dependencies(Dependencies::hold);
        let held = HeldProgress(self);
        held.0.take_batch(max, caller, |seq, value| batch.push((seq, value)))
    }
}

/// Lets the next look publish the progress, also after a message's `clone` has panicked.
struct HeldProgress<'a, T: Send + 'static>(&'a mut EventReader<T>);

impl<T: Send + 'static> Drop for HeldProgress<'_, T> {
    fn drop(&mut self) {
        self.0.for_dependencies(Dependencies::release);
    }
}
