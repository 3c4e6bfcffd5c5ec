//! What the calls of a round have returned, and when. The time is a counter, so it orders any two events.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use mainspring::{Closing, Seq};

use super::plan::{Age, Handle};

/// Names the round's receiver. A visitor has the index of its call.
pub(super) const READER: usize = 9;

/// Names a message: the index of its call in the plan, and its place among the messages of that call.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Id {
    pub(super) call: usize,
    pub(super) nth: usize,
}

#[derive(Clone)]
pub(super) struct Message {
    pub(super) id: Id,
    /// Counts the values that are not dropped.
    pub(super) _alive: Arc<()>,
}

/// A time before a call, and one after it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) began: u64,
    pub(super) ended: u64,
}

impl Span {
    pub(super) fn is_before(self, other: Self) -> bool {
        self.ended < other.began
    }
}

#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) id: Id,
    pub(super) handle: Handle,
    pub(super) age: Age,
    pub(super) span: Span,
    pub(super) is_sent: bool,
    /// The result of a stamped send.
    pub(super) seq: Option<Seq>,
}

#[derive(Debug)]
pub(super) struct Receipt {
    pub(super) id: Id,
    pub(super) seq: Seq,
    /// When the work on the message was done. None if the worker has panicked.
    pub(super) finished: Option<u64>,
}

/// A call of `wait_handled`.
#[derive(Debug)]
pub(super) struct Wait {
    pub(super) id: Id,
    pub(super) ended: u64,
    pub(super) is_ok: bool,
}

/// What has happened to one receiver. It lists only the joins and leaves that have succeeded.
#[derive(Debug, Default)]
pub(super) struct Account {
    pub(super) skips: bool,
    pub(super) joins: Vec<Span>,
    pub(super) leaves: Vec<Span>,
    pub(super) removals: Vec<Span>,
    /// Its `close`, its drop, or its `into_unread`.
    pub(super) end: Option<Span>,
    pub(super) receipts: Vec<Receipt>,
    pub(super) unread: Vec<Id>,
    /// Known if it has read to its end.
    pub(super) missed: Option<usize>,
}

impl Account {
    pub(super) fn receipt(&self, id: Id) -> Option<&Receipt> {
        self.receipts.iter().find(|receipt| receipt.id == id)
    }

    /// How often the message was received, or returned as unread.
    pub(super) fn count(&self, id: Id) -> usize {
        self.ids().filter(|&other| other == id).count()
    }

    fn ids(&self) -> impl Iterator<Item = Id> {
        self.receipts.iter().map(|receipt| receipt.id).chain(self.unread.iter().copied())
    }
}

#[derive(Default)]
pub(super) struct History {
    time: u64,
    pub(super) attempts: Vec<Attempt>,
    pub(super) waits: Vec<Wait>,
    pub(super) accounts: BTreeMap<usize, Account>,
    /// The engine's close: that of the plan, or else one after the race.
    pub(super) close: Option<(Span, Closing)>,
}

impl History {
    pub(super) fn now(&mut self) -> u64 {
        self.time += 1;
        self.time
    }

    pub(super) fn account(&mut self, receiver: usize) -> &mut Account {
        self.accounts.entry(receiver).or_default()
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.attempts.iter().try_for_each(|attempt| writeln!(f, "  {attempt:?}"))?;
        self.waits.iter().try_for_each(|wait| writeln!(f, "  {wait:?}"))?;
        for (&receiver, account) in &self.accounts {
            match receiver {
                READER => writeln!(f, "  reader: {account:?}")?,
                call => writeln!(f, "  visitor of call {call}: {account:?}")?,
            }
        }
        write!(f, "  close: {:?}", self.close)
    }
}
