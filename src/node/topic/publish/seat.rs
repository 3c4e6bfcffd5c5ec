//! `Seat`: the place of one worker in a pool. It owns the jobs that the worker has taken.
//!
//! Only the drop of a seat removes its worker. So a task that returns early, panics or is cancelled gives back what
//! is unfinished: a job goes to another worker or is undelivered, and a request ends with an error.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;

use super::feeder::open_inlet;
use crate::node::codec::Message;
use crate::node::identity::NodeId;
use crate::node::link::Request;
use crate::node::reason::Ended;
use crate::node::topic::loss::{Undeliverable, Undelivered};
use crate::node::topic::pool::{AskError, Asker, Job, News, Post, Rank, Responded, Response, Tag};
use crate::node::topic::reports::Reporter;
use crate::node::topic::state::TopicState;
use crate::node::wire::PoolTerms;
use crate::{Address, Receiver};

/// How many jobs a seat takes at once.
const JOBS: usize = 1024;

pub(in crate::node::topic) struct Seat<T: Message> {
    topic: Arc<TopicState<T>>,
    /// Keeps the receivers of what is undelivered open until the last report.
    _reporter: Reporter<Undelivered<T>>,
    pub(in crate::node::topic) post: Post<T>,
    /// The worker's node.
    node: NodeId,
    /// Gets no messages. Its address names the worker among the topic's subscribers.
    name: Receiver<T>,
    /// The unfinished jobs, each with its index among those of this worker.
    held: VecDeque<(u64, Job<T>)>,
    given: u64,
    /// The jobs of which the pool has yet to hear that they are finished.
    finished: Vec<Tag>,
    /// The indices of the held requests that are known to be abandoned.
    abandoned: Vec<u64>,
    /// What the drop reports as the reason.
    reason: Ended,
}

impl<T: Message> Seat<T> {
    /// Adds a worker to a pool.
    pub(in crate::node::topic) fn new(
        topic: &Arc<TopicState<T>>,
        terms: &PoolTerms,
        node: &NodeId,
        rank: Rank,
    ) -> Self {
        let name = topic.core.engine.options().name(format!("{} at {node}", topic.name));
        let name = name.inbox(1).receiver().expect("the size is valid");
        let post = Post { pool: topic.pool(&terms.name), worker: name.address().id() };

        let mut inlets = post.pool.inlets.lock();
        let before = post.pool.count_active();
        post.pool.join(post.worker, rank, terms.prefetch);
        if inlets.member.is_none() && !topic.is_service() && !post.pool.is_closed() {
            open_inlet(topic, &post.pool, &terms.name, &mut inlets);
        }
        topic.census.add_workers(post.pool.count_active() as isize - before as isize);
        drop(inlets);

        Self {
            topic: topic.clone(),
            _reporter: topic.undelivered.reporter(),
            post,
            node: node.clone(),
            name,
            held: VecDeque::new(),
            given: 0,
            finished: Vec::new(),
            abandoned: Vec::new(),
            reason: Ended::Down,
        }
    }

    pub(in crate::node::topic) fn address(&self) -> Address<T> {
        self.name.address()
    }

    /// Waits for news of the pool. If the worker `can_take` jobs, these are news, too, and are moved to `jobs`. The
    /// caller [holds](Self::hold) or [refuses](Self::refuse) each of them. Cancel safe.
    pub(super) async fn news(
        &self,
        can_take: bool,
        jobs: &mut VecDeque<Job<T>>,
    ) -> Result<News, Ended> {
        poll_fn(|cx| self.post.poll_news(cx, if can_take { JOBS } else { 0 }, jobs)).await
    }

    /// The worker is given this job next.
    pub(super) fn hold(&mut self, job: Job<T>) {
        self.held.push_back((self.given, job));
        self.given += 1;
    }

    /// How many jobs the worker was given.
    pub(super) fn given(&self) -> u64 {
        self.given
    }

    pub(super) fn unfinished(&self) -> u64 {
        self.held.len() as u64
    }

    /// No worker gets this job.
    pub(super) fn refuse(&mut self, job: Job<T>, reason: &Undeliverable) {
        self.finished.push(job.tag);
        self.topic.give_up(vec![job], &self.node, reason, &AskError::Undeliverable(reason.clone()));
    }

    /// Books what the worker says of its jobs.
    pub(super) fn handle_request(&mut self, request: &Request) {
        match *request {
            Request::Acknowledged(jobs) => {
                while let Some((_, job)) = self.held.pop_front_if(|(index, _)| *index < jobs) {
                    self.finished.push(job.tag);
                }
            }
            Request::Finished(index) => {
                let tag = self.release(index).map(|job| job.tag);
                self.finished.extend(tag);
            }
            Request::Rejected(index, ref cause) => {
                if let Some(job) = self.release(index) {
                    self.refuse(job, &Undeliverable::from_wire(cause));
                }
            }
            _ => {}
        }
    }

    /// Passes a response to its asker. Another stream may have brought it before.
    pub(super) fn respond(&mut self, index: u64, response: Response) {
        let Some(Job { asker, tag, .. }) = self.release(index) else { return };
        self.finished.push(tag);
        self.abandoned.retain(|known| *known != index);
        if let Some(asker) = asker {
            // The ask may be abandoned.
            drop(asker.send(Ok(Responded { server: self.node.clone(), response })));
        }
    }

    fn release(&mut self, index: u64) -> Option<Job<T>> {
        let position = self.held.binary_search_by_key(&index, |(index, _)| *index).ok()?;
        self.held.remove(position).map(|(_, job)| job)
    }

    /// Returns the indices of the requests that were abandoned since the last call.
    pub(super) fn find_abandoned(&mut self) -> Vec<u64> {
        let is_closed = |asker: &mut Asker| asker.is_closed();
        let held = self.held.iter_mut();
        let found = held.filter_map(|(index, job)| job.asker.take_if(is_closed).map(|_| *index));
        let found: Vec<_> = found.collect();
        self.abandoned.extend(&found);
        found
    }

    /// Returns the indices of all held requests that are known to be abandoned.
    pub(super) fn abandoned(&self) -> &[u64] {
        &self.abandoned
    }

    /// Tells the pool which jobs are finished, so that the worker has credit again.
    pub(super) fn update(&mut self) {
        if !self.finished.is_empty() {
            self.post.finish(self.finished.drain(..));
        }
    }

    /// Drops the seat, for this reason.
    pub(super) fn close(mut self, reason: Ended) {
        self.reason = reason;
    }
}

impl<T: Message> Drop for Seat<T> {
    fn drop(&mut self) {
        let Self { topic, post, node, held, finished, reason, .. } = self;
        // First this: the worker gets no further job, and no key moves twice.
        topic.change_workers(&post.pool, || post.end(*reason));

        let repeats_max = if topic.is_service() { 0 } else { topic.settings.repeats_max };
        let unfinished = held.drain(..).map(|(_, job)| job);
        let (mut returned, lost): (Vec<_>, Vec<_>) =
            unfinished.partition(|job| job.repeats < repeats_max);
        returned.iter_mut().for_each(|job| job.repeats += 1);

        finished.extend(lost.iter().map(|job| job.tag));
        let error = AskError::Lost { node: node.clone(), reason: *reason };
        topic.give_up(lost, node, &Undeliverable::Ended(*reason), &error);
        post.finish(finished.drain(..));

        topic.give_up_orphans(&post.pool, post.leave(node.clone(), *reason, returned));
    }
}
