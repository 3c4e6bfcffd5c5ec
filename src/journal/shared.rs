//! What the writer shares with the handle and with the readers of its process: how far the disk has got.
//!
//! Each wait is one future. A thread blocks on it.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;

use super::error::{Error, Result};
use super::files::Head;
use super::stats::Stats;
use crate::sync::{ThreadBudget, block_on, block_on_timeout, drop_catching, unique_id};
use crate::{Sender, Seq};

/// A message of the writer's private input.
pub(super) enum Request {
    Tick,
    Close,
}

pub(super) struct Shared {
    state: Mutex<State>,
    ticks: Mutex<Sender<Request>>,
}

struct State {
    head: Head,
    /// The time of the last record.
    time: SystemTime,
    stats: Stats,
    /// How the writer has ended.
    end: Option<Result>,
    /// The waiters, by the number that each waits for, and a key of its own.
    waiters: BTreeMap<(Seq, u64), Waker>,
}

impl Shared {
    pub(super) fn new(head: Head, time: SystemTime, ticks: Sender<Request>) -> Self {
        let stats = Stats { last: head.last, ..Stats::default() };
        let state = State { head, time, stats, end: None, waiters: BTreeMap::new() };
        Self { state: Mutex::new(state), ticks: Mutex::new(ticks) }
    }

    pub(super) fn head(&self) -> Head {
        self.state.lock().head
    }

    /// Returns the head, and how the writer has ended. After its end, the head is final.
    pub(super) fn head_and_end(&self) -> (Head, Option<Result>) {
        let state = self.state.lock();
        (state.head, state.end.clone())
    }

    pub(super) fn time(&self) -> SystemTime {
        self.state.lock().time
    }

    pub(super) fn stats(&self) -> Stats {
        self.state.lock().stats.clone()
    }

    /// Publishes a synced block, and wakes the waiters that it covers.
    pub(super) fn publish(&self, head: Head, time: SystemTime, stats: &Stats) {
        let mut state = self.state.lock();
        (state.head, state.time) = (head, time);
        state.stats.clone_from(stats);
        let later = state.waiters.split_off(&(head.last, u64::MAX));
        let due = std::mem::replace(&mut state.waiters, later);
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
        wake_all(all);
    }

    /// Has the writer record a tick, unless it has ended. A full lane has ticks already, whose time is still to be
    /// read.
    pub(super) fn request_tick(&self) {
        self.ticks.lock().try_send(Request::Tick).ok();
    }

    pub(super) fn reached(self: &Arc<Self>, seq: Seq) -> Reached {
        Reached { shared: self.clone(), seq, key: None, budget: ThreadBudget::default() }
    }

    /// Blocks until the disk has reached a number, the writer has ended, or the time is up.
    pub(super) fn wait_for(self: &Arc<Self>, seq: Seq, timeout: Option<Duration>) -> Result<Seq> {
        match timeout {
            Some(timeout) => block_on_timeout(timeout, self.reached(seq)).ok_or(Error::Timeout)?,
            None => block_on(self.reached(seq)),
        }
    }
}

/// A waker that panics must not keep the other waiters asleep, nor end the writer.
fn wake_all(waiters: BTreeMap<(Seq, u64), Waker>) {
    struct WakeOnDrop(Option<Waker>);

    impl Drop for WakeOnDrop {
        fn drop(&mut self) {
            self.0.take().into_iter().for_each(Waker::wake);
        }
    }

    waiters.into_values().for_each(|waker| drop_catching(WakeOnDrop(Some(waker)), &mut None));
}

/// The wait until the disk has reached a number.
pub(super) struct Reached {
    shared: Arc<Shared>,
    seq: Seq,
    /// Its key among the waiters, once it has waited.
    key: Option<u64>,
    budget: ThreadBudget,
}

impl Future for Reached {
    type Output = Result<Seq>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Seq>> {
        let Self { shared, seq, key, budget } = self.get_mut();
        // Wakers are cloned and dropped outside of the lock, since that runs the executor's code.
        let waker = cx.waker().clone();
        let mut state = shared.state.lock();
        let result = match &state.end {
            _ if state.head.last >= *seq => Ok(state.head.last),
            Some(end) => end.clone().and(Err(Error::Closed)),
            None => {
                let before =
                    state.waiters.insert((*seq, *key.get_or_insert_with(unique_id)), waker);
                drop(state);
                drop(before);
                return budget.confirm(Poll::Pending, cx);
            }
        };
        // The writer has removed this waiter.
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
