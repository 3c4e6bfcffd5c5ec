//! The promises, checked on the log of a history.
//!
//! | file | content |
//! |---|---|
//! | `facts` | the log, by message, subscription and node |
//! | `causes` | which steps can explain a loss |
//! | `account` | each message is handled or reported, and no more than that |
//! | `streams` | what each subscriber sees: order, gaps, and its end |
//! | `calls` | what `flush`, `leave`, `drain`, `reached` and the waits return |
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
pub mod services;
mod streams;

use std::collections::BTreeSet;
use std::fmt;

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
    let verdicts = [account::check(&facts), streams::check(&facts), calls::check(&facts)];
    first_of_each(verdicts.into_iter().flatten())
}

fn first_of_each(verdicts: impl Iterator<Item = Verdict>) -> Vec<Violation> {
    let mut promises = BTreeSet::new();
    let violations = verdicts.filter_map(Result::err);
    violations.filter(|it| promises.insert(it.promise)).collect()
}
