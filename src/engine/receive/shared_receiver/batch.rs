//! The batches of a shared receiver: one message as in any call, and then those that no other call waits for.

use std::time::Duration;

use super::SharedReceiver;
use super::state::CallKind;
use super::work_queue::to_outcome;
use crate::engine::clock::Seq;
use crate::engine::error::{RecvError, RecvTimeoutError, TryRecvError};
use crate::engine::receive::Outcome;
use crate::sync::cooperative;

impl<T: Send + 'static> SharedReceiver<T> {
    /// Waits for a message, then passes it and the messages behind it, up to `max`, to `f`. Returns how many.
    ///
    /// Other handles receive while `f` runs. The batch ends when there is no message, or another call waits for the
    /// next.
    ///
    /// ```
    /// let (mut tx, rx) = mainspring::Engine::new().channel();
    /// let rx = rx.into_shared();
    /// tx.send_batch([1, 2, 3])?;
    /// assert_eq!(rx.handle_batch(2, |_, row| println!("{row}"))?, 2);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until there is a message for this call, or the receiver closes.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was given has been received; the next messages have not.
    pub fn handle_batch(&self, max: usize, f: impl FnMut(Seq, T)) -> Result<usize, RecvError> {
        Ok(if max == 0 { 0 } else { self.take_batch(self.recv()?, max, CallKind::Thread, f) })
    }

    /// Passes the messages that are there now, up to `max`, to `f`. Returns how many.
    ///
    /// ```
    /// let (mut tx, rx) = mainspring::Engine::new().channel();
    /// let rx = rx.into_shared();
    /// tx.send_batch([1, 2, 3])?;
    /// assert_eq!(rx.try_handle_batch(100, |_, row| println!("{row}"))?, 3);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Does not wait for a message. Can wait for what [`try_recv`](Self::try_recv) waits for.
    ///
    /// # Errors
    ///
    /// [`Empty`](TryRecvError::Empty) if there is no message now, [`Closed`](TryRecvError::Closed) if none will come.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was given has been received; the next messages have not.
    pub fn try_handle_batch(
        &self,
        max: usize,
        f: impl FnMut(Seq, T),
    ) -> Result<usize, TryRecvError> {
        Ok(if max == 0 { 0 } else { self.take_batch(self.try_recv()?, max, CallKind::Try, f) })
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
    /// let rx = rx.into_shared();
    /// tx.send_batch([1, 2, 3])?;
    /// let (write, timeout) = (|_, row| println!("{row}"), Duration::from_millis(1));
    /// assert_eq!(rx.handle_batch_timeout(100, timeout, write)?, 3);
    /// assert!(rx.handle_batch_timeout(100, timeout, write).unwrap_err().is_timeout());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a message comes, the receiver closes, or the time is up.
    ///
    /// # Errors
    ///
    /// [`Timeout`](RecvTimeoutError::Timeout) if no message came in time, and [`Closed`](RecvTimeoutError::Closed) if
    /// none will come.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was given has been received; the next messages have not.
    pub fn handle_batch_timeout(
        &self,
        max: usize,
        timeout: Duration,
        f: impl FnMut(Seq, T),
    ) -> Result<usize, RecvTimeoutError> {
        if max == 0 {
            return Ok(0);
        }
        Ok(self.take_batch(self.recv_timeout(timeout)?, max, CallKind::Thread, f))
    }

    /// Waits as a task for a message, then passes it and the messages behind it, up to `max`, to `f`. Returns how many.
    ///
    /// ```
    /// # smol::block_on(async {
    /// let (mut tx, rx) = mainspring::Engine::new().channel();
    /// let rx = rx.into_shared();
    /// tx.send_batch([1, 2, 3])?;
    /// assert_eq!(rx.handle_batch_async(100, |_, row| println!("{row}")).await?, 3);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: a future that is dropped before it is ready has received nothing.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was given has been received; the next messages have not.
    pub async fn handle_batch_async(
        &self,
        max: usize,
        f: impl FnMut(Seq, T),
    ) -> Result<usize, RecvError> {
        if max == 0 {
            return cooperative(async { Ok(0) }).await;
        }
        Ok(self.take_batch(self.recv_async().await?, max, CallKind::Task, f))
    }

    /// Waits for a message, then appends it and the messages behind it, up to `max`, to `batch`. Returns how many.
    ///
    /// The jobs are finished at this worker's next call that receives, or at [`handled`](Self::handled). The batch ends
    /// when there is no message, or another call waits for the next.
    ///
    /// ```
    /// let (mut tx, rx) = mainspring::Engine::new().channel();
    /// let (rx, mut rows) = (rx.into_shared(), Vec::new());
    /// tx.send_batch([1, 2, 3])?;
    /// assert_eq!(rx.recv_batch(2, &mut rows)?, 2);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until there is a message for this call, or the receiver closes.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come.
    pub fn recv_batch(&self, max: usize, batch: &mut Vec<(Seq, T)>) -> Result<usize, RecvError> {
        Ok(if max == 0 { 0 } else { self.collect(self.recv()?, max, CallKind::Thread, batch) })
    }

    /// Appends the messages that are there now, up to `max`, to `batch`. Returns how many.
    ///
    /// The jobs are finished at this worker's next call that receives, or at [`handled`](Self::handled).
    ///
    /// # Blocking
    ///
    /// Does not wait for a message. Can wait for what [`try_recv`](Self::try_recv) waits for.
    ///
    /// # Errors
    ///
    /// [`Empty`](TryRecvError::Empty) if there is no message now, [`Closed`](TryRecvError::Closed) if none will come.
    pub fn try_recv_batch(
        &self,
        max: usize,
        batch: &mut Vec<(Seq, T)>,
    ) -> Result<usize, TryRecvError> {
        Ok(if max == 0 { 0 } else { self.collect(self.try_recv()?, max, CallKind::Try, batch) })
    }

    /// Waits for a message, but no longer than `timeout`; then appends it and those behind it, up to `max`, to `batch`.
    ///
    /// Returns how many. The jobs are finished at this worker's next call that receives, or at
    /// [`handled`](Self::handled).
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a message comes, the receiver closes, or the time is up.
    ///
    /// # Errors
    ///
    /// [`Timeout`](RecvTimeoutError::Timeout) if no message came in time, and [`Closed`](RecvTimeoutError::Closed) if
    /// none will come.
    pub fn recv_batch_timeout(
        &self,
        max: usize,
        timeout: Duration,
        batch: &mut Vec<(Seq, T)>,
    ) -> Result<usize, RecvTimeoutError> {
        if max == 0 {
            return Ok(0);
        }
        Ok(self.collect(self.recv_timeout(timeout)?, max, CallKind::Thread, batch))
    }

    /// Waits as a task for a message, then appends it and the messages behind it, up to `max`, to `batch`.
    ///
    /// Returns how many. The jobs are finished at this worker's next call that receives, or at
    /// [`handled`](Self::handled).
    ///
    /// # Cancel safety
    ///
    /// Safe: a future that is dropped before it is ready has received nothing.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come.
    pub async fn recv_batch_async(
        &self,
        max: usize,
        batch: &mut Vec<(Seq, T)>,
    ) -> Result<usize, RecvError> {
        if max == 0 {
            return cooperative(async { Ok(0) }).await;
        }
        Ok(self.collect(self.recv_async().await?, max, CallKind::Task, batch))
    }

    /// Appends `first` to `batch`, and then the messages that need no wait. Returns how many.
    fn collect(
        &self,
        first: (Seq, T),
        max: usize,
        kind: CallKind,
        batch: &mut Vec<(Seq, T)>,
    ) -> usize {
        let (first_seq, before) = (first.0, batch.len());
        batch.push(first);
        while batch.len() - before < max
            && let Some((seq, value)) = self.take_at_once()
        {
            self.begin_job_of_batch(seq, first_seq, kind);
            batch.push((seq, value));
        }
        batch.len() - before
    }

    /// Passes `first` to `f`, and then the messages that need no wait. Returns how many.
    fn take_batch(
        &self,
        first: (Seq, T),
        max: usize,
        kind: CallKind,
        mut f: impl FnMut(Seq, T),
    ) -> usize {
        let mut handle = |seq, value| {
            f(seq, value);
            if let Some((jobs, _)) = self.as_worker() {
                jobs.end(&self.queue.address.shard, seq, Outcome::Handled);
            }
        };
        handle(first.0, first.1);
        let mut taken = 1;
        while taken < max
            && let Some((seq, value)) = self.take_at_once()
        {
            self.finish_job();
            self.begin_job(seq, kind);
            handle(seq, value);
            taken += 1;
        }
        taken
    }

    /// Takes a message if that needs no wait: first the one that this handle's stream was offered.
    #[inline(always)]
    fn take_at_once(&self) -> Option<(Seq, T)> {
        if let Some(stream) = self.stream_call() {
            if !stream.has_outcome() {
                return None;
            }
            if let Some(call) = self.queue.overtake(stream, CallKind::Try) {
                return to_outcome(call.take_outcome()).ok();
            }
        }
        self.queue.take_at_once()
    }
}
