//! The batches of a merge, for threads.

use std::time::Duration;

use super::Merge;
use crate::engine::clock::Seq;
use crate::engine::driver::Caller;
use crate::engine::error::{RecvError, RecvTimeoutError, TryRecvError};
use crate::engine::wait::Deadline;

impl<M: 'static> Merge<M> {
    /// Waits for a message, then passes it and the messages behind it, up to `max`, to `f`. Returns how many.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a message or a notice comes, or all receivers close. Does not wait for a full batch.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come, and [`Notice`](RecvError::Notice) if a
    /// [notice](crate::Notice) comes next.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was given has been received; the next messages have not.
    pub fn handle_batch(
        &mut self,
        max: usize,
        mut f: impl FnMut(Seq, M),
    ) -> Result<usize, RecvError> {
        self.waiter.recv_batch(&mut self.reader, max, |reader| {
            reader.take_batch(max, Caller::Thread, &mut f)
        })
    }

    /// Passes the messages that are there now, up to `max`, to `f`. Returns how many.
    ///
    /// # Blocking
    ///
    /// Does not wait for a message. If there is none, the call may run a pass, and the passes that are requested
    /// meanwhile; if another thread holds the same shard, the call may wait for the end of the next pass.
    ///
    /// # Errors
    ///
    /// [`Empty`](TryRecvError::Empty) if there is no message now, [`Closed`](TryRecvError::Closed) if none will come,
    /// and [`Notice`](TryRecvError::Notice) if a [notice](crate::Notice) comes next.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was given has been received; the next messages have not.
    pub fn try_handle_batch(
        &mut self,
        max: usize,
        mut f: impl FnMut(Seq, M),
    ) -> Result<usize, TryRecvError> {
        self.waiter.try_recv_batch(&mut self.reader, max, |reader| {
            reader.take_batch(max, Caller::Thread, &mut f)
        })
    }

    /// Waits for a message, but no longer than `timeout`; then passes it and those behind it, up to `max`, to `f`.
    ///
    /// Returns how many. The call does not wait for a full batch.
    ///
    /// A message counts as handled when `f` returns.
    ///
    /// ```
    /// use std::time::Duration;
    /// let (mut tx, rx) = mainspring::Engine::new().channel();
    /// let mut rx = mainspring::Merge::from(rx);
    /// tx.send_batch([1, 2, 3])?;
    /// let (write, timeout) = (|_, row| println!("{row}"), Duration::from_millis(1));
    /// assert_eq!(rx.handle_batch_timeout(100, timeout, write)?, 3);
    /// assert!(rx.handle_batch_timeout(100, timeout, write).unwrap_err().is_timeout());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a message or a notice comes, all receivers close, or the time is up.
    ///
    /// # Errors
    ///
    /// [`Timeout`](RecvTimeoutError::Timeout) if no message came in time, [`Closed`](RecvTimeoutError::Closed) if none
    /// will come, and [`Notice`](RecvTimeoutError::Notice) if a [notice](crate::Notice) comes next.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was given has been received; the next messages have not.
    pub fn handle_batch_timeout(
        &mut self,
        max: usize,
        timeout: Duration,
        mut f: impl FnMut(Seq, M),
    ) -> Result<usize, RecvTimeoutError> {
        self.waiter.recv_batch_until(&mut self.reader, max, Deadline::after(timeout), |reader| {
            reader.take_batch(max, Caller::Thread, &mut f)
        })
    }
}
