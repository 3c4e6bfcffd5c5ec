//! The waits for a progress that fail if a receiver has ended too early.

use std::time::Duration;

use super::Progress;
use crate::engine::clock::Seq;
use crate::engine::driver::Unfinished;
use crate::engine::error::{HandledError, HandledTimeoutError};
use crate::engine::wait::Deadline;

impl Progress {
    /// Waits until the receiver has handled everything up to `seq`, and fails if it was dropped before that.
    ///
    /// Returns how far it has come. Unlike [`wait_for`](Self::wait_for), this tells a worker that is done from one that
    /// has died. A worker that ends without asking for another message has not handled its last one.
    ///
    /// The workers of a [`SharedReceiver`](crate::SharedReceiver#progress) have one progress, which passes a message
    /// when any of them asks for the next. To learn that one of those has died, send a [`Reply`](crate::Reply) with the
    /// job.
    ///
    /// ```
    /// use mainspring::error::HandledError;
    /// let (mut tx, mut rx) = mainspring::Engine::new().channel();
    /// let worker = rx.progress();
    /// let (good, fatal) = (tx.send_stamped(1)?, tx.send_stamped(0)?);
    /// std::thread::spawn(move || rx.messages().take_while(|&(_, job)| job > 0).count());
    /// worker.wait_handled(good)?;
    /// assert_eq!(worker.wait_handled(fatal), Err(HandledError::Ended { handled: good }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until each receiver has come so far, or has ended.
    ///
    /// # Errors
    ///
    /// [`Ended`](HandledError::Ended) if a receiver was dropped, or a stage has ended, before it came so far, and
    /// [`Closed`](HandledError::Closed) if the engine was closed before.
    ///
    /// # Deadlocks
    ///
    /// A receiver of the same thread that has unread messages is waited for without end.
    pub fn wait_handled(&self, seq: Seq) -> Result<Seq, HandledError> {
        self.wait(seq, None).ok();
        self.handled_up_to(seq)
    }

    /// Waits until the receiver has handled everything up to `seq`, for `timeout` at most.
    ///
    /// Returns how far it has come.
    ///
    /// ```
    /// let (mut tx, mut rx) = mainspring::Engine::new().channel();
    /// let (worker, seq) = (rx.progress(), tx.send_stamped("job")?);
    /// let timeout = std::time::Duration::from_millis(1);
    /// assert!(worker.wait_handled_timeout(seq, timeout).unwrap_err().is_timeout());
    /// rx.recv_batch(1, |_, _| ())?;
    /// assert_eq!(worker.wait_handled_timeout(seq, timeout), Ok(seq));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until each receiver has come so far or has ended, or the time is up.
    ///
    /// # Errors
    ///
    /// [`Timeout`](HandledTimeoutError::Timeout) if the time is up, [`Ended`](HandledTimeoutError::Ended) if a receiver
    /// has ended before it came so far, and [`Closed`](HandledTimeoutError::Closed) if the engine was closed before.
    pub fn wait_handled_timeout(
        &self,
        seq: Seq,
        timeout: Duration,
    ) -> Result<Seq, HandledTimeoutError> {
        let is_late = self.wait(seq, Deadline::after(timeout)) == Err(Unfinished::Timeout);
        self.handled_up_to(seq).map_err(|error| match error {
            HandledError::Closed if is_late => HandledTimeoutError::Timeout,
            error => error.into(),
        })
    }

    /// Waits as a task until the receiver has handled everything up to `seq`, and fails if it was dropped before that.
    ///
    /// Returns how far it has come.
    ///
    /// ```
    /// # smol::block_on(async {
    /// let (mut tx, mut rx) = mainspring::Engine::new().channel();
    /// let worker = rx.progress();
    /// let seq = tx.send_stamped_async("job").await?;
    /// std::thread::spawn(move || rx.recv_batch(1, |_, job| println!("{job}")));
    /// worker.wait_handled_async(seq).await?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the future ends the wait.
    ///
    /// # Errors
    ///
    /// [`Ended`](HandledError::Ended) if a receiver was dropped, or a stage has ended, before it came so far, and
    /// [`Closed`](HandledError::Closed) if the engine was closed before.
    pub async fn wait_handled_async(&self, seq: Seq) -> Result<Seq, HandledError> {
        self.reached(seq).await.ok();
        self.handled_up_to(seq)
    }

    /// The result of a wait that is over. If a receiver is behind, and has not ended, the engine has.
    fn handled_up_to(&self, seq: Seq) -> Result<Seq, HandledError> {
        let handled = self.handled();
        if handled >= seq {
            return Ok(handled);
        }
        let ended = self
            .receivers
            .iter()
            .filter(|it| it.cell.early_end().is_some() || it.now() == u64::MAX);
        let lowest = ended.map(|it| Seq::new(it.handled())).min().filter(|&handled| handled < seq);
        Err(lowest.map_or(HandledError::Closed, |handled| HandledError::Ended { handled }))
    }
}
