//! The publisher's end of a link: sends the messages of a [`Source`] to a subscriber on another node.
//!
//! One task owns a link over all connections. It takes what its source has, up to some 32 KiB, and writes that as one
//! chunk; meanwhile the next batch gathers. What the subscriber has not handled is kept, and sent again over the next
//! connection.
//!
//! The link ends in one of two ways. *In order*, if a node leaves or the subscription drains: the subscriber still gets
//! what was sent to it. *At once*, if the subscriber or its node is gone, or it was removed: what it has not handled is
//! undelivered.
//!
//! `accept` begins a link.

mod accept;

pub(crate) use accept::{Admission, Admitted, Applicant, Opened};

use std::future::poll_fn;
use std::ops::ControlFlow;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quinn::SendStream;
use smallbox::space::S64;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::hub::{Command, Commands, Hub, Remote};
use super::record::{Malformed, Request};
use crate::engine::Backlog;
use crate::node::Ended;
use crate::node::core::GOODBYE;
use crate::node::peers::Place;
use crate::node::tasks::{BoxFuture, InlineFuture};
use crate::node::wire::readiness::{Readiness, when_woken};
use crate::node::wire::{Question, Reader, StreamEnd, ask_for_subscription, skip_to_end};

/// How long a subscriber may be without a stream while its node is connected.
const DETACHED_MAX: Duration = Duration::from_secs(10);

/// Why an account takes nothing more.
pub(crate) enum Halt {
    /// Its source has closed. The link ends when the subscriber has handled the rest.
    Closed,
    /// The link has to end at once.
    End(Ended),
}

pub(crate) type Taking<'a> = InlineFuture<'a, Result<(), Halt>, S64>;

/// What the task of a link needs of its *account*, which owns the messages for one subscriber.
pub(crate) trait Source: Send + 'static {
    /// The size of the buffer for the subscriber's requests.
    fn read_bytes(&self) -> usize;

    /// Whether [`take`](Self::take) may be called.
    fn can_take(&self) -> bool;

    /// Waits for messages, or for another change, and makes a chunk of what is there.
    ///
    /// Cancel safe: it takes nothing before its last wait is over.
    fn take(&mut self) -> Taking<'_>;

    /// Returns what the stream has to take next.
    fn next_write(&mut self) -> Option<Bytes>;

    /// Another stream takes over, for a subscriber that has received so many messages.
    fn resume(&mut self, received: u64) -> Result<(), Malformed>;

    /// Handles what the subscriber says. Returns its requests.
    fn handle_data(&mut self, data: &[u8]) -> Result<Vec<Request>, Malformed>;

    /// Drops `done` when these messages are handled or reported, and those before them. By default, a flush does not
    /// wait for the link.
    fn add_flush(&mut self, _: Backlog, _done: oneshot::Sender<()>) {}

    /// Publishes what has changed. Called after each step.
    fn update(&mut self);

    /// Whether the subscriber has handled everything that was sent to it by now.
    fn is_empty(&self) -> bool;

    /// Returns what the task has to await before the close, if there is anything.
    fn before_close(&self) -> Option<BoxFuture<'_, ()>> {
        None
    }

    /// Drops the account, for this reason.
    fn close(self: Box<Self>, reason: Ended);
}

/// Serves one subscriber, until the link ends.
struct Publishing {
    hub: Arc<Hub>,
    remote: Arc<Remote>,
    /// Dropped before `commands`, so that a flush in there ends after the report.
    account: Box<dyn Source>,
    /// What the subscriber is told on each new stream.
    answer: Bytes,
    commands: Commands,
    has_command: Readiness,
    /// The link ends for this reason when the subscriber has handled everything.
    stopping: Option<Ended>,
    /// The reason if the subscriber ends its half of the stream.
    subscribers_reason: Ended,
    /// The subscriber has said something, so it knows of the link.
    is_confirmed: bool,
    /// The place of the subscription, with or without a connection.
    place: Place,
}

/// The streams of the present connection, if there is one.
#[derive(Default)]
struct Streams {
    send: Option<SendStream>,
    recv: Option<Reader>,
    /// What the stream is taking.
    writing: [Bytes; 1],
    /// Without a stream: the wait for a subscriber that has [`gone`]. It outlasts the steps, which can be frequent.
    absence: Option<BoxFuture<'static, ()>>,
}

/// What happens next.
enum Step {
    Command(Option<Box<Command>>),
    Over(Ended),
    Taken(Result<(), Halt>),
    /// So many bytes have arrived; none if the stream has broken.
    Read(Option<usize>),
    /// False if the stream has broken.
    Written(bool),
}

impl Publishing {
    /// In a box, since the task would otherwise have space for this struct three times.
    async fn run(mut self: Box<Self>) {
        let peer = self.remote.peer.clone();
        let over = pin!(peer.over());
        let mut over = pin!(when_woken(over));
        let (mut streams, mut requests) = (Streams::default(), vec![0; self.account.read_bytes()]);
        let reason = loop {
            let flow = match self.next_step(&mut streams, &mut requests, over.as_mut()).await {
                Step::Command(Some(command)) => self.follow(*command, &mut streams),
                // The topic forgets the link only after its end.
                Step::Command(None) => ControlFlow::Break(Ended::Left),
                Step::Over(reason) | Step::Taken(Err(Halt::End(reason))) => {
                    ControlFlow::Break(reason)
                }
                Step::Taken(taken) => {
                    // The last source has ended: the node has left, or the engine is closed.
                    if taken.is_err() && self.remote.is_member() {
                        self.stop(Ended::Left);
                    }
                    ControlFlow::Continue(())
                }
                Step::Read(Some(0)) => ControlFlow::Break(self.subscribers_reason),
                Step::Read(Some(len)) => self.hear(&requests[..len]),
                Step::Written(true) => ControlFlow::Continue(()),
                Step::Written(false) => {
                    // The subscriber may still say how far it has come.
                    (streams.send, streams.writing) = (None, [Bytes::new()]);
                    ControlFlow::Continue(())
                }
                Step::Read(None) => {
                    streams = Streams::default(); // until the subscriber connects again
                    ControlFlow::Continue(())
                }
            };
            self.account.update();
            let is_done = |_: &Ended| self.account.is_empty();
            if let Some(reason) = flow.break_value().or_else(|| self.stopping.filter(is_done)) {
                break reason;
            }
        };
        Box::pin(self.end(reason, streams)).await;
    }

    async fn next_step(
        &mut self,
        streams: &mut Streams,
        requests: &mut [u8],
        over: Pin<&mut impl Future<Output = Ended>>,
    ) -> Step {
        let Streams { send, recv, writing, absence } = streams;
        if writing[0].is_empty() && send.is_some() {
            writing[0] = self.account.next_write().unwrap_or_default();
        }
        let (can_take, is_writing) = (self.account.can_take(), !writing[0].is_empty());
        let watch_absence = || Box::pin(gone(self.hub.name.clone(), self.remote.clone())) as _;
        let command = poll_fn(|cx| self.has_command.poll(cx, |cx| self.commands.poll_recv(cx)));
        tokio::select! {
            biased;
            // Only the steps below make more to write, so this one cannot starve them.
            written = write_some(send.as_mut(), writing), if is_writing => Step::Written(written),
            command = command => Step::Command(command),
            read = read_some(recv.as_mut(), requests), if recv.is_some() => Step::Read(read),
            // After the last acknowledgements of a node that has gone.
            reason = over => Step::Over(reason),
            taken = async { self.account.take().await }, if can_take => Step::Taken(taken),
            () = async { absence.get_or_insert_with(watch_absence).await }, if recv.is_none() => {
                Step::Over(Ended::Dropped)
            }
        }
    }

    fn follow(&mut self, command: Command, streams: &mut Streams) -> ControlFlow<Ended> {
        match command {
            Command::Attach { received, send, recv } => {
                if self.account.resume(received).is_err() {
                    // It contradicts itself. It asks again, and has to begin anew.
                    return ControlFlow::Break(Ended::Down);
                }
                let writing = [self.answer.clone()];
                *streams = Streams { send: Some(send), recv: Some(recv), writing, absence: None };
            }
            Command::Flush(backlog, done) => self.account.add_flush(backlog, done),
            Command::Stop(reason) => self.stop(reason),
            Command::End(reason) => return ControlFlow::Break(reason),
        }
        ControlFlow::Continue(())
    }

    /// Takes no more messages than those that were sent by now.
    fn stop(&mut self, reason: Ended) {
        if self.stopping.is_none() {
            self.stopping = Some(reason);
            self.hub.dismiss(&self.remote);
        }
    }

    /// Follows the requests of the subscriber.
    fn hear(&mut self, data: &[u8]) -> ControlFlow<Ended> {
        if !std::mem::replace(&mut self.is_confirmed, true) {
            self.remote.peer.confirm_link();
        }
        let Ok(requests) = self.account.handle_data(data) else {
            // Only this link is in doubt. The subscriber has to begin anew.
            return ControlFlow::Break(Ended::Down);
        };
        for request in requests {
            match request {
                Request::Stop => {
                    self.subscribers_reason = Ended::Left;
                    self.stop(Ended::Left);
                }
                Request::Drain => self.stop(Ended::Dropped),
                _ => {}
            }
        }
        ControlFlow::Continue(())
    }

    async fn end(self: Box<Self>, reason: Ended, streams: Streams) {
        if let Some(settled) = self.account.before_close() {
            timeout(GOODBYE, settled).await.ok();
        }

        let Self { remote, account, commands, place, is_confirmed, .. } = *self;
        account.close(reason);
        drop((commands, place));
        if let (Some(mut send), Some(end)) = (streams.send, remote.end.get()) {
            // Not as a record, which a full stream would not take.
            send.reset(end.code()).ok();
        }
        let is_empty = remote.end.get().is_some_and(|end| end.messages == Some(0));
        let mut may_be_unknown = reason == Ended::Left && !is_empty;
        if let Some(mut recv) = streams.recv {
            // The end of the connection must not overtake the reset, which tells the subscriber what it lacks.
            may_be_unknown &= timeout(GOODBYE, skip_to_end(&mut recv)).await.is_err();
        }
        if !is_confirmed && !may_be_unknown {
            remote.peer.confirm_link();
        }
    }
}

/// Waits until the node of a subscriber without a stream says that there is no such subscription.
///
/// The subscriber's goodbye may have been lost. Or the subscriber is only busy with what it has received.
async fn gone(topic: String, remote: Arc<Remote>) {
    let question = Question { topic, subscription: remote.subscription };
    loop {
        tokio::time::sleep(DETACHED_MAX).await;
        if let Some(connection) = remote.peer.connection()
            && ask_for_subscription(&connection, &question).await == Some(false)
        {
            return;
        }
    }
}

/// Reads what has arrived. None if the stream has broken, and 0 bytes at its end.
async fn read_some(stream: Option<&mut Reader>, buffer: &mut [u8]) -> Option<usize> {
    match stream?.read(buffer).await {
        Ok(len) => Some(len),
        Err(end) => (end == StreamEnd::Finished).then_some(0),
    }
}

/// Writes as much as the stream takes. False if it has broken.
async fn write_some(stream: Option<&mut SendStream>, chunk: &mut [Bytes; 1]) -> bool {
    match stream {
        Some(stream) => stream.write_chunks(chunk).await.is_ok(),
        None => false,
    }
}
