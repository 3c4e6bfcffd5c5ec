//! The wait for a progress. It fails if a receiver has ended too early, or has lost the awaited message.
//!
//! The wait has two parts: until the receiver has passed or taken the message, and until no worker has it as a job.
//! `lane/inbox/unhandled.rs` has what the progress cannot tell.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Poll, ready};
use std::time::Duration;

use super::{Progress, ReceiverProgress, Until};
use crate::engine::clock::Seq;
use crate::engine::driver::{Condition, Policy, TaskWait, Unfinished};
use crate::engine::error::{HandledError, HandledTimeoutError};
use crate::engine::lane::Unhandled;
use crate::engine::wait::{Deadline, Parker};
use crate::sync::Arc;

impl Progress {
    /// Waits until the receiver has handled everything up to `seq`, and fails if that message is lost.
    ///
    /// Returns how far it has come. A worker that ends without asking for another message has not handled its last one,
    /// unless it has called [`handled`](crate::Receiver::handled).
    ///
    /// - A receiver that was dropped after it had closed, and had handled all its messages, has reached each number.
    ///   Beyond its last one, the call returns [`Seq::MAX`].
    /// - The loss of one message fails only the wait for it. A message is lost if its worker ends, a `Kept` sets it
    ///   aside, a pool takes it back, its `clone` panics, or a group [removes](crate::Group::remove) the receiver. A
    ///   member finds that out when it reads on, or is dropped. A skipping member may lose any message.
    /// - After a member is removed or has closed itself, the call also fails for each later number, which may be a
    ///   broadcast. That ends when the receiver is sent another message.
    /// - At a [`SharedReceiver`](crate::SharedReceiver#progress), the call waits only for the job `seq`. Earlier jobs
    ///   can be unfinished.
    ///
    /// A receiver tells apart 65,536 ranges of lost messages. Beyond that, the call also fails for the numbers between
    /// the oldest ones.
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
    /// [`Ended`](HandledError::Ended) if a receiver has ended before it came so far, or has lost the message, and
    /// [`Closed`](HandledError::Closed) if the engine was closed before.
    ///
    /// # Deadlocks
    ///
    /// A receiver that has messages and does not ask for the next is waited for without end. So do not wait for a
    /// receiver of the same thread. Two threads that wait for each other have to go on receiving meanwhile:
    /// [`Receiver::catch_up`](crate::Receiver::catch_up) does that.
    pub fn wait_handled(&self, seq: Seq) -> Result<Seq, HandledError> {
        self.wait_with_jobs(seq, None).ok();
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
    /// rx.handle_batch(1, |_, _| ())?;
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
    /// has ended before it came so far or has lost the message, and [`Closed`](HandledTimeoutError::Closed) if the
    /// engine was closed before.
    pub fn wait_handled_timeout(
        &self,
        seq: Seq,
        timeout: Duration,
    ) -> Result<Seq, HandledTimeoutError> {
        let is_late =
            self.wait_with_jobs(seq, Deadline::after(timeout)) == Err(Unfinished::Timeout);
        self.handled_up_to(seq).map_err(|error| match error {
            HandledError::Closed if is_late => HandledTimeoutError::Timeout,
            error => error.into(),
        })
    }

    /// Waits as a task until the receiver has handled everything up to `seq`, and fails if that message is lost.
    ///
    /// Returns how far it has come.
    ///
    /// ```
    /// # smol::block_on(async {
    /// let (mut tx, mut rx) = mainspring::Engine::new().channel();
    /// let worker = rx.progress();
    /// let seq = tx.send_stamped_async("job").await?;
    /// std::thread::spawn(move || rx.handle_batch(1, |_, job| println!("{job}")));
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
    /// [`Ended`](HandledError::Ended) if a receiver has ended before it came so far, or has lost the message, and
    /// [`Closed`](HandledError::Closed) if the engine was closed before.
    pub fn wait_handled_async(
        &self,
        seq: Seq,
    ) -> impl Future<Output = Result<Seq, HandledError>> + Send + Sync + Unpin + use<> {
        let (progress, mut taken) = (self.clone(), self.wait_async(seq, Until::PassedOrTaken));
        let mut job: Option<(JobEnded, TaskWait)> = None;
        poll_fn(move |cx| {
            let mut goes_on = job.is_some() || ready!(Pin::new(&mut taken).poll(cx)).is_ok();
            while goes_on {
                job = job
                    .take()
                    .or_else(|| Some((progress.open_jobs(seq).next()?, TaskWait::default())));
                let Some((ended, task_wait)) = &mut job else { break };
                goes_on = ready!(ended.receiver.shard.clone().poll(ended, task_wait, cx)).is_ok();
                job = None;
            }
            Poll::Ready(progress.handled_up_to(seq))
        })
    }

    /// Has these waits fail for some numbers, which the progress has not reached.
    #[cfg(any(feature = "net", all(feature = "journal", unix)))]
    pub(crate) fn add_lost(&self, seqs: &std::ops::RangeInclusive<u64>) {
        self.receivers
            .iter()
            .for_each(|it| it.cell.inbox.unhandled_or_new().add_lost(seqs.clone()));
    }

    fn wait_with_jobs(&self, seq: Seq, deadline: Option<Deadline>) -> Result<(), Unfinished> {
        // One after the other, since progress never falls.
        self.receivers.iter().try_for_each(|receiver| receiver.wait(seq.get(), deadline))?;
        self.open_jobs(seq)
            .try_for_each(|mut job| job.receiver.shard.clone().wait_parking(&mut job, deadline))
    }

    /// Returns a wait for each receiver at which the message `seq` is an unfinished job.
    fn open_jobs(&self, seq: Seq) -> impl Iterator<Item = JobEnded> {
        let seq = seq.get();
        let with_job = self
            .receivers
            .iter()
            .filter(move |it| it.cell.inbox.unhandled().is_some_and(|it| it.is_open(seq)));
        with_job.map(move |receiver| JobEnded { receiver: receiver.clone(), seq, key: None })
    }

    /// The result of a wait that is over. If a receiver is behind, and has not ended, the engine has.
    fn handled_up_to(&self, seq: Seq) -> Result<Seq, HandledError> {
        let worst = self.receivers.iter().map(|receiver| receiver.standing(seq.get())).min();
        match worst.unwrap_or(Standing::Reached(u64::MAX)) {
            Standing::Failed(handled) => Err(HandledError::Ended { handled: Seq::new(handled) }),
            Standing::Behind => Err(HandledError::Closed),
            Standing::Reached(handled) => Ok(Seq::new(handled)),
        }
    }
}

/// Where a receiver stands with the awaited message, and how far it has come. Of several, the lowest one decides.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    Failed(u64),
    Behind,
    Reached(u64),
}

impl ReceiverProgress {
    fn standing(&self, seq: u64) -> Standing {
        // In the order in which a message goes: the progress passes it, its job ends, and then it may be lost. The end
        // comes first, since the progress is final then.
        let has_ended = self.cell.has_ended_early() || self.passed() == u64::MAX;
        let passed = self.passed_in_life();
        let handled = self.cell.before_jobs(passed);
        let unhandled = self.cell.inbox.unhandled();
        let is_open = unhandled.is_some_and(|it| it.is_open(seq));
        let lost =
            unhandled.and_then(|it| it.lost_from(seq)).or_else(|| self.cell.missed_from(seq));

        #[cfg(all(feature = "journal", unix))]
        if lost.is_some() {
            self.shard.engine.stores.report_loss(Seq::new(seq));
        }

        // The earlier jobs do not count if they cannot end any more, or have no order with this one.
        let reached = if has_ended || self.is_shared() { passed } else { handled };
        match lost {
            Some(first) => Standing::Failed(handled.min(first - 1)),
            None if reached >= seq && !is_open => Standing::Reached(handled.max(seq)),
            None if !has_ended => Standing::Behind,
            None if self.cell.has_ended_cleanly() => Standing::Reached(u64::MAX),
            None => Standing::Failed(handled),
        }
    }

    pub(super) fn is_shared(&self) -> bool {
        self.cell.inbox.unhandled().is_some_and(Unhandled::has_had_workers)
    }
}

/// A job is finished or lost. Its worker publishes that under the lock of the notes, and wakes the job's waiters.
struct JobEnded {
    receiver: Arc<ReceiverProgress>,
    seq: u64,
    /// Set while the job has this waiter. Dropping the condition removes it.
    key: Option<usize>,
}

impl JobEnded {
    fn jobs(&self) -> &Unhandled {
        self.receiver.cell.inbox.unhandled_or_new()
    }
}

impl Condition for JobEnded {
    fn policy(&self) -> Policy {
        Policy::ANSWER
    }

    fn look(&mut self) -> bool {
        !self.jobs().is_open(self.seq)
    }

    fn announce(&mut self, parker: &Arc<Parker>) -> bool {
        self.withdraw();
        self.key = self.jobs().add_waiter(self.seq, parker);
        false
    }

    fn withdraw(&mut self) {
        if let Some(key) = self.key.take() {
            self.jobs().remove_waiter(self.seq, key);
        }
    }
}

impl Drop for JobEnded {
    fn drop(&mut self) {
        self.withdraw();
    }
}
