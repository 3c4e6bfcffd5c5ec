//! A receiver as part of a merge, without the type of its messages.

use crate::engine::clock::Seq;
use crate::engine::lane::{Inbox, Notice};
use crate::engine::receive::Receiver;
use crate::engine::receive::forms::Reader;
use crate::engine::receive::progress::Dependencies;
use crate::sync::Arc;

/// A receiver whose messages become `M`. Each call except [`received_up_to`](Self::received_up_to) asks for the next
/// event, so everything that was returned before counts as handled.
pub(super) trait MergeInput<M>: Send + Sync {
    fn inbox(&self) -> &Arc<Inbox>;

    /// Allocates the memory for the first lanes, because the merge spins.
    fn reserve_lanes(&mut self);

    /// Whether no source is left. Has to be read before the look that finds nothing.
    fn is_closed(&self) -> bool;

    /// None unless the receiver publishes its progress, or is behind others.
    fn dependencies(&mut self) -> Option<&mut Dependencies>;

    /// Whether the receiver is behind others.
    fn is_behind(&self) -> bool;

    /// The sequence number of the next message or notice that is there.
    ///
    /// Everything up to `watermark` is handed out. The number of a last message is at least that.
    fn peek(&mut self, watermark: u64) -> Option<u64>;

    /// Whether the next message, which has this sequence number, may be returned.
    fn allows(&mut self, seq: u64) -> bool;

    /// Whether a pass can find something for the receiver.
    fn needs_pass(&self) -> bool;

    /// See [`Reader::is_quiet`].
    fn is_quiet(&mut self) -> bool;

    /// Takes the message that [`peek`](Self::peek) has found.
    fn take(&mut self) -> Option<(Seq, M)>;

    /// Takes the next message of the receiver's current run, if its sequence number is at most `until`.
    fn take_ready(&mut self, until: u64) -> Option<(Seq, M)>;

    /// Whether [`peek`](Self::peek) has found a notice.
    fn has_notice(&self) -> bool;

    /// Whether that notice is a gap.
    fn has_gap(&self) -> bool;

    /// Takes the notice that [`peek`](Self::peek) has found.
    fn take_notice(&mut self) -> Option<(Seq, Notice)>;

    /// Passes up to `max` messages with sequence numbers up to `until` to `f`. Returns how many.
    fn take_batch(&mut self, max: usize, until: u64, f: &mut dyn FnMut(Seq, M)) -> usize;

    /// Up to where the receiver has received everything that `clock` covers. The clock was read before the call.
    fn received_up_to(&mut self, clock: u64) -> u64;

    /// Sets the wake-up flags of the receiver's lanes, before the merge parks. True if a heavy barrier has to follow.
    fn request_wakeups(&mut self) -> bool;
}

/// Makes the message that tells of a receiver's end.
pub(super) type MakeLast<M> = Box<dyn FnOnce() -> M + Send + Sync>;

struct MappedReceiver<T: Send + 'static, M, F> {
    receiver: Receiver<T>,
    map: F,
    /// Makes the message that follows the receiver's last one.
    last: Option<MakeLast<M>>,
    /// The sequence number of that message, once the receiver has closed.
    end: Option<u64>,
}

impl<T: Send + 'static> Receiver<T> {
    /// Turns the receiver into an input.
    pub(super) fn into_input<M: 'static>(
        mut self,
        map: impl FnMut(T) -> M + Send + Sync + 'static,
        last: Option<MakeLast<M>>,
    ) -> Box<dyn MergeInput<M>> {
        self.waiter.restart();
        self.events.withdraw();
        Box::new(MappedReceiver { receiver: self, map, last, end: None })
    }
}

impl<T: Send + 'static, M, F> MappedReceiver<T, M, F> {
    /// Takes the last message if it comes next.
    fn take_last(&mut self) -> Option<(Seq, M)> {
        Some((Seq::new(self.end?), self.last.take()?()))
    }
}

impl<T, M, F> MergeInput<M> for MappedReceiver<T, M, F>
where
    T: Send + 'static,
    F: FnMut(T) -> M + Send + Sync,
{
    fn inbox(&self) -> &Arc<Inbox> {
        &self.receiver.endpoint.inbox
    }

    fn reserve_lanes(&mut self) {
        self.receiver.events.runs.reserve_lanes();
    }

    fn is_closed(&self) -> bool {
        self.last.is_none() && self.receiver.is_closed()
    }

    fn dependencies(&mut self) -> Option<&mut Dependencies> {
        self.receiver.events.dependencies.as_deref_mut()
    }

    fn is_behind(&self) -> bool {
        self.receiver.events.is_behind()
    }

    fn peek(&mut self, watermark: u64) -> Option<u64> {
        self.receiver.events.runs.note_handed_out(watermark);
        if self.last.is_none() {
            return self.receiver.events.peek();
        }
        // First the flag, then the look: see `event_reader.rs`.
        let is_closed = self.receiver.is_closed();
        self.receiver.events.peek().or_else(|| {
            // No pass wakes the merge for this message, so the next watermark has to cover it.
            let Receiver { shard, events, .. } = &self.receiver;
            let end = || shard.keep_handed_out().max(watermark).max(events.last_seq().get());
            if is_closed { Some(*self.end.get_or_insert_with(end)) } else { None }
        })
    }

    fn allows(&mut self, seq: u64) -> bool {
        self.end.is_some() || self.receiver.events.allows(seq)
    }

    fn needs_pass(&self) -> bool {
        self.receiver.events.needs_pass()
    }

    fn is_quiet(&mut self) -> bool {
        self.receiver.events.is_quiet()
    }

    // In `take_ready`, the code for clones and dependencies would slow down each plain message.
    #[inline(never)]
    fn take(&mut self) -> Option<(Seq, M)> {
        if self.end.is_some() {
            return self.take_last();
        }
        let (seq, value) = self.receiver.events.take_from_run()?;
        Some((seq, (self.map)(value)))
    }

    fn take_ready(&mut self, until: u64) -> Option<(Seq, M)> {
        if self.receiver.events.runs.seq_at_hand()? > until {
            return None;
        }
        let Some((seq, value)) = self.receiver.events.take_plain() else { return self.take() };
        Some((seq, (self.map)(value)))
    }

    fn has_gap(&self) -> bool {
        self.receiver.events.has_gap()
    }

    fn has_notice(&self) -> bool {
        self.receiver.events.notice_seq().is_some()
    }

    fn take_notice(&mut self) -> Option<(Seq, Notice)> {
        self.receiver.events.take_notice()
    }

    fn take_batch(&mut self, max: usize, until: u64, f: &mut dyn FnMut(Seq, M)) -> usize {
        if let Some(end) = self.end {
            let last = if max > 0 && end <= until { self.take_last() } else { None };
            return last.into_iter().map(|(seq, last)| f(seq, last)).count();
        }
        let Self { receiver, map, .. } = self;
        receiver.events.take_batch_up_to(max, until, |seq, value| f(seq, map(value)))
    }

    fn received_up_to(&mut self, clock: u64) -> u64 {
        self.receiver.events.received_up_to(clock)
    }

    fn request_wakeups(&mut self) -> bool {
        self.receiver.events.runs.request_due_wakeups()
    }
}
