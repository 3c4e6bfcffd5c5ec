//! `Seat`: the place of one worker in a pool. It owns the jobs that the worker has taken.
//!
//! The drop of a seat removes its worker, too. So a task that returns early, panics or is cancelled gives back what
//! is unfinished: a job goes to another worker or is undelivered, and a request ends with an error.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;

use super::feeder::open_inlet;
use crate::Address;
use crate::node::codec::Message;
use crate::node::identity::NodeId;
use crate::node::link::Request;
use crate::node::reason::Ended;
use crate::node::topic::loss::{Undeliverable, Undelivered};
use crate::node::topic::pool::{AskError, Asker, Job, News, Post, Rank, Responded, Response, Tag};
use crate::node::topic::reports::{Reporter, discard};
use crate::node::topic::state::TopicState;
use crate::node::wire::PoolTerms;

/// How many jobs a seat takes at once.
const JOBS: usize = 1024;

pub(in crate::node::topic) struct Seat<T: Message> {
    topic: Arc<TopicState<T>>,
    /// Keeps the receivers of what is undelivered open until the last report.
    _reporter: Reporter<Undelivered<T>>,
    pub(in crate::node::topic) post: Post<T>,
    /// The worker's node.
    node: NodeId,
    /// Names the worker among the topic's subscribers. Its receiver has gone, so it refuses senders.
    name: Address<T>,
    /// The unfinished jobs, each with its index among those of this worker.
    held: VecDeque<(u64, Job<T>)>,
    given: u64,
    /// The jobs of which the pool has yet to hear that they are finished.
    finished: Vec<Tag>,
    has_ended: bool,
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
        let name = name.inbox(1).receiver().expect("the size is valid").address();
        let post = Post { pool: topic.pool(&terms.name), worker: name.id() };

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
            has_ended: false,
        }
    }

    pub(in crate::node::topic) fn address(&self) -> Address<T> {
        self.name.clone()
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
                let count = self.held.partition_point(|(index, _)| *index < jobs);
                self.finished.extend(self.held.drain(..count).map(|(_, job)| tag_of(job)));
            }
            Request::Finished(index) => {
                let tag = self.release(index).map(tag_of);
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
        let Some(Job { asker, tag, message, .. }) = self.release(index) else { return };
        discard(message);
        self.finished.push(tag);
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
        held.filter_map(|(index, job)| job.asker.take_if(is_closed).map(|_| *index)).collect()
    }

    /// Returns the indices of all requests of a server that are known to be abandoned.
    pub(super) fn abandoned(&self) -> impl Iterator<Item = u64> {
        self.held.iter().filter(|(_, job)| job.asker.is_none()).map(|(index, _)| *index)
    }

    /// Tells the pool which jobs are finished, so that the worker has credit again.
    pub(super) fn update(&mut self) {
        if !self.finished.is_empty() {
            self.post.finish(&self.finished);
            self.finished.clear();
        }
    }

    /// Removes the worker, for this reason. Returns how many jobs are given up with it.
    pub(super) fn end(&mut self, reason: Ended) -> u64 {
        self.has_ended = true;
        let Self { topic, post, node, held, finished, .. } = self;
        // First this: the worker gets no further job, and no key moves twice.
        topic.change_workers(&post.pool, || post.end(reason));

        let repeats_max = if topic.is_service() { 0 } else { topic.settings.repeats_max };
        let unfinished = held.drain(..).map(|(_, job)| job);
        let (mut returned, lost): (Vec<_>, Vec<_>) =
            unfinished.partition(|job| job.repeats < repeats_max);
        returned.iter_mut().for_each(|job| job.repeats += 1);

        let lost_count = lost.len();
        finished.extend(lost.iter().map(|job| job.tag));
        let error = AskError::Lost { node: node.clone(), reason };
        topic.give_up(lost, node, &Undeliverable::Ended(reason), &error);
        post.finish(finished);

        let orphans = post.leave(node.clone(), reason, returned);
        let orphan_count = orphans.as_ref().map_or(0, |(jobs, ..)| jobs.len());
        topic.give_up_orphans(&post.pool, orphans);
        (lost_count + orphan_count) as u64
    }
}

/// Drops a finished job.
#[inline]
fn tag_of<T>(job: Job<T>) -> Tag {
    discard(job.message);
    job.tag
}

impl<T: Message> Drop for Seat<T> {
    fn drop(&mut self) {
        if !self.has_ended {
            self.end(Ended::Down);
        }
    }
}
