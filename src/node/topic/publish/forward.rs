//! `Forwarder`: the task between the group and a subscriber on the publisher's own node.
//!
//! A subscriber needs one if it gets more than the bare message, begins with retained messages, or may be skipped.
//! Any other subscriber of this node is a member of the group itself.

use std::pin::pin;
use std::sync::Arc;

use tokio::time::timeout;

use crate::node::codec::Message;
use crate::node::link::Label;
use crate::node::reason::Ended;
use crate::node::topic::feed::{Slow, Visit};
use crate::node::topic::loss::{Gap, Undeliverable};
use crate::node::topic::reports::try_clone;
use crate::node::topic::state::TopicState;
use crate::node::topic::subscription::{Subscription, Wrap};
use crate::{Address, Receiver, RecvError, Sender, Seq};

/// How many messages are forwarded at once.
const MESSAGES: usize = 256;

pub(in crate::node::topic) struct Forwarder<T: Message, U: Wrap<T>> {
    pub(in crate::node::topic) topic: Arc<TopicState<T>>,
    pub(in crate::node::topic) subscription: Arc<Subscription>,
    pub(in crate::node::topic) member: Receiver<T>,
    pub(in crate::node::topic) sender: Sender<U>,
    pub(in crate::node::topic) address: Address<U>,
}

impl<T: Message, U: Wrap<T>> Forwarder<T, U> {
    /// Ends with the subscription, which removes the member from the group, or with the receiver.
    pub(in crate::node::topic) async fn run(mut self) {
        let mut batch = Vec::new();
        while self.wait_for_space().await.is_some() && self.forward(&mut batch).await.is_some() {}
    }

    /// Sends as many messages as the lane takes at once.
    async fn forward(&mut self, batch: &mut Vec<U>) -> Option<()> {
        let Self { topic, member, sender, address, .. } = self;
        let space = (sender.capacity() - sender.len()).clamp(1, MESSAGES);
        let wrap: Visit<'_, T> = &mut |seq, message: &T| match try_clone(message) {
            Some(copy) => {
                batch.push(U::wrap(&topic.core.id, Label { seq, repeats: 0 }, None, copy));
            }
            None => address.add_missed(1),
        };
        match member.recv_batch_ref_async(space, wrap).await {
            Ok(_) => sender.send_batch_async(batch.drain(..)).await.ok().map(drop),
            Err(RecvError::Notice) => member.try_recv_event().ok().map(drop),
            Err(RecvError::Closed) => None,
        }
    }

    /// Waits until the lane has a free slot, or deals with a slow subscriber.
    async fn wait_for_space(&mut self) -> Option<()> {
        let Self { topic, subscription, sender, .. } = self;
        // A message has its new number before it counts as handled: `reached` relies on that.
        if topic.settings.slow == Slow::Wait {
            sender.stamped_async().await.ok();
            return sender.reserve_async().await.ok().map(drop);
        }

        let mut is_numbered = false;
        let caught_up = async {
            let last = sender.stamped_async().await.unwrap_or_default();
            is_numbered = true;
            if sender.len() == sender.capacity() {
                subscription.progress.reached(last).await.ok();
            }
        };
        let is_in_time = timeout(topic.settings.patience, caught_up).await.is_ok();
        if is_in_time || (is_numbered && sender.len() <= sender.capacity() / 2) {
            return Some(());
        }
        self.skip().await
    }

    /// Skips messages until the subscriber has handled what it has, or removes it. Then tells it of the gap.
    async fn skip(&mut self) -> Option<()> {
        let Self { topic, subscription, member, sender, address } = self;
        let is_removal = topic.settings.slow == Slow::Remove;
        let reason =
            if is_removal { Undeliverable::Ended(Ended::Removed) } else { Undeliverable::Skipped };
        let (mut count, mut skipped) = (0, Vec::new());
        {
            let mut caught_up = pin!(async {
                let last = sender.stamped_async().await.unwrap_or_default();
                subscription.progress.reached(last).await.ok();
            });
            while !is_removal || count == 0 {
                let has_reader = topic.undelivered.has_receiver();
                let keep: Visit<'_, T> = &mut |seq: Seq, it: &T| {
                    skipped.push((Some(seq), has_reader.then(|| try_clone(it)).flatten()));
                };
                tokio::select! {
                    biased;
                    () = &mut caught_up => break,
                    taken = member.recv_batch_ref_async(MESSAGES, keep) => if taken.is_err() { break },
                }
                if let (Some((Some(first), _)), Some((Some(last), _))) =
                    (skipped.first(), skipped.last())
                {
                    subscription.own.add_gap(*first..=*last);
                }
                count += skipped.len() as u64;
                topic.report(skipped.drain(..), &topic.core.id, &reason);
            }
        }

        if count > 0 {
            if is_removal {
                topic.end_subscription(address.id(), Ended::Removed);
            }
            sender.stamped_async().await.ok();
            let gap =
                Gap { node: topic.core.id.clone(), count: Some(count), reason, was_silent: false };
            topic.tell_gap(address, gap)?.await.ok()?;
        }
        Some(())
    }
}

impl<T: Message, U: Wrap<T>> Drop for Forwarder<T, U> {
    fn drop(&mut self) {
        // The member has unread messages if the task was cancelled with its runtime.
        self.address.add_missed(self.member.missed() + self.member.len() as u64);
    }
}
