//! The children that read a `Kept`, on all levels below one supervisor. An orderly stop waits until they are idle.
//!
//! A life registers with each supervisor above it when it first asks a `Kept` for a message. A reader is *idle* if its
//! `Kept` has no waiting or unfinished message, and the reader has asked again since its last loan.
//!
//! The supervisor cannot wait for a child that has not asked yet, since most children never ask. If such a child asks
//! during the stop, it and the children that stop after it still get their waiting messages, until the deadline.
//!
//! No other lock is taken under the lock of the list.

use std::collections::HashSet;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use crate::supervise::device::Line;
use crate::supervise::panic::catch;
use crate::supervise::report::{ChildFailure, Reason};
use crate::supervise::rules::Drain;
use crate::sync::Mutex;

/// The messages of a `Kept`, whatever their type.
pub(crate) trait Messages: Send + Sync {
    /// Returns how many messages were finished so far. None if a message waits or is unfinished.
    fn finished_if_empty(&self) -> Option<u64>;

    /// Returns how many messages wait, without those that their publisher gets back.
    fn unhandled(&self) -> usize;
}

/// A `Kept`, as supervisors know it. It does not keep the receiver open.
pub(crate) struct Mailbox {
    pub(crate) messages: Weak<dyn Messages>,
    /// The unhandled messages when the `Kept` was dropped.
    pub(crate) dropped: AtomicUsize,
}

/// One life of a child.
pub(super) trait Life: Send + Sync {
    fn line(&self) -> &Line;

    /// Whether the life has got a loan, and has not asked again.
    fn is_working(&self) -> bool;
}

/// One life that reads one `Kept`.
#[derive(Clone)]
pub(super) struct Reader {
    /// The names from the root down to the child.
    pub(super) path: Arc<str>,
    pub(super) life: Weak<dyn Life>,
    pub(super) mailbox: Arc<Mailbox>,
}

#[derive(Default)]
pub(super) struct Readers(Mutex<List>);

#[derive(Default)]
struct List {
    /// In the order of their registration. None is removed once the drain has begun.
    readers: Vec<Reader>,
    /// A copy of the machine's state, for the readers.
    drain: Drain,
    /// How many readers the last call of `are_idle` has seen.
    seen: usize,
}

impl Readers {
    pub(super) fn add(&self, reader: Reader) {
        let mut list = self.0.lock();
        if list.drain == Drain::NotBegun && list.readers.len() == list.readers.capacity() {
            list.sweep();
        }
        list.readers.push(reader);
    }

    /// Follows the state of the machine.
    pub(super) fn set_drain(&self, drain: Drain) {
        let mut list = self.0.lock();
        let previous = std::mem::replace(&mut list.drain, drain);
        if previous == Drain::NotBegun {
            list.sweep();
        }
        if previous != drain && drain == Drain::Over {
            // A late reader may wait for a message that it no longer gets.
            let readers = list.readers.clone();
            drop(list);
            readers.iter().filter_map(|it| it.life.upgrade()).for_each(|life| life.line().wake());
        }
    }

    /// Whether the supervisor needs a wake-up when a reader becomes idle.
    pub(super) fn are_awaited(&self) -> bool {
        self.0.lock().drain.is_waiting()
    }

    /// Whether the wait has missed a reader, and time is left to make up for that.
    pub(super) fn has_late_reader(&self) -> bool {
        let list = self.0.lock();
        matches!(list.drain, Drain::Quiet { .. }) && list.readers.len() > list.seen
    }

    /// Whether all readers that still run are idle at once.
    pub(super) fn are_idle(&self) -> bool {
        let mut list = self.0.lock();
        list.seen = list.readers.len();
        let readers = list.readers.clone();
        drop(list);

        // During one scan, a message can move from a reader that comes later to one that came earlier. If two scans
        // agree, no reader has had a message between them.
        let scan = || readers.iter().map(Reader::finished_if_idle).collect::<Option<Vec<_>>>();
        scan().is_some_and(|finished| scan() == Some(finished))
    }

    /// Returns a failure for each `Kept` with unhandled messages. It names the last reader, relative to `supervisor`.
    pub(super) fn failures(&self, supervisor: &str) -> Vec<ChildFailure> {
        let mut readers = self.0.lock().readers.clone();
        let mut known = HashSet::new();
        readers.reverse();
        readers.retain(|reader| known.insert(Arc::as_ptr(&reader.mailbox)));

        let failure = |Reader { path, mailbox, .. }: Reader| {
            let messages = mailbox.read(|it| it.unhandled());
            // Relaxed: the end of the child that owned the `Kept` has ordered the store before this.
            let messages = messages.unwrap_or_else(|| mailbox.dropped.load(Relaxed));
            let child = path[supervisor.len() + 1..].into();
            (messages > 0).then_some(ChildFailure { child, reason: Reason::Unhandled { messages } })
        };
        readers.into_iter().filter_map(failure).collect()
    }
}

impl List {
    /// Forgets each `Kept` that was dropped, and each life that has ended, except the last one of its `Kept`.
    fn sweep(&mut self) {
        let mut known = HashSet::new();
        self.readers.reverse();
        self.readers.retain(|Reader { life, mailbox, .. }| {
            let is_last = known.insert(Arc::as_ptr(mailbox));
            !mailbox.is_dropped() && (is_last || life.strong_count() > 0)
        });
        self.readers.reverse();
        // The next sweep comes when the list has doubled: constant time for each reader.
        self.readers.reserve(self.readers.len());
    }
}

impl Reader {
    /// Returns a count that rises with each message of the reader. None unless the reader is idle or has ended.
    fn finished_if_idle(&self) -> Option<u64> {
        let Some(life) = self.life.upgrade().filter(|life| !life.line().is_over()) else {
            return Some(0);
        };
        let finished = self.mailbox.read(|it| it.finished_if_empty()).unwrap_or(Some(0))?;
        // After the look at the messages: its lock shows the flag of each loan that was finished by then.
        (!life.is_working()).then_some(finished)
    }
}

impl Mailbox {
    pub(super) fn is_dropped(&self) -> bool {
        self.messages.strong_count() == 0
    }

    /// None if the `Kept` was dropped.
    fn read<R>(&self, read: impl FnOnce(&dyn Messages) -> R) -> Option<R> {
        let messages = self.messages.upgrade()?;
        let result = read(&*messages);
        // This may be the last owner, and the messages' destructors may panic.
        catch(|| drop(messages)).ok();
        Some(result)
    }
}
