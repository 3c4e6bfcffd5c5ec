//! A mark: an event without a receiver. It is submitted, and a pass assigns the next sequence number to it.
//!
//! ```text
//!   submit ──▶ PendingMarks ──▶ pass: assigns the number ──▶ after the pass: wakes the waiter, runs the callback
//!                                 │
//!                                 └─▶ a gate waits here until its last sender has ended and all messages have numbers
//! ```
//!
//! **The sequence number** is in the mark itself, so a reader can look it up long after the pass. It is published
//! before the clock that covers it. So a reader of the clock at t can read the number of every mark up to t.
//!
//! **Order.** A pass loads the tails of the lanes, then takes the pending marks, and assigns their numbers first. A
//! message that is sent after a mark was submitted is in a tail only after the mark is in the list. So the pass that
//! finds the message has taken the mark before, and the mark has the lower number.
//!
//! **Waiting.** A waiter registers its parker under the mark's lock, and then checks the number once more. The thread
//! that has assigned the number takes the parker under the same lock. The second of them sees what the first has done,
//! so neither needs a barrier. A mark has room for two waiters: [`TICKET_WAITER`] and [`ANSWER_WAITER`].

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::engine::clock::Seq;
use crate::engine::error::WaitError;
use crate::engine::lane::{LaneState, PendingNotice, TargetLog};
use crate::engine::wait::{Notify, Parker};
use crate::sync::atomic::AtomicU64;
use crate::sync::{Arc, Mutex, Ordering::Relaxed};

/// The waiter that has submitted the mark.
pub(crate) const TICKET_WAITER: usize = 0;
/// The waiter for the answer that belongs to the mark.
pub(crate) const ANSWER_WAITER: usize = 1;

/// In `seq`: the mark has no sequence number yet.
const PENDING: u64 = 0;
/// In `seq`: the mark never gets a number, because the engine was closed.
const CLOSED: u64 = u64::MAX;
/// In `seq`: the mark never gets a number, because a newer mark has replaced it.
const CONFLATED: u64 = u64::MAX - 1;
/// In `seq`: the mark never gets a number, because its publisher was fenced.
const FENCED: u64 = u64::MAX - 2;

/// Why a mark was withdrawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Withdrawal {
    Conflated,
    Fenced,
}

/// User code that runs when the sequence number is known, or when the engine is closed.
pub(crate) type Callback = Box<dyn FnOnce(Result<Seq, WaitError>) + Send>;

/// The write end whose messages a gate waits for: they get their sequence numbers in the order sent.
#[derive(Clone)]
pub(crate) enum Origin {
    Lane(Arc<LaneState>),
    Outbox(Arc<TargetLog>),
}

impl Origin {
    pub(crate) fn state(&self) -> &LaneState {
        match self {
            Self::Lane(lane) => lane,
            Self::Outbox(log) => log.state(),
        }
    }
}

/// See the module's documentation.
pub(crate) struct Mark {
    /// The sequence number, or one of the constants above.
    seq: AtomicU64,
    /// A mark can be in two lists at once: see `mark_queue.rs`.
    pub(super) links: [Mutex<Option<Arc<Self>>>; 2],
    waiters: Mutex<[Option<Arc<Parker>>; 2]>,
    callback: Mutex<Option<Callback>>,
    kind: Mutex<MarkKind>,
    /// For the mark of an outbox: how many messages of the outbox come before it. Written before the mark is submitted.
    position: AtomicU64,
    attachment: Attachment,
}

/// What takes effect with the mark. Not in `MarkKind`, so that the dispatcher does not drop it.
enum Attachment {
    None,
    Notice(Arc<PendingNotice>),
    /// States that become visible. Their slots' waiters have to be woken.
    States(Vec<Arc<Notify>>),
}

/// Which events must have lower sequence numbers than the mark, in addition to those that came before its submission.
#[derive(Default)]
pub(crate) enum MarkKind {
    /// No others.
    #[default]
    Plain,
    /// A gate: every message of these writers, until the last has ended.
    Gate(Vec<Origin>),
    /// A gate that ends these writers at once.
    Revoke(Vec<Origin>),
    /// The messages that this outbox had sent.
    Outbox(Arc<TargetLog>),
    /// No others. The mark's number is the number of a notice.
    Notice,
}

impl Mark {
    pub(crate) fn new(callback: Option<Callback>, kind: MarkKind) -> Arc<Self> {
        Self::with(callback, kind, Attachment::None)
    }

    /// The mark of a notice.
    pub(crate) fn for_notice(notice: Arc<PendingNotice>, callback: Option<Callback>) -> Arc<Self> {
        Self::with(callback, MarkKind::Notice, Attachment::Notice(notice))
    }

    /// A mark that makes states visible. Its number wakes the waiters of these slots.
    pub(crate) fn for_states(changed: Vec<Arc<Notify>>) -> Arc<Self> {
        Self::with(None, MarkKind::Plain, Attachment::States(changed))
    }

    fn with(callback: Option<Callback>, kind: MarkKind, attachment: Attachment) -> Arc<Self> {
        Arc::new(Self {
            seq: AtomicU64::new(PENDING),
            links: [Mutex::new(None), Mutex::new(None)],
            waiters: Mutex::default(),
            callback: Mutex::new(callback),
            kind: Mutex::new(kind),
            position: AtomicU64::new(0),
            attachment,
        })
    }

    /// Makes a plain mark follow the first `position` messages of an outbox. False if the mark is not plain. Called
    /// before the mark is submitted.
    pub(crate) fn attach_to_outbox(&self, log: &Arc<TargetLog>, position: u64) -> bool {
        let mut kind = self.kind.lock();
        let is_plain = matches!(*kind, MarkKind::Plain);
        if is_plain {
            *kind = MarkKind::Outbox(log.clone());
            // Relaxed: the mark is submitted after this, under the list's lock.
            self.position.store(position, Relaxed);
        }
        is_plain
    }

    pub(crate) fn notice(&self) -> Option<&Arc<PendingNotice>> {
        if let Attachment::Notice(notice) = &self.attachment { Some(notice) } else { None }
    }

    /// Withdraws the notice of a mark that was never submitted, or never gets a number.
    pub(crate) fn cancel_notice(&self) {
        if let Some(notice) = self.notice() {
            notice.withdraw();
        }
    }

    /// How many messages of its outbox come before the mark.
    pub(crate) fn position(&self) -> u64 {
        // Relaxed: the caller has taken the mark off the list before.
        self.position.load(Relaxed)
    }

    /// The sequence number, or an error if the mark never gets one. None while the mark is pending.
    pub(crate) fn outcome(&self) -> Option<Result<Seq, WaitError>> {
        // Acquire: pairs with `resolve`. The caller sees what the dispatcher had done before, such as the numbers of
        // earlier marks.
        match self.seq.load(ord!("mark.number.read", Acquire)) {
            PENDING => None,
            CLOSED | CONFLATED | FENCED => Some(Err(WaitError)),
            seq => Some(Ok(Seq::new(seq))),
        }
    }

    /// Assigns the sequence number, or none for ever. False if the mark was withdrawn.
    ///
    /// The dispatcher calls this before it publishes the clock that covers the number. The owner of a mark calls it
    /// with `None` if it will not submit the mark.
    pub(crate) fn resolve(&self, seq: Option<u64>) -> bool {
        let seq = seq.unwrap_or(CLOSED);
        // Release: pairs with `outcome`. Relaxed on failure: nothing is read.
        let publish = ord!("mark.number.publish", Release);
        self.seq.compare_exchange(PENDING, seq, publish, Relaxed).is_ok()
    }

    /// Withdraws the mark, unless it has an outcome. A withdrawn mark never gets a number, and uses none up.
    pub(crate) fn withdraw(&self, why: Withdrawal) -> bool {
        let why = match why {
            Withdrawal::Conflated => CONFLATED,
            Withdrawal::Fenced => FENCED,
        };
        // Relaxed, both: this publishes nothing. Either this exchange or that of `resolve` is first.
        self.seq.compare_exchange(PENDING, why, Relaxed, Relaxed).is_ok()
    }

    /// Why the mark was withdrawn, if it was.
    pub(crate) fn withdrawal(&self) -> Option<Withdrawal> {
        // Relaxed: a withdrawal publishes nothing.
        match self.seq.load(Relaxed) {
            CONFLATED => Some(Withdrawal::Conflated),
            FENCED => Some(Withdrawal::Fenced),
            _ => None,
        }
    }

    /// Whether the mark makes states of several slots visible.
    pub(crate) fn covers_several_slots(&self) -> bool {
        matches!(&self.attachment, Attachment::States(changed) if changed.len() > 1)
    }

    /// Registers a waiter as [`TICKET_WAITER`] or [`ANSWER_WAITER`]. The waiter checks the outcome once more before it
    /// parks.
    pub(crate) fn register_waiter(&self, index: usize, parker: &Arc<Parker>) {
        let previous = self.waiters.lock()[index].replace(parker.clone());
        // The guard of the lock is gone by now: dropping a waker can run user code.
        drop(previous);
    }

    /// Wakes the waiters of a mark that has an outcome.
    pub(crate) fn wake(&self) {
        let waiters = std::mem::take(&mut *self.waiters.lock());
        let changed: &[_] =
            if let Attachment::States(changed) = &self.attachment { changed } else { &[] };
        waiters.into_iter().flatten().for_each(|parker| parker.wake());
        changed.iter().for_each(|notify| notify.wake());
    }

    pub(crate) fn has_callback(&self) -> bool {
        self.callback.lock().is_some()
    }

    /// Runs the callback, which is user code. Returns what it panics with.
    pub(crate) fn run_callback(&self) -> Result<(), Box<dyn Any + Send>> {
        let callback = self.callback.lock().take();
        match (callback, self.outcome()) {
            (Some(callback), Some(outcome)) => catch_unwind(AssertUnwindSafe(|| callback(outcome))),
            _ => Ok(()),
        }
    }

    /// Moves the kind out of the mark. Only the dispatcher calls this, once.
    pub(crate) fn take_kind(&self) -> MarkKind {
        std::mem::take(&mut self.kind.lock())
    }
}
