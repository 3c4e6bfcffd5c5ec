//! What the inbox of a skipping member knows beyond its runs: where its gaps end, and which groups it has left.
//!
//! Of all groups that it has left, the member keeps the newest messages, as many as one lane holds. A membership is
//! *lost* if the receiver has not begun it, and all its messages have expired. Now and then the dispatcher replaces
//! the entries of such memberships by their counts, and joins adjacent counts. The receiver never hears of their keys,
//! so any thread can free these. So the memory stays bounded while a member that does not read joins and leaves.

use super::former::{FormerMember, Skipping};
use super::overflow::Overflow;
use super::run::{Queued, Run};
use super::{Inbox, InboxWriter};
use crate::sync::Ordering::Relaxed;

/// The end of a membership pays for the compaction of so many entries.
const ENTRIES_PER_END: usize = 64;

impl Inbox {
    /// Whether the receiver is a skipping member.
    #[inline]
    pub(crate) fn skips(&self) -> bool {
        self.skips
    }

    /// Notes a run of one of the member's own senders.
    #[cold]
    pub(super) fn note_own_run(&self, run: Run) {
        if run.len > 0 && self.bookmarked_seq() == u64::MAX {
            self.lock_overflow().skipping().own_seqs.push_back(run.first_seq);
        }
    }

    /// Returns the first number after `seq` at which a gap has to end. `seq` is not before the receiver's bookmarks.
    pub(in crate::engine::lane) fn first_own_seq_after(&self, seq: u64) -> Option<u64> {
        let of_run = || {
            let overflow = self.lock_overflow();
            let own_seqs = &overflow.skipping.as_ref()?.own_seqs;
            own_seqs.get(own_seqs.partition_point(|&own| own <= seq)).copied()
        };
        let of_run = (self.last_entry_seq() > seq).then(of_run).flatten();
        of_run.into_iter().chain(self.notices.first_after(seq)).min()
    }

    /// The receiver has no bookmark before this number.
    pub(in crate::engine::lane) fn forget_own_seqs_below(&self, seq: u64) {
        if self.skips
            && let Some(skipping) = &mut self.lock_overflow().skipping
        {
            while skipping.own_seqs.pop_front_if(|own| *own < seq).is_some() {}
        }
    }

    /// Notes that the member was removed from a group, which it may have left before.
    pub(in crate::engine::lane) fn revoke_membership(&self, key: u32) {
        if let Some(skipping) = &mut self.lock_overflow().skipping {
            skipping.revoke(key);
        }
    }

    /// Replaces the entries of lost memberships by their counts.
    #[cold]
    fn compact(&self, overflow: &mut Overflow) {
        // How many entries are left, and the one to which the next lost messages can be added.
        let (mut len, mut open_gap) = (0, None);
        for at in 0..overflow.queue.len() {
            let Some(entry) = overflow.reduce(overflow.queue[at]) else { continue };
            if let Queued::Lost(lost) = entry {
                if let Some(Queued::Lost(gap)) = open_gap.map(|at| &mut overflow.queue[at])
                    && self
                        .notices
                        .first_after(gap.first_seq)
                        .is_none_or(|seq| seq > lost.first_seq)
                {
                    gap.add(lost);
                    continue;
                }
                open_gap = Some(len);
            } else if entry.first_seq().is_some() {
                open_gap = None;
            }
            overflow.queue[len] = entry;
            len += 1;
        }
        overflow.queue.truncate(len);
        self.publish_bookmarks(overflow);
        // Relaxed: under the lock. A read-modify-write passes on what the last append has released.
        self.overflow_len.swap(len, Relaxed);
    }
}

impl InboxWriter {
    /// Hands out the last run of a membership. A skipping member has its `former` state.
    pub(in crate::engine::lane) fn end_membership(
        &mut self,
        end: Run,
        former: Option<FormerMember>,
    ) {
        // A receiver closes only once, so the capacities of its lanes bound what it keeps.
        let Some(former) = former.filter(|_| !self.inbox.is_refusing()) else {
            return self.push(end);
        };
        // Before the end is handed out: the receiver that reads it frees the key.
        self.inbox.lock_overflow().skipping().add_former(end.key, former);
        self.push(end);

        let overflow = &mut *self.inbox.lock_overflow();
        if overflow.skipping().ends * ENTRIES_PER_END > overflow.queue.len() {
            overflow.skipping().ends = 0;
            self.inbox.compact(overflow);
        }
    }
}

impl Overflow {
    pub(super) fn skipping(&mut self) -> &mut Skipping {
        self.skipping.get_or_insert_default()
    }

    /// Returns what the receiver still has to learn of an entry.
    fn reduce(&mut self, entry: Queued) -> Option<Queued> {
        let skipping = self.skipping();
        match entry {
            Queued::Bookmark { key, .. }
                if let Some(lost) = skipping.whole_if_lost(key).map(std::mem::take) =>
            {
                self.end_bookmark(lost.last_seq);
                Some(Queued::Lost(lost))
            }
            Queued::Run(Run { key, last: true, .. })
                if skipping.whole_if_lost(key).is_some_and(|it| it.count == 0) =>
            {
                self.lost_keys.push(key);
                None
            }
            _ => Some(entry),
        }
    }
}
