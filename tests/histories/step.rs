//! What a history can do. All times are virtual milliseconds.

use mainspring::Seq;

use crate::message::{Flaw, JobId};
use crate::services::Act;

/// One run of a node: the life in its `NodeId`. A restart has the same name, and the next free number.
pub type Run = u64;
/// One subscription.
pub type Sub = usize;

/// A time limit that no healthy cluster reaches.
pub const AMPLE_MS: u64 = 200_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicName {
    /// Carries a struct.
    Jobs,
    /// Carries bytes.
    Answers,
}

pub const TOPICS: [TopicName; 2] = [TopicName::Jobs, TopicName::Answers];

#[derive(Clone, Copy, Debug)]
pub enum Step {
    Start {
        node: Run,
        settings: Settings,
    },
    Subscribe {
        node: Run,
        topic: TopicName,
        habits: Habits,
    },
    /// Drops the receiver, or stops the pool.
    Unsubscribe {
        node: Run,
        sub: Sub,
    },
    /// Removes a member of the topic's group.
    Remove {
        node: Run,
        topic: TopicName,
        nth: usize,
        through_group: bool,
    },
    Send {
        node: Run,
        topic: TopicName,
        burst: Burst,
    },
    /// Sends other messages through the node's engine.
    Noise {
        node: Run,
        ms: u64,
    },
    Call {
        node: Run,
        call: Call,
    },
    /// Uses a service, a pool or a feed.
    Act {
        node: Run,
        act: Act,
    },
    /// Drops the `Node`. The program goes on.
    DropNode {
        node: Run,
    },
    /// Calls `Node::abort`, also while the node leaves. The program goes on.
    Abort {
        node: Run,
    },
    /// Takes the node off the network, and drops its runtime.
    Kill {
        node: Run,
    },
    Fault {
        fault: Fault,
        ms: u64,
    },
    Wait {
        ms: u64,
    },
    /// Ends all faults, and waits until the cluster is whole and has nothing left to do.
    Settle,
}

#[derive(Clone, Copy, Debug)]
pub struct Settings {
    pub name: char,
    pub port: u16,
    /// It joins the members that there are at its start. Otherwise it waits for them.
    pub joins: bool,
    pub message_max: usize,
    pub capacity: usize,
    pub inbox: usize,
    pub unhandled_max: usize,
    pub idle_timeout_ms: u64,
}

/// How a subscriber works.
#[derive(Clone, Copy, Debug)]
pub struct Habits {
    pub style: Style,
    pub with_origin: bool,
    /// The longest time for one message.
    pub work_ms: u64,
    /// How it answers each message, on the topic of the answers.
    pub answers: Option<Route>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Style {
    /// Receives messages, and learns of gaps through `missed`.
    Plain,
    /// Receives messages and gaps.
    Events,
    /// Receives messages and gaps, and declares several messages handled at once.
    Stage,
    /// Supervised workers share a `Kept`.
    Pool { is_stage: bool },
    /// Collects batches, and works on them after the call.
    Batches,
    /// Works in the closure of a batch, and then pauses.
    Handler,
    /// Workers have a handle of a shared receiver each. A job with a flaw for workers ends its handle.
    Shared { batch_max: usize },
}

#[derive(Clone, Copy, Debug)]
pub struct Burst {
    pub route: Route,
    pub count: usize,
    pub pause_ms: u64,
    /// The length and the flaw of a third of the messages. The others are short and sound.
    pub odd_len: usize,
    pub odd_flaw: Flaw,
    /// The sender asks for the sequence number of its last broadcast.
    pub is_stamped: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Route {
    Broadcast,
    Publish,
    PublishOrReturn,

    All,
    Keyed,
    Turn,
}

impl Route {
    pub fn uses_outbox(self) -> bool {
        matches!(self, Self::All | Self::Keyed | Self::Turn)
    }

    pub fn is_to_all(self) -> bool {
        !matches!(self, Self::Keyed | Self::Turn)
    }
}

/// A call whose result takes time.
#[derive(Clone, Copy, Debug)]
pub enum Call {
    Flush {
        topic: TopicName,
    },
    /// Opens the topic again. Names the settings that are given.
    Open {
        topic: TopicName,
        capacity: Option<usize>,
        message_max: Option<usize>,
    },
    /// With `exits`, the process ends as soon as the call returns.
    Leave {
        within_ms: u64,
        exits: bool,
    },
    Drain {
        sub: Sub,
    },
    Attached {
        sub: Sub,
        within_ms: u64,
    },
    /// `wait_for_running_subscribers`, and then a broadcast.
    Running {
        topic: TopicName,
        within_ms: u64,
    },
    Reached {
        sub: Sub,
        stamp: Stamp,
    },
}

/// The sequence number of a broadcast at its publisher.
#[derive(Clone, Copy, Debug)]
pub struct Stamp {
    pub node: Run,
    pub topic: TopicName,
    pub job: JobId,
    pub seq: Seq,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fault {
    /// No datagram of `node` reaches `other`, or any node if there is none.
    Cut { node: Run, other: Option<Run>, both_ways: bool },
    /// The node has another address, and then its earlier one again. Nothing arrives at the one that it has not.
    Move { node: Run },
    /// No task of the node runs. Afterwards the node reads its datagrams, and then its timers fire.
    Pause { node: Run },
    /// No task of the node runs. Afterwards its timers fire before it has read its datagrams.
    Suspend { node: Run },
    /// So many datagrams are lost, and as many are repeated later.
    Loss { percent: u8 },
    /// A subscriber does not finish its message. The network is healthy.
    Stall { sub: Sub },
}

impl Fault {
    pub fn stops(self, run: Run) -> bool {
        matches!(self, Self::Pause { node } | Self::Suspend { node } if node == run)
    }
}
