//! `Forwarder`: the task between the group and a subscriber on the publisher's own node.
//!
//! A subscriber needs one if it gets more than the bare message, begins with retained messages, or may be skipped.
//! Any other subscriber of this node is a member of the group itself.

use std::pin::pin;
use std::sync::Arc;

use crate::node::link::record::Label;
use crate::node::link::{Hub, Pace, Subscription, Visit, Wrap, push, try_clone};
use crate::node::{Ended, Gap, Message};
use crate::{Address, Receiver, RecvError, Sender, Seq, Ticket};

/// How many messages are forwarded at once.
const MESSAGES: usize = 256;

pub(crate) struct Forwarder<T: Message, U: Wrap<T>> {
    hub: Arc<Hub>,
    subscription: Arc<Subscription>,
    /// A stage: a message has its new number before it counts as handled. `reached` relies on that.
    member: Receiver<T>,
    sender: Sender<U>,
    address: Address<()>,
    /// The messages that were taken from the group just now.
    batch: Vec<(Seq, Option<T>)>,
    pace: Pace,
}

impl<T: Message, U: Wrap<T>> Forwarder<T, U> {
    pub(crate) fn new(
        hub: Arc<Hub>,
        subscription: Arc<Subscription>,
        mut member: Receiver<T>,
        (sender, address): (Sender<U>, Address<()>),
        pace: Pace,
    ) -> Self {
        member.stage();
        Self { hub, pace, subscription, member, sender, address, batch: Vec::new() }
    }

    /// Ends with the subscription, which removes the member from the group, or with the receiver.
    pub(crate) async fn run(mut self) {
        while self.wait_for_space().await.is_some() {
            let space = (self.sender.capacity() - self.sender.len()).clamp(1, MESSAGES);
            if take(&mut self.member, space, &mut self.batch).await.is_none() {
                break;
            }
            self.forward();
        }
    }

    /// Sends the batch. A message whose `clone` has panicked is counted as missed.
    fn forward(&mut self) {
        let Self { hub, sender, address, batch, .. } = self;
        for (seq, message) in batch.drain(..) {
            let wrapped =
                message.map(|it| U::wrap(&hub.core.id, Label { seq, repeats: 0 }, None, it));
            if !wrapped.is_some_and(|it| push(sender, it)) {
                address.add_missed(1);
            }
        }
    }

    /// Waits until the lane has a free slot, or deals with a slow subscriber.
    async fn wait_for_space(&mut self) -> Option<()> {
        let Self { pace, subscription, member, sender, .. } = self;
        if pace.waits() {
            sender.stamped_async().await.ok();
            member.handled(Seq::MAX);
            return sender.reserve_async().await.ok().map(drop);
        }

        let mut is_numbered = false;
        let caught_up = async {
            let last = sender.stamped_async().await.unwrap_or_default();
            is_numbered = true;
            member.handled(Seq::MAX);
            if sender.len() == sender.capacity() {
                subscription.progress.reached(last).await.ok();
            }
        };
        let is_in_time = pace.is_relieved(caught_up).await;
        if is_in_time || (is_numbered && sender.len() <= sender.capacity() / 2) {
            pace.recover();
            return Some(());
        }

        self.skip().await;
        if self.pace.missed() > 0 {
            if self.pace.removes() {
                self.hub.end_subscription(self.address.id(), Ended::Removed);
            }
            self.sender.stamped_async().await.ok();
            self.tell_gap()?.await.ok()?;
        }
        self.pace.recover();
        self.member.handled(Seq::MAX);
        Some(())
    }

    /// Skips messages until the subscriber has handled what it has, or until there is a reason to remove it.
    async fn skip(&mut self) {
        let Self { hub, subscription, member, sender, batch, pace, .. } = self;
        let mut caught_up = pin!(async {
            let last = sender.stamped_async().await.unwrap_or_default();
            subscription.progress.reached(last).await.ok();
        });
        while !pace.removes() || pace.missed() == 0 {
            tokio::select! {
                biased;
                () = &mut caught_up => return,
                taken = take(member, MESSAGES, batch) => if taken.is_none() { return },
            }
            if let (Some((first, _)), Some((last, _))) = (batch.first(), batch.last()) {
                subscription.own.add_gap(*first..=*last);
            }
            batch.iter().for_each(|(seq, _)| pace.miss(*seq));
            let missed = batch.drain(..).map(|(seq, it)| (Some(seq), it)).collect();
            hub.report(missed, &hub.core.id, &pace.reason());
        }
    }

    fn tell_gap(&mut self) -> Option<Ticket> {
        let (node, count) = (self.hub.core.id.clone(), Some(self.pace.recover()?.count));
        let gap = Gap { node, count, reason: self.pace.reason(), was_silent: false };
        self.hub.tell_gap(&self.address, gap)
    }
}

/// Waits for messages, and adds copies of `max` at most to the batch. None if the member has closed. Cancel safe.
async fn take<T: Message>(
    member: &mut Receiver<T>,
    max: usize,
    batch: &mut Vec<(Seq, Option<T>)>,
) -> Option<()> {
    let keep: Visit<'_, T> = &mut |seq, message| batch.push((seq, try_clone(message)));
    match member.handle_batch_ref_async(max, keep).await {
        Ok(_) => Some(()),
        Err(RecvError::Notice) => member.try_recv_event().ok().map(drop),
        Err(RecvError::Closed) => None,
    }
}

impl<T: Message, U: Wrap<T>> Drop for Forwarder<T, U> {
    /// The task may be cancelled with the node's runtime. The subscriber still gets what was sent to it.
    fn drop(&mut self) {
        if self.pace.missed() > 0 {
            self.address.assign_sent();
            drop(self.tell_gap());
            self.address.assign_sent();
        }
        if self.address.has_left() {
            // The member has stayed in the group until now. What it got after the subscriber's drop is no loss.
            self.member.address().set_internal();
        } else {
            let mut keep = |seq, message: &T| self.batch.push((seq, try_clone(message)));
            while self.member.try_handle_batch_ref(MESSAGES, &mut keep as Visit<'_, T>).is_ok() {}
            self.forward();
            self.member.handled(Seq::MAX);
        }
        self.address.add_missed(self.member.missed() + self.member.len() as u64);
    }
}
