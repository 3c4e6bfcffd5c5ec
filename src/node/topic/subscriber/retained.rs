//! `Retained`: the last broadcasts of this node, for subscribers that begin after a given number.
//!
//! A member of the group records them. A late subscriber joins the group, and takes the recorded messages up to the
//! number at which it has joined. So it gets each message once.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use crate::engine::{MemberOptions, Selectable};
use crate::node::Message;
use crate::node::codec::size_of_message;
use crate::node::link::{discard, unpacked};
use crate::sync::Mutex;
use crate::{Group, Receiver, RecvError, Seq};

pub(crate) struct Retained<T: Message>(Mutex<Log<T>>);

struct Log<T: Message> {
    /// None if the topic retains nothing, or nothing any more. In a box, since most topics have none.
    recorder: Option<Box<Receiver<T>>>,
    /// Of the task that records.
    waker: Option<Waker>,
    messages: VecDeque<(Seq, Arc<T>)>,
    messages_max: usize,
    /// With a limit in bytes: that limit, the size of each message, and their sum.
    bytes_max: Option<usize>,
    sizes: VecDeque<usize>,
    bytes: usize,
    /// The number of the last message that has made way.
    dropped: Seq,
}

/// What a topic can retain.
pub(crate) struct Capacity {
    /// How many messages of the present size.
    pub(super) messages: usize,
    pub(super) bytes: Option<usize>,
}

/// What a new member of the group gets before its first message there.
pub(crate) struct Replay<T> {
    /// The subscriber gets every broadcast above this number.
    pub(crate) begins_after: Seq,
    /// No broadcast that the subscriber lacks has a higher number.
    pub(crate) lacks: Seq,
    pub(crate) messages: VecDeque<(Seq, Arc<T>)>,
}

impl<T: Message> Retained<T> {
    pub(crate) fn new(
        group: &Group<T>,
        name: &str,
        messages_max: usize,
        bytes_max: Option<usize>,
    ) -> Self {
        let options = MemberOptions { selectable: Selectable::Never, ..MemberOptions::default() };
        let admit = || {
            let (recorder, _) = group.admit(format!("{name}, retained"), 0, options);
            // Its task may never run again, and no subscriber lacks a message because of that.
            recorder.address().set_internal();
            Box::new(recorder)
        };
        Self(Mutex::new(Log {
            recorder: (messages_max > 0).then(admit),
            waker: None,
            messages: VecDeque::new(),
            messages_max,
            bytes_max,
            sizes: VecDeque::new(),
            bytes: 0,
            dropped: Seq::ZERO,
        }))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().messages.is_empty()
    }

    pub(crate) fn capacity(&self) -> Capacity {
        let log = self.0.lock();
        let size = log.bytes.div_ceil(log.messages.len().max(1)).max(1);
        let messages = log.bytes_max.map_or(usize::MAX, |max| max / size).min(log.messages_max);
        Capacity { messages, bytes: log.bytes_max }
    }

    /// Records until the group has no source.
    pub(crate) async fn record(self: Arc<Self>) {
        poll_fn(|cx| self.0.lock().poll_end(cx)).await;
    }

    /// Adds a member to the group that begins `after` a number, as far as the retained messages allow.
    pub(crate) fn admit(
        &self,
        group: &Group<T>,
        (name, share): (String, u64),
        after: Seq,
    ) -> (Receiver<T>, Replay<T>) {
        // Under the lock, so that the recorder does not get ahead.
        let mut log = self.0.lock();
        let (member, joined_at) = group.admit(
            name,
            share,
            MemberOptions { gets_unnumbered: true, ..MemberOptions::default() },
        );
        let ahead = log.catch_up(joined_at);

        let mut lacks = match log.recorder {
            Some(_) => log.dropped,
            None => group.last_broadcast().min(joined_at),
        };
        let begins_after = after.max(lacks).min(joined_at);
        if member.joined_at().is_none() {
            // Only the program drives the engine. Its next pass may number messages before the member joins.
            lacks = lacks.max(Seq::new(after.get().saturating_add(1)));
        }
        let is_wanted = |(seq, _): &&(Seq, Arc<T>)| begins_after < *seq && *seq <= joined_at;
        let messages = log.messages.iter().filter(is_wanted).cloned().collect();

        ahead.into_iter().for_each(|(seq, message)| log.push(seq, message));
        // The recorder has lost the task's waker.
        log.waker.take().into_iter().for_each(Waker::wake);
        (member, Replay { begins_after, lacks, messages })
    }
}

impl<T: Message> Log<T> {
    fn push(&mut self, seq: Seq, message: T) {
        if self.bytes_max.is_some() {
            let size = size_of_message(&message);
            self.sizes.push_back(size);
            self.bytes += size;
        }
        if self.messages.len() == self.messages_max {
            self.drop_oldest();
        }
        self.messages.push_back((seq, Arc::new(unpacked(message))));
        while self.bytes_max.is_some_and(|max| self.bytes > max) {
            self.drop_oldest();
        }
    }

    fn drop_oldest(&mut self) {
        self.bytes -= self.sizes.pop_front().unwrap_or(0);
        if let Some((oldest, message)) = self.messages.pop_front() {
            self.dropped = oldest;
            discard(message);
        }
    }

    /// Reads from the recorder, which clones the message. If that panics, the topic retains nothing any more.
    fn read<R>(&mut self, read: impl FnOnce(&mut Receiver<T>) -> R) -> Option<R> {
        let recorder = self.recorder.as_deref_mut()?;
        let found = catch_unwind(AssertUnwindSafe(|| read(recorder))).ok();
        if found.is_none() {
            self.recorder = None;
            self.messages.clear();
        }
        found
    }

    fn poll_end(&mut self, cx: &Context<'_>) -> Poll<()> {
        self.waker = Some(cx.waker().clone());
        while let Some(found) = self.read(|recorder| recorder.poll_message(cx)) {
            match ready!(found) {
                Ok((seq, message)) => self.push(seq, message),
                Err(RecvError::Closed | RecvError::Notice) => break,
            }
        }
        Poll::Ready(())
    }

    /// Records the messages up to a number. Returns the one after it, if it had to read that.
    fn catch_up(&mut self, up_to: Seq) -> Option<(Seq, T)> {
        loop {
            match self.read(Receiver::try_recv)?.ok()? {
                (seq, message) if seq <= up_to => self.push(seq, message),
                ahead => return Some(ahead),
            }
        }
    }
}
