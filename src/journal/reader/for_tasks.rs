//! A reader for tasks.
//!
//! ```text
//!   files ──▶ a thread with a `Reader` ──▶ a follower's channel ──▶ the task ──▶ its progress ──▶ handlers
//! ```
//!
//! The follower keeps the journal's numbers. So the progress of its receiver tells which entries are applied.

use std::fmt;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, SystemTime};

use slab::Slab;

use super::Reader;
use crate::codec::error::panic_message;
use crate::error::HandledError;
use crate::journal::backlogs::Backlog;
use crate::journal::entry::{Entry, Record};
use crate::journal::error::{Error, Result};
use crate::journal::shared::{Shared, wake_all};
use crate::journal::threads::spawn;
use crate::sync::{Mutex, Sleep, block_on, cooperative};
use crate::{Follower, Forwarder, Progress, Receiver, Seq};

/// The entries that the thread reads ahead.
const READ_AHEAD: usize = 256;
/// The thread counts the stored bytes in portions of this size, and reads at most two portions ahead.
const PORTION_BYTES: u64 = 4 << 20;

/// Reads the entries of a journal in a task, on any runtime. [`Reader::into_async`] makes it.
///
/// An entry counts as *applied* when the task asks for the next one. Other tasks wait for that with
/// [`progress`](Self::progress). [The manual](crate::journal#a-service-on-tasks) has the pattern.
pub struct AsyncReader<T: Send + 'static> {
    /// None after the end. Its drop ends the waits for entries that never come.
    entries: Option<Receiver<Entry<T>>>,
    progress: Progress,
    /// How the thread has ended. It is set before the channel closes.
    end: Arc<Mutex<Result>>,
    writer: Option<Arc<Shared>>,
    /// The task counts what is applied, and not the thread, which reads ahead.
    backlog: Option<Backlog>,
    position: Seq,
    /// The last number on the disk when this reader was made. The highest of all if damage hides it.
    stored: Seq,
    recovery: Arc<Mutex<Recovery>>,
    is_recovering: bool,
    /// The deadline that had passed when all stored entries were applied.
    overdue: Option<SystemTime>,
    /// The time of the last entry.
    time: SystemTime,
    /// Whether a tick was requested since the last entry.
    awaits_tick: bool,
}

/// The outcome of a reader's recovery, and the tasks that wait for it.
#[derive(Default)]
struct Recovery {
    outcome: Option<Result<Seq, HandledError>>,
    waiters: Slab<Waker>,
}

/// The wait for that outcome.
struct Recovered {
    recovery: Arc<Mutex<Recovery>>,
    /// Its key among the waiters, once it has waited.
    key: Option<usize>,
}

impl<T: Send + 'static> Reader<T> {
    /// Turns this into a reader for a task. A thread then reads and decodes ahead of it: up to 256 entries, and
    /// 8 MiB of stored bytes beside two messages. If the process has no free descriptor for the next segment, that
    /// thread waits for one.
    ///
    /// # Blocking
    ///
    /// A reader from [`open`](Self::open) looks for records behind an old head, as [`try_recv`](Self::try_recv) does.
    ///
    /// # Errors
    ///
    /// If the system refuses a thread, or the head cannot be read.
    pub fn into_async(mut self) -> Result<AsyncReader<T>> {
        let stored = match self.confirmed_end()? {
            (_, Some(Err(error))) if error.is_damage() => Seq::MAX,
            (last, _) => last,
        };
        let channel = Follower::new().options().capacity(READ_AHEAD).channel();
        let (mut forwarder, mut entries) = channel.expect("the capacity is valid");
        // The program has applied all up to there, by loading its snapshot.
        forwarder.advance(self.position()).ok();
        self.begin_call();
        self.writer().inspect(|writer| entries.listen_to_losses(writer.loss_listener()));
        let mut reader = AsyncReader {
            progress: entries.progress(),
            entries: Some(entries),
            end: Arc::new(Mutex::new(Ok(()))),
            writer: self.writer().cloned(),
            backlog: self.backlog.take(),
            position: self.position(),
            stored,
            recovery: Arc::default(),
            is_recovering: true,
            overdue: None,
            time: SystemTime::UNIX_EPOCH,
            awaits_tick: false,
        };
        // The state of a snapshot can have an overdue timer, too. Only the task knows that.
        if stored == Seq::ZERO || !self.writer().is_some_and(|it| it.has_writer()) {
            reader.check_recovery(None);
        }

        let (progress, end) = (reader.progress(), reader.end.clone());
        self.writer().iter().flat_map(|it| it.lost()).for_each(|seqs| progress.add_lost(&seqs));
        spawn("mainspring-read", &self.cursor.folder().clone(), move || {
            let result =
                catch_unwind(AssertUnwindSafe(|| self.forward_all(&mut forwarder, &progress)));
            // Before the receiver closes, since one that has ended cleanly would count as having each number.
            progress.add_lost(&(self.position().get() + 1..=u64::MAX));
            *end.lock() = result.unwrap_or_else(|panic| {
                Err(Error::Panicked { message: panic_message(&*panic).into() })
            });
        })?;
        Ok(reader)
    }

    /// Passes the entries on, until they end or their receiver is dropped.
    fn forward_all(&mut self, forwarder: &mut Forwarder<Entry<T>>, progress: &Progress) -> Result {
        let (mut counted, mut portion_before) = (self.bytes, Seq::ZERO);
        while !forwarder.is_closed() {
            if self.bytes - counted >= PORTION_BYTES {
                // The drop of the receiver ends this wait.
                block_on(progress.reached(portion_before)).ok();
                (counted, portion_before) = (self.bytes, self.position());
            }
            match self.recv_timeout(Duration::ZERO) {
                Ok(Some(entry)) => {
                    // Only the writer can tell a refused message from another gap of one.
                    let (seq, is_gap) = (entry.seq, matches!(entry.record, Record::Gap(1)));
                    let writer = self.writer().filter(|it| it.has_writer());
                    if is_gap && writer.is_none_or(|writer| writer.is_lost(seq)) {
                        progress.add_lost(&(seq.get()..=seq.get()));
                    }
                    forwarder.forward(seq, entry).ok();
                }
                // The task cannot try again after an error, so the thread waits for a descriptor.
                Err(error) if matches!(error, Error::Timeout) || error.lacks_descriptors() => {
                    // The drop of the receiver ends this wait.
                    self.rest(Duration::MAX, progress.reached(Seq::MAX));
                }
                end => return end.map(drop),
            }
        }
        Ok(())
    }
}

impl<T: Send + 'static> AsyncReader<T> {
    /// Returns the next entry; waits until there is one. Returns none when the journal has closed, and all is read.
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the future loses no entry.
    ///
    /// # Errors
    ///
    /// Those of [`Reader::recv`], among them the failure of the journal. Each further call returns the same error.
    pub async fn recv(&mut self) -> Result<Option<Entry<T>>> {
        self.recv_by(None).await
    }

    /// Returns the next entry; makes sure that one comes by the time `tick_at`, as [`Reader::recv_by`] does. Returns
    /// none when the journal has closed, and all is read.
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the future loses no entry, and the next call asks for no second tick.
    ///
    /// # Errors
    ///
    /// Those of [`Reader::recv`], among them the failure of the journal. Each further call returns the same error.
    pub async fn recv_by(&mut self, tick_at: Option<SystemTime>) -> Result<Option<Entry<T>>> {
        if let Some(backlog) = &self.backlog {
            backlog.note_applied(self.position);
        }
        if self.is_recovering {
            self.check_recovery(tick_at);
        }
        if let Some(entry) = self.next_entry(tick_at).await {
            if let Some(backlog) = &mut self.backlog {
                backlog.note_next_time(entry.time);
                backlog.note_returned(entry.seq);
            }
            (self.position, self.time, self.awaits_tick) = (entry.seq, entry.time, false);
            return Ok(Some(entry));
        }

        let end = self.end.lock().clone();
        // A journal that has closed records no tick.
        self.end_recovery(end.is_ok() && self.position >= self.stored);
        self.entries = None;
        self.backlog.take().filter(|_| end.is_ok()).into_iter().for_each(Backlog::retire);
        cooperative(async { end.map(|()| None) }).await
    }

    /// Ends the reader on purpose, so that the statistics do not count it as
    /// [dropped](crate::journal::Stats::dropped_readers).
    pub fn retire(mut self) {
        self.backlog.take().into_iter().for_each(Backlog::retire);
    }

    /// Ends the recovery if all stored entries are applied, and one with the time of a deadline that had passed.
    fn check_recovery(&mut self, tick_at: Option<SystemTime>) {
        if self.position < self.stored {
            return;
        }
        let writer = self.writer.as_ref().filter(|it| it.has_writer());
        let has_passed = |at: &SystemTime| writer.is_some_and(|it| it.time.lock().read().0 >= *at);
        // Only the first deadline counts, for as long as the task has one that has passed.
        self.overdue = tick_at.filter(has_passed).map(|at| self.overdue.unwrap_or(at));
        if self.overdue.is_none_or(|at| self.time >= at) {
            self.end_recovery(true);
        }
    }

    fn end_recovery(&mut self, has_recovered: bool) {
        if std::mem::take(&mut self.is_recovering) {
            let failed = || HandledError::Ended { handled: self.progress.now().min(self.position) };
            let outcome = if has_recovered { Ok(self.position) } else { Err(failed()) };
            let ended = Recovery { outcome: Some(outcome), waiters: Slab::new() };
            let waiters = std::mem::replace(&mut *self.recovery.lock(), ended).waiters;
            wake_all(waiters.into_iter().map(|(_, waker)| waker));
        }
    }

    async fn next_entry(&mut self, tick_at: Option<SystemTime>) -> Option<Entry<T>> {
        let Self { entries, writer, position, awaits_tick, .. } = self;
        let mut next = pin!(entries.as_mut()?.recv_async());
        let mut alarm = None::<Sleep>;
        let received = poll_fn(|cx| {
            let received = next.as_mut().poll(cx);
            // While the thread has entries to bring, one of those may have the time.
            while received.is_pending()
                && !*awaits_tick
                && let (Some(at), Some(writer)) = (tick_at, &writer)
                && writer.head().last <= *position
                && alarm.as_mut().is_none_or(|alarm| Pin::new(alarm).poll(cx) == Poll::Ready(()))
            {
                alarm = writer.request_tick_at(at).map(Sleep::after);
                *awaits_tick = alarm.is_none();
            }
            received
        });
        received.await.ok().map(|(_, entry)| entry)
    }

    /// Returns the number of the last entry that was returned, or the number after which the reader has started.
    pub fn position(&self) -> Seq {
        self.position
    }

    /// Returns a handle that says which entries are applied, under the journal's numbers.
    ///
    /// A handler passes the number of its message to [`wait_handled_async`](Progress::wait_handled_async). That fails
    /// if the journal has refused the message, or if the journal or this reader has ended before it. After such an end,
    /// **the next recovery may still apply the message**. A reader that does not come from the writer's [`read_after`]
    /// takes each gap of one message for a refusal.
    ///
    /// [`read_after`]: crate::journal::Journal::read_after
    pub fn progress(&self) -> Progress {
        self.progress.clone()
    }

    /// Waits until all entries are applied that were on the disk when this reader was made.
    ///
    /// Returns how far the task has come. Before that, its state is older than what clients were told.
    ///
    /// For a reader from [`Journal::read_after`](crate::journal::Journal::read_after), the deadline that the task gives
    /// to [`recv_by`](Self::recv_by) may have passed by then. The call then also waits for the tick, so that no query
    /// sees a timer that has expired while the service was down.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future only ends the wait.
    ///
    /// # Errors
    ///
    /// If this reader has returned an error before, or was dropped. Only the task that reads has the cause.
    ///
    /// # Deadlocks
    ///
    /// The task that reads has to go on meanwhile.
    pub fn recovered(&self) -> impl Future<Output = Result<Seq, HandledError>> + Send + use<T> {
        cooperative(Recovered { recovery: self.recovery.clone(), key: None })
    }
}

impl<T: Send + 'static> Drop for AsyncReader<T> {
    fn drop(&mut self) {
        self.end_recovery(false);
    }
}

impl Future for Recovered {
    type Output = Result<Seq, HandledError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        // Wakers are cloned and dropped outside of the lock, since that runs the executor's code.
        let (Self { recovery, key }, mut waker) = (self.get_mut(), cx.waker().clone());
        let mut recovery = recovery.lock();
        match (recovery.outcome, *key) {
            (Some(outcome), _) => return Poll::Ready(outcome),
            (None, Some(key)) => std::mem::swap(&mut recovery.waiters[key], &mut waker),
            (None, None) => *key = Some(recovery.waiters.insert(waker)),
        }
        Poll::Pending
    }
}

impl Drop for Recovered {
    fn drop(&mut self) {
        let waker = self.key.and_then(|key| self.recovery.lock().waiters.try_remove(key));
        drop(waker);
    }
}

impl<T: Send + 'static> fmt::Debug for AsyncReader<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AsyncReader").field("position", &self.position).finish_non_exhaustive()
    }
}
