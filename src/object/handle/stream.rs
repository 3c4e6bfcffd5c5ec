//! `ObjectStateStream`: reads the states of one object.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;

use super::leased::Leased;
use crate::Latest;
use crate::object::cell::Written;
use crate::object::descriptor::ObjectDescriptor;
use crate::object::state::{ObjectState, Office};
use crate::sync::give_way;

/// After so many states in a row, the stream lets the executor run its other tasks.
const BUDGET: u8 = 128;
/// A stream that has passed over so many states has an exposer that writes without pause.
const OUTPACED: u64 = 4;
/// Such a stream yields its processor so often before it parks. Each wake-up would cost the exposer a system call.
const YIELDS: u8 = 8;

/// Yields the newest state of an object, whenever the state or its freshness has changed.
///
/// The stream passes over states that came between two polls, so a slow reader delays no exposer and keeps one state.
/// It yields nothing while the object has no state.
///
/// The stream ends with its contract, or with the object if the contract is for a tag. It yields a last state before,
/// if it has not read that one.
///
/// A stream that cannot keep up with its exposer yields its task and its thread a few times before it parks.
///
/// # Cancel safety
///
/// Safe: the next poll yields the newest state.
#[must_use = "a stream does nothing unless it is polled"]
pub struct ObjectStateStream {
    pub(in crate::object) leased: Leased,
    latest: Option<Latest<Written>>,
    /// How many writes the stream has read or passed over.
    seen: u64,
    /// The stream ends when it has seen so many. Known once the lease is over.
    last: u64,
    /// Waits until a write has its sequence number. Its result is false if the engine is closed.
    numbering: Option<Pin<Box<dyn Future<Output = bool> + Send + Sync>>>,
    skipped: u64,
    office: Option<Office>,
    has_new_home: bool,
    budget: u8,
    yields: u8,
}

impl ObjectStateStream {
    pub(in crate::object) fn new(leased: Leased) -> Self {
        Self {
            leased,
            latest: None,
            seen: 0,
            last: u64::MAX,
            numbering: None,
            skipped: 0,
            office: None,
            has_new_home: false,
            budget: BUDGET,
            yields: 0,
        }
    }

    /// Returns the name of the object.
    pub fn descriptor(&self) -> &ObjectDescriptor {
        &self.leased.cell.descriptor
    }

    /// Returns the newest state, without a lock. The state does not count as read.
    pub fn current(&self) -> Option<ObjectState> {
        self.leased.cell.state()
    }

    /// Returns how many changes the stream has passed over between its last two states.
    ///
    /// States that were replaced on their way from another node are not counted.
    pub fn skipped(&self) -> u64 {
        self.skipped
    }

    /// Returns whether the last state is of another home or term than the state before it.
    ///
    /// Such a state may not build on the earlier ones: after a partition, it can be from the other side.
    pub fn has_new_home(&self) -> bool {
        self.has_new_home
    }

    pub(in crate::object) fn has_read_all(&self) -> bool {
        self.seen >= self.leased.cell.count()
    }

    #[inline]
    fn read(&mut self) -> Option<ObjectState> {
        if self.latest.is_none() {
            self.latest = self.leased.cell.slot.get().cloned();
        }
        let written = self.latest.as_mut()?.read().filter(|written| written.count > self.seen)?;
        let skipped = written.count - std::mem::replace(&mut self.seen, written.count) - 1;
        self.numbering = None;
        let state = Written::state(written)?;
        if let Some(before) = self.office.replace(state.version.office()) {
            (self.skipped, self.has_new_home) = (skipped, before != state.version.office());
        }
        Some(state)
    }

    /// Waits for a write that the slot does not show yet, because another thread was running a pass.
    #[cold]
    fn poll_numbering(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(latest) = &self.latest else { return Poll::Ready(()) };
        let numbering = self.numbering.get_or_insert_with(|| {
            let mut latest = latest.clone();
            Box::pin(async move { latest.changed().await.is_ok() })
        });
        if !ready!(numbering.as_mut().poll(cx)) {
            self.last = 0;
        }
        self.numbering = None;
        Poll::Ready(())
    }

    /// Yields the next state, or parks at once.
    pub(in crate::object) fn poll_state(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Option<ObjectState>> {
        // Set if the cell has more writes than so many.
        let mut written_after = None;
        loop {
            if self.last == u64::MAX && self.leased.lease.is_over() {
                self.last = self.leased.cell.count();
            }
            if self.seen >= self.last {
                return Poll::Ready(None);
            }
            if let Some(state) = self.read() {
                return Poll::Ready(Some(state));
            }
            let Leased { cell, lease, .. } = &self.leased;
            if written_after == Some(self.seen) {
                ready!(self.poll_numbering(cx));
            } else if !cell.park(lease, self.seen, cx.waker().clone()) {
                written_after = Some(self.seen);
            } else if !lease.is_over() {
                return Poll::Pending;
            }
        }
    }
}

impl Stream for ObjectStateStream {
    type Item = ObjectState;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<ObjectState>> {
        let seen = self.seen;
        let yields = self.yields > 0
            && !self.leased.lease.is_over()
            && self.latest.as_mut().and_then(Latest::read).is_some_and(|it| it.count == seen);
        if yields {
            self.yields -= 1;
            give_way();
        }
        if yields || self.budget == 0 {
            self.budget = BUDGET;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let next = self.poll_state(cx);
        self.budget = if next.is_ready() { self.budget - 1 } else { BUDGET };
        if next.is_ready() && self.skipped >= OUTPACED {
            self.yields = YIELDS;
        }
        next
    }
}

impl fmt::Debug for ObjectStateStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ObjectStateStream").field(self.descriptor()).finish()
    }
}
