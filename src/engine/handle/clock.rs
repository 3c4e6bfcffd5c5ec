//! `Clock`: reads the engine's clock, and waits until it reaches a sequence number.

use std::fmt;
use std::future::poll_fn;
use std::time::{Duration, Instant};

use crate::engine::clock::Seq;
use crate::engine::driver::{Shard, TaskWait, Unfinished};
use crate::engine::error::{WaitError, WaitTimeoutError};
use crate::engine::wait::Deadline;
use crate::sync::{Arc, ThreadBudget};

/// Reports the last sequence number that was assigned, and waits for a number.
///
/// This is a handle. Clones belong to the same engine. [Progress](mod@crate::manual::progress) compares the clock with
/// the progress of receivers.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use mainspring::Engine;
/// let engine = Engine::new();
/// let (mut tx, mut rx) = engine.channel();
/// let clock = engine.clock();
/// let other = std::thread::spawn(move || clock.wait_for(2.into()));
/// tx.send_batch(["a", "b"])?;
/// assert!(other.join().unwrap()? >= 2.into());
/// # rx.recv()?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Clock {
    pub(super) shard: Arc<Shard>,
}

/// The clock's number, and when it was published. Returned by [`Clock::read`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reading {
    /// The last number that was assigned.
    pub seq: Seq,
    /// When the number was published. None without [`timestamps`](crate::Builder::timestamps), and before the first
    /// event.
    pub published_at: Option<Instant>,
}

impl Clock {
    /// Returns the last sequence number that was assigned.
    ///
    /// This is wait-free, and runs no pass. With [`Drive::Callers`](crate::Drive::Callers), a message that no
    /// receiver reads gets its number when a thread waits for the clock or calls [`Engine::pass`](crate::Engine::pass),
    /// or slowly while other receivers are in use.
    ///
    /// A message that is sent after this returned t has a number above t. A pass may still be handing out a message up
    /// to t: `try_recv` waits for that pass. With manual passes and in a follower, the clock moves only at the end of
    /// the pass, so t can be below the number of a message that was just received.
    ///
    /// ```
    /// let engine = mainspring::Engine::new();
    /// let (mut tx, _rx) = engine.channel();
    /// let sent = tx.send_stamped("buy")?;
    /// assert_eq!(engine.clock().now(), sent);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[inline]
    pub fn now(&self) -> Seq {
        Seq::new(self.shard.now())
    }

    /// Returns the clock's number together with the time at which it was published.
    ///
    /// This is lock-free, and runs no pass. It reads again if a newer time is published meanwhile, so the two always
    /// belong together. A suspended writer does not delay it.
    pub fn read(&self) -> Reading {
        let (seq, at) = self.shard.read_clock();
        let published_at = (at != 0)
            .then(|| {
                self.shard
                    .time_origin()
                    .and_then(|began| began.checked_add(Duration::from_nanos(at)))
            })
            .flatten();
        Reading { seq: Seq::new(seq), published_at }
    }

    /// Waits until the clock has reached `seq`, and returns its number then.
    ///
    /// ```
    /// let engine = mainspring::Engine::new();
    /// let (mut tx, _rx) = engine.channel();
    /// std::thread::spawn(move || tx.send_batch(1..=3).is_ok());
    /// assert_eq!(engine.clock().wait_for(3.into())?, 3.into());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until then, and has messages numbered as the [`Drive`](crate::Drive) allows, also for
    /// receivers that are not reading. Beside traffic, it learns of their messages
    /// [within about a millisecond](crate::manual::how_it_works#promises). In a task, use
    /// [`reached`](Self::reached).
    ///
    /// # Errors
    ///
    /// If the engine is closed.
    pub fn wait_for(&self, seq: Seq) -> Result<Seq, WaitError> {
        self.shard.wait_for_clock(seq, None).map_err(|_| WaitError)
    }

    /// Waits until the clock has reached `seq`, for `timeout` at most, and returns its number then.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until then, and has messages numbered as the [`Drive`](crate::Drive) allows.
    ///
    /// # Errors
    ///
    /// If the time is up, or the engine is closed.
    pub fn wait_for_timeout(&self, seq: Seq, timeout: Duration) -> Result<Seq, WaitTimeoutError> {
        self.shard.wait_for_clock(seq, Deadline::after(timeout)).map_err(Unfinished::into)
    }

    /// Returns a future that is ready when the clock has reached `seq`, with the clock's number then.
    ///
    /// Beside traffic, the task learns of unread messages by a timer that runs in real time. In a test with tokio's
    /// paused time, call [`Engine::pass`](crate::Engine::pass) after such a message.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # smol::block_on(async {
    /// let engine = mainspring::Engine::new();
    /// let (mut tx, rx) = engine.channel();
    /// tx.send("hello")?;
    /// assert_eq!(engine.clock().reached(1.into()).await?.get(), 1); // it has its number
    /// # drop(rx);
    /// # Ok(()) })}
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Dropping the future only ends the wait.
    ///
    /// # Errors
    ///
    /// If the engine is closed.
    pub fn reached(
        &self,
        seq: Seq,
    ) -> impl Future<Output = Result<Seq, WaitError>> + Send + Sync + Unpin + use<> {
        let shard = self.shard.clone();
        let (mut task_wait, mut budget) = (TaskWait::default(), ThreadBudget::default());
        poll_fn(move |cx| {
            let now = shard.poll_for_clock(seq, &mut task_wait, cx).map_err(|_| WaitError);
            budget.confirm(now, cx)
        })
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Clock").field(&self.now()).finish()
    }
}
