//! `Account`: owns each message for a subscriber on another node, until it is handled or reported.
//!
//! ```text
//!   in the group ──take──▶ open ──acknowledged, finished──▶ handled
//!        │                  │
//!        └──────────────────┴──not sendable, rejected, or the account is dropped──▶ undelivered
//! ```
//!
//! Only the drop of an account ends a link. So a task that returns early, panics or is cancelled reports what is open.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::copies::Copies;
use crate::engine::Backlog;
use crate::node::codec::{EncodeError, Format, Message};
use crate::node::link::{Entry, Malformed, Outgoing, Request};
use crate::node::reason::Ended;
use crate::node::topic::loss::{Undeliverable, Undelivered};
use crate::node::topic::remote::Remote;
use crate::node::topic::reports::{Reporter, try_clone};
use crate::node::topic::state::TopicState;
use crate::node::wire::LinkEnd;
use crate::{Receiver, RecvError, Seq, TryRecvError};

/// A chunk has about so many bytes.
const CHUNK: usize = 32 << 10;
/// How many messages are taken before their size is looked at.
const MESSAGES: usize = 64;
/// The copies may take so many times the memory that their bytes may take. A type can be far larger than its bytes.
const COPIES_FACTOR: usize = 8;

pub(in crate::node::topic) struct Account<T: Message> {
    /// Stands for the subscriber in the topic's group. None when nothing more can come.
    receiver: Option<Receiver<T>>,
    open: Open<T>,
    flushes: Vec<Flush<T>>,
    /// The subscriber waits for the clock, up to this number.
    wanted: Option<Seq>,
    /// The clock that it was told last.
    told: Seq,
    /// What the drop reports as the reason.
    reason: Ended,
}

/// The messages that were taken out of the group, and are not acknowledged.
struct Open<T: Message> {
    topic: Arc<TopicState<T>>,
    /// Keeps the receivers of what is undelivered open until the last report.
    _reporter: Reporter<Undelivered<T>>,
    remote: Arc<Remote<T>>,
    format: Format<T>,
    message_max: usize,
    outgoing: Outgoing,
    /// Empty if the messages are the bytes in `outgoing`.
    copies: Copies<T>,
    /// All messages below this index are handled or reported.
    settled: u64,
    /// So are these, above it.
    settled_ahead: BTreeSet<u64>,
}

/// A flush waits until its messages are taken, and then until they are settled.
struct Flush<T> {
    backlog: Backlog<T>,
    /// How many messages the link had when they were taken.
    messages: Option<u64>,
    done: oneshot::Sender<()>,
}

impl<T: Message> Account<T> {
    pub(in crate::node::topic) fn new(
        topic: Arc<TopicState<T>>,
        remote: Arc<Remote<T>>,
        (receiver, joined_at): (Receiver<T>, Seq),
        format: Format<T>,
        message_max: usize,
    ) -> Self {
        let open = Open {
            _reporter: topic.undelivered.reporter(),
            topic,
            remote,
            format,
            message_max,
            outgoing: Outgoing::new(joined_at),
            copies: Copies::new(),
            settled: 0,
            settled_ahead: BTreeSet::new(),
        };
        Self {
            receiver: Some(receiver),
            open,
            flushes: Vec::new(),
            wanted: None,
            told: Seq::ZERO,
            reason: Ended::Down,
        }
    }

    /// Whether the next chunk may be taken. While one is on its way, the next gathers in the group.
    pub(super) fn can_take(&self) -> bool {
        self.receiver.is_some() && !self.open.outgoing.has_unwritten() && !self.open.is_full()
    }

    /// Waits for messages, or for the clock if it is wanted, and makes a chunk of what is there.
    ///
    /// Cancel safe: it takes nothing before its last wait is over.
    pub(super) async fn take(&mut self) -> Result<(), RecvError> {
        let Self { receiver: Some(receiver), wanted, told, open, .. } = self else {
            return Err(RecvError::Closed);
        };
        let clock = wanted.map(|_| open.topic.core.engine.clock());
        let taking = receiver.recv_batch_ref_async(MESSAGES, |seq, it| open.push(seq, it));
        let taken = match clock {
            None => taking.await,
            Some(clock) => tokio::select! {
                biased;
                taken = taking => taken,
                Ok(_) = clock.reached(Seq::new(told.get() + 1)) => Ok(MESSAGES),
            },
        };
        // Fewer messages than asked for are all that there are.
        let mut has_more = match taken {
            Ok(taken) => taken == MESSAGES,
            Err(RecvError::Notice) => true,
            Err(RecvError::Closed) => {
                self.receiver = None;
                return Err(RecvError::Closed);
            }
        };
        while has_more && open.outgoing.buffered_bytes() < CHUNK && !open.is_full() {
            has_more = take_more(receiver, |seq, message| open.push(seq, message));
        }
        open.outgoing.flush();
        self.push_wanted_clock();
        Ok(())
    }

    /// Tells the clock to a subscriber that waits for it. No second such record is added before the stream has taken
    /// this one.
    fn push_wanted_clock(&mut self) {
        if let Some(seq) = self.wanted
            && let Some(receiver) = &mut self.receiver
            && let clock = receiver.caught_up_to()
            && clock > self.told
        {
            self.told = clock;
            // A subscriber that has left the group lacks later messages. Asked after the clock was read.
            let is_member = self.open.remote.is_member();
            if is_member {
                self.open.outgoing.push_clock(clock);
            }
            if clock >= seq || !is_member {
                self.wanted = None;
            }
        }
    }

    /// Returns what the stream has to take next.
    pub(super) fn next_write(&mut self) -> Option<Bytes> {
        if !self.open.outgoing.has_unwritten() {
            self.push_wanted_clock();
        }
        self.open.outgoing.next_write()
    }

    /// Another stream takes over, for a subscriber that has received so many messages.
    pub(super) fn resume(&mut self, received: u64) -> Result<(), Malformed> {
        self.told = Seq::ZERO;
        self.open.outgoing.resume(received)
    }

    /// Books what the subscriber says. Returns its requests.
    pub(super) fn handle_data(&mut self, data: &[u8]) -> Result<Vec<Request>, Malformed> {
        let requests = self.open.outgoing.read_requests(data)?;
        for request in &requests {
            self.open.handle_request(request)?;
            if let Request::Wanted(seq) = *request {
                self.wanted = (seq > Seq::ZERO).then_some(seq);
            }
        }
        Ok(requests)
    }

    /// Tells `done` when these messages are handled or reported, and those before them.
    pub(super) fn add_flush(&mut self, backlog: Backlog<T>, done: oneshot::Sender<()>) {
        self.flushes.push(Flush { backlog, messages: None, done });
    }

    /// Publishes the counts, and ends the flushes whose messages are settled.
    pub(super) fn update(&mut self) {
        let Open { remote, outgoing, settled, settled_ahead, .. } = &self.open;
        remote.count(outgoing.sent(), settled + settled_ahead.len() as u64);
        let is_taken = |it: &Flush<T>| self.receiver.is_none() || it.backlog.is_received();
        let is_done = |it: &mut Flush<T>| {
            it.messages = it.messages.or_else(|| is_taken(it).then(|| outgoing.sent()));
            it.done.is_closed() || it.messages.is_some_and(|messages| *settled >= messages)
        };
        for flush in self.flushes.extract_if(.., is_done) {
            flush.done.send(()).ok(); // it may not wait any more
        }
    }

    /// Whether the subscriber has acknowledged everything that was sent to it by now.
    pub(super) fn is_empty(&self) -> bool {
        self.open.outgoing.is_settled() && self.receiver.as_ref().is_none_or(Receiver::is_empty)
    }

    /// Drops the account, for this reason.
    pub(super) fn close(mut self, reason: Ended) {
        self.reason = reason;
    }
}

impl<T: Message> Drop for Account<T> {
    fn drop(&mut self) {
        let (topic, remote) = (self.open.topic.clone(), self.open.remote.clone());
        topic.dismiss(&remote);

        let mut rest = self.open.take_unsettled();
        let unsettled = rest.len();
        if let Some(mut receiver) = self.receiver.take() {
            while take_more(&mut receiver, |seq, it| rest.push((Some(seq), try_clone(it)))) {}
            // An engine that its program does not drive keeps these. They are only counted.
            rest.extend((0..remote.address.unassigned_broadcasts()).map(|_| (None, None)));
            rest.extend(receiver.into_unread().into_iter().map(|message| (None, Some(message))));
        }
        let undelivered = rest.len() as u64;
        let messages = self.open.outgoing.sent() + undelivered - unsettled as u64;

        // First the report: a flush that does not find the link any more returns at once.
        self.open.report(rest, &Undeliverable::Ended(self.reason));
        let end = LinkEnd { reason: self.reason, messages: Some(messages) };
        topic.forget(&remote, end, undelivered);
    }
}

impl<T: Message> Open<T> {
    /// Whether the bytes or the copies have reached their limit.
    fn is_full(&self) -> bool {
        let copied = self.copies.len() * size_of::<Option<T>>() / COPIES_FACTOR;
        self.outgoing.kept_bytes().max(copied) >= self.topic.core.limits.unhandled_bytes
    }

    #[inline]
    fn push(&mut self, seq: Seq, message: &T) {
        let Self { format, message_max, outgoing, copies, .. } = self;
        match outgoing.push(seq, |out| format.encode(message, *message_max, out)) {
            Ok(()) if format.is_verbatim() => {}
            Ok(()) => copies.push(message),
            Err(error) => self.skip(seq, message, *error),
        }
    }

    /// Reports a message that cannot be sent, to both ends.
    #[cold]
    fn skip(&mut self, seq: Seq, message: &T, error: EncodeError) {
        let reason = match error {
            EncodeError::TooLarge { len } => Undeliverable::TooLarge { len },
            EncodeError::Failed(error) => Undeliverable::NotEncodable(error),
        };
        self.report(vec![(Some(seq), try_clone(message))], &reason);
        if self.remote.peer.abilities.has_accounts() {
            let index = self.outgoing.push_skipped(seq, &reason.to_wire());
            if !self.format.is_verbatim() {
                self.copies.push_none();
            }
            self.settle(index);
        }
    }

    fn handle_request(&mut self, request: &Request) -> Result<(), Malformed> {
        let before = self.outgoing.acknowledged();
        self.outgoing.handle_request(request)?;
        match *request {
            Request::Acknowledged(messages) => {
                self.copies.acknowledge((messages - before) as usize);
                self.settled_ahead = self.settled_ahead.split_off(&messages);
                self.settle_below(messages);
            }
            Request::Finished(index) => _ = self.settle(index),
            // Each new stream repeats the rejections that are not confirmed.
            Request::Rejected(index, ref cause) if self.settle(index) => {
                let Self { outgoing, copies, format, .. } = self;
                let entry = outgoing.kept_from(index).next().ok_or(Malformed)?;
                let copy = copies.take((index - before) as usize);
                let rejected = restore(entry, copy, format);
                self.report(vec![rejected], &Undeliverable::from_wire(cause));
            }
            _ => {}
        }
        Ok(())
    }

    /// One message is handled or reported. Returns false if that was known.
    fn settle(&mut self, index: u64) -> bool {
        let is_new = index >= self.settled && self.settled_ahead.insert(index);
        self.settle_below(self.settled);
        is_new
    }

    fn settle_below(&mut self, index: u64) {
        self.settled = self.settled.max(index);
        while self.settled_ahead.remove(&self.settled) {
            self.settled += 1;
        }
    }

    fn take_unsettled(&mut self) -> Vec<Unsettled<T>> {
        let Self { outgoing, copies, format, settled, settled_ahead, .. } = self;
        outgoing.flush();
        let unsettled =
            outgoing.kept_from(outgoing.acknowledged()).enumerate().filter_map(|(nth, entry)| {
                let copy = copies.take(nth);
                let is_open = entry.index >= *settled && !settled_ahead.contains(&entry.index);
                is_open.then(|| restore(entry, copy, format))
            });
        unsettled.collect()
    }

    fn report(&self, messages: Vec<Unsettled<T>>, reason: &Undeliverable) {
        let node = &self.remote.peer.id;
        let undelivered = messages.into_iter().map(|(seq, message)| {
            Some(Undelivered { message: message?, node: node.clone(), reason: reason.clone(), seq })
        });
        self.topic.report(undelivered.collect());
    }
}

/// The number of a message, if it has one, and its value, unless there is no copy of it.
type Unsettled<T> = (Option<Seq>, Option<T>);

fn restore<T: Message>(entry: Entry<'_>, copy: Option<T>, format: &Format<T>) -> Unsettled<T> {
    (Some(entry.seq), copy.or_else(|| format.decode(entry.bytes, drop)))
}

/// Lends messages that are there. Returns false if there are none.
fn take_more<T: Message>(receiver: &mut Receiver<T>, take: impl FnMut(Seq, &T)) -> bool {
    match receiver.try_recv_batch_ref(MESSAGES, take) {
        Ok(_) => true,
        Err(TryRecvError::Notice) => receiver.try_recv_event().is_ok(),
        Err(_) => false,
    }
}
