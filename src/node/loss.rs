//! A message that does not arrive, as the two ends are told of it: `Undelivered` and `Gap`.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Seq;
use crate::engine::Missing;
use crate::node::codec::EncodeError;
use crate::node::{Ended, NodeId};

/// How many bytes of an error's text the other node is told.
const TEXT_MAX: usize = 300;

/// A message that a pool, a skipped subscriber or another node may not have handled.
/// [`Topic::undelivered`](super::Topic::undelivered) yields them.
///
/// ```
/// # let folder = tempfile::tempdir()?;
/// # let start = || mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new());
/// # let (here, there) = (start()?, start()?);
/// let topic = here.topic::<u32>("orders")?;
/// let mut undelivered = topic.undelivered();
/// let mut orders = there.topic::<u32>("orders")?.subscribe()?;
/// topic.publisher().send(7)?;
///
/// orders.recv()?;
/// drop(orders); // has received the order, and has not handled it
/// let (_, lost) = undelivered.recv()?;
/// assert_eq!((lost.message, &lost.node), (7, there.id()));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Undelivered<T> {
    /// The message.
    pub message: T,
    /// The subscriber's node. For a pool without a worker: that of its last worker, or this node if it never had one.
    pub node: NodeId,
    /// Why.
    pub reason: Undeliverable,
    /// The message's sequence number on this node. A broadcast has the same one in its report for each subscriber.
    ///
    /// None for a message to one subscriber whose subscription has ended before the message had a number.
    pub seq: Option<Seq>,
}

/// Why [`Topic::flush`](super::Topic::flush) has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{undelivered} {} undelivered", if *.undelivered == 1 { "message is" } else { "messages are" })]
#[non_exhaustive]
pub struct FlushError {
    /// How many messages were undelivered since the last flush. A broadcast counts once for each subscriber.
    pub undelivered: u64,
}

/// Why a message is undelivered.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Undeliverable {
    /// The subscription has ended before the subscriber had handled the message. It may have received it.
    Ended(Ended),
    /// The message has more bytes than the topic allows, on one of the two nodes.
    TooLarge {
        /// How many.
        len: usize,
    },
    /// The message cannot be serialized.
    NotEncodable(String),
    /// The subscriber's node cannot deserialize the message.
    NotDecodable(String),
    /// The subscriber's [`Kept`](crate::supervise::Kept) has set the message aside, because its handlers have failed.
    /// Or its [journal](crate::journal) cannot encode the message, and has recorded a gap.
    SetAside,
    /// The subscriber was too [slow](super::Slow::Skip).
    Skipped,
    /// Only of a [`Gap`]: the publisher does not [retain](super::TopicOptions::retain) the messages right after the
    /// subscriber's starting number.
    TooOld,
    /// The job's workers have [given it back](super::Topic::give_back) too often.
    GivenBack,
    /// The job has exceeded its [time limit](super::TopicOptions::job_timeout) too often. It may still run.
    TimedOut,
    /// The job has come after a pool had [lingered](super::TopicOptions::linger) in vain. The other subscribers have
    /// it, so do not send it again: they would get it twice, and the pool would miss it again.
    NoWorker {
        /// The pool's name.
        pool: String,
    },
}

impl Undeliverable {
    pub(super) fn not_encoded(error: EncodeError) -> Self {
        match error {
            EncodeError::TooLarge { len } => Self::TooLarge { len },
            EncodeError::Failed(error) => Self::NotEncodable(error),
        }
    }
}

impl fmt::Display for Undeliverable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ended(reason) => reason.fmt(f),
            Self::TooLarge { len } => write!(f, "the message is too large: {len} bytes"),
            Self::NotEncodable(error) => write!(f, "the message cannot be serialized: {error}"),
            Self::NotDecodable(error) => write!(f, "the message cannot be deserialized: {error}"),
            Self::SetAside => f.write_str("the subscriber has set the message aside"),
            Self::Skipped => f.write_str("the subscriber was too slow"),
            Self::TooOld => f.write_str("the starting number is too old"),
            Self::GivenBack => f.write_str("the worker has given the job back"),
            Self::TimedOut => f.write_str("the job has exceeded its time limit"),
            Self::NoWorker { pool } => write!(f, "the pool {pool:?} has no worker"),
        }
    }
}

/// An [`Undeliverable`] on the wire. New variants come last.
#[derive(Serialize, Deserialize)]
enum Cause<'a> {
    /// The [code](Ended::code) of the reason, minus 1.
    Ended(u8),
    TooLarge(usize),
    NotEncodable(&'a str),
    NotDecodable(&'a str),
    SetAside,
    /// So many messages in a row.
    Skipped(u64),
    TooOld,
    GivenBack,
    TimedOut,
    /// No loss: a worker has not begun the job, and never will.
    Recalled,
}

pub(super) fn recall_cause() -> Vec<u8> {
    postcard::to_vec(&Cause::Recalled).expect("postcard encodes a variant")
}

pub(super) fn is_recall(cause: &[u8]) -> bool {
    matches!(postcard::from_bytes(cause), Ok(Cause::Recalled))
}

impl Undeliverable {
    pub(super) fn to_wire(&self) -> Vec<u8> {
        self.to_wire_for(1)
    }

    /// Only skipped messages can be more than one.
    pub(super) fn to_wire_for(&self, messages: u64) -> Vec<u8> {
        fn shorten(text: &str) -> &str {
            &text[..text.floor_char_boundary(TEXT_MAX)]
        }
        let cause = match self {
            Self::Ended(reason) => Cause::Ended(reason.code() - 1),
            Self::NoWorker { .. } => {
                unreachable!("only the publisher's own node is notified of that")
            }
            Self::TooLarge { len } => Cause::TooLarge(*len),
            Self::NotEncodable(error) => Cause::NotEncodable(shorten(error)),
            Self::NotDecodable(error) => Cause::NotDecodable(shorten(error)),
            Self::SetAside => Cause::SetAside,
            Self::Skipped => Cause::Skipped(messages),
            Self::TooOld => Cause::TooOld,
            Self::GivenBack => Cause::GivenBack,
            Self::TimedOut => Cause::TimedOut,
        };
        postcard::to_vec(&cause).expect("postcard encodes numbers and texts")
    }

    /// Returns for how many messages a cause stands.
    pub(super) fn count_on_wire(bytes: &[u8]) -> u64 {
        if let Ok(Cause::Skipped(messages)) = postcard::from_bytes(bytes) { messages } else { 1 }
    }

    pub(super) fn from_wire(bytes: &[u8]) -> Self {
        match postcard::from_bytes(bytes) {
            Ok(Cause::Ended(index)) => Self::Ended(Ended::from_code(index.saturating_add(1))),
            Ok(Cause::TooLarge(len)) => Self::TooLarge { len },
            Ok(Cause::NotEncodable(error)) => Self::NotEncodable(error.to_owned()),
            Ok(Cause::NotDecodable(error)) => Self::NotDecodable(error.to_owned()),
            Ok(Cause::SetAside) => Self::SetAside,
            Ok(Cause::Skipped(_)) => Self::Skipped,
            Ok(Cause::TooOld) => Self::TooOld,
            Ok(Cause::GivenBack | Cause::Recalled) => Self::GivenBack,
            Ok(Cause::TimedOut) => Self::TimedOut,
            Err(_) => Self::NotDecodable("the other node names an unknown cause".to_owned()),
        }
    }
}

/// Messages of another node that a subscriber does not get: the value of a [`Notice`](crate::Notice) in their place.
///
/// [`recv_event`](crate::Receiver::recv_event) returns the notice. The calls that receive only messages skip it.
/// [`Receiver::missed`](crate::Receiver::missed) counts the gap in both cases.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use mainspring::{Event, node::Gap};
/// # let folder = tempfile::tempdir()?;
/// # let start = || mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new());
/// # let (here, there) = (start()?, start()?);
/// let mut notes = there.topic_options().message_max(10).open::<String>("notes")?.subscribe()?;
/// here.topic("notes")?.publisher().send("longer than the subscriber allows".to_owned())?;
/// loop {
///     if let Event::Notice(_, notice) = notes.recv_event()?
///         && let Some(gap) = notice.get::<Gap>()
///     {
///         assert_eq!((&gap.node, gap.count), (here.id(), Some(1)));
///         break;
///     }
/// }
/// assert_eq!(notes.missed(), 1);
/// # Ok(()) }
/// ```
///
/// The count is unknown if the publisher's node was killed, or is unreachable. A worker also gets a gap without a count
/// if a publisher is lost, or leaves before its jobs are finished.
///
/// A subscriber that was running before a node started gets a gap for the messages that this node has sent before the
/// two met. The clocks of their machines decide which was first.
///
/// A topic can be opened, used and freed while a subscriber's connection is broken, and the publisher's node does not
/// remember the names of freed topics. So a subscriber that still waits for its topic can get a gap as a precaution.
/// That happens after a broken connection, if the publisher's node has freed any topic with messages during the wait.
/// It also happens if that node ends abruptly, and has just accepted a subscriber of this node.
/// `Receiver::missed` does not count such a gap.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Gap {
    /// The publisher's node.
    pub node: NodeId,
    /// How many messages are missing, if that is known. If it is not, there may be none.
    pub count: Option<u64>,
    /// Why.
    pub reason: Undeliverable,
    /// The node has gone before any message of it had come, so it may be no publisher at all.
    /// [`missed`](crate::Receiver::missed) does not count such a gap.
    pub was_silent: bool,
}

impl Gap {
    /// What the gap adds to the receiver's count.
    pub(super) fn missing(&self) -> Missing {
        self.count.map_or_else(|| Missing::Unknown((!self.was_silent).into()), Missing::Exactly)
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, count, reason, .. } = self;
        match count {
            Some(1) => write!(f, "1 message from {node} is missing: {reason}"),
            Some(count) => write!(f, "{count} messages from {node} are missing: {reason}"),
            None => write!(f, "messages from {node} may be missing: {reason}"),
        }
    }
}
