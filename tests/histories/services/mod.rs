//! Histories with requests, pools and feeds: their steps, and what their programs note in the log.
//!
//! Each node opens one topic and one service. The world, the network and the faults are those of all histories.
//!
//! | file | content |
//! |---|---|
//! | `endpoints` | a program's topic and service: publishes, asks, and begins roles |
//! | `parcel` | the message, which notes each send to a worker |
//! | `player` | a subscriber, a worker or a server |
//! | `script` | the choice of the steps |
//!
//! These histories use no `capacity_bytes`, no `require_pool` and no `Ask::within`, which reads the real time.

mod endpoints;
mod parcel;
mod player;
pub mod script;

pub use endpoints::Endpoints;
pub use parcel::{Link, Ticket};

use mainspring::Seq;
use mainspring::node::{AskError, Gap, Slow, Undeliverable};
use serde::{Deserialize, Serialize};

use crate::log::{self, Entry, Line};
use crate::message::{Flaw, Job, JobId};
use crate::step::{Run, Sub};

pub type Key = u8;

#[derive(Clone, Copy, Debug)]
pub enum Act {
    /// Opens the topic and the service. It is the first act of a node.
    Open(Policy),
    Join {
        sub: Sub,
        role: Role,
    },
    /// Drops the receiver, and all that its player holds.
    Drop {
        sub: Sub,
    },
    Drain {
        sub: Sub,
    },
    Publish(Batch),
    /// The requests are open side by side. The program abandons each one after `patience_ms`.
    Ask {
        batch: Batch,
        patience_ms: Option<u64>,
    },
    Flush,
    /// Calls `forget_pool`.
    Forget {
        pool: char,
    },
}

/// The settings of the topic and of the service on one node.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    pub slow: Slow,
    pub patience_ms: u64,
    pub retain: usize,
    pub redeliver: u32,
    pub linger_ms: u64,
    pub job_timeout_ms: Option<u64>,
    pub route: Route,
    /// How many asks may wait for a free server.
    pub waiting_max: usize,
}

/// How a node sends its messages.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Route {
    Broadcaster,
    Publisher,
    OutboxToAll,
    /// To one pool or plain subscriber, by key or by turn.
    OutboxToOne,
}

#[derive(Clone, Copy, Debug)]
pub struct Role {
    pub part: Part,
    pub id: Option<char>,
    /// Applies to workers and servers.
    pub prefetch: usize,
    pub style: Style,
    /// The longest time for one message.
    pub work_ms: u64,
    /// How many of its jobs a worker gives back or sets aside.
    pub refused_percent: u8,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Style {
    /// Finishes a message before it receives the next one.
    Plain,
    /// Finishes a message before it calls `try_recv_event` again. If that finds nothing, it sleeps for this time.
    Polling { ms: u64 },
    /// Receives all that it can get, before it has finished the earlier messages.
    Greedy,
    /// Has up to so many loans of a `Kept`, and finishes them in any order. In a stall, only the oldest one hangs.
    Kept { loans: usize },
    /// Collects up to so many messages, and finishes them all at once.
    Batches { max: usize },
    /// Has so many handles of a shared receiver, each with one message. In a stall, only the first one hangs.
    /// A handle may refuse its job by its drop.
    Shared { handles: usize },
}

impl Role {
    /// Whether the jobs that the player runs do not count against its prefetch.
    pub fn is_shared_worker(self) -> bool {
        matches!((self.part, self.style), (Part::Worker { .. }, Style::Shared { .. }))
    }
}

impl Style {
    /// The player asks for a message while it holds fewer than these.
    pub fn held_max(self) -> usize {
        match self {
            Self::Plain | Self::Polling { .. } | Self::Batches { .. } => 1,
            Self::Greedy => usize::MAX,
            Self::Kept { loans } => loans,
            Self::Shared { handles } => handles,
        }
    }

    /// A free player asks for a message within this time.
    pub fn poll_ms(self) -> u64 {
        if let Self::Polling { ms } = self { ms } else { 0 }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Refusal {
    GivenBack,
    SetAside,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Part {
    Subscriber(Start),
    Worker {
        pool: char,
    },
    /// A careless server drops some replies, and sends some answers that cannot arrive.
    Server {
        is_careless: bool,
    },
}

/// Players that share their messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Team {
    Pool(char),
    Servers,
}

impl Part {
    pub fn team(self) -> Option<Team> {
        match self {
            Self::Subscriber(_) => None,
            Self::Worker { pool } => Some(Team::Pool(pool)),
            Self::Server { .. } => Some(Team::Servers),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Start {
    Now,
    After(Position),
    Retained,
}

/// A message, and its sequence number at its publisher.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Position {
    pub node: Run,
    pub job: JobId,
    pub seq: Seq,
}

#[derive(Clone, Copy, Debug)]
pub struct Batch {
    pub count: usize,
    pub pause_ms: u64,
    /// How many different keys the messages have. With 0 they have none.
    pub keys: Key,
    /// The length and the flaw of a third of the messages. The others are short and sound.
    pub odd_len: usize,
    pub odd_flaw: Flaw,
}

/// The answer to a request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Fill {
    pub request: JobId,
    pub server: Sub,
    /// Gives the answer its length and its flaw.
    pub load: Job,
}

/// What the public API has told a program.
#[derive(Clone, Debug)]
pub enum Note {
    Published {
        node: Run,
        job: Job,
        key: Option<Key>,
        /// How many plain subscribers and pools the topic had.
        members: usize,
    },
    /// A send has waited so long while the topic had a subscriber.
    Blocked {
        node: Run,
        ms: u64,
    },
    Numbered(Position),
    Undelivered {
        job: JobId,
        to: Run,
        reason: Undeliverable,
    },
    Flushed {
        node: Run,
        called: Line,
        /// The count of the error, or 0.
        undelivered: u64,
    },
    /// The result of `forget_pool`.
    Forgot {
        node: Run,
        pool: char,
        is_forgotten: bool,
    },
    Asked {
        node: Run,
        job: Job,
        key: Option<Key>,
    },
    Ended {
        job: JobId,
        outcome: Outcome,
    },
    /// A pool has sent a job to a worker, or a request to a server.
    Sent {
        job: JobId,
        ticket: Ticket,
        link: Link,
    },
    /// A request has no position, and no repeats.
    Received {
        sub: Sub,
        job: Job,
        ticket: Ticket,
        position: Option<Position>,
        /// The number on the player's node.
        seq: Seq,
        repeats: u32,
    },
    Finished {
        sub: Sub,
        job: JobId,
        repeats: u32,
    },
    Refused {
        sub: Sub,
        job: JobId,
        repeats: u32,
        refusal: Refusal,
    },
    /// The result of `give_back`. A worker also calls it for some jobs that it has finished.
    GiveBack {
        sub: Sub,
        job: JobId,
        repeats: u32,
        is_accepted: bool,
    },
    /// A handle of a shared receiver is dropped with the job that it has just refused.
    HandleDied,
    /// Without a `fill`, the server has dropped the reply.
    Replied {
        sub: Sub,
        job: JobId,
        fill: Option<Fill>,
        was_closed: bool,
    },
    Gap {
        sub: Sub,
        gap: Gap,
    },
    /// The receiver has closed, and its player has finished all.
    Closed {
        sub: Sub,
    },
    /// A player that only counts gaps has ended with some.
    Missed {
        sub: Sub,
    },
    Drained {
        sub: Sub,
        is_whole: bool,
    },
}

#[derive(Clone, Debug)]
pub enum Outcome {
    Answered(Fill),
    Failed(AskError),
    Abandoned,
}

fn note(note: Note) {
    log::add(Entry::Note(note));
}
