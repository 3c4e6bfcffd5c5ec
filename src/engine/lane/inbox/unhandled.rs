//! The messages that a receiver's progress passes although they are not handled.
//!
//! Progress is one number. It does not stop for a job that a worker of a shared receiver still has, nor for a message
//! that is lost. The receiver notes each of these here *before* it publishes a progress beyond it. So a waiter that
//! has seen that progress finds the note.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use slab::Slab;

use super::Inbox;
use crate::engine::clock::Seq;
use crate::engine::wait::Parker;
use crate::sync::{Arc, Mutex};

/// Beyond so many ranges of lost messages, the oldest two become one. The messages between them then count as lost.
const LOST_RANGES_MAX: usize = 1 << 16;

/// See the module's documentation.
#[derive(Default)]
pub(crate) struct Unhandled(Mutex<Notes>);

#[derive(Default)]
struct Notes {
    /// The number of the last message that has become a job.
    last_job: u64,
    /// The unfinished jobs, each with the threads and tasks that wait for it.
    open: BTreeMap<u64, Slab<Arc<Parker>>>,
    lost: LostRanges,
}

/// The first and the last number of each range of lost messages.
#[derive(Default)]
pub(crate) struct LostRanges(BTreeMap<u64, u64>);

impl Unhandled {
    /// A shared receiver has taken this message out of its lane.
    pub(crate) fn open(&self, seq: u64) {
        let mut notes = self.0.lock();
        notes.last_job = seq;
        notes.open.insert(seq, Slab::new());
    }

    /// Whether a shared receiver has taken each of its messages up to this number out of its lane.
    pub(crate) fn has_taken(&self, seq: u64) -> bool {
        self.0.lock().last_job >= seq
    }

    /// A job is handled, unless it has ended before. Wakes its waiters.
    pub(crate) fn finish(&self, seq: u64) {
        let waiters = self.0.lock().open.remove(&seq);
        waiters.iter().flatten().for_each(|(_, parker)| parker.wake());
    }

    /// A job is lost, unless it has ended before. Wakes its waiters.
    pub(crate) fn abandon(&self, seq: u64) {
        let mut notes = self.0.lock();
        let Some(waiters) = notes.open.remove(&seq) else { return };
        notes.lost.add(seq..=seq);
        drop(notes);
        waiters.iter().for_each(|(_, parker)| parker.wake());
    }

    /// The receiver is dropped, with the jobs that no worker has taken.
    pub(crate) fn abandon_all(&self) {
        let open: Vec<u64> = self.0.lock().open.keys().copied().collect();
        open.into_iter().for_each(|seq| self.abandon(seq));
    }

    pub(crate) fn add_lost(&self, seqs: RangeInclusive<u64>) {
        self.0.lock().lost.add(seqs);
    }

    pub(crate) fn is_open(&self, seq: u64) -> bool {
        self.0.lock().open.contains_key(&seq)
    }

    /// If this message is lost, returns the first number of the adjacent messages that are.
    pub(crate) fn lost_from(&self, seq: u64) -> Option<u64> {
        self.0.lock().lost.first_around(seq)
    }

    /// Has the end of an open job wake `parker`. A last look has to follow. Returns the waiter's key.
    pub(crate) fn add_waiter(&self, seq: u64, parker: &Arc<Parker>) -> Option<usize> {
        Some(self.0.lock().open.get_mut(&seq)?.insert(parker.clone()))
    }

    /// Returns the waiter, which the caller drops outside the lock.
    pub(crate) fn remove_waiter(&self, seq: u64, key: usize) -> Option<Arc<Parker>> {
        self.0.lock().open.get_mut(&seq)?.try_remove(key)
    }
}

impl LostRanges {
    #[cfg(all(feature = "journal", unix))]
    pub(crate) fn ranges(&self) -> impl Iterator<Item = RangeInclusive<u64>> {
        self.0.iter().map(|(first, last)| *first..=*last)
    }

    /// Returns the first number of the range that has this one.
    pub(crate) fn first_around(&self, seq: u64) -> Option<u64> {
        let (&first, &last) = self.0.range(..=seq).next_back()?;
        (seq <= last).then_some(first)
    }

    pub(crate) fn add(&mut self, seqs: RangeInclusive<u64>) {
        let (first, last) = seqs.into_inner();
        match self.0.range_mut(..=first).next_back() {
            Some((_, end)) if first - 1 <= *end => *end = last.max(*end),
            _ => _ = self.0.insert(first, last),
        }

        if self.0.len() > LOST_RANGES_MAX
            && let Some((first, _)) = self.0.pop_first()
            && let Some((_, last)) = self.0.pop_first()
        {
            self.0.insert(first, last);
        }
    }
}

impl Inbox {
    /// Returns the notes, if the receiver has ever needed them.
    pub(crate) fn unhandled(&self) -> Option<&Unhandled> {
        self.unhandled.get()
    }

    /// Returns the notes, for the receiver.
    pub(crate) fn unhandled_or_new(&self) -> &Unhandled {
        self.unhandled.get_or_init(Box::default)
    }
}

/// Where a receiver notes the broadcasts that it loses: by a removal, or by a panic of their `clone`.
pub(crate) struct Losses {
    /// The first one. A stage takes it from here.
    pub(crate) first: Option<Seq>,
    inbox: Arc<Inbox>,
}

impl Losses {
    pub(crate) fn new(inbox: Arc<Inbox>) -> Self {
        Self { first: None, inbox }
    }

    #[cold]
    pub(crate) fn add(&mut self, seqs: RangeInclusive<u64>) {
        self.first.get_or_insert_with(|| Seq::new(*seqs.start()));
        // A skipping member is allowed to lose messages.
        if !self.inbox.skips() {
            self.inbox.unhandled_or_new().add_lost(seqs);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{LOST_RANGES_MAX, Unhandled};

    #[test]
    fn a_full_list_forgets_no_loss_and_stays_exact_for_the_newest() {
        let unhandled = Unhandled::default();
        let lost = (1..=LOST_RANGES_MAX as u64 + 2).map(|nth| 2 * nth);
        for seq in lost.clone() {
            unhandled.open(seq);
            unhandled.abandon(seq);
        }

        assert_eq!(unhandled.0.lock().lost.0.len(), LOST_RANGES_MAX);
        assert!(lost.clone().all(|seq| unhandled.lost_from(seq).is_some()));
        assert!(lost.skip(2).all(|seq| unhandled.lost_from(seq + 1).is_none()));
    }
}
