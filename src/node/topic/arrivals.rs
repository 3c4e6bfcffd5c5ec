//! What has arrived over a link, and how much of it the subscriber has handled.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::state::Frontier;
use crate::node::codec::{self, Message};
use crate::node::identity::NodeId;
use crate::node::link::{Incoming, Record, Unreadable};
use crate::{Progress, Sender, Seq};

/// After so many bytes, the publisher should hear what is handled: it keeps the messages until then.
const MUCH: usize = 128 << 10;

/// Makes what the subscriber receives out of a message, its node, and its number there.
pub(super) type Wrap<T, U> = fn(&NodeId, Seq, T) -> U;

pub(super) struct Arrivals<U: Send + 'static> {
    pub(super) incoming: Incoming,
    /// The link has everything for it above this number.
    pub(super) joined_at: Seq,
    /// To the subscriber.
    sender: Sender<U>,
    /// Messages whose numbers are known, and that the subscriber has yet to handle.
    batches: VecDeque<Batch>,
    /// How many messages were sent to it.
    sent: u64,
    /// How many messages it has handled.
    handled: u64,
    /// How many messages have a number that is known.
    numbered: u64,
    /// How many bytes have arrived since the link last looked what is handled.
    new_bytes: usize,
    /// The number of the last message here.
    last: Seq,
}

/// The messages of a link from one count to another, and the number of the last one here.
#[derive(Clone, Copy, Debug)]
struct Batch {
    from: u64,
    to: u64,
    last: Seq,
}

/// Why messages were not handed to the subscriber.
pub(super) enum Failure {
    /// Its receiver was dropped.
    Closed,
    /// The stream cannot be read any further.
    Unreadable(Unreadable),
    /// A message is not of the topic's type.
    Undecodable(String),
}

impl<U: Send + 'static> Arrivals<U> {
    pub(super) fn new(joined_at: Seq, message_max: usize, sender: Sender<U>) -> Self {
        let incoming = Incoming::new(joined_at, message_max);
        let (batches, last) = (VecDeque::new(), Seq::ZERO);
        Self {
            incoming,
            joined_at,
            sender,
            batches,
            sent: 0,
            handled: 0,
            numbered: 0,
            new_bytes: 0,
            last,
        }
    }

    /// So many bytes have arrived in the free space of `incoming`.
    pub(super) fn add_received(&mut self, len: usize) {
        self.incoming.add_received(len);
        self.new_bytes += len;
    }

    /// Hands what has arrived to the subscriber. Waits while its lane is full, which holds up the publisher.
    pub(super) async fn deliver<T: Message>(
        &mut self,
        count: &AtomicU64,
        node: &NodeId,
        wrap: Wrap<T, U>,
    ) -> Result<(), Failure> {
        let Self { incoming, sender, sent, .. } = self;
        let from = *sent;
        let (mut failure, mut has_more) = (None, true);
        while std::mem::take(&mut has_more) {
            let messages = std::iter::from_fn(|| match incoming.next_record() {
                Ok(Some(Record::Message(seq, bytes))) => match codec::decode(bytes) {
                    Ok(message) => Some(wrap(node, seq, message)),
                    Err(error) => {
                        failure = Some(Failure::Undecodable(error.to_string()));
                        None
                    }
                },
                Ok(Some(Record::Clock(_))) => {
                    has_more = true;
                    None
                }
                Ok(None) => None,
                Err(error) => {
                    failure = Some(Failure::Unreadable(error));
                    None
                }
            });
            match sender.send_batch_async(messages).await {
                Ok(messages) => *sent += messages as u64,
                Err(error) => {
                    *sent += error.sent as u64;
                    return Err(Failure::Closed);
                }
            }
        }
        // Relaxed: a count.
        count.fetch_add(*sent - from, Relaxed);
        failure.map_or(Ok(()), Err)
    }

    /// Finds out how many messages the subscriber has handled. Returns the count if it has risen.
    pub(super) async fn find_handled(&mut self, progress: &Progress) -> Option<u64> {
        self.find_numbers().await;
        self.new_bytes = 0;
        let (seq, before) = (progress.handled(), self.handled);
        while let Some(&Batch { from, to, last }) = self.batches.front() {
            if last > seq {
                // At most so many messages have a higher number.
                let above = last.get() - seq.get();
                self.handled = self.handled.max(from).max(to.saturating_sub(above));
                break;
            }
            self.handled = to;
            self.batches.pop_front();
        }
        (self.handled > before).then_some(self.handled)
    }

    /// Waits for the numbers of the messages that were sent to the subscriber.
    async fn find_numbers(&mut self) {
        let (from, to) = (self.numbered, self.sent);
        // Without a number, the receiver was dropped before it had got the messages.
        if to > from
            && let Ok(last) = self.sender.stamped_async().await
        {
            (self.numbered, self.last) = (to, last);
            match self.batches.back_mut() {
                // The first batch is waited for, and the others together after it.
                Some(back) if back.from > self.handled => (back.to, back.last) = (to, last),
                _ => self.batches.push_back(Batch { from, to, last }),
            }
        }
    }

    /// Tells the waiters how far the subscriber has come with the publisher's numbers.
    pub(super) async fn publish(&mut self, frontier: &Frontier) {
        self.find_numbers().await;
        let (remote, local) = (self.incoming.clock(), self.last);
        frontier.reached.send_modify(|reached| (reached.remote, reached.local) = (remote, local));
    }

    /// How many messages the subscriber has handled, as far as is known.
    pub(super) fn handled(&self) -> u64 {
        self.handled
    }

    /// Whether it may have messages to handle.
    pub(super) fn has_unhandled(&self) -> bool {
        self.sent > self.handled
    }

    /// The number of the last message of the first batch that is not handled.
    pub(super) fn first_unhandled(&self) -> Option<Seq> {
        self.batches.front().map(|batch| batch.last)
    }

    /// Whether much has arrived since the link last looked what is handled.
    pub(super) fn is_much(&self) -> bool {
        self.new_bytes >= MUCH
    }
}
