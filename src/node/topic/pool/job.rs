//! `Job`: a message for one worker of a pool. `Response`: what a server makes of it.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use tokio::sync::oneshot;

use crate::Seq;
use crate::node::identity::NodeId;
use crate::node::reason::Ended;
use crate::node::topic::loss::Undeliverable;

pub(in crate::node::topic) struct Job<T> {
    pub(in crate::node::topic) message: T,
    /// The message's sequence number, if it has one.
    pub(in crate::node::topic) seq: Option<Seq>,
    /// How many workers have had the job before.
    pub(in crate::node::topic) repeats: u32,
    /// Of a request: waits for the answer.
    pub(in crate::node::topic) asker: Option<Asker>,
    pub(in crate::node::topic) tag: Tag,
}

/// What the schedule knows a job by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::node::topic) struct Tag {
    /// How many jobs the pool had before.
    pub(super) order: u64,
    /// The hash of the key.
    pub(super) key: Option<u64>,
    pub(super) is_repeated: bool,
}

impl<T> Job<T> {
    pub(in crate::node::topic) fn new(message: T, seq: Option<Seq>, key: Option<u64>) -> Self {
        Self {
            message,
            seq,
            repeats: 0,
            asker: None,
            tag: Tag { order: 0, key, is_repeated: false },
        }
    }
}

pub(in crate::node::topic) type Asker = oneshot::Sender<Result<Responded, AskError>>;

/// The `Format` of a link's answers, whose type only the two ends of a service know.
pub(in crate::node::topic) type AnyFormat = Arc<dyn Any + Send + Sync>;

/// A response, as the asker gets it. The asker's own thread decodes the answer.
pub(in crate::node::topic) struct Responded {
    pub(in crate::node::topic) server: NodeId,
    pub(in crate::node::topic) response: Response,
}

pub(in crate::node::topic) enum Response {
    /// The answer of a server on the asker's node.
    Value(Box<dyn Any + Send + Sync>),
    Encoded(Vec<u8>, AnyFormat),
    /// The server has dropped the reply.
    Unanswered,
    /// The server has not got the request.
    BadRequest(Undeliverable),
    BadAnswer(Undeliverable),
}

/// The kinds of responses. The kind is the last byte, so the answer need not move.
const ANSWER: u8 = 0;
const UNANSWERED: u8 = 1;
const BAD_REQUEST: u8 = 2;
const BAD_ANSWER: u8 = 3;

impl Response {
    pub(in crate::node::topic) fn into_wire(self) -> Vec<u8> {
        let (mut bytes, kind) = match self {
            Self::Value(_) => unreachable!("the desk of a link encodes its answers"),
            Self::Encoded(answer, _) => (answer, ANSWER),
            Self::Unanswered => (Vec::new(), UNANSWERED),
            Self::BadRequest(reason) => (reason.to_wire(), BAD_REQUEST),
            Self::BadAnswer(reason) => (reason.to_wire(), BAD_ANSWER),
        };
        bytes.push(kind);
        bytes
    }

    pub(in crate::node::topic) fn from_wire(mut bytes: Vec<u8>, format: &AnyFormat) -> Self {
        match bytes.pop() {
            Some(ANSWER) => Self::Encoded(bytes, format.clone()),
            Some(BAD_REQUEST) => Self::BadRequest(Undeliverable::from_wire(&bytes)),
            Some(BAD_ANSWER) => Self::BadAnswer(Undeliverable::from_wire(&bytes)),
            _ => Self::Unanswered,
        }
    }
}

/// Why a request has no answer. [`may_have_run`](Self::may_have_run) tells whether it is safe to ask again.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AskError {
    /// The service has no server, or its last one has gone before it got the request.
    NoServer,
    /// As many requests wait for the key's server, or for any one, as the service's
    /// [capacity](crate::node::TopicOptions::capacity) allows.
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
