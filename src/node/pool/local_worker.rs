//! `LocalWorker`: the task that gives jobs to a worker or a server on the publisher's own node.
//!
//! It does what the two ends of a link do, without bytes between them.

use std::collections::VecDeque;

use super::in_flight::{InFlight, News, Question};
use super::job::Job;
use super::recalls::Recalls;
use super::responder::Responder;
use crate::node::link::record::{Label, Note, Request};
use crate::node::link::{AnyMessage, Handover, Hub, Reception, Supplier, Supply};
use crate::node::{Ended, NodeId, Undeliverable};

pub(super) struct LocalWorker {
    node: NodeId,
    in_flight: InFlight,
    handover: Handover,
    recalls: Recalls,
    /// The copies of jobs that the worker's lane has yet to take.
    unsent: VecDeque<(Label, AnyMessage)>,
    /// The recall and the query that follow them.
    recall: Option<u64>,
    query: Option<u64>,
    /// An ask may have been abandoned since the server was last told.
    has_changed: bool,
    /// None when no further job comes.
    supplier: Option<Supplier>,
}

impl LocalWorker {
    pub(super) fn new(hub: &Hub, in_flight: InFlight, handover: Handover) -> Self {
        Self {
            node: hub.core.id.clone(),
            supplier: Some(handover.subscription.suppliers.add()),
            in_flight,
            handover,
            recalls: Recalls::default(),
            unsent: VecDeque::new(),
            recall: None,
            query: None,
            has_changed: false,
        }
    }

    pub(super) async fn run(mut self) {
        let mut jobs = VecDeque::new();
        let mut is_closing = false;
        let subscription = self.handover.subscription.clone();
        let reason = loop {
            let is_busy = self.is_busy();
            let Self { node, in_flight, handover, recalls, unsent, .. } = &mut self;
            let is_open = recalls.is_open(handover);
            let outcome = handover.news(1);
            let news = tokio::select! {
                biased;
                placed = place(handover, node, unsent), if is_busy => {
                    placed.map(|()| News::Jobs).ok_or(Ended::Dropped)
                }
                news = in_flight.news(!is_busy, &mut jobs) => news,
                () = outcome, if is_open => Ok(News::Jobs),
                () = subscription.suppliers.closing(), if !is_closing => {
                    is_closing = true;
                    in_flight.handle_request(&Request::Close(0));
                    Ok(News::Jobs)
                }
            };
            self.give(&mut jobs);
            match news {
                Ok(news) => self.tell_worker(news),
                // No other worker gets the jobs of a node that has left.
                Err(Ended::Left) => {}
                Err(_) => self.recalls.recall(&mut self.handover),
            }
            self.tell_pool();
            match news {
                Err(reason) => break reason,
                Ok(_) if self.in_flight.worker.is_through() => break Ended::Dropped,
                Ok(_) => {}
            }
        };
        if self.in_flight.unfinished() > 0 {
            subscription.note_loss();
        }
        self.in_flight.end(reason);
    }

    fn is_busy(&self) -> bool {
        self.handover.has_run() || !self.unsent.is_empty()
    }

    fn give(&mut self, jobs: &mut VecDeque<Job>) {
        self.in_flight.hold(jobs, |_, job| {
            let panicked = || Undeliverable::NotEncodable("its `clone` has panicked".to_owned());
            self.unsent.push_back((job.label(), job.message.try_clone().ok_or_else(panicked)?));
            Ok(0)
        });
    }

    /// Recalls jobs if that is due, and tells a server what is abandoned. As on a link, both follow the jobs before.
    fn tell_worker(&mut self, news: News) {
        match self.in_flight.review(news, false) {
            Some(Question::Recall(jobs)) => self.recall = Some(jobs),
            Some(Question::Query(jobs)) => self.query = Some(jobs),
            None => {}
        }
        self.has_changed |= news == News::Change;
        if self.is_busy() {
            return;
        }
        if std::mem::take(&mut self.has_changed)
            && let Some(responder) = Responder::of(&mut *self.handover.outcomes)
        {
            self.in_flight.find_abandoned().into_iter().for_each(|index| responder.abandon(index));
        }
        if let Some(recall) = self.recall.take() {
            self.recalls.handle_note(&mut self.handover, Note::Recall(recall));
        }
    }

    /// Tells the pool what the worker has finished, and answers a query.
    fn tell_pool(&mut self) {
        let query = if self.is_busy() { None } else { self.query.take() };
        let Self { in_flight, handover, recalls, .. } = self;
        recalls.recall_if_dropped(handover);
        if let Some(responder) = Responder::of(&mut *handover.outcomes) {
            for (index, response) in responder.take_responses() {
                in_flight.respond(index, response);
            }
        } else {
            let news = handover.take_news();
            let requests =
                Request::take_all(&mut &news[..]).expect("the receipts write whole requests");
            requests.iter().for_each(|request| in_flight.handle_request(request));
        }
        if let Some(recall) = recalls.take_ready(handover) {
            in_flight.handle_request(&Request::Ready(recall));
        }
        if let Some(query) = query {
            let status = recalls.status(handover, query);
            in_flight.handle_request(&Request::Status(status));
        }
        in_flight.update();
        if in_flight.take_completion() {
            self.supplier = None;
        }
    }
}

/// Sends one run of jobs, and waits until it has its numbers. None if the receiver has gone. Cancel safe.
async fn place(
    lane: &mut Handover,
    node: &NodeId,
    copies: &mut VecDeque<(Label, AnyMessage)>,
) -> Option<()> {
    if !lane.has_run() {
        lane.send_run(node, Supply::Copies(copies)).await?;
    }
    lane.place().await
}
