//! What the lock of a shared sender protects: the lane's write end, the calls that wait, and their outcomes.

use std::collections::{BTreeMap, VecDeque};
use std::task::Waker;

use smallvec::SmallVec;

use crate::engine::clock::Seq;
use crate::engine::driver::{Condition, WaitFor};
use crate::engine::error::SendError;
use crate::engine::lane::WAKE_FLAGS;
use crate::engine::send::lane_protocol::{detect_close, finish_publish_locked};
use crate::engine::send::sender::Sender;
use crate::engine::send::writer::{SeqDecided, Writer};

/// What has become of a value. A value that was sent has its sequence number here if the call asked for it.
pub(in crate::engine::send) type Outcome<T> = Result<Option<Seq>, SendError<T>>;

/// See the module's documentation.
pub(super) struct QueueState<T: Send + 'static> {
    /// `None` after the last handle was dropped.
    pub(super) sender: Option<Sender<T>>,
    /// In the order of their places.
    pub(super) queued: VecDeque<(Call, T)>,
    /// The call whose value is the last in the lane, and has no sequence number yet.
    awaits_seq: Option<Call>,
    /// The place of the last call that was queued.
    last_place: u64,
    /// By place, the outcomes that calls have yet to take. A call that was sent and needs no number has no entry.
    outcomes: BTreeMap<u64, Outcome<T>>,
}

/// A call that waits.
pub(super) struct Call {
    /// Counts the calls that were queued, from 1.
    place: u64,
    needs_seq: bool,
    has_given_up: bool,
    /// `None` until the call parks.
    waker: Option<Waker>,
}

/// What remains to be done after the lock was released.
pub(super) struct Effects<T> {
    /// The wakers of the calls that have an outcome now.
    pub(super) finished: SmallVec<[Waker; 4]>,
    /// Values to drop: messages that were sent and never read, and refused values of calls that have given up.
    pub(super) unread: Vec<T>,
    /// The wake-up flags that the publications have found.
    pub(super) wake_flags: u32,
    /// A call waits for a sequence number, which a pass assigns.
    pub(super) run_pass: bool,
}

impl<T> Effects<T> {
    pub(super) fn new() -> Self {
        Self { finished: SmallVec::new(), unread: Vec::new(), wake_flags: 0, run_pass: false }
    }
}

impl<T: Send + 'static> QueueState<T> {
    pub(super) fn new(sender: Sender<T>) -> Self {
        Self {
            sender: Some(sender),
            queued: VecDeque::new(),
            awaits_seq: None,
            last_place: 0,
            outcomes: BTreeMap::new(),
        }
    }

    /// Whether no call waits, neither in the queue nor for a sequence number.
    #[inline]
    pub(super) fn is_idle(&self) -> bool {
        self.queued.is_empty() & self.awaits_seq.is_none()
    }

    /// What the first call waits for.
    pub(super) fn waits_for(&self) -> Option<WaitFor> {
        match self.awaits_seq {
            Some(_) => Some(WaitFor::OwnSeq),
            None => (!self.queued.is_empty())
                .then_some(WaitFor::FreeSlots { is_plain: true, has_time: false }),
        }
    }

    /// Whether the value of this call is in the lane, and has no sequence number yet.
    pub(super) fn awaits_seq(&self, place: u64) -> bool {
        self.awaits_seq.as_ref().is_some_and(|call| call.place == place)
    }

    /// The calls up to this place have left the queue.
    pub(super) fn served(&self) -> u64 {
        self.queued.front().map_or(self.last_place, |(call, _)| call.place - 1)
    }

    /// Whether the lane has no free slot for another value, after those in the queue.
    pub(super) fn is_lane_full(&mut self) -> bool {
        if self.awaits_seq.is_none() && !self.queued.is_empty() {
            // The calls in the queue have found it full.
            return true;
        }
        let Some(Sender { writer: Writer { producer, .. }, .. }) = &mut self.sender else {
            return false;
        };
        producer.find_free_slot();
        producer.free_slots() <= self.queued.len() as u64
    }

    /// Whether nothing more can be sent. The caller has found no free slot.
    #[inline]
    pub(super) fn detect_close(&mut self) -> bool {
        self.sender.as_mut().is_none_or(|sender| detect_close(&mut sender.writer.producer))
    }

    /// The error for a value that cannot be sent.
    pub(super) fn send_error(&self, value: T) -> SendError<T> {
        match &self.sender {
            Some(sender) => sender.writer.send_error(value),
            None => SendError::closed(value),
        }
    }

    /// Writes a value into the lane, publishes it, and returns the lane's flags. Returns the value if the lane is full.
    #[inline(always)]
    pub(super) fn publish(&mut self, value: T) -> Result<u32, T> {
        let Some(sender) = &mut self.sender else { return Err(value) };
        sender.writer.producer.push(value)?;
        Ok(sender.writer.producer.publish())
    }

    /// Acts on the flags of a publication, except for those that wake others. Returns the value if the lane is closed.
    #[cold]
    pub(super) fn take_back(&mut self, flags: u32, unread: &mut Vec<T>) -> Option<SendError<T>> {
        let writer = &mut self.sender.as_mut()?.writer;
        let Writer { shard, producer, .. } = writer;
        let value = finish_publish_locked(shard, producer, flags & !WAKE_FLAGS, 1, unread).pop()?;
        Some(writer.send_error(value))
    }

    /// Adds a call to the queue. Returns its place.
    pub(super) fn enqueue(&mut self, value: T, needs_seq: bool) -> u64 {
        self.last_place += 1;
        let call = Call { place: self.last_place, needs_seq, has_given_up: false, waker: None };
        self.queued.push_back((call, value));
        self.last_place
    }

    fn index_of(&self, place: u64) -> Option<usize> {
        match self.queued.back() {
            Some((last, _)) if last.place == place => Some(self.queued.len() - 1),
            _ => self.queued.binary_search_by_key(&place, |(call, _)| call.place).ok(),
        }
    }

    /// Returns where a call keeps its waker. None if it has its outcome. The caller drops wakers outside the lock.
    pub(super) fn waker_of(&mut self, place: u64) -> Option<&mut Option<Waker>> {
        let call = match self.index_of(place) {
            Some(index) => &mut self.queued[index].0,
            None => self.awaits_seq.as_mut().filter(|call| call.place == place)?,
        };
        Some(&mut call.waker)
    }

    /// Takes the value of a call out of the queue, if it is there. The caller has taken the call's waker.
    pub(super) fn dequeue(&mut self, place: u64) -> Option<T> {
        self.queued.remove(self.index_of(place)?).map(|(_, value)| value)
    }

    /// Takes the outcome of a call that has one.
    pub(super) fn take_outcome(&mut self, place: u64) -> Outcome<T> {
        if self.outcomes.is_empty() {
            Ok(None)
        } else {
            self.outcomes.remove(&place).unwrap_or(Ok(None))
        }
    }

    /// Ends a call, whose waker the caller has taken. Returns its value if that was not sent.
    pub(super) fn cancel(&mut self, place: u64) -> Option<T> {
        if let Some(call) = self.awaits_seq.as_mut().filter(|call| call.place == place) {
            call.has_given_up = true;
        }
        self.dequeue(place).or_else(|| self.take_outcome(place).err().map(SendError::into_inner))
    }

    /// Ends all calls, which were forgotten. Returns the values that are still queued, the outcomes, and the calls.
    pub(super) fn forget_calls(&mut self) -> (Vec<T>, Vec<Outcome<T>>, Vec<Call>) {
        let (mut calls, queued): (Vec<_>, _) = self.queued.drain(..).unzip();
        calls.extend(self.awaits_seq.take());
        (queued, std::mem::take(&mut self.outcomes).into_values().collect(), calls)
    }

    /// Moves queued values into the lane while it has free slots. False if nothing has changed.
    #[inline(always)]
    pub(super) fn move_to_lane(&mut self, effects: &mut Effects<T>) -> bool {
        let mut has_changed = false;
        loop {
            if self.detect_close() {
                has_changed |= self.refuse_all(effects);
            }
            let has_moved = match self.awaits_seq {
                Some(_) => self.finish_seq_wait(effects),
                None => self.has_slot_for_first() && self.move_first(effects),
            };
            if !has_moved {
                return has_changed;
            }
            has_changed = true;
        }
    }

    #[inline(always)]
    fn has_slot_for_first(&mut self) -> bool {
        !self.queued.is_empty()
            && self.sender.as_mut().is_some_and(|sender| sender.writer.producer.has_free_slot())
    }

    /// Gives all queued values back, since the lane is closed: also those behind one that waits for its number, which
    /// can take until the receiver has left. True if there were any.
    #[cold]
    fn refuse_all(&mut self, effects: &mut Effects<T>) -> bool {
        let refuses = !self.queued.is_empty();
        while let Some((call, value)) = self.queued.pop_front() {
            self.finish(call, Err(self.send_error(value)), effects);
        }
        refuses
    }

    /// Finishes the call that waits for its sequence number, if it is decided what becomes of its value.
    #[inline(never)]
    fn finish_seq_wait(&mut self, effects: &mut Effects<T>) -> bool {
        let Some(Sender { writer, .. }) = &mut self.sender else { return false };
        let mut decided = SeqDecided::new(&writer.shard, &writer.producer);
        let Some(call) = self.awaits_seq.take_if(|_| decided.look() || writer.shard.is_poisoned())
        else {
            return false;
        };
        let (result, unread) = writer.finish_seq_wait(decided.outcome);
        effects.unread.extend(unread);
        self.finish(call, result.map(Some), effects);
        true
    }

    /// Moves the first queued value into the lane, which has a free slot.
    fn move_first(&mut self, effects: &mut Effects<T>) -> bool {
        let Some(Sender { writer, .. }) = &mut self.sender else { return false };
        let Some((call, value)) = self.queued.pop_front() else { return false };
        if writer.producer.push_if_known_free(value).is_err() {
            unreachable!("a free slot stays free");
        }

        if call.needs_seq {
            effects.wake_flags |= writer.publish_for_seq();
            effects.run_pass = true;
            self.awaits_seq = Some(call);
            return true;
        }
        let flags = writer.producer.publish();
        effects.wake_flags |= flags & WAKE_FLAGS;
        let refused = if flags & !WAKE_FLAGS == 0 {
            None
        } else {
            self.take_back(flags, &mut effects.unread)
        };
        self.finish(call, refused.map_or(Ok(None), Err), effects);
        true
    }

    /// Gives a call its outcome.
    #[inline(always)]
    fn finish(&mut self, call: Call, outcome: Outcome<T>, effects: &mut Effects<T>) {
        if call.has_given_up {
            return effects.unread.extend(outcome.err().map(SendError::into_inner));
        }
        if let Some(waker) = call.waker {
            effects.finished.push(waker);
        }
        if !matches!(outcome, Ok(None)) {
            self.outcomes.insert(call.place, outcome);
        }
    }
}
