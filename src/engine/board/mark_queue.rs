//! The marks that wait for a pass of a shard.
//!
//! The queue is a [`Chain`], a linked list through the marks themselves. So submitting a prepared mark allocates
//! nothing. A mark has two links, and can be in two chains at once: in a queue by [`QUEUE_LINK`], and among the marks
//! that a pass has resolved by [`DONE_LINK`].

use super::mark::Mark;
use crate::sync::atomic::AtomicU8;
use crate::sync::{Arc, Mutex, Ordering::Relaxed};

/// The link for the marks that wait for a sequence number.
pub(crate) const QUEUE_LINK: usize = 0;
/// The link for the marks that a pass has resolved.
pub(crate) const DONE_LINK: usize = 1;

/// A linked list of marks, the oldest first. `LINK` says which link of the marks it uses.
pub(crate) struct Chain<const LINK: usize> {
    /// The first and the last mark.
    ends: Option<(Arc<Mark>, Arc<Mark>)>,
}

impl<const LINK: usize> Default for Chain<LINK> {
    fn default() -> Self {
        Self { ends: None }
    }
}

impl<const LINK: usize> Chain<LINK> {
    /// Appends a mark that is in no other chain with this link.
    pub(crate) fn push(&mut self, mark: Arc<Mark>) {
        match &mut self.ends {
            None => self.ends = Some((mark.clone(), mark)),
            Some((_, last)) => {
                let previous = std::mem::replace(last, mark.clone());
                *previous.links[LINK].lock() = Some(mark);
            }
        }
    }

    /// Removes the oldest mark. Most passes have none, and only pay for the check.
    #[inline]
    pub(crate) fn pop(&mut self) -> Option<Arc<Mark>> {
        if self.is_empty() { None } else { self.unlink_first() }
    }

    #[inline(never)]
    fn unlink_first(&mut self) -> Option<Arc<Mark>> {
        let (first, last) = self.ends.take()?;
        let next = first.links[LINK].lock().take();
        self.ends = next.map(|next| (next, last));
        Some(first)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.ends.is_none()
    }

    /// The oldest mark.
    pub(crate) fn first(&self) -> Option<&Arc<Mark>> {
        self.ends.as_ref().map(|(first, _)| first)
    }
}

impl<const LINK: usize> Drop for Chain<LINK> {
    /// Drops the marks one by one: a recursive drop along the links could overflow the stack.
    #[inline]
    fn drop(&mut self) {
        while self.pop().is_some() {}
    }
}

/// In `pending`: there are marks, or a pass is assigning the numbers of those that it has taken. Written under the
/// lock.
const MARKS: u8 = 1;
/// In `pending`: a send has left its place since a pass has last begun to take the places.
const PLACES: u8 = 2;
/// In `pending`: a pass is assigning the numbers of places.
const TAKEN_PLACES: u8 = 4;

/// What has to get its number before each message that was published since.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pending {
    Nothing,
    Places,
    /// Marks, and perhaps places, too.
    Marks,
}

/// Marks that were submitted and have no sequence number yet. Any thread may submit one.
#[derive(Default)]
#[repr(C)]
pub(crate) struct PendingMarks {
    /// Also says whether there are places (`driver/claims.rs`), so that a claim asks for both with one load.
    pending: AtomicU8,
    queue: Mutex<PendingQueue>,
}

#[derive(Default)]
struct PendingQueue {
    marks: Chain<QUEUE_LINK>,
    len: usize,
    /// How many marks the last sweep has left.
    len_after_sweep: usize,
    /// No pass takes marks any more.
    is_closed: bool,
}

/// With fewer marks than this, withdrawn ones stay in the queue until a pass takes them.
const SWEEP_MIN: usize = 64;

impl PendingMarks {
    /// Adds a mark. False if the engine is closed, or the shard was absorbed. The caller requests a pass afterwards.
    pub(crate) fn push(&self, mark: &Arc<Mark>) -> bool {
        let mut queue = self.queue.lock();
        if queue.is_closed {
            return false;
        }
        queue.marks.push(mark.clone());
        queue.len += 1;
        let withdrawn = queue.sweep();
        // Relaxed: see `pending`.
        self.pending.fetch_or(MARKS, Relaxed);
        drop(queue);
        // After the lock: a mark may be the last owner of a waker, and dropping that runs user code.
        drop(withdrawn);
        true
    }

    /// Whether a mark or a place has no number yet that was submitted before something that the caller has seen.
    #[inline]
    pub(crate) fn has_pending(&self) -> bool {
        self.pending() != Pending::Nothing
    }

    /// Returns which of the two [are pending](Self::has_pending).
    #[inline]
    pub(crate) fn pending(&self) -> Pending {
        // A caller that relies on seeing a mark has synchronised with the thread that submitted it, by what that thread
        // published later, or by its request for a pass. Acquire: pairs with `clear`.
        match self.pending.load(ord!("marks.pending.read", Acquire)) {
            0 => Pending::Nothing,
            word if word & MARKS == 0 => Pending::Places,
            _ => Pending::Marks,
        }
    }

    fn clear(&self, flag: u8) {
        // Release: pairs with `pending`, whose caller finds the numbers, and claims higher ones.
        self.pending.fetch_and(!flag, ord!("marks.pending.clear", Release));
    }

    /// Notes that the shard's list of places has a new one.
    pub(crate) fn note_place(&self) {
        // Release: pairs with `begin_places`.
        self.pending.fetch_or(PLACES, ord!("places.note", Release));
    }

    /// True if there are places. Then the holder of the shard takes them, and calls
    /// [`finish_places`](Self::finish_places) when they have their numbers.
    pub(crate) fn begin_places(&self) -> bool {
        let begin = |word| (word & PLACES != 0).then_some(word ^ (PLACES | TAKEN_PLACES));
        // Acquire: pairs with `note_place`, so the list has each place whose flag this clears. Relaxed on failure:
        // nothing is read.
        self.pending.try_update(ord!("places.begin", Acquire), Relaxed, begin).is_ok()
    }

    /// The places that were taken have their numbers.
    pub(crate) fn finish_places(&self) {
        self.clear(TAKEN_PLACES);
    }

    /// Takes all marks. [`finish_assigning`](Self::finish_assigning) has to follow.
    pub(crate) fn take(&self) -> Chain<QUEUE_LINK> {
        self.queue.lock().take()
    }

    /// The marks that were taken have their numbers.
    pub(crate) fn finish_assigning(&self) {
        let queue = self.queue.lock();
        if queue.marks.is_empty() {
            self.clear(MARKS);
        }
    }

    /// Moves the marks of another shard here, and closes its queue. Calls `retire` before a mark can be added.
    pub(crate) fn absorb(&self, other: &Self, retire: impl FnOnce()) {
        let (mut queue, mut other) = (self.queue.lock(), other.queue.lock());
        other.is_closed = true;
        let mut marks = other.take();
        while let Some(mark) = marks.pop() {
            queue.marks.push(mark);
            queue.len += 1;
            // Relaxed: see `pending`.
            self.pending.fetch_or(MARKS, Relaxed);
        }
        retire();
    }

    /// Closes the queue, and takes all marks. No mark can be added after this.
    pub(crate) fn take_last(&self) -> Chain<QUEUE_LINK> {
        self.queue.lock().is_closed = true;
        self.take()
    }
}

impl PendingQueue {
    fn take(&mut self) -> Chain<QUEUE_LINK> {
        (self.len, self.len_after_sweep) = (0, 0);
        std::mem::take(&mut self.marks)
    }

    /// Removes the withdrawn marks if the queue has doubled since the last sweep. So marks that are submitted and
    /// withdrawn while no pass runs do not pile up.
    fn sweep(&mut self) -> Chain<QUEUE_LINK> {
        let mut withdrawn = Chain::default();
        if self.len >= SWEEP_MIN.max(2 * self.len_after_sweep) {
            let mut all = std::mem::take(&mut self.marks);
            self.len = 0;
            while let Some(mark) = all.pop() {
                if mark.is_withdrawn() {
                    withdrawn.push(mark);
                } else {
                    self.len += 1;
                    self.marks.push(mark);
                }
            }
            self.len_after_sweep = self.len;
        }
        withdrawn
    }
}
