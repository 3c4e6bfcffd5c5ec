//! What the writer shares with the handle and with the readers of its process: how far the disk has got.
//! A mirror shares the same with its readers.
//!
//! Each wait is one future. A thread blocks on it.
//!
//! After a sync, the writer checks its segment and writes the head. A thread takes about as long to wake up. So the
//! first waiter is woken *ahead*, and polls until the block is published. If that takes too long, the waiter may have
//! the writer's core. Then it parks again, and the next blocks wake none ahead.

use std::collections::BTreeMap;
use std::mem::DropGuard;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant, SystemTime};

use smallvec::SmallVec;

use super::backlogs::{Added, Backlogs};
use super::error::{Error, Result};
use super::files::{Folder, Head, Inventory};
use super::refusals::Refusals;
use super::stats::Stats;
use super::time::TimeSource;
use crate::engine::{LostRanges, now};
use crate::sync::{Mutex, ThreadBudget, drop_catching, unique_id};
use crate::{Sender, Seq};

/// A reader with a deadline reads the clock again after this time, since the clock can jump.
const CLOCK_LOOK: Duration = Duration::from_secs(1);

/// How long a waiter polls that was woken ahead.
const AHEAD_MAX: Duration = Duration::from_micros(40);
/// Its pause between two polls: about a microsecond.
const SPINS_PER_POLL: u32 = 16;
/// After a waiter has polled in vain, so many blocks wake none ahead.
const PLAIN_BLOCKS: u32 = 16;

/// A message of the writer's private input.
pub(super) enum Request {
    Tick,
    Close,
}

pub(super) struct Shared {
    state: Mutex<State>,
    /// None in a mirror, which leaves the ticks to the writer.
    ticks: Option<Mutex<Sender<Request>>>,
    pub(super) time: Mutex<TimeSource>,
    pub(super) backlogs: Arc<Backlogs>,
    refusals: Arc<Mutex<Refusals>>,
    /// Notes a refusal as reported when a wait for a progress fails for it.
    loss_listener: Arc<dyn Fn(Seq) + Send + Sync>,
}

struct State {
    head: Head,
    /// False until a mirror has caught up, and publishes its first head. No number is reached before.
    has_head: bool,
    /// The numbers that the head passes although their messages are not stored.
    lost: LostRanges,
    stats: Stats,
    /// The files as of their last change other than a block, and the bytes that had been written by then.
    inventory: (Inventory, u64),
    /// How the writer has ended.
    end: Option<Result>,
    /// The waiters, by the number that each waits for, and a key of its own.
    waiters: BTreeMap<(Seq, u64), Waker>,
    /// The key of the waiter that was last woken ahead, and until when it polls.
    ahead: Option<(u64, Instant)>,
    /// How many further blocks wake no waiter ahead.
    plain_blocks: u32,
}

impl Shared {
    pub(super) fn new(
        head: Option<Head>,
        time: TimeSource,
        ticks: Option<Sender<Request>>,
    ) -> Self {
        let backlogs = Arc::<Backlogs>::default();
        if let Some(head) = head {
            backlogs.publish(head, Added::default());
        }
        let has_head = head.is_some();
        let head = head.unwrap_or_default();
        let stats = Stats { last: head.last, ..Stats::default() };
        let state = State {
            head,
            has_head,
            lost: LostRanges::default(),
            stats,
            inventory: Default::default(),
            end: None,
            waiters: BTreeMap::new(),
            ahead: None,
            plain_blocks: 0,
        };
        let refusals = Arc::new(Mutex::new(Refusals::default()));
        let reported = refusals.clone();
        Self {
            refusals,
            loss_listener: Arc::new(move |seq| reported.lock().report(seq..=seq)),
            state: Mutex::new(state),
            ticks: ticks.map(Mutex::new),
            time: Mutex::new(time),
            backlogs,
        }
    }

    pub(super) fn head(&self) -> Head {
        self.state.lock().head
    }

    /// Returns the head, and how the writer has ended. After its end, the head is final.
    pub(super) fn head_and_end(&self) -> (Head, Option<Result>) {
        let state = self.state.lock();
        (state.head, state.end.clone())
    }

    /// Has each wait for one of these numbers fail. The head has not reached them.
    pub(super) fn add_lost(&self, seqs: RangeInclusive<u64>) {
        self.state.lock().lost.add(seqs);
    }

    /// Has the waits for a message fail with this cause. The head has not reached it.
    pub(super) fn refuse(&self, seq: Seq, cause: Error, is_reported: bool) {
        self.refusals.lock().add(seq, cause, is_reported);
        self.add_lost(seq.get()..=seq.get());
    }

    pub(super) fn unreported_refusal(&self) -> Option<Error> {
        self.refusals.lock().first_unreported()
    }

    pub(super) fn loss_listener(&self) -> Weak<dyn Fn(Seq) + Send + Sync> {
        Arc::downgrade(&self.loss_listener)
    }

    /// Measures the files for the statistics. `written` counts the bytes of their blocks, if some are not published.
    pub(super) fn take_inventory(&self, folder: &Folder, written: Option<u64>) {
        let inventory = folder.take_inventory();
        let state = &mut *self.state.lock();
        state.inventory = (inventory, written.unwrap_or(state.stats.bytes));
    }

    pub(super) fn lost(&self) -> Vec<RangeInclusive<u64>> {
        self.state.lock().lost.ranges().collect()
    }

    pub(super) fn is_lost(&self, seq: Seq) -> bool {
        self.state.lock().lost.first_around(seq.get()).is_some()
    }

    pub(super) fn stats(&self) -> Stats {
        let (now, clock_lead) = self.time.lock().read();
        let state = self.state.lock();
        let (Inventory { bytes, snapshot }, written_before) = state.inventory;
        Stats {
            clock_lead,
            snapshot: snapshot.map(|(seq, _)| seq),
            snapshot_age: snapshot
                .map(|(_, at)| (now - clock_lead).duration_since(at).unwrap_or_default()),
            folder_bytes: bytes + state.stats.bytes.saturating_sub(written_before),
            readers: self.backlogs.stats(now),
            dropped_readers: self.backlogs.dropped(),
            ..state.stats
        }
    }

    /// Wakes the first waiter of a block that is about to be published.
    pub(super) fn wake_ahead(&self, last: Seq) {
        let mut state = self.state.lock();
        state.plain_blocks = state.plain_blocks.saturating_sub(1);
        if state.plain_blocks == 0
            && let Some(first) = state.waiters.first_entry().filter(|it| it.key().0 <= last)
        {
            let ((_, key), waker) = first.remove_entry();
            state.ahead = Some((key, now() + AHEAD_MAX));
            drop(state);
            wake_all([waker]);
        }
    }

    /// Publishes a synced block, and wakes the waiters that it covers.
    pub(super) fn publish(&self, head: Head, stats: &Stats, added: Added) {
        let mut state = self.state.lock();
        self.backlogs.publish(head, added);
        state.head = head;
        state.has_head = true;
        state.stats.clone_from(stats);
        // A single waiter costs no allocation, here or in the map.
        let mut due = SmallVec::<[Waker; 4]>::new();
        while let Some(waiter) = state.waiters.first_entry().filter(|it| it.key().0 <= head.last) {
            due.push(waiter.remove());
        }
        drop(state);
        wake_all(due);
    }

    /// Publishes the end of the writer, and wakes all waiters.
    pub(super) fn end(&self, result: Result) {
        let mut state = self.state.lock();
        state.stats.has_failed = result.is_err();
        state.end = Some(result);
        let all = std::mem::take(&mut state.waiters);
        drop(state);
        wake_all(all.into_values());
    }

    /// Has the writer record a tick if the journal's time has reached `at`. Otherwise returns when to call again.
    pub(super) fn request_tick_at(&self, at: SystemTime) -> Option<Duration> {
        let (time, _) = self.time.lock().read();
        if time < at {
            return at.duration_since(time).ok().map(|left| left.min(CLOCK_LOOK));
        }
        self.request_tick();
        None
    }

    /// Whether a reader can hold a writer back.
    pub(super) fn has_writer(&self) -> bool {
        self.ticks.is_some()
    }

    pub(super) fn request_tick(&self) {
        // A full lane has ticks already, whose time is still to be read.
        if self.ticks.as_ref().is_some_and(|ticks| ticks.lock().try_send(Request::Tick).is_ok()) {
            self.backlogs.lift_for_tick();
        }
    }

    /// Waits until the disk has a record behind a number, or the writer has ended.
    pub(super) fn passed(self: &Arc<Self>, seq: Seq) -> Reached {
        self.stored_all(Seq::MAX..=Seq::new(seq.get().saturating_add(1)))
    }

    /// Waits until the disk has the message of a number, or never will.
    pub(super) fn stored(self: &Arc<Self>, seq: Seq) -> Reached {
        self.stored_all(seq..=seq)
    }

    /// Waits until the disk has reached the end of a range, and fails if one of its messages is lost.
    pub(super) fn stored_all(self: &Arc<Self>, seqs: RangeInclusive<Seq>) -> Reached {
        Reached {
            shared: self.clone(),
            first: *seqs.start(),
            seq: *seqs.end(),
            key: None,
            budget: ThreadBudget::default(),
        }
    }

    /// Waits for the end of the writer. Returns the last number.
    pub(super) async fn ended(self: Arc<Self>) -> Result<Seq> {
        // No record has the highest number, so only the end of the writer ends this wait.
        match self.passed(Seq::MAX).await {
            Err(Error::Closed) => Ok(self.head().last),
            end => end,
        }
    }
}

/// A waker that panics must not keep the other waiters asleep, nor end the writer.
pub(super) fn wake_all(waiters: impl IntoIterator<Item = Waker>) {
    for waker in waiters {
        drop_catching(DropGuard::new(waker, Waker::wake), &mut None);
    }
}

/// The wait until the disk has reached a number.
pub(super) struct Reached {
    shared: Arc<Shared>,
    /// The wait fails if a message from here up to `seq` is lost.
    first: Seq,
    seq: Seq,
    /// Its key among the waiters, once it has waited.
    key: Option<u64>,
    budget: ThreadBudget,
}

impl Future for Reached {
    type Output = Result<Seq>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Seq>> {
        let Self { shared, first, seq, key, budget } = self.get_mut();
        // Wakers are cloned and dropped outside of the lock, since that runs the executor's code.
        let waker = cx.waker().clone();
        let mut state = shared.state.lock();
        let is_reached = state.has_head && state.head.last >= *seq;
        // A range waits for its end, so that its one error reports all of its refusals.
        let is_decided = is_reached || state.end.is_some() || first == seq;
        let lost = state.lost.first_from(first.get()).filter(|it| is_decided && *it <= seq.get());
        let result = match (lost, &state.end) {
            (Some(lost), _) => {
                let mut refusals = shared.refusals.lock();
                refusals.report(*first..=*seq);
                Err(refusals.cause_of(lost.into()))
            }
            _ if is_reached => Ok(state.head.last),
            (_, Some(end)) => end.clone().and(Err(Error::Closed)),
            _ => {
                if let Some((_, until)) = state.ahead.filter(|(woken, _)| Some(*woken) == *key) {
                    if now() < until {
                        drop(state);
                        // The writer needs the lock, too.
                        (0..SPINS_PER_POLL).for_each(|_| std::hint::spin_loop());
                        waker.wake();
                        return budget.confirm(Poll::Pending, cx);
                    }
                    state.plain_blocks = PLAIN_BLOCKS;
                }
                let before =
                    state.waiters.insert((*seq, *key.get_or_insert_with(unique_id)), waker);
                drop(state);
                drop(before);
                return budget.confirm(Poll::Pending, cx);
            }
        };
        // The writer has removed this waiter, or does that with its next block.
        *key = None;
        drop(state);
        budget.confirm(Poll::Ready(result), cx)
    }
}

impl Drop for Reached {
    fn drop(&mut self) {
        let waker =
            self.key.and_then(|key| self.shared.state.lock().waiters.remove(&(self.seq, key)));
        drop(waker);
    }
}
