//! The kinds of steps and outcomes that a long run has to show. A promise that never applies proves nothing.

use std::collections::BTreeSet;
use std::fmt::Debug;

use mainspring::node::Undeliverable;

use crate::check;
use crate::log::{Answer, Entry, Log};
use crate::step::{Fault, Step};

/// Each subject with its kinds.
pub const REQUIRED: &[(&str, &str)] = &[
    ("step", "Start Subscribe Unsubscribe Send Noise DropNode Abort Kill Wait Settle"),
    ("fault", "Move Pause Loss Stall"),
    ("cut", "node link one-way-node one-way-link"),
    ("removal", "topic group"),
    ("reader", "Plain Events Stage Pool Batches Handler Shared"),
    ("dies", "Batches Shared handle"),
    ("new node", "publishes"),
    ("sent", "Broadcast Publish PublishOrReturn All Keyed Turn answer unheard"),
    ("flaw", "SkipsField SerializeFails SerializePanics DeserializeFails DeserializePanics"),
    ("flaw", "WorkerFailsOnce WorkerFailsAlways"),
    ("refused", "NoMember Closed timeout"),
    ("undelivered", "Dropped Removed Left Down TooLarge NotEncodable NotDecodable SetAside"),
    ("counted gap", "TooLarge NotEncodable NotDecodable Removed"),
    ("open gap", "Down Left silent"),
    ("topic", "late"),
    ("event", "Disconnected MemberDown"),
    ("down", "Failed Left Replaced"),
    ("Flush", "Yes Undelivered"),
    ("Open", "Yes No"),
    ("Leave", "Yes No"),
    ("Drain", "Yes No"),
    ("Attached", "Yes No"),
    ("Running", "Yes No"),
    ("Reached", "Ok Interrupted NoNode"),
];

pub fn kinds(table: &[(&str, &str)]) -> impl Iterator<Item = String> {
    table
        .iter()
        .flat_map(|(subject, kinds)| kinds.split(' ').map(move |kind| format!("{subject} {kind}")))
}

pub fn seen(log: &Log) -> BTreeSet<String> {
    let mut seen = check::situations(log);
    let mut see = |subject: &str, kind: &str| {
        seen.insert(format!("{subject} {kind}"));
    };
    for (_, entry) in log.entries() {
        match entry {
            Entry::Step(Step::Fault { fault: Fault::Cut { other, both_ways, .. }, .. }) => {
                let way = if *both_ways { "" } else { "one-way-" };
                see("cut", &format!("{way}{}", if other.is_some() { "link" } else { "node" }));
            }
            Entry::Step(Step::Fault { fault, .. }) => see("fault", &variant(fault)),
            Entry::Step(step) => see("step", &variant(step)),
            Entry::Opened { subscribers: 1.., .. } => see("topic", "late"),
            Entry::Subscribed { habits, .. } => see("reader", &variant(&habits.style)),
            Entry::Abandoned { .. } => see("dies", "handle"),
            Entry::Removed { through_group: true, .. } => see("removal", "group"),
            Entry::Removed { .. } => see("removal", "topic"),
            Entry::Sent(sent) if sent.members.is_empty() => see("sent", "unheard"),
            Entry::Sent(sent) if sent.answer_of.is_some() => see("sent", "answer"),
            Entry::Sent(sent) => {
                see("sent", &variant(&sent.route));
                see("flaw", &variant(&sent.job.flaw));
            }
            Entry::Refused { reason: Some(reason), .. } => see("refused", &variant(reason)),
            Entry::Refused { .. } => see("refused", "timeout"),
            Entry::Undelivered(report) => see("undelivered", &cause(&report.reason)),
            Entry::Gap { gap, .. } if gap.was_silent => see("open gap", "silent"),
            Entry::Gap { gap, .. } if gap.count.is_none() => see("open gap", &cause(&gap.reason)),
            Entry::Gap { gap, .. } => see("counted gap", &cause(&gap.reason)),
            Entry::Event { event, .. } => {
                see("event", &variant(event));
                if let mainspring::node::Event::MemberDown { cause, .. } = event {
                    see("down", &variant(cause));
                }
            }
            Entry::Returned { answer: Answer::Reached(result), .. } => match result {
                Ok(_) => see("Reached", "Ok"),
                Err(error) => see("Reached", &variant(error)),
            },
            Entry::Returned { call, answer, .. } => see(&variant(call), &variant(answer)),
            _ => {}
        }
    }
    seen
}

pub fn cause(reason: &Undeliverable) -> String {
    match reason {
        Undeliverable::Ended(ended) => variant(ended),
        other => variant(other),
    }
}

pub fn variant(value: &impl Debug) -> String {
    format!("{value:?}").chars().take_while(char::is_ascii_alphabetic).collect()
}
