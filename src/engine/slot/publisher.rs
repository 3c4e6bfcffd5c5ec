//! `Publisher`: publishes states into a slot.

use std::fmt;
use std::time::Duration;

use super::SlotInner;
use super::changed::Changed;
use super::publication::Publication;
use super::version::{SeqOrMark, Version};
use super::versions_writer::{VersionListGuard, Withdrawable};
use crate::engine::board::{Mark, Notify};
use crate::engine::clock::{ClockCell, Seq, Withdrawal};
use crate::engine::driver::{Deferred, Unfinished};
use crate::engine::error::{PublishError, PublishReason};
use crate::engine::event::Ticket;
use crate::engine::wait::Deadline;
use crate::sync::{Arc, cooperative, drop_catching};

/// Publishes states into a [`Slot`](crate::Slot), one after the other.
///
/// A slot has one publisher at a time. Creating another one fences this one. To publish from several threads, use a
/// [`SharedPublisher`](crate::SharedPublisher).
///
/// # Blocking
///
/// Publishing never waits for readers, nor for a sequence number. It can wait for a moment while another thread takes
/// the slot over or drops a [`Cut`](crate::Cut). While there are cuts, it can also take a short lock of their list.
///
/// # Memory
///
/// From the third state on, publishing allocates nothing, unless readers keep old states or are reading one just then,
/// or the state needs a pass for its number.
///
/// # Panics
///
/// Destructors of old states run after the new state was published. If one panics, so does the publishing call.
pub struct Publisher<T: Send + Sync + 'static> {
    pub(super) slot: Arc<SlotInner<T>>,
    term: u64,
    /// The state that `publish_all` will publish.
    pub(super) staged: Option<T>,
    /// The version that `publish_all` is publishing.
    pub(super) inserted: Option<Withdrawable<T>>,
}

impl<T: Send + Sync + 'static> Publisher<T> {
    pub(super) fn new(slot: Arc<SlotInner<T>>, term: u64) -> Self {
        Self { slot, term, staged: None, inserted: None }
    }

    /// Publishes a state.
    ///
    /// The state gets its number during the call. It needs a pass only with manual passes, or behind marks that wait
    /// for a dispatcher thread. Unless the engine is closed before that, the number is lower than that of any message
    /// sent after this call.
    ///
    /// Readers see the state once it has its number. So with these drives a read that follows, even on this thread, can
    /// return the state before. To compute the next state from the last one, keep the last one. Or wait for its number
    /// with [`Publication::stamp`] before you read it; if a lock orders such updates, wait before you release the lock.
    ///
    /// # Blocking
    ///
    /// Never waits for the number, nor for readers.
    ///
    /// # Errors
    ///
    /// If another publisher has taken the slot over, or the engine is closed. The error returns the state.
    ///
    /// # Panics
    ///
    /// If the destructor of an old state panics. The new state is published all the same.
    #[inline]
    pub fn publish(&mut self, state: T) -> Result<Publication, PublishError<T>> {
        self.publish_with(state, false, ())
    }

    /// Publishes a state, and replaces the previous one if that has no number yet.
    ///
    /// The replaced state is **conflated**: no reader ever sees it. So however often this is called while no pass can
    /// run, only one state waits.
    ///
    /// This gives up an order: a message that was sent between the two states can be received before either is seen. A
    /// state that was published [together](crate::publish_all) with others is not replaced.
    ///
    /// The number, and when readers see the state, are as with [`publish`](Self::publish).
    ///
    /// # Blocking
    ///
    /// Never waits for the number, nor for readers.
    ///
    /// # Errors
    ///
    /// If another publisher has taken the slot over, or the engine is closed. The error returns the state.
    ///
    /// # Panics
    ///
    /// If the destructor of an old state panics. The new state is published all the same.
    pub fn conflate(&mut self, state: T) -> Result<Publication, PublishError<T>> {
        self.publish_with(state, true, ())
    }

    /// Publishes a state. Drops `turn` when no other call can come first any more, and before any user code runs.
    #[inline(always)]
    pub(super) fn publish_with(
        &self,
        state: T,
        conflates: bool,
        turn: impl Sized,
    ) -> Result<Publication, PublishError<T>> {
        let slot = &self.slot;
        let mut versions = slot.versions.lock();
        drop(turn);
        if let Some(reason) = self.refusal(&mut versions) {
            drop(versions);
            return Err(PublishError { value: state, reason });
        }
        let withdrawn =
            if conflates { withdraw_pending(&versions, slot.shard.clock()) } else { None };
        let wake = |has_number| {
            if let Some(withdrawn) = withdrawn {
                withdrawn.wake();
            }
            if has_number {
                slot.notify();
            }
        };
        let version = versions.new_version(|| state);
        Ok(slot.write(versions, version, |_, _| slot.handles.changed.clone(), wake))
    }

    /// Why this publisher may not publish; none if it may.
    #[inline]
    pub(super) fn refusal(&self, versions: &mut VersionListGuard<'_, T>) -> Option<PublishReason> {
        let term = versions.term();
        if term.id != self.term {
            let at = term.began.as_ref().and_then(|began| began.seq(self.slot.shard.clock()));
            return Some(PublishReason::Fenced { at });
        }
        self.slot.shard.is_closing().then_some(PublishReason::Closed)
    }

    /// Whether this publisher's term lasts.
    pub(super) fn is_current(&self, versions: &mut VersionListGuard<'_, T>) -> bool {
        versions.term().id == self.term
    }

    /// Returns the number with which this publisher took the slot over.
    ///
    /// None if the number is not known yet, if there was no previous publisher, or if this one was fenced itself.
    pub fn began(&self) -> Option<Seq> {
        let mut versions = self.slot.versions.lock();
        if self.is_current(&mut versions) {
            versions.term().began.as_ref()?.seq(self.slot.shard.clock())
        } else {
            None
        }
    }

    /// Returns how many readers there are: each [`Latest`](crate::Latest) counts.
    ///
    /// So a publisher can spare the work for a state that nothing reads. More readers can be created while there is a
    /// [`Slot`](crate::Slot).
    pub fn readers(&self) -> usize {
        self.slot.readers()
    }

    /// Returns whether another publisher has taken the slot over. True is final.
    pub fn is_fenced(&self) -> bool {
        !self.is_current(&mut self.slot.versions.lock())
    }

    /// Returns whether a state would reach no reader.
    ///
    /// That is so if the slot has no [`Latest`](crate::Latest), if this publisher is fenced, or if the engine is
    /// closed. A [`Slot`](crate::Slot) can create another reader at any time.
    ///
    /// ```
    /// let slot = mainspring::Engine::new().slot::<u32>();
    /// let (publisher, latest) = (slot.publisher(), slot.latest());
    /// assert!(!publisher.is_closed());
    /// drop(latest);
    /// assert!(publisher.is_closed());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn is_closed(&self) -> bool {
        self.readers() == 0 || self.refusal(&mut self.slot.versions.lock()).is_some()
    }

    /// Waits as a task until the publisher [is closed](Self::is_closed), so that it can stop making states.
    ///
    /// ```
    /// # smol::block_on(async {
    /// let slot = mainspring::Engine::new().slot::<u32>();
    /// let (publisher, latest) = (slot.publisher(), slot.latest());
    /// std::thread::spawn(move || drop(latest));
    /// publisher.closed().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the future ends the wait.
    pub async fn closed(&self) {
        let check = || self.is_closed().then_some(Ok(()));
        // Fails if the engine is closed.
        cooperative(self.slot.wait_for(&self.slot.handles.changed, check)).await.ok();
    }

    /// Waits until the publisher [is closed](Self::is_closed), but no longer than `timeout`. Returns whether it is.
    ///
    /// ```
    /// use std::time::Duration;
    /// let slot = mainspring::Engine::new().slot::<u32>();
    /// let (publisher, latest) = (slot.publisher(), slot.latest());
    /// assert!(!publisher.wait_closed(Duration::from_millis(1)));
    /// std::thread::spawn(move || drop(latest));
    /// assert!(publisher.wait_closed(Duration::MAX));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until then. In a task, use [`closed`](Self::closed).
    pub fn wait_closed(&self, timeout: Duration) -> bool {
        let check = || self.is_closed().then_some(Ok(()));
        let mut closed = Changed::new(&self.slot, check);
        self.slot.shard.wait(&mut closed, Deadline::after(timeout)) != Err(Unfinished::Timeout)
    }
}

impl<T: Send + Sync + 'static, W: Send + 'static, H: Send + Sync + 'static> SlotInner<T, W, H> {
    /// Inserts a version, and releases the lock of the slot.
    ///
    /// If the state has to wait for its number, `if_pending` names the waiters for that, under the lock. `wake` runs
    /// after the lock and before any destructor, and learns whether the state has its number.
    #[inline(always)]
    pub(crate) fn write(
        self: &Arc<Self>,
        mut versions: VersionListGuard<'_, T, W>,
        version: Box<Version<T>>,
        if_pending: impl FnOnce(&mut W, &T) -> Arc<Notify>,
        wake: impl FnOnce(bool),
    ) -> Publication {
        if !self.shard.claims_at_once() {
            return self.submit(versions, version, if_pending, wake);
        }
        let seq = versions.insert_and_claim(version, self.shard.clock());
        let deferred = self.shard.finish_claim(seq);
        if let Some(seq) = seq
            && let Some(old) = versions.prune_one(self.shard.global.read_points.any())
        {
            let old = versions.recycle(old);
            self.shard.run_deferred(deferred);
            wake(true);
            if std::thread::panicking() {
                drop_catching(old, &mut None);
            } else {
                drop(old);
            }
            return Publication::assigned(seq);
        }
        self.finish_write(versions, seq, deferred, wake)
    }

    /// The rest of [`write`](Self::write), if versions stay for cuts or readers, or if the engine is closed.
    #[cold]
    fn finish_write(
        self: &Arc<Self>,
        versions: VersionListGuard<'_, T, W>,
        seq: Option<Seq>,
        deferred: Deferred,
        wake: impl FnOnce(bool),
    ) -> Publication {
        let garbage = self.prune(versions);
        self.shard.run_deferred(deferred);
        wake(seq.is_some());
        drop(garbage);
        seq.map_or_else(|| Publication::refused(&self.shard), Publication::assigned)
    }

    /// Inserts a version that gets its number in a pass.
    #[cold]
    fn submit(
        self: &Arc<Self>,
        mut versions: VersionListGuard<'_, T, W>,
        mut version: Box<Version<T>>,
        if_pending: impl FnOnce(&mut W, &T) -> Arc<Notify>,
        wake: impl FnOnce(bool),
    ) -> Publication {
        let waiters = version.value_mut().as_ref().map(|it| if_pending(versions.term(), it));
        let mark = Mark::for_states(Vec::from_iter(waiters));
        versions.insert(version, SeqOrMark::Mark(mark.clone()));
        let needs_pass = self.shard.enqueue_mark(&mark);
        let garbage = self.prune(versions);
        wake(false);
        if needs_pass {
            self.shard.request_pass();
        }
        drop(garbage);
        Publication::pending(Ticket::new(self.shard.clone(), mark))
    }
}

/// Withdraws the mark of the newest version, if that waits for its number alone.
fn withdraw_pending<T>(versions: &VersionListGuard<'_, T>, clock: &ClockCell) -> Option<Arc<Mark>> {
    let mark = versions.pending_mark(clock)?;
    let is_withdrawn = !mark.covers_several_slots() && mark.withdraw(Withdrawal::Conflated);
    is_withdrawn.then(|| mark.clone())
}

impl<T: Send + Sync + 'static> Drop for Publisher<T> {
    fn drop(&mut self) {
        self.slot.drop_write_handle();
    }
}

impl<T: Send + Sync + 'static> fmt::Debug for Publisher<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Publisher").field("is_fenced", &self.is_fenced()).finish_non_exhaustive()
    }
}
