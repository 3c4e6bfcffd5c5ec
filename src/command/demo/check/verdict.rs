//! The result of the check: for each promise, how much was checked and what broke it first.

use indicatif::HumanCount;
use mainspring::Seq;

use super::density::InsertError;
use super::sender_order::OrderError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Promise {
    Dense,
    PerHandle,
    Causal,
    Increasing,
    ClockSafety,
}

/// What the check has found so far.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Checks that the verdict counts, by promise.
    checked: [u64; 5],
    /// By promise.
    violations: [Option<Violation>; 5],
    /// Clock events.
    pub(super) clocks: u64,
    /// Memberships that were compared.
    memberships: u64,
}

/// How a promise was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Violation {
    /// Describes the first time.
    pub(crate) first: String,
    pub(crate) times: u64,
}

#[derive(Debug)]
pub(crate) struct Verdict {
    pub(crate) promises: [PromiseResult; 5],
    pub(crate) messages: u64,
    pub(crate) senders: usize,
    pub(crate) receivers: usize,
}

#[derive(Debug)]
pub(crate) struct PromiseResult {
    pub(crate) promise: Promise,
    /// Says how much was checked.
    pub(crate) checked: String,
    pub(crate) violation: Option<Violation>,
}

impl Promise {
    pub(crate) const ALL: [Self; 5] =
        [Self::Dense, Self::PerHandle, Self::Causal, Self::Increasing, Self::ClockSafety];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Dense => "O1 dense",
            Self::PerHandle => "O2 per handle",
            Self::Causal => "O3 causal",
            Self::Increasing => "O4 increasing",
            Self::ClockSafety => "O5 clock safety",
        }
    }
}

impl Findings {
    /// Records a violation unless `holds`. `describe` runs only for the first one.
    pub(super) fn check(
        &mut self,
        promise: Promise,
        holds: bool,
        describe: impl FnOnce() -> String,
    ) {
        if !holds {
            self.add_violation(promise, describe);
        }
    }

    #[cold]
    fn add_violation(&mut self, promise: Promise, describe: impl FnOnce() -> String) {
        let violation = &mut self.violations[promise as usize];
        violation.get_or_insert_with(|| Violation { first: describe(), times: 0 }).times += 1;
    }

    /// Does what [`check`](Self::check) does, and counts the check for the verdict.
    pub(super) fn check_counted(
        &mut self,
        promise: Promise,
        holds: bool,
        describe: impl FnOnce() -> String,
    ) {
        self.checked[promise as usize] += 1;
        self.check(promise, holds, describe);
    }

    /// Checks the result of adding the sequence number of a message to the received ones.
    pub(super) fn check_density(
        &mut self,
        inserted: Result<(), InsertError>,
        seq: Seq,
        receiver: &str,
    ) {
        self.check(Promise::Dense, inserted.is_ok(), || match inserted {
            Err(InsertError::OutOfRange) => format!("{receiver}: {seq} is no number of this run"),
            _ => format!("number {seq}: received twice, the second time by {receiver}"),
        });
    }

    /// Checks the result of adding a message to its sender's messages.
    pub(super) fn check_sender_order(&mut self, inserted: Result<u64, OrderError>, sender: &str) {
        match inserted {
            Ok(compared) => self.checked[Promise::PerHandle as usize] += compared,
            Err(error) => self.add_violation(Promise::PerHandle, || match error {
                OrderError::Decreasing { nth, seq, before } => {
                    format!("{sender}: message {nth} is {seq}, the one before it {before}")
                }
                OrderError::Duplicate { nth } => format!("{sender}: message {nth} came twice"),
                OrderError::Overdue { missing } => {
                    format!("{sender}: message {missing} did not come, and millions after it did")
                }
            }),
        }
    }

    pub(super) fn check_membership(&mut self, holds: bool, describe: impl FnOnce() -> String) {
        self.memberships += 1;
        self.check(Promise::ClockSafety, holds, describe);
    }

    pub(super) fn into_verdict(self, messages: u64, senders: usize, receivers: usize) -> Verdict {
        let Self { checked, violations, clocks, memberships } = self;
        let mut violations = violations.into_iter();
        let promises = Promise::ALL.map(|promise| {
            let count = HumanCount(checked[promise as usize]);
            let checked = match promise {
                Promise::Dense => format!("{} numbers, each once", HumanCount(messages)),
                Promise::PerHandle => format!("{count} messages, over all targets of a handle"),
                Promise::Causal => format!("{count} messages after what caused them"),
                Promise::Increasing => format!("{count} messages and clocks"),
                Promise::ClockSafety => {
                    let [clocks, memberships] = [clocks, memberships].map(HumanCount);
                    format!("{clocks} clocks, {memberships} memberships")
                }
            };
            PromiseResult { promise, checked, violation: violations.next().flatten() }
        });
        Verdict { promises, messages, senders, receivers }
    }
}

impl Verdict {
    pub(crate) fn violations(&self) -> impl Iterator<Item = (Promise, &Violation)> {
        self.promises.iter().filter_map(|result| Some((result.promise, result.violation.as_ref()?)))
    }

    pub(crate) fn first_violation(&self) -> Option<(Promise, &Violation)> {
        self.violations().next()
    }
}
