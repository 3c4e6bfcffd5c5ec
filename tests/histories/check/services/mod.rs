//! The promises of requests, pools and feeds.
//!
//! | file | content |
//! |---|---|
//! | `record` | the notes, by message and player; which steps can explain an outcome |
//! | `account` | each published message is finished or reported; `flush`, `drain` and `leave` agree |
//! | `teams` | what workers and servers have in common: prefetch, and keys that follow the ids |
//! | `pools` | repeats, and the order of a key |
//! | `absences` | a known pool without a worker reports what it misses, until it is forgotten |
//! | `failures` | jobs that a worker gives back, sets aside, or runs beyond their time limit |
//! | `recalls` | no job waits beside a free worker, or at a draining one |
//! | `sends` | a job is sent only a few times before it begins |
//! | `waits` | a job begins after a bounded number of others |
//! | `outboxes` | a message by key or by turn goes to one pool or subscriber |
//! | `requests` | the end of each ask |
//! | `feeds` | what a plain subscriber sees, and that it does not block the publisher |
//! | `coverage` | the situations that a long run has to show |
//! | `written` | histories with fixed steps |
//! | `forgeries` | each check fails on a log with a mistake |

mod absences;
mod account;
mod coverage;
mod failures;
mod feeds;
mod forgeries;
mod outboxes;
mod pools;
mod recalls;
mod record;
mod requests;
mod sends;
mod teams;
mod waits;
mod written;

pub use coverage::{REQUIRED, seen};

use super::{Verdict, Violation, first_of_each};
use crate::log::{Entry, Line, Log};
use crate::services::Note;
use record::Record;

/// Returns the first violation of each promise.
pub fn violations(log: &Log) -> Vec<Violation> {
    judge(log, &notes(log))
}

fn notes(log: &Log) -> Vec<(Line, Note)> {
    let notes = log.entries().filter_map(|(line, entry)| match entry {
        Entry::Note(note) => Some((line, note.clone())),
        _ => None,
    });
    notes.collect()
}

/// Takes the steps from the log, and what the programs have seen from the notes.
fn judge(log: &Log, notes: &[(Line, Note)]) -> Vec<Violation> {
    let record = match Record::gather(log, notes) {
        Ok(record) => record,
        Err(violation) => return vec![violation],
    };
    let checks = [
        account::check,
        teams::check,
        pools::check,
        absences::check,
        failures::check,
        recalls::check,
        sends::check,
        waits::check,
        outboxes::check,
        requests::check,
        feeds::check,
    ];
    first_of_each(checks.iter().flat_map(|check| check(&record)))
}
