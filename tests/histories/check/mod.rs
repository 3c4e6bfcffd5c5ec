//! The promises, checked on the log of a history.
//!
//! | file | content |
//! |---|---|
//! | `facts` | the log, by message, subscription and node |
//! | `causes` | which steps can explain a loss |
//! | `account` | each message is handled or reported, and no more than that |
//! | `streams` | what each subscriber sees: order, gaps, and its end |
//! | `calls` | what `flush`, `leave`, `drain`, `reached` and the waits return |
//! | `start_up` | a new node reaches the subscribers that ran before it |
//! | `forgeries` | checks fail on a log with a mistake |
//! | `services` | requests, pools and feeds |

/// Leaves the check with a violation of a promise, unless the condition holds.
macro_rules! demand {
    ($holds:expr, $promise:literal, $($detail:tt)+) => {
        let holds: bool = $holds;
        if !holds {
            return Err(super::Violation { promise: $promise, detail: format!($($detail)+) });
        }
    };
}

mod account;
mod calls;
mod causes;
mod facts;
mod forgeries;
pub mod services;
mod start_up;
mod streams;

use std::collections::BTreeSet;
use std::fmt;

use crate::coverage::variant;
use crate::log::Log;
use facts::Facts;

pub struct Violation {
    pub promise: &'static str,
    pub detail: String,
}

type Verdict = Result<(), Violation>;

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.promise, self.detail)
    }
}

/// Returns the first violation of each promise.
pub fn violations(log: &Log) -> Vec<Violation> {
    let facts = match Facts::gather(log) {
        Ok(facts) => facts,
        Err(violation) => return vec![violation],
    };
    let verdicts = [
        account::check(&facts),
        streams::check(&facts),
        calls::check(&facts),
        start_up::check(&facts),
    ];
    first_of_each(verdicts.into_iter().flatten())
}

/// Returns the situations of a history that no single entry shows.
pub fn situations(log: &Log) -> BTreeSet<String> {
    let mut seen = BTreeSet::new();
    let Ok(facts) = Facts::gather(log) else { return seen };
    for message in facts.messages.values() {
        let unhandled = message.received.keys().filter(|sub| !message.handled.contains_key(sub));
        for sub in unhandled.map(|sub| &facts.subs[sub]).filter(|it| it.dropped != facts::NEVER) {
            seen.insert(format!("dies {}", variant(&sub.habits.style)));
        }
        let age_ms =
            log.time_ms(message.line) - log.time_ms(facts.nodes[&message.sent.node].started);
        if age_ms < start_up::START_UP_MS
            && start_up::earlier_subs(&facts, message).next().is_some()
        {
            seen.insert("new node publishes".to_owned());
        }
    }
    seen
}

fn first_of_each(verdicts: impl Iterator<Item = Verdict>) -> Vec<Violation> {
    let mut promises = BTreeSet::new();
    let violations = verdicts.filter_map(Result::err);
    violations.filter(|it| promises.insert(it.promise)).collect()
}
