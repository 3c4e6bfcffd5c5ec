//! Takes messages out of a topic's group, and encodes them for one subscriber.

use std::sync::Arc;

use super::state::{TopicState, Undeliverable};
use crate::node::codec::{self, Message};
use crate::node::identity::NodeId;
use crate::node::link::{Malformed, Outgoing};
use crate::{Event, Group, Receiver, RecvError, Seq, TryRecvError};

/// A chunk has about so many bytes.
const CHUNK: usize = 32 << 10;
/// How many messages are taken before their size is looked at.
const MESSAGES: usize = 64;

pub(super) struct Batches<T: Message> {
    /// A member of the topic's group. None when the link ends.
    receiver: Option<Receiver<T>>,
    /// The subscriber waits for the clock, up to this number.
    wanted: Option<Seq>,
    /// The clock that it was told last.
    told: Seq,
    encoder: Encoder<T>,
}

struct Encoder<T: Message> {
    topic: Arc<TopicState<T>>,
    /// The subscriber's node.
    node: NodeId,
    outgoing: Outgoing,
    /// How many messages were taken out of the group.
    taken: u64,
}

impl<T: Message> Encoder<T> {
    #[inline]
    fn push(&mut self, seq: Seq, message: &T) {
        self.taken += 1;
        let Self { topic, node, outgoing, .. } = self;
        let encoded = outgoing.push(seq, |out| {
            let start = out.len();
            codec::encode(message, out)
                .map_err(|error| Undeliverable::NotEncodable(error.to_string()))?;
            let len = out.len() - start;
            if len > topic.message_max { Err(Undeliverable::TooLarge { len }) } else { Ok(()) }
        });
        if let Err(reason) = encoded {
            topic.refuse(message.clone(), node, reason);
        }
    }
}

impl<T: Message> Batches<T> {
    pub(super) fn new(
        topic: Arc<TopicState<T>>,
        node: NodeId,
        receiver: Receiver<T>,
        joined_at: Seq,
    ) -> Self {
        let encoder = Encoder { topic, node, outgoing: Outgoing::new(joined_at), taken: 0 };
        Self { receiver: Some(receiver), wanted: None, told: Seq::ZERO, encoder }
    }

    pub(super) fn outgoing(&mut self) -> &mut Outgoing {
        &mut self.encoder.outgoing
    }

    /// How many messages were taken out of the group.
    pub(super) fn taken(&self) -> u64 {
        self.encoder.taken
    }

    /// How many messages were taken out of the group, or wait there.
    pub(super) fn taken_and_waiting(&self) -> u64 {
        self.encoder.taken + self.receiver.as_ref().map_or(0, |receiver| receiver.len() as u64)
    }

    /// Whether the next chunk may be taken. While one is on its way, the next gathers in the group.
    pub(super) fn can_take(&self) -> bool {
        let Encoder { topic, outgoing, .. } = &self.encoder;
        self.receiver.is_some()
            && !outgoing.has_unwritten()
            && outgoing.kept_bytes() < topic.core.limits.unhandled_bytes
    }

    /// Waits for messages, or for the clock if it is wanted, and makes a chunk of what is there.
    ///
    /// Cancel safe: it takes nothing before its last wait is over.
    pub(super) async fn take(&mut self) -> Result<(), RecvError> {
        let Self { receiver: Some(receiver), wanted, encoder, .. } = self else {
            return Err(RecvError::Closed);
        };
        let waited = if wanted.is_some() {
            receiver.recv_event_async().await.map(|event| {
                if let Event::Message(seq, message) = event {
                    encoder.push(seq, &message);
                }
                MESSAGES
            })
        } else {
            receiver.recv_batch_ref_async(MESSAGES, |seq, message| encoder.push(seq, message)).await
        };
        // Fewer messages than asked for are all that there are.
        let mut has_more = match waited {
            Ok(taken) => taken == MESSAGES,
            Err(RecvError::Closed) => return Err(RecvError::Closed),
            Err(_) => true,
        };
        while has_more && encoder.outgoing.buffered_bytes() < CHUNK {
            has_more = take_more(receiver, encoder);
        }
        encoder.outgoing.flush();
        Ok(())
    }

    /// The subscriber waits for the clock, up to this number; with 0, it waits no more.
    pub(super) fn want_clock(&mut self, seq: Seq) {
        self.wanted = (seq > Seq::ZERO).then_some(seq);
    }

    /// Another stream takes over, for a subscriber that has received so many messages.
    pub(super) fn resume(&mut self, received: u64) -> Result<(), Malformed> {
        self.told = Seq::ZERO;
        self.encoder.outgoing.resume(received)
    }

    /// Tells the clock to a subscriber that waits for it. To be called when the stream has taken everything, so that
    /// there is never more than one such record.
    pub(super) fn push_wanted_clock(&mut self) {
        if let Some(seq) = self.wanted
            && let Some(receiver) = &mut self.receiver
            && let clock = receiver.caught_up_to()
            && clock > self.told
        {
            self.told = clock;
            self.encoder.outgoing.push_clock(clock);
            if clock >= seq {
                self.wanted = None;
            }
        }
    }

    /// Leaves the group, and takes what was sent to the subscriber before. Returns what an outbox has sent since.
    pub(super) fn take_last(&mut self) -> Vec<T> {
        let Some(mut receiver) = self.receiver.take() else { return Vec::new() };
        let Self { encoder, .. } = self;
        let group = encoder.topic.group.clone();
        leave(&group, &mut receiver, |seq, message| encoder.push(seq, &message));
        encoder.outgoing.flush();
        receiver.into_unread()
    }

    /// Ends the link. Returns the messages that the subscriber has not handled, the earliest first.
    pub(super) fn end(self) -> Vec<T> {
        let Encoder { topic, outgoing, .. } = self.encoder;
        let mut rest = Vec::new();
        outgoing.end(|bytes| match codec::decode(bytes) {
            Ok(message) => rest.push(message),
            // Some types can be encoded, and not decoded.
            Err(_) => topic.count_undelivered(1),
        });
        if let Some(mut receiver) = self.receiver {
            leave(&topic.group, &mut receiver, |_, message| rest.push(message));
            rest.extend(receiver.into_unread());
        }
        rest
    }
}

/// Lets a receiver leave the group, and takes what was sent to it before.
fn leave<T: Message>(group: &Group<T>, receiver: &mut Receiver<T>, mut take: impl FnMut(Seq, T)) {
    // First what was sent by now: broadcasts that have no number when the receiver leaves are not for it.
    let mut sent = receiver.len();
    let mut has_left = false;
    loop {
        if sent == 0 && !std::mem::replace(&mut has_left, true) {
            group.leave(&receiver.address());
        }
        let most = if has_left { usize::MAX } else { sent };
        match receiver.try_recv_batch(most, &mut take) {
            Ok(taken) => sent = sent.saturating_sub(taken),
            Err(TryRecvError::Notice) => drop(receiver.try_recv_event()),
            Err(_) if has_left => return,
            Err(_) => sent = 0,
        }
    }
}

/// Takes messages that are there. Returns false if there are none.
fn take_more<T: Message>(receiver: &mut Receiver<T>, encoder: &mut Encoder<T>) -> bool {
    match receiver.try_recv_batch_ref(MESSAGES, |seq, message| encoder.push(seq, message)) {
        Ok(_) => true,
        Err(TryRecvError::Notice) => receiver.try_recv_event().is_ok(),
        Err(_) => false,
    }
}
