//! `Shift`: the account of a link to a worker or a server on another node.
//!
//! The [seat](super::seat) owns the jobs. The shift turns them into the bytes of the link, and reads the outcomes.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use super::books::{Books, Halt};
use super::seat::Seat;
use crate::Seq;
use crate::node::codec::{Format, Message};
use crate::node::link::{Label, Malformed, Outgoing, Request};
use crate::node::reason::Ended;
use crate::node::topic::loss::Undeliverable;
use crate::node::topic::pool::{AnyFormat, Job, Response};
use crate::node::topic::remote::Remote;
use crate::node::topic::state::TopicState;
use crate::node::wire::LinkEnd;

/// A server keeps its responses until they are confirmed. That happens after so many, or after so many bytes.
const UNCONFIRMED_MAX: usize = 64;
const UNCONFIRMED_BYTES_MAX: usize = 64 << 10;
/// What a response may take beyond the largest answer: its kind, or a cause.
const RESPONSE_EXTRA: usize = 1 << 10;

pub(in crate::node::topic) struct Shift<T: Message> {
    topic: Arc<TopicState<T>>,
    remote: Arc<Remote<T>>,
    seat: Seat<T>,
    format: Format<T>,
    message_max: usize,
    outgoing: Outgoing,
    joined_at: Seq,
    /// The jobs that were taken from the pool just now.
    jobs: VecDeque<Job<T>>,
    /// Of a server.
    responses: Option<Responses>,
    /// What the drop reports as the reason.
    reason: Ended,
}

pub(in crate::node::topic) struct Responses {
    format: AnyFormat,
    bytes_max: usize,
    /// The parts of the next response.
    partial: Vec<u8>,
    unconfirmed: usize,
    unconfirmed_bytes: usize,
}

impl Responses {
    pub(in crate::node::topic) fn new(format: AnyFormat, answer_max: usize) -> Self {
        let bytes_max = answer_max.saturating_add(RESPONSE_EXTRA);
        Self { format, bytes_max, partial: Vec::new(), unconfirmed: 0, unconfirmed_bytes: 0 }
    }

    fn add_part(&mut self, part: &[u8]) -> Result<(), Malformed> {
        self.partial.extend_from_slice(part);
        if self.partial.len() > self.bytes_max { Err(Malformed) } else { Ok(()) }
    }

    /// Returns the response whose parts have come, and whether it is time for a confirmation.
    fn take(&mut self) -> (Response, bool) {
        self.unconfirmed += 1;
        self.unconfirmed_bytes += self.partial.len();
        let is_due =
            self.unconfirmed >= UNCONFIRMED_MAX || self.unconfirmed_bytes >= UNCONFIRMED_BYTES_MAX;
        if is_due {
            (self.unconfirmed, self.unconfirmed_bytes) = (0, 0);
        }
        (Response::from_wire(std::mem::take(&mut self.partial), &self.format), is_due)
    }
}

impl<T: Message> Shift<T> {
    pub(in crate::node::topic) fn new(
        topic: Arc<TopicState<T>>,
        remote: Arc<Remote<T>>,
        (seat, joined_at): (Seat<T>, Seq),
        (format, message_max): (Format<T>, usize),
        responses: Option<Responses>,
    ) -> Self {
        Self {
            topic,
            remote,
            seat,
            format,
            message_max,
            outgoing: Outgoing::new(joined_at),
            joined_at,
            jobs: VecDeque::new(),
            responses,
            reason: Ended::Down,
        }
    }

    /// Makes a chunk of the jobs that were taken.
    fn push_jobs(&mut self) {
        let Self { seat, format, message_max, outgoing, joined_at, jobs, .. } = self;
        for job in jobs.drain(..) {
            let number = Seq::new(joined_at.get() + seat.given() + 1);
            let pushed = outgoing.push(number, |out| {
                Label { seq: job.seq.unwrap_or_default(), repeats: job.repeats }.put(out);
                format.encode(&job.message, *message_max, out)
            });
            match pushed {
                Ok(()) => seat.hold(job),
                Err(error) => seat.refuse(job, &Undeliverable::not_encoded(*error)),
            }
        }
        outgoing.flush();
    }

    fn handle_request(&mut self, request: &Request) -> Result<(), Malformed> {
        let Self { seat, outgoing, responses, .. } = self;
        outgoing.handle_request(request)?;
        match (request, responses) {
            (Request::Part(part), Some(responses)) => responses.add_part(part)?,
            (&Request::Response(index, ref part), Some(responses)) => {
                responses.add_part(part)?;
                let (response, is_due) = responses.take();
                seat.respond(index, response);
                if is_due {
                    outgoing.push_confirmed(index);
                }
                // The server has all requests up to this one, so no stream has to carry them again.
                outgoing.handle_request(&Request::Acknowledged(
                    outgoing.acknowledged().max(index + 1),
                ))?;
            }
            (_, Some(_)) => {}
            (_, None) => seat.handle_request(request),
        }
        Ok(())
    }
}

impl<T: Message> Books<T> for Shift<T> {
    const READ_BYTES: usize = 16 << 10;

    fn can_take(&self) -> bool {
        true
    }

    async fn take(&mut self) -> Result<(), Halt> {
        let is_full = self.outgoing.kept_bytes() >= self.topic.core.limits.unhandled_bytes;
        // A server says nothing of a request before its response, so only the prefetch limits its link.
        let can_take = !self.outgoing.has_unwritten() && (!is_full || self.responses.is_some());
        let news = self.seat.news(can_take, &mut self.jobs).await.map_err(Halt::End)?;

        self.push_jobs();
        if news.has_changed {
            for index in self.seat.find_abandoned() {
                self.outgoing.push_abandoned(index);
            }
        }
        if news.is_closed { Err(Halt::Closed) } else { Ok(()) }
    }

    fn next_write(&mut self) -> Option<Bytes> {
        self.outgoing.next_write()
    }

    fn resume(&mut self, received: u64) -> Result<(), Malformed> {
        self.outgoing.resume(received)?;
        if let Some(responses) = &mut self.responses {
            responses.partial.clear();
            self.seat.abandoned().for_each(|index| self.outgoing.push_abandoned(index));
        }
        Ok(())
    }

    fn handle_data(&mut self, data: &[u8]) -> Result<Vec<Request>, Malformed> {
        let requests = self.outgoing.read_requests(data)?;
        requests.iter().try_for_each(|request| self.handle_request(request))?;
        Ok(requests)
    }

    fn update(&mut self) {
        self.seat.update();
        self.remote.count(self.seat.given(), self.seat.given() - self.seat.unfinished());
    }

    fn is_empty(&self) -> bool {
        self.seat.post.is_through()
    }

    fn close(mut self, reason: Ended) {
        self.reason = reason;
    }
}

impl<T: Message> Drop for Shift<T> {
    fn drop(&mut self) {
        self.remote.stop_listening();
        self.jobs.drain(..).for_each(|job| self.seat.hold(job));
        let end = LinkEnd { reason: self.reason, messages: Some(self.seat.unfinished()) };
        let undelivered = self.seat.end(self.reason);
        self.topic.forget(&self.remote, end, undelivered);
    }
}
