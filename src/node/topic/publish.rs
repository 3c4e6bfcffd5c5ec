//! The publisher's side of a link: takes messages out of the topic's group, and sends them to a subscriber of another
//! node.
//!
//! One task owns a link over all connections. It takes what its receiver has, up to some 32 KiB, and writes that as one
//! chunk; meanwhile the next batch gathers. What the subscriber has not handled is kept, and sent again over the next
//! connection.
//!
//! The link ends in one of two ways. *In order*, if one of the nodes leaves: the subscriber still gets what was sent to
//! it. *At once*, if the subscriber or its node is gone, or it was removed: what it has not handled is undelivered.

use std::ops::ControlFlow;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quinn::{RecvStream, SendStream};
use tokio::sync::{mpsc, oneshot};

use super::batches::Batches;
use super::remote::{Command, Remote};
use super::state::{TopicState, Undeliverable};
use crate::node::codec::Message;
use crate::node::event::Event;
use crate::node::link::Request;
use crate::node::peers::Place;
use crate::node::reason::Ended;
use crate::node::wire::{Question, Subscribed, ask_for_subscription, encode_frame};
use crate::{Receiver, RecvError};

/// How long a subscriber may be without a stream while its node is connected.
const DETACHED_MAX: Duration = Duration::from_secs(10);

/// Serves one subscriber, until the link ends.
pub(super) struct Publishing<T: Message> {
    topic: Arc<TopicState<T>>,
    remote: Arc<Remote>,
    batches: Batches<T>,
    /// What the subscriber is told on each new stream.
    accepted: Subscribed,
    commands: mpsc::UnboundedReceiver<Command>,
    settling: Vec<Settling>,
    /// The link ends when the subscriber has handled everything.
    is_leaving: bool,
    /// The place of the subscription, with or without a connection.
    _place: Place,
}

/// A flush that waits until the first messages of the link are handled.
struct Settling {
    /// So many were taken out of the group.
    taken: u64,
    /// So many of them were sent, once they are taken.
    sent: Option<u64>,
    done: oneshot::Sender<()>,
}

/// The streams of the present connection, if there is one.
#[derive(Default)]
struct Streams {
    send: Option<SendStream>,
    recv: Option<RecvStream>,
    /// What the stream is taking.
    writing: [Bytes; 1],
}

/// What happens next.
enum Step {
    Command(Option<Command>),
    Over(Ended),
    Taken(Result<(), RecvError>),
    /// So many bytes have arrived; none if the stream has broken.
    Read(Option<usize>),
    /// False if the stream has broken.
    Written(bool),
}

impl<T: Message> Publishing<T> {
    /// Begins a link. `receiver` is a member of the topic's group.
    pub(super) fn new(
        topic: Arc<TopicState<T>>,
        remote: Arc<Remote>,
        receiver: Receiver<T>,
        commands: mpsc::UnboundedReceiver<Command>,
        place: Place,
    ) -> Self {
        // Makes sure that the engine has taken the receiver in.
        receiver.len();
        let joined_at = receiver.joined_at().unwrap_or_default();
        let batches = Batches::new(topic.clone(), remote.peer.id.clone(), receiver, joined_at);
        let accepted = Subscribed::Accepted { joined_at };
        let (settling, is_leaving) = (Vec::new(), false);
        Self { topic, remote, batches, accepted, commands, settling, is_leaving, _place: place }
    }

    pub(super) async fn run(mut self) {
        let peer = self.remote.peer.clone();
        let mut over = pin!(peer.over());
        let (mut streams, mut requests) = (Streams::default(), [0; 256]);
        let reason = loop {
            let flow = match self.next_step(&mut streams, &mut requests, over.as_mut()).await {
                Step::Command(Some(command)) => self.follow(command, &mut streams),
                // The topic forgets the link only after its end.
                Step::Command(None) => ControlFlow::Break(Ended::Left),
                Step::Over(reason) => ControlFlow::Break(reason),
                Step::Taken(Ok(())) => ControlFlow::Continue(()),
                // The last source has ended: the node has left, or the engine is closed.
                Step::Taken(Err(_)) => self.leave(),
                Step::Read(Some(0)) => ControlFlow::Break(Ended::Dropped),
                Step::Read(Some(len)) => self.hear(&requests[..len], &mut streams),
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
            self.settle();
            match flow {
                ControlFlow::Break(reason) => break reason,
                // The subscriber has handled its last message.
                ControlFlow::Continue(())
                    if self.is_leaving && self.batches.outgoing().is_settled() =>
                {
                    break Ended::Left;
                }
                ControlFlow::Continue(()) => {}
            }
        };
        self.end(reason, streams).await;
    }

    async fn next_step(
        &mut self,
        streams: &mut Streams,
        requests: &mut [u8],
        over: Pin<&mut impl Future<Output = Ended>>,
    ) -> Step {
        let Streams { send, recv, writing, .. } = streams;
        if writing[0].is_empty() && send.is_some() {
            if !self.batches.outgoing().has_unwritten() {
                self.batches.push_wanted_clock();
            }
            writing[0] = self.batches.outgoing().next_write().unwrap_or_default();
        }
        let (can_take, is_writing) = (self.batches.can_take(), !writing[0].is_empty());
        tokio::select! {
            biased;
            command = self.commands.recv() => Step::Command(command),
            reason = over => Step::Over(reason),
            read = read_some(recv.as_mut(), requests), if recv.is_some() => Step::Read(read),
            written = write_some(send.as_mut(), writing), if is_writing => Step::Written(written),
            taken = self.batches.take(), if can_take => Step::Taken(taken),
            () = gone(&self.topic.name, &self.remote), if recv.is_none() => Step::Over(Ended::Dropped),
        }
    }

    fn follow(&mut self, command: Command, streams: &mut Streams) -> ControlFlow<Ended> {
        match command {
            Command::Attach { received, send, recv } => {
                if self.batches.resume(received).is_err() {
                    // It contradicts itself. It asks again, and has to begin anew.
                    return ControlFlow::Break(Ended::Down);
                }
                let answer = encode_frame(&self.accepted).unwrap_or_default();
                *streams = Streams { send: Some(send), recv: Some(recv), writing: [answer.into()] };
            }
            Command::Settle(done) => {
                let taken = self.batches.taken_and_waiting();
                self.settling.push(Settling { taken, sent: None, done });
            }
            Command::Leave => return self.leave(),
            Command::End(reason) => return ControlFlow::Break(reason),
        }
        ControlFlow::Continue(())
    }

    /// Takes no more messages than those that were sent by now.
    fn leave(&mut self) -> ControlFlow<Ended> {
        if !std::mem::replace(&mut self.is_leaving, true) {
            for late in self.batches.take_last() {
                let reason = Undeliverable::Ended(Ended::Left);
                self.topic.refuse(late, &self.remote.peer.id, reason);
            }
        }
        ControlFlow::Continue(())
    }

    /// Follows the requests of the subscriber.
    fn hear(&mut self, data: &[u8], streams: &mut Streams) -> ControlFlow<Ended> {
        let Ok(requests) = self.batches.outgoing().handle_data(data) else {
            self.remote.peer.reject();
            // The subscriber connects again, and says where it is.
            *streams = Streams::default();
            return ControlFlow::Continue(());
        };
        for request in requests {
            match request {
                Request::Acknowledged(_) => {}
                Request::Wanted(seq) => self.batches.want_clock(seq),
                Request::Stop => return self.leave(),
                Request::Undecodable => return ControlFlow::Break(Ended::Undecodable),
            }
        }
        ControlFlow::Continue(())
    }

    /// Ends the flushes whose messages are handled.
    fn settle(&mut self) {
        let (taken, sent) = (self.batches.taken(), self.batches.outgoing().sent());
        let handled = self.batches.outgoing().acknowledged();
        self.remote.count(sent, handled);
        for settling in &mut self.settling {
            if settling.sent.is_none() && taken >= settling.taken {
                settling.sent = Some(sent);
            }
        }
        let is_done =
            |it: &mut Settling| it.done.is_closed() || it.sent.is_some_and(|sent| handled >= sent);
        for settling in self.settling.extract_if(.., is_done) {
            settling.done.send(()).ok(); // it may not wait any more
        }
    }

    async fn end(self, reason: Ended, streams: Streams) {
        let Self { topic, remote, batches, settling, commands, .. } = self;
        if let Some(mut send) = streams.send {
            // Not as a record, which a full stream would not take.
            drop(send.reset((reason as u32).into()));
        }
        if reason == Ended::Removed {
            remote.peer.note_removed(remote.subscription);
        }
        topic.forget(&remote);
        let (rest, node, name) = (batches.end(), remote.peer.id.clone(), topic.name.clone());
        topic.count_subscribers();
        let undelivered = rest.len() as u64;
        // A flush need not wait for the readers of what is undelivered.
        drop((settling, commands));
        topic.report(rest, &node, reason).await;
        topic.core.events.send(&Event::Unsubscribed { node, topic: name, reason, undelivered });
    }
}

/// Waits until the node of a subscriber without a stream says that there is no such subscription.
///
/// The subscriber's goodbye may have been lost. Or the subscriber is only busy with what it has received.
async fn gone(topic: &str, remote: &Remote) {
    let question = Question { topic: topic.to_owned(), subscription: remote.subscription };
    loop {
        tokio::time::sleep(DETACHED_MAX).await;
        if let Some(connection) = remote.peer.connection()
            // Boxed: each step of the link makes this future, and few poll it.
            && Box::pin(ask_for_subscription(&connection, &question)).await == Some(false)
        {
            return;
        }
    }
}

/// Reads what has arrived. None if the stream has broken, and 0 bytes at its end.
async fn read_some(stream: Option<&mut RecvStream>, buffer: &mut [u8]) -> Option<usize> {
    stream?.read(buffer).await.ok().map(|read| read.unwrap_or(0))
}

/// Writes as much as the stream takes. False if it has broken.
async fn write_some(stream: Option<&mut SendStream>, chunk: &mut [Bytes; 1]) -> bool {
    match stream {
        Some(stream) => stream.write_chunks(chunk).await.is_ok(),
        None => false,
    }
}
