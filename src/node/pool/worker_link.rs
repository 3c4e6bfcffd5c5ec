//! `WorkerLink`: the publisher's end of a link to a worker or a server on another node.
//!
//! [`InFlight`] owns the jobs. The link turns them into bytes, and reads the outcomes.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use smallbox::smallbox;

use super::in_flight::{InFlight, News, Question};
use super::job::{AnyFormat, Job, Response};
use crate::Seq;
use crate::node::codec::Agreed;
use crate::node::link::record::{Malformed, Outgoing, Request};
use crate::node::link::{Halt, Hub, Remote, Source, Taking};
use crate::node::quic::Acknowledged;
use crate::node::wire::LinkEnd;
use crate::node::{Ended, Undeliverable};

/// A server keeps its responses until they are confirmed. That happens after so many, or after so many bytes.
const UNCONFIRMED_MAX: usize = 64;
const UNCONFIRMED_BYTES_MAX: usize = 64 << 10;
/// What a response may take beyond the largest answer: its kind, or a cause.
const RESPONSE_EXTRA: usize = 1 << 10;

pub(crate) struct WorkerLink {
    hub: Arc<Hub>,
    remote: Arc<Remote>,
    in_flight: InFlight,
    agreed: Agreed,
    outgoing: Outgoing,
    joined_at: Seq,
    /// The jobs that were taken from the pool just now.
    jobs: VecDeque<Job>,
    /// The count of the connection at the last tick.
    full_packets: u64,
    /// Of a server.
    responses: Option<Responses>,
    /// What the drop reports as the reason.
    reason: Ended,
}

struct Responses {
    format: AnyFormat,
    bytes_max: usize,
    /// The parts of the next response.
    partial: Vec<u8>,
    unconfirmed: usize,
    unconfirmed_bytes: usize,
}

impl Responses {
    fn new(Agreed { format, wire_max, .. }: Agreed) -> Self {
        let bytes_max = wire_max.saturating_add(RESPONSE_EXTRA);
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

impl WorkerLink {
    pub(crate) fn new(
        hub: Arc<Hub>,
        remote: Arc<Remote>,
        (in_flight, joined_at): (InFlight, Seq),
        agreed: Agreed,
        answers: Option<Agreed>,
    ) -> Self {
        Self {
            hub,
            remote,
            in_flight,
            agreed,
            outgoing: Outgoing::new(joined_at),
            joined_at,
            jobs: VecDeque::new(),
            full_packets: 0,
            responses: answers.map(Responses::new),
            reason: Ended::Down,
        }
    }

    /// Makes a chunk of the jobs that were taken.
    fn push_jobs(&mut self) {
        let Self { in_flight, agreed, outgoing, joined_at, jobs, .. } = self;
        in_flight.hold(jobs, |index, job| {
            let before = outgoing.buffered_bytes();
            let pushed = outgoing.push(Seq::new(joined_at.get() + index + 1), |out| {
                job.label().put(out);
                job.message.encode(agreed, out)
            });
            pushed.map_err(|error| Undeliverable::not_encoded(*error))?;
            Ok(outgoing.buffered_bytes() - before)
        });
        outgoing.flush();
    }

    fn handle_request(&mut self, request: &Request) -> Result<(), Malformed> {
        let Self { in_flight, outgoing, responses, .. } = self;
        outgoing.handle_request(request)?;
        match (request, responses) {
            (Request::Part(part), Some(responses)) => responses.add_part(part)?,
            (&Request::Response(index, ref part), Some(responses)) => {
                responses.add_part(part)?;
                let (response, is_due) = responses.take();
                in_flight.respond(index, response);
                if is_due {
                    outgoing.push_confirmed(index);
                }
            }
            (Request::Ready(_) | Request::Status(_) | Request::Close(_), _) | (_, None) => {
                in_flight.handle_request(request);
            }
            (_, Some(_)) => {}
        }
        if let Request::Finished(index)
        | Request::Rejected(index, _)
        | Request::Response(index, _) = request
        {
            // The worker has all jobs up to this one, so no stream has to carry them again.
            outgoing.release(index + 1);
        }
        Ok(())
    }

    async fn take_news(&mut self) -> Result<(), Halt> {
        let can_take = !self.outgoing.has_unwritten();
        let news = self.in_flight.news(can_take, &mut self.jobs).await.map_err(Halt::End)?;

        self.push_jobs();
        if news == News::Change {
            for index in self.in_flight.find_abandoned() {
                self.outgoing.push_abandoned(index);
            }
        }
        let has_moved = news == News::Tick && self.has_backlog_moved();
        self.in_flight
            .review(news, has_moved)
            .into_iter()
            .for_each(|it| ask(&mut self.outgoing, it));
        Ok(())
    }

    /// Whether the connection has delivered a part of a backlog since the last call. The streams share the line, so a
    /// job can also wait for the bytes of other topics.
    fn has_backlog_moved(&mut self) -> bool {
        let Some(connection) = self.remote.peer.connection() else { return false };
        let full_packets = Acknowledged::of(&connection).full_packets;
        full_packets > std::mem::replace(&mut self.full_packets, full_packets)
    }
}

fn ask(outgoing: &mut Outgoing, question: Question) {
    match question {
        Question::Recall(jobs) => outgoing.push_recall(jobs),
        Question::Query(jobs) => outgoing.push_query(jobs),
    }
}

impl Source for WorkerLink {
    fn read_bytes(&self) -> usize {
        16 << 10
    }

    fn can_take(&self) -> bool {
        true
    }

    fn take(&mut self) -> Taking<'_> {
        smallbox!(self.take_news())
    }

    fn next_write(&mut self) -> Option<Bytes> {
        self.outgoing.next_write()
    }

    fn resume(&mut self, received: u64) -> Result<(), Malformed> {
        self.outgoing.resume(received)?;
        self.in_flight.open_questions().for_each(|it| ask(&mut self.outgoing, it));
        if let Some(responses) = &mut self.responses {
            responses.partial.clear();
            self.in_flight.abandoned().for_each(|index| self.outgoing.push_abandoned(index));
        }
        Ok(())
    }

    fn handle_data(&mut self, data: &[u8]) -> Result<Vec<Request>, Malformed> {
        let requests = self.outgoing.read_requests(data)?;
        requests.iter().try_for_each(|request| self.handle_request(request))?;
        Ok(requests)
    }

    fn update(&mut self) {
        self.in_flight.update();
        if self.in_flight.take_completion() {
            self.outgoing.push_complete();
        }
        self.remote
            .count(self.in_flight.given(), self.in_flight.given() - self.in_flight.unfinished());
    }

    fn is_empty(&self) -> bool {
        self.in_flight.worker.is_through()
    }

    fn close(mut self: Box<Self>, reason: Ended) {
        self.reason = reason;
    }
}

impl Drop for WorkerLink {
    fn drop(&mut self) {
        self.remote.stop_listening();
        self.in_flight.hold(&mut self.jobs, |_, _| Ok(0));
        let end = LinkEnd { reason: self.reason, messages: Some(self.in_flight.unfinished()) };
        let undelivered = self.in_flight.end(self.reason);
        self.hub.forget(&self.remote, end, undelivered);
    }
}
