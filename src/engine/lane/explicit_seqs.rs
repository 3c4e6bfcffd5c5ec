//! The sequence numbers that a forwarder supplies with its messages. A follower uses them instead of assigning its own.
//!
//! ```text
//!   lane          a    b    c    d    …        messages, read by the receiver
//!   seqs          4    5    9    12   …        their sequence numbers, strictly increasing, read by the dispatcher
//!   advanced_to   15                           no further message of this forwarder has a number up to this
//! ```
//!
//! *Who writes what.* The forwarder writes a message and its sequence number at the same position, and publishes both
//! with the lane's tail. The dispatcher reads the numbers between what it has handed out and a tail that it has
//! acquired. The forwarder overwrites a number when the receiver has read the message. Its run was handed out after the
//! dispatcher had read the number. So this ring is as large as the lane, and needs no head of its own.
//!
//! *No duplicates.* The forwarders of a follower publish under one lock. Each first checks the rings of all forwarders
//! to the same receiver for the number ([`ForwardedSeqs`]). The numbers of a ring increase, so a binary search finds
//! one, and mostly the last number is enough. If a number was overwritten, the ring has higher ones. Then the number
//! has been committed, and a forwarder that can still send accepts higher numbers only. The ring of a forwarder that
//! has ended is kept until all of its numbers are committed.

use std::hint::select_unpredictable;
use std::sync::OnceLock;

use super::state::LaneState;
use crate::sync::atomic::AtomicU64;
use crate::sync::{Arc, Mutex, Ordering::Relaxed};

/// How far the sequence numbers of a masked run can lie apart.
const MASK_BITS: u64 = u64::BITS as u64;

/// A ring beside the lane of a forwarder, with the sequence number of each message.
pub(crate) struct ExplicitSeqs {
    state: Arc<LaneState>,
    capacity: usize,
    /// Allocated with the lane's slots, at the first message.
    seqs: OnceLock<Box<[AtomicU64]>>,
}

/// Adjacent messages of a lane, and their sequence numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SeqSpan {
    pub(crate) len: u64,
    /// The first sequence number.
    pub(crate) first: u64,
    /// The sequence numbers are `first` plus the positions of these bits. 0 if they are adjacent.
    pub(crate) mask: u64,
    /// The last sequence number.
    pub(crate) last: u64,
}

impl ExplicitSeqs {
    /// Makes the ring for a lane of this capacity.
    pub(crate) fn new(state: Arc<LaneState>, capacity: usize) -> Arc<Self> {
        Arc::new(Self { state, capacity: capacity.next_power_of_two(), seqs: OnceLock::new() })
    }

    pub(crate) fn state(&self) -> &Arc<LaneState> {
        &self.state
    }

    /// Writes the sequence number of a message, which the forwarder publishes afterwards. The slot at `position` is
    /// free.
    pub(crate) fn write(&self, position: u64, seq: u64) {
        let seqs = self.seqs.get_or_init(|| {
            // One allocation, at the first message.
            (0..self.capacity).map(|_| AtomicU64::new(0)).collect()
        });
        // Relaxed: the tail releases it.
        seqs[position as usize & (self.capacity - 1)].store(seq, Relaxed);
    }

    /// Returns the sequence number at a position that was published, and whose slot was not written again.
    pub(crate) fn seq(&self, position: u64) -> u64 {
        self.by_position()(position)
    }

    /// Looks the ring up once, for a loop that reads [sequence numbers](Self::seq).
    #[inline]
    fn by_position(&self) -> impl Fn(u64) -> u64 + '_ {
        let seqs = &**self.seqs.get().expect("a sequence number is written before it is published");
        // Relaxed: acquired with the tail.
        move |position| seqs[position as usize & (seqs.len() - 1)].load(Relaxed)
    }

    /// Returns the longest run that begins at `position` and ends before `end`, with sequence numbers up to `stop`.
    /// They are adjacent, or as many as a mask can express. The first message is always part of it.
    pub(crate) fn span(&self, position: u64, end: u64, stop: u64) -> SeqSpan {
        let seq_at = self.by_position();
        let first = seq_at(position);
        let (mut len, mut last, mut mask) = (1, first, 1);
        let mut adjacent = 1;
        for position in position + 1..end {
            let seq = seq_at(position);
            let offset = seq - first;
            if seq > stop || offset > adjacent.max(MASK_BITS - 1) {
                break;
            }
            adjacent += u64::from(offset == adjacent && len == adjacent);
            if offset < MASK_BITS {
                mask |= 1 << offset;
            }
            (len, last) = (len + 1, seq);
        }
        SeqSpan { len, first, mask: if len == adjacent { 0 } else { mask }, last }
    }

    /// Whether the ring has a sequence number at a position from `from` on. The caller holds the lock under which the
    /// forwarders publish. `hint` is where the last search has ended: most often, this one ends just behind it.
    fn contains_from(&self, seq: u64, from: u64, hint: &mut u64) -> bool {
        let (tail, _) = self.state.published();
        if tail <= from || self.seq(tail - 1) < seq {
            return false;
        }
        let oldest = tail.saturating_sub(self.capacity as u64);
        let (mut low, mut high) = (oldest.max(from), tail - 1);
        let seq_at = self.by_position();
        if (low + 1..=high).contains(hint) && seq_at(*hint - 1) < seq {
            low = *hint;
        }
        if low + 3 < high && seq_at(low + 3) >= seq {
            high = low + 3;
        }
        while low < high {
            let middle = (low + high) / 2;
            (low, high) =
                select_unpredictable(seq_at(middle) < seq, (middle + 1, high), (low, middle));
        }
        *hint = low;
        seq_at(low) == seq
    }

    /// The number up to which a live forwarder will forward nothing more. None if it has ended. For reports.
    fn passed(&self) -> Option<u64> {
        let (tail, ended) = self.state.published();
        let last = if tail == 0 { 0 } else { self.seq(tail - 1) };
        (!ended).then(|| last.max(self.state.advanced_to()))
    }

    /// Whether the forwarder has ended, and all of its sequence numbers are committed at clock `now`.
    fn is_committed(&self, now: u64) -> bool {
        let (tail, ended) = self.state.published();
        ended && (tail == 0 || self.seq(tail - 1) <= now)
    }
}

/// The sequence numbers that were forwarded to one receiver and are not committed yet.
#[derive(Default)]
pub(crate) struct ForwardedSeqs {
    rings: Mutex<Vec<ForwardedRing>>,
}

/// The ring of a forwarder, as far as it concerns one receiver.
struct ForwardedRing {
    seqs: Arc<ExplicitSeqs>,
    /// Messages from this position on go to the receiver.
    from: u64,
    hint: u64,
}

impl ForwardedSeqs {
    /// Adds a forwarder, whose messages from a position on go to this receiver. Removes those that have ended and are
    /// committed.
    pub(crate) fn add(&self, seqs: &Arc<ExplicitSeqs>, from: u64, now: u64) {
        let mut rings = self.rings.lock();
        rings.retain(|ring| !ring.seqs.is_committed(now));
        rings.push(ForwardedRing { seqs: seqs.clone(), from, hint: from });
    }

    /// Removes a forwarder, whose messages do not go to this receiver any more.
    pub(crate) fn remove(&self, seqs: &Arc<ExplicitSeqs>) {
        self.rings.lock().retain(|ring| !Arc::ptr_eq(&ring.seqs, seqs));
    }

    /// Removes all forwarders, since the receiver has gone.
    pub(crate) fn clear(&self) {
        let rings = std::mem::take(&mut *self.rings.lock());
        drop(rings);
    }

    /// Removes the forwarders that have ended and are committed.
    pub(crate) fn prune(&self, now: u64) {
        self.rings.lock().retain(|ring| !ring.seqs.is_committed(now));
    }

    /// The number that the forwarder of a lane has passed. None if it has ended, or the lane is that of a sender.
    pub(crate) fn passed_by(&self, lane: &Arc<LaneState>) -> Option<u64> {
        let rings = self.rings.lock();
        rings.iter().find(|ring| Arc::ptr_eq(&ring.seqs.state, lane))?.seqs.passed()
    }

    /// Whether a forwarder has used this sequence number already.
    pub(crate) fn contains(&self, seq: u64) -> bool {
        self.rings.lock().iter_mut().any(|it| it.seqs.contains_from(seq, it.from, &mut it.hint))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seqs_of(capacity: usize, numbers: &[u64]) -> Arc<ExplicitSeqs> {
        let seqs = ExplicitSeqs::new(Arc::new(LaneState::new(Arc::default())), capacity);
        for (position, &number) in numbers.iter().enumerate() {
            seqs.write(position as u64, number);
        }
        seqs.state().publish(numbers.len() as u64);
        seqs
    }

    #[test]
    fn a_run_is_adjacent_or_masked() {
        let seqs = seqs_of(8, &[4, 5, 6, 9, 67, 68, 200, 201]);
        let span = |position, stop| seqs.span(position, 8, stop);
        assert_eq!(span(0, 6), SeqSpan { len: 3, first: 4, mask: 0, last: 6 });
        assert_eq!(span(0, 5), SeqSpan { len: 2, first: 4, mask: 0, last: 5 });
        let mask = 1 << 63 | 0b10_0111;
        assert_eq!(span(0, 300), SeqSpan { len: 5, first: 4, mask, last: 67 });
        assert_eq!(span(5, 300), SeqSpan { len: 1, first: 68, mask: 0, last: 68 });
        assert_eq!(span(6, 300), SeqSpan { len: 2, first: 200, mask: 0, last: 201 });
        assert_eq!(span(6, 1), SeqSpan { len: 1, first: 200, mask: 0, last: 200 });
    }

    #[test]
    fn a_long_adjacent_run_needs_no_mask() {
        let numbers: Vec<u64> = (10..210).chain([211]).collect();
        let seqs = seqs_of(256, &numbers);
        assert_eq!(seqs.span(0, 201, 500), SeqSpan { len: 200, first: 10, mask: 0, last: 209 });
        assert_eq!(seqs.span(0, 201, 150), SeqSpan { len: 141, first: 10, mask: 0, last: 150 });
    }

    #[test]
    fn a_number_is_found_among_the_last() {
        let numbers = [2, 3, 5, 8, 13, 14, 17, 21, 22, 27];
        let seqs = seqs_of(8, &numbers);
        for (number, hint) in (0..30).flat_map(|number| (0..13).map(move |hint| (number, hint))) {
            let found = [0, 4].map(|from| seqs.contains_from(number, from, &mut { hint }));
            assert_eq!(found, [2, 4].map(|from| numbers[from..].contains(&number)), "{number}");
        }
    }
}
