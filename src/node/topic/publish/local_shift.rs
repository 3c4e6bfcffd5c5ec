//! `LocalShift`: the task that gives jobs to a worker or a server on the publisher's own node.
//!
//! It does what the two ends of a link do, without bytes between them.

use std::collections::VecDeque;
use std::sync::Arc;

use super::seat::Seat;
use crate::Sender;
use crate::node::codec::Message;
use crate::node::link::{Label, Request};
use crate::node::reason::Ended;
use crate::node::topic::loss::Undeliverable;
use crate::node::topic::pool::Job;
use crate::node::topic::reports::try_clone;
use crate::node::topic::state::TopicState;
use crate::node::topic::subscription::{Ledger, Subscription, Wrap};

pub(in crate::node::topic) struct LocalShift<T: Message, U: Wrap<T>> {
    topic: Arc<TopicState<T>>,
    subscription: Arc<Subscription>,
    seat: Seat<T>,
    ledger: Ledger,
    lane: Lane<U>,
}

/// The way to the worker. One run at a time waits for its numbers, as on a link.
struct Lane<U: Send + 'static> {
    sender: Sender<U>,
    unsent: VecDeque<U>,
    /// How many messages the run has that waits for its numbers.
    run: Option<u64>,
}

impl<U: Send + 'static> Lane<U> {
    fn is_busy(&self) -> bool {
        self.run.is_some() || !self.unsent.is_empty()
    }

    /// Sends one run, and waits for its numbers. None if the receiver has gone. Cancel safe.
    async fn place(&mut self, ledger: &Ledger) -> Option<()> {
        if self.run.is_none() {
            let permit = self.sender.reserve_async().await.ok()?;
            ledger.begin_run();
            self.run = Some(permit.send_run(std::iter::from_fn(|| self.unsent.pop_front()))?);
        }
        let last = self.sender.stamped_async().await.ok()?;
        ledger.end_run(self.run.take()?, last);
        Some(())
    }
}

impl<T: Message, U: Wrap<T>> LocalShift<T, U> {
    pub(in crate::node::topic) fn new(
        topic: Arc<TopicState<T>>,
        subscription: Arc<Subscription>,
        seat: Seat<T>,
        sender: Sender<U>,
    ) -> Self {
        let ledger = match topic.is_service() {
            true => Ledger::of_server(&topic.core.engine, None),
            false => subscription.new_receipts(true),
        };
        let lane = Lane { sender, unsent: VecDeque::new(), run: None };
        Self { topic, subscription, seat, ledger, lane }
    }

    pub(in crate::node::topic) async fn run(mut self) {
        let mut jobs = VecDeque::new();
        let reason = loop {
            let Self { subscription, seat, ledger, lane, .. } = &mut self;
            let is_busy = lane.is_busy();
            let news = tokio::select! {
                biased;
                placed = lane.place(ledger), if is_busy => placed.map(|()| false).ok_or(Ended::Dropped),
                news = seat.news(!is_busy, &mut jobs) => news.map(|news| news.has_changed),
                () = ledger.news(&subscription.progress, 1), if ledger.is_open() => Ok(false),
            };
            jobs.drain(..).for_each(|job| self.give(job));
            self.book(news == Ok(true));
            match news {
                Err(reason) => break reason,
                Ok(_) if self.seat.post.is_through() => break Ended::Dropped,
                Ok(_) => {}
            }
        };
        if self.seat.unfinished() > 0 {
            self.subscription.note_loss();
        }
        self.seat.end(reason);
    }

    fn give(&mut self, job: Job<T>) {
        let Some(message) = try_clone(&job.message) else {
            let reason = Undeliverable::NotEncodable("its `clone` has panicked".to_owned());
            return self.seat.refuse(job, &reason);
        };
        let label = Label { seq: job.seq.unwrap_or_default(), repeats: job.repeats };
        self.lane.unsent.push_back(U::wrap(
            &self.topic.core.id,
            label,
            self.ledger.desk(),
            message,
        ));
        self.seat.hold(job);
    }

    /// Tells the seat what the worker has finished, and a server what is abandoned if the pool `has_changed`.
    fn book(&mut self, has_changed: bool) {
        let Self { subscription, seat, ledger, .. } = self;
        if let Some(desk) = ledger.desk() {
            if has_changed {
                seat.find_abandoned().into_iter().for_each(|index| desk.abandon(index));
            }
            for (index, response) in desk.take_responses() {
                seat.respond(index, response);
            }
        } else {
            let news = ledger.take_news(&subscription.progress);
            let requests =
                Request::take_all(&mut &news[..]).expect("the receipts write whole requests");
            requests.iter().for_each(|request| seat.handle_request(request));
            // No stream can lose a rejection here.
            ledger.confirm(u64::MAX);
        }
        seat.update();
    }
}
