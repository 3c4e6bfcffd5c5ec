//! `Job`: a message for one worker of a pool. `Response`: what a server makes of it.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use tokio::sync::oneshot;

use crate::Seq;
use crate::node::link::AnyMessage;
use crate::node::link::record::Label;
use crate::node::{Ended, NodeId, Undeliverable};

/// A job moves through several queues. Above 128 bytes, each move is a call of `memcpy`.
pub(crate) struct Job {
    pub(crate) message: AnyMessage,
    /// The message's sequence number, or 0.
    seq: Seq,
    /// How many workers may have begun the job before, or have refused it.
    pub(crate) repeats: u32,
    /// The workers that have failed at the job, each with its last failure.
    failures: Box<[Failure]>,
    /// Of a request: waits for the answer.
    pub(crate) asker: Option<Asker>,
    /// When the job was first seen, by [`Pool::age_ms`](super::Pool::age_ms).
    pub(crate) added_at_ms: u32,
    pub(crate) tag: Tag,
}

/// The time of a worker's link, as a count of its ticks.
pub(crate) type Tick = u64;

struct Failure {
    worker: u64,
    retry: Retry,
    /// The worker's jobs from this index on have come after its first failure at this job.
    later_from: u64,
}

/// Whether a worker that has failed at a job may get it again.
pub(crate) enum Retry {
    From(Tick),
    /// The worker would refuse the job again, for this reason.
    Never(Undeliverable),
}

/// What the schedule knows a job by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tag {
    /// How many jobs the pool had before.
    pub(crate) order: u64,
    /// The hash of the key.
    pub(crate) key: Option<u64>,
    /// The size of the message, if the pool has a limit in bytes. No job counts for more than that limit.
    pub(super) bytes: u32,
    pub(super) is_repeated: bool,
    /// The job is repeated, and will not be repeated again.
    pub(crate) is_last_try: bool,
    /// The job is a request, and its link has found that nothing waits for the answer.
    pub(crate) is_abandoned: bool,
    /// How often the job was [moved](super::schedule::Recall::Move) since it was added or repeated.
    pub(crate) moves: u8,
}

impl Job {
    #[inline]
    pub(crate) fn new(message: AnyMessage, seq: Option<Seq>, key: Option<u64>) -> Self {
        let tag = Tag {
            order: 0,
            key,
            bytes: 0,
            is_repeated: false,
            is_last_try: false,
            is_abandoned: false,
            moves: 0,
        };
        let seq = seq.unwrap_or_default();
        Self {
            message,
            seq,
            repeats: 0,
            failures: Box::default(),
            asker: None,
            added_at_ms: 0,
            tag,
        }
    }

    /// Returns the message's sequence number, if it has one.
    pub(crate) fn seq(&self) -> Option<Seq> {
        (self.seq > Seq::ZERO).then_some(self.seq)
    }

    pub(crate) fn label(&self) -> Label {
        Label { seq: self.seq, repeats: self.repeats }
    }

    /// Returns true, once, if nothing waits for the answer to this request any more.
    pub(crate) fn note_abandoned(&mut self) -> bool {
        let is_new = self.asker.take_if(|asker| asker.is_closed()).is_some();
        self.tag.is_abandoned |= is_new;
        is_new
    }

    /// The first `later_from` of a worker stays: after its later failures, a pool that is full of bad jobs may have no
    /// other job to give it.
    pub(crate) fn note_failure(&mut self, worker: u64, retry: Retry, later_from: u64) {
        let mut failures = std::mem::take(&mut self.failures).into_vec();
        match failures.iter_mut().find(|it| it.worker == worker) {
            Some(failure) => failure.retry = retry,
            None => failures.push(Failure { worker, retry, later_from }),
        }
        self.failures = failures.into();
    }

    /// Whether a worker has failed at this job, and has finished a later one. `finished_below` is from its `Health`.
    pub(crate) fn is_passed_by(&self, worker: u64, finished_below: u64) -> bool {
        self.failures.iter().any(|it| it.worker == worker && finished_below > it.later_from)
    }

    /// None if the worker has not failed at the job.
    #[inline]
    pub(crate) fn retry_at(&self, worker: u64) -> Option<&Retry> {
        self.failures.iter().find(|it| it.worker == worker).map(|it| &it.retry)
    }
}

pub(crate) type Asker = oneshot::Sender<Result<Responded, AskError>>;

/// The `Format` of a link's answers, whose type only the two ends of a service know.
pub(crate) type AnyFormat = Arc<dyn Any + Send + Sync>;

/// A response, as the asker gets it. The asker's own thread decodes the answer.
pub(crate) struct Responded {
    pub(crate) server: NodeId,
    pub(crate) response: Response,
}

pub(crate) enum Response {
    /// The answer of a server on the asker's node.
    Value(Box<dyn Any + Send + Sync>),
    Encoded(Vec<u8>, AnyFormat),
    /// The server has dropped the reply.
    Unanswered,
    /// The server has not got the request.
    BadRequest(Undeliverable),
    BadAnswer(Undeliverable),
    /// The server has not begun the request, and never will.
    Recalled,
}

/// The kinds of responses. The kind is the last byte, so the answer need not move.
const ANSWER: u8 = 0;
const UNANSWERED: u8 = 1;
const BAD_REQUEST: u8 = 2;
const BAD_ANSWER: u8 = 3;
const RECALLED: u8 = 4;

impl Response {
    pub(crate) fn into_wire(self) -> Vec<u8> {
        let (mut bytes, kind) = match self {
            Self::Value(_) => unreachable!("the responder of a link encodes its answers"),
            Self::Encoded(answer, _) => (answer, ANSWER),
            Self::Unanswered => (Vec::new(), UNANSWERED),
            Self::BadRequest(reason) => (reason.to_wire(), BAD_REQUEST),
            Self::BadAnswer(reason) => (reason.to_wire(), BAD_ANSWER),
            Self::Recalled => (Vec::new(), RECALLED),
        };
        bytes.push(kind);
        bytes
    }

    pub(crate) fn from_wire(mut bytes: Vec<u8>, format: &AnyFormat) -> Self {
        match bytes.pop() {
            Some(ANSWER) => Self::Encoded(bytes, format.clone()),
            Some(BAD_REQUEST) => Self::BadRequest(Undeliverable::from_wire(&bytes)),
            Some(BAD_ANSWER) => Self::BadAnswer(Undeliverable::from_wire(&bytes)),
            Some(RECALLED) => Self::Recalled,
            _ => Self::Unanswered,
        }
    }
}

/// Why a request has no answer. [`may_have_run`](Self::may_have_run) says whether it is safe to ask again.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AskError {
    /// The service has no server, or its last one has gone before it got the request.
    NoServer,
    /// As many requests wait for the key's server, or for any one, as the service's
    /// [capacity](crate::node::TopicOptions::capacity) allows. Or its
    /// [limit in bytes](crate::node::TopicOptions::capacity_bytes) is reached.
    Busy,
    /// This node has left before a server got the request.
    Left,
    /// The request is too large, or cannot be encoded or decoded.
    Undeliverable(Undeliverable),
    /// The time of [`within`](crate::node::Ask::within) is up.
    Timeout {
        /// False if the request still waited on this node. No server gets it then.
        may_have_run: bool,
    },
    /// The link to the server has ended after the request was sent.
    Lost {
        /// The server's node.
        node: NodeId,
        /// Why the link has ended.
        reason: Ended,
    },
    /// The server has dropped the [`Reply`](crate::Reply), for example in a panic.
    Unanswered {
        /// The server's node.
        node: NodeId,
    },
    /// The server has answered. The answer is too large, or cannot be encoded or decoded.
    BadAnswer {
        /// The server's node.
        node: NodeId,
        /// What is wrong with the answer.
        reason: Undeliverable,
    },
}

impl AskError {
    /// Returns false if it is certain that no server has got the request, or will get it.
    pub fn may_have_run(&self) -> bool {
        match self {
            Self::NoServer | Self::Busy | Self::Left | Self::Undeliverable(_) => false,
            Self::Timeout { may_have_run } => *may_have_run,
            Self::Lost { .. } | Self::Unanswered { .. } | Self::BadAnswer { .. } => true,
        }
    }
}

impl fmt::Display for AskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoServer => f.write_str("the service has no server"),
            Self::Busy => f.write_str("too many requests wait for a server"),
            Self::Left => f.write_str("this node has left"),
            Self::Undeliverable(reason) => reason.fmt(f),
            Self::Timeout { .. } => f.write_str("no answer in time"),
            Self::Lost { node, reason: Ended::Dropped } => {
                write!(f, "the server on {node} has ended")
            }
            Self::Lost { node, reason } => write!(f, "the server on {node} is lost: {reason}"),
            Self::Unanswered { node } => write!(f, "the server on {node} has given the request up"),
            Self::BadAnswer { node, reason } => write!(f, "bad answer from {node}: {reason}"),
        }?;
        f.write_str(match self.may_have_run() {
            true => "; the request may have run",
            false => "; the request has not run",
        })
    }
}

impl std::error::Error for AskError {}
