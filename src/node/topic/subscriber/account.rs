//! `Account`: owns each message for a subscriber on another node, until it is handled or reported.
//!
//! ```text
//!   in the group ──take──▶ open ──acknowledged, finished──▶ handled
//!        │                  │
//!        └──────────────────┴──not sendable, rejected, skipped, or the account is dropped──▶ undelivered
//! ```
//!
//! Only the drop of an account ends a link. So a task that returns early, panics or is cancelled reports what is open.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use smallbox::smallbox;
use tokio::sync::oneshot;

use super::copies::Copies;
use super::input::Input;
use crate::Seq;
use crate::engine::Backlog;
use crate::node::codec::{Agreed, EncodeError, Format};
use crate::node::link::record::{Entry, Malformed, Outgoing, Request};
use crate::node::link::{
    Halt, Hub, Missed, Pace, Remote, Reporter, Source, Taking, Visit, try_clone,
};
use crate::node::tasks::BoxFuture;
use crate::node::wire::LinkEnd;
use crate::node::{Ended, Message, Undeliverable};

/// A chunk has about so many bytes.
const CHUNK: usize = 32 << 10;
/// The copies may take so many times the memory that their bytes may take. A type can be far larger than its bytes.
const COPIES_FACTOR: usize = 8;

pub(crate) struct Account<T: Message> {
    /// None when nothing more can come.
    input: Option<Input<T>>,
    pace: Pace,
    /// The index of the last note that stands for skipped messages.
    last_note: Option<u64>,
    open: Open<T>,
    flushes: Vec<Flush>,
    /// The subscriber waits for the clock, up to this number.
    wanted: Option<Seq>,
    /// The clock that it was told last.
    told: Seq,
    /// The subscriber waits to hear that no further message comes. It has read so many.
    closing: Option<u64>,
    /// What the drop reports as the reason.
    reason: Ended,
}

/// The messages that were taken out of the group, and are not acknowledged.
struct Open<T: Message> {
    hub: Arc<Hub>,
    /// Keeps the receivers of what is undelivered open until the last report.
    _reporter: Reporter,
    remote: Arc<Remote>,
    format: Arc<Format<T>>,
    message_max: usize,
    /// The limit of the [backlog](Self::backlog).
    backlog_max: usize,
    /// So much of the backlog does not count, since a subscriber that closes has read it.
    exempt: usize,
    outgoing: Outgoing,
    /// Empty if the messages are the bytes in `outgoing`.
    copies: Copies<T>,
    /// All messages below this index are handled or reported.
    settled: u64,
    /// So are these, above it.
    settled_ahead: BTreeSet<u64>,
}

/// A flush waits until its messages are taken, and then until they are settled.
struct Flush {
    backlog: Backlog,
    /// How many messages the link had when they were taken.
    messages: Option<u64>,
    done: oneshot::Sender<()>,
}

impl<T: Message> Account<T> {
    pub(crate) fn new(
        hub: Arc<Hub>,
        remote: Arc<Remote>,
        (input, joined_at): (Input<T>, Seq),
        agreed: Agreed,
        pace: Pace,
    ) -> Self {
        let open = Open {
            _reporter: hub.undelivered.reporter(),
            backlog_max: hub.core.limits.unhandled_bytes,
            exempt: 0,
            hub,
            remote,
            format: agreed.format.downcast().expect("a topic has one type of messages"),
            message_max: agreed.message_max,
            outgoing: Outgoing::new(joined_at),
            copies: Copies::new(),
            settled: 0,
            settled_ahead: BTreeSet::new(),
        };
        Self {
            input: Some(input),
            pace,
            last_note: None,
            open,
            flushes: Vec::new(),
            wanted: None,
            told: Seq::ZERO,
            closing: None,
            reason: Ended::Down,
        }
    }

    /// Waits for messages, or for the clock if it is wanted, and makes a chunk of what is there.
    async fn take_chunk(&mut self) -> Result<(), Halt> {
        let Self { input: Some(input), wanted, told, open, .. } = self else {
            return Err(Halt::Closed);
        };
        let tells_clock = wanted.is_some() && !open.outgoing.has_unwritten();
        let clock = tells_clock.then(|| open.hub.core.engine.clock());
        let taken = match clock {
            None => input.lend(open.pusher()).await,
            Some(clock) => tokio::select! {
                biased;
                taken = input.lend(open.pusher()) => taken,
                Ok(_) = clock.reached(Seq::new(told.get() + 1)) => Ok(true),
            },
        };
        let Ok(mut has_more) = taken else { return Err(self.close_input()) };
        while has_more && open.outgoing.buffered_bytes() < CHUNK && !open.is_full() {
            has_more = input.try_lend(open.pusher());
        }
        open.outgoing.flush();
        if tells_clock {
            self.push_wanted_clock();
        }

        let open = &mut self.open;
        if !self.pace.waits() && open.is_full() {
            open.outgoing.push_full();
        }
        Ok(())
    }

    /// Waits for messages for a slow subscriber. Reports them, or ends the link.
    async fn skip(&mut self) -> Result<(), Halt> {
        let Self { input: Some(input), pace, open, .. } = self else {
            return Err(Halt::Closed);
        };
        if pace.removes() {
            let taken = input.lend(open.pusher()).await;
            return Err(if taken.is_ok() { Halt::End(Ended::Removed) } else { self.close_input() });
        }

        let (mut messages, reports) = (Vec::new(), &open.hub.undelivered);
        let mut has_reader = None;
        let keep: Visit<'_, T> = &mut |seq, message: &T| {
            pace.miss(seq);
            let has_reader = *has_reader.get_or_insert_with(|| reports.has_receiver());
            messages.push((Some(seq), has_reader.then(|| try_clone(message)).flatten()));
        };
        if input.lend(keep).await.is_err() {
            return Err(self.close_input());
        }
        open.report(messages, &Undeliverable::Skipped);
        Ok(())
    }

    fn close_input(&mut self) -> Halt {
        self.input = None;
        Halt::Closed
    }

    /// Tells a slow subscriber of its gap when it has caught up. From then on it gets messages again.
    fn forgive(&mut self) {
        let open = &mut self.open;
        if open.backlog() < open.hub.core.limits.unhandled_bytes / 4 {
            self.input.iter_mut().for_each(Input::note_caught_up);
        }
        let has_caught_up =
            !open.is_full() && (self.pace.missed() == 0 || open.outgoing.is_settled());
        if has_caught_up {
            self.tell_gap();
        }
    }

    fn tell_gap(&mut self) {
        if let Some(Missed { count, last }) = self.pace.recover() {
            let cause = Undeliverable::Skipped.to_wire_for(count);
            self.last_note = Some(self.open.push_note(last, &cause));
            self.open.outgoing.flush();
        }
    }

    /// Answers a subscriber that closes, and has read all that it was sent: with more, or with the end.
    fn complete(&mut self) {
        if self.closing != Some(self.open.outgoing.sent()) || self.open.remote.is_member() {
            return;
        }
        // It may handle nothing until it has read the rest. The lanes of the senders bound that rest.
        self.open.exempt = self.open.backlog();
        if self.input.as_ref().is_none_or(Input::is_empty) {
            self.closing = None;
            self.tell_gap();
            self.open.outgoing.push_complete();
        }
    }

    /// Tells the clock to a subscriber that waits for it. No second such record is added before the stream has taken
    /// this one.
    fn push_wanted_clock(&mut self) {
        if let Some(seq) = self.wanted
            && !self.pace.is_slow()
            && let Some(input) = &mut self.input
            && let clock = input.caught_up_to()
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
}

impl<T: Message> Source for Account<T> {
    fn read_bytes(&self) -> usize {
        256
    }

    /// While a chunk is on its way, the next one gathers in the group, unless no subscriber may block the group.
    fn can_take(&self) -> bool {
        let is_free = !self.open.outgoing.has_unwritten() && !self.open.is_full();
        self.input.is_some() && (is_free || !self.pace.waits())
    }

    fn take(&mut self) -> Taking<'_> {
        smallbox!(async {
            match &mut self.input {
                _ if self.pace.is_slow() => self.skip().await,
                Some(input) if self.open.is_full() => {
                    input.extend_replay().await;
                    self.pace.overrun().await;
                    Ok(())
                }
                _ => self.take_chunk().await,
            }
        })
    }

    fn next_write(&mut self) -> Option<Bytes> {
        if !self.open.outgoing.has_unwritten() {
            self.push_wanted_clock();
        }
        self.open.outgoing.next_write()
    }

    fn resume(&mut self, received: u64) -> Result<(), Malformed> {
        self.told = Seq::ZERO;
        self.open.outgoing.resume(received)
    }

    fn handle_data(&mut self, data: &[u8]) -> Result<Vec<Request>, Malformed> {
        let requests = self.open.outgoing.read_requests(data)?;
        for request in &requests {
            self.open.handle_request(request)?;
            match *request {
                Request::Wanted(seq) => self.wanted = (seq > Seq::ZERO).then_some(seq),
                Request::Close(read) => self.closing = Some(read),
                _ => {}
            }
        }
        Ok(requests)
    }

    fn add_flush(&mut self, backlog: Backlog, done: oneshot::Sender<()>) {
        self.flushes.push(Flush { backlog, messages: None, done });
    }

    fn update(&mut self) {
        self.forgive();
        self.complete();
        let Open { remote, outgoing, settled, settled_ahead, .. } = &self.open;
        remote.count(outgoing.sent(), settled + settled_ahead.len() as u64);
        let is_taken = |it: &Flush| {
            self.input
                .as_ref()
                .is_none_or(|input| !input.is_replaying() && it.backlog.is_received())
        };
        let is_done = |it: &mut Flush| {
            it.messages = it.messages.or_else(|| is_taken(it).then(|| outgoing.sent()));
            it.done.is_closed() || it.messages.is_some_and(|messages| *settled >= messages)
        };
        for flush in self.flushes.extract_if(.., is_done) {
            flush.done.send(()).ok(); // it may not wait any more
        }
    }

    fn is_empty(&self) -> bool {
        self.open.outgoing.is_settled() && self.input.as_ref().is_none_or(Input::is_empty)
    }

    /// The account can take back only the broadcasts that have their numbers.
    fn before_close(&self) -> Option<BoxFuture<'_, ()>> {
        let Open { hub, remote, .. } = &self.open;
        hub.dismiss(remote);
        Some(Box::pin(hub.group.dismissed(&remote.address)))
    }

    fn close(mut self: Box<Self>, reason: Ended) {
        self.reason = reason;
    }
}

impl<T: Message> Drop for Account<T> {
    fn drop(&mut self) {
        let (hub, remote) = (self.open.hub.clone(), self.open.remote.clone());
        hub.dismiss(&remote);

        let mut rest = self.open.take_unsettled();
        let unsettled = rest.len();
        if let Some(input) = self.input.take() {
            rest.extend(input.into_rest());
        }
        let undelivered = rest.len() as u64;
        let untold = self.pace.missed();
        let messages = self.open.outgoing.sent() + untold + undelivered - unsettled as u64;
        // A note counts as one message. The subscriber cannot count what it lacks if it lacks a note.
        let is_countable =
            self.last_note.is_none_or(|index| index < self.open.outgoing.acknowledged());

        // First the report: a flush that does not find the link any more returns at once.
        self.open.report(rest, &Undeliverable::Ended(self.reason));
        let end = LinkEnd { reason: self.reason, messages: is_countable.then_some(messages) };
        hub.forget(&remote, end, undelivered);
    }
}

impl<T: Message> Open<T> {
    /// Whether the bytes or the copies have reached their limit.
    fn is_full(&self) -> bool {
        self.backlog().saturating_sub(self.exempt) >= self.backlog_max
    }

    fn backlog(&self) -> usize {
        let copied = self.copies.len() * size_of::<Option<T>>() / COPIES_FACTOR;
        self.outgoing.kept_bytes().max(copied)
    }

    fn pusher(&mut self) -> impl FnMut(Seq, &T) + Unpin {
        |seq, message| self.push(seq, message)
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
        let reason = Undeliverable::not_encoded(error);
        self.report(vec![(Some(seq), try_clone(message))], &reason);
        self.push_note(seq, &reason.to_wire());
    }

    /// Tells the subscriber of reported messages, of which the last has this number. Returns the index of the note.
    fn push_note(&mut self, seq: Seq, cause: &[u8]) -> u64 {
        let index = self.outgoing.push_skipped(seq, cause);
        if !self.format.is_verbatim() {
            self.copies.push_none();
        }
        self.settle(index);
        index
    }

    fn handle_request(&mut self, request: &Request) -> Result<(), Malformed> {
        let (before, backlog) = (self.outgoing.acknowledged(), self.backlog());
        self.outgoing.handle_request(request)?;
        match *request {
            Request::Acknowledged(messages) => {
                self.copies.acknowledge((messages - before) as usize);
                self.settled_ahead = self.settled_ahead.split_off(&messages);
                self.settle_below(messages);
                self.exempt = self.exempt.saturating_sub(backlog - self.backlog());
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
        self.hub.report(messages, &self.remote.peer.id, reason);
    }
}

/// The number of a message, if it has one, and its value, unless there is no copy of it.
type Unsettled<T> = (Option<Seq>, Option<T>);

fn restore<T: Message>(entry: Entry<'_>, copy: Option<T>, format: &Format<T>) -> Unsettled<T> {
    (Some(entry.seq), copy.or_else(|| format.decode(entry.bytes, drop)))
}
