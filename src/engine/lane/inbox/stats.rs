//! What reports say about an inbox, read from the words that the dispatcher and the receiver share anyway.

use super::{Inbox, KEY_MASK, KEY_SHIFT, LAP, LEN_MASK, MASKED, Queued, entry_at};
use crate::sync::Ordering::Relaxed;

impl Inbox {
    /// Calls `each` with the key of each entry that waits to be read. The receiver reads none meanwhile. Gives up, and
    /// returns false, if the ring or the overflow queue has more than `max`.
    pub(crate) fn peek_keys(&self, max: usize, each: &mut dyn FnMut(u32)) -> bool {
        // Relaxed, both: a caller that knows of an entry has synchronised with its writer.
        let (head, queued) = (self.head.load(Relaxed), self.overflow_len.load(Relaxed));
        let is_ring_long = max < self.entries.len() && self.word_at(head + max as u64).is_some();
        if is_ring_long || queued > max {
            return false;
        }

        let words = (head..).take(self.entries.len()).map_while(|at| self.word_at(at));
        words.for_each(|word| each(((word & KEY_MASK) >> KEY_SHIFT) as u32));
        if queued > 0 {
            self.lock_overflow().queue.iter().filter_map(Queued::key).for_each(each);
        }
        true
    }

    /// Returns the sequence number of the first message in an entry that was not read.
    pub(crate) fn first_unread_seq(&self) -> Option<u64> {
        self.first_seq_in_ring()
            .or_else(|| Some(self.overflow_first_seq.get()).filter(|&it| it > 0))
    }

    fn first_seq_in_ring(&self) -> Option<u64> {
        // Relaxed: a report.
        let head = self.head.load(Relaxed);
        let written =
            (head..head + self.entries.len() as u64).map_while(|at| Some((at, self.word_at(at)?)));
        // An entry without messages is the end of a lane.
        let (at, word) = written.into_iter().find(|(_, word)| word & LEN_MASK > 0)?;
        let entry = entry_at(&self.entries, at).0;
        // Relaxed, both: a report. The caller checks whether the number is possible.
        let (first, mask) = (entry.first_seq.load(Relaxed), entry.detail.load(Relaxed));
        Some(if word & MASKED != 0 { first + u64::from(mask.trailing_zeros()) } else { first })
    }

    /// Returns the first word of the entry at a position, if it was written.
    fn word_at(&self, position: u64) -> Option<u64> {
        let (entry, lap) = entry_at(&self.entries, position);
        // Relaxed: a report.
        Some(entry.run.load(Relaxed)).filter(|word| word & LAP == lap)
    }
}
