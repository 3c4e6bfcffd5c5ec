//! Checks of the topics fail on a log with a mistake.
//!
//! A history with fixed steps keeps all promises. Each forgery changes its log, and names the promise that it breaks.

use mainspring::node::{Ended, Undeliverable};

use super::violations;
use crate::log::{Answer, Entry, Log, Report, Sent};
use crate::message::Flaw;
use crate::step::{AMPLE_MS, Burst, Call, Fault, Habits, Route, Run, Step, Style};
use crate::world::World;
use crate::written::{TOPIC, play, start, subscribe, take};

/// A promise, and a change of the log that breaks it.
type Forgery = (&'static str, fn(&mut Log));

/// Takes the place of an entry, so that the others keep their lines.
const BLANK: Entry = Entry::Step(Step::Wait { ms: 0 });
const FLUSH: Step = Step::Call { node: 1, call: Call::Flush { topic: TOPIC } };
const STALL: Step = Step::Fault { fault: Fault::Stall { sub: 1 }, ms: 1000 };

fn expose(history: impl Fn(&mut World), forgeries: &[Forgery]) {
    for (index, (promise, forge)) in forgeries.iter().enumerate() {
        let mut log = play(&history);
        forge(&mut log);
        let broken: Vec<_> = violations(&log).iter().map(|it| it.promise).collect();
        assert!(
            broken.contains(promise),
            "{log}forgery {index} does not break {promise:?}, but {broken:?}"
        );
    }
}

/// Returns the first entry that fits a pattern.
macro_rules! find {
    ($log:expr, $pattern:pat) => {
        $log.entries_mut().find(|entry| matches!(entry, $pattern)).expect(stringify!($pattern))
    };
}

/// Changes each entry that fits a pattern.
macro_rules! change {
    ($log:expr, $pattern:pat => $change:expr) => {
        for entry in $log.entries_mut() {
            if let $pattern = entry {
                $change;
            }
        }
    };
}

fn subscribe_as(style: Style) -> Step {
    let habits = Habits { style, with_origin: false, work_ms: 2, answers: None };
    Step::Subscribe { node: 2, topic: TOPIC, habits }
}

fn publish(node: Run, count: usize, odd_flaw: Flaw) -> Step {
    let route = Route::Publish;
    let burst = Burst { route, count, pause_ms: 0, odd_len: 0, odd_flaw, is_stamped: false };
    Step::Send { node, topic: TOPIC, burst }
}

fn omit_report(log: &mut Log) {
    *find!(log, Entry::Undelivered(_)) = BLANK;
}

/// Reports a job that was handled in place of one that was not.
fn report_handled_job(log: &mut Log) {
    let Entry::Handled { job: id, .. } = *find!(log, Entry::Handled { .. }) else {
        unreachable!("the pattern is the same")
    };
    let job = log.entries().find_map(|(_, entry)| match entry {
        Entry::Sent(sent) if sent.job.id == id => Some(sent.job.clone()),
        _ => None,
    });
    let reason = Undeliverable::Ended(Ended::Dropped);
    *find!(log, Entry::Undelivered(_)) =
        Entry::Undelivered(Report { job: job.unwrap(), to: 2, reason, seq: None });
}

#[test]
fn forged_batches_and_flushes_are_found() {
    for style in [Style::Batches, Style::Handler] {
        let history = |world: &mut World| {
            take(world, [start(1), start(2), subscribe_as(style), Step::Settle, STALL]);
            take(world, [publish(1, 1, Flaw::None), Step::Wait { ms: 1100 }, STALL]);
            take(world, [publish(1, 20, Flaw::None), Step::Wait { ms: 100 }]);
            take(world, [Step::Unsubscribe { node: 2, sub: 1 }, FLUSH, Step::Settle]);
        };
        expose(
            history,
            &[
                ("handled or reported", omit_report),
                ("exact acknowledgements", report_handled_job),
                ("result of a flush", |log| {
                    change!(log, Entry::Returned { answer: it @ Answer::Undelivered(_), .. } => *it = Answer::Yes);
                }),
                ("result of a flush", |log| {
                    change!(log, Entry::Returned { call: Call::Flush { .. }, answer: it @ Answer::Yes, .. } => {
                        *it = Answer::Undelivered(1);
                    });
                }),
            ],
        );
    }
}

#[test]
fn forged_shared_receivers_are_found() {
    let history = |world: &mut World| {
        take(world, [start(1), start(2), subscribe_as(Style::Shared { batch_max: 1 })]);
        take(world, [Step::Settle, publish(1, 40, Flaw::WorkerFailsOnce)]);
    };
    expose(
        history,
        &[
            ("handled or reported", omit_report),
            ("no needless loss", |log| *find!(log, Entry::Abandoned { .. }) = BLANK),
            ("exact acknowledgements", report_handled_job),
            // The second message is handed out before the call that returns the first has begun.
            ("order", |log| change!(log, Entry::Received(it) => it.asked = Some(usize::MAX))),
        ],
    );
}

#[test]
fn forged_starts_are_found() {
    let history = |world: &mut World| {
        take(world, [start(1), subscribe(1), Step::Settle, start(2), publish(2, 1, Flaw::None)]);
    };
    expose(
        history,
        &[("a new node reaches all", |log| {
            change!(log, Entry::Sent(Sent { members, .. }) => members.clear());
        })],
    );

    // Node 3 gives up its wait for node 1.
    let history = |world: &mut World| {
        let cut = Fault::Cut { node: 3, other: Some(1), both_ways: true };
        take(world, [start(1), start(2), subscribe(1), subscribe(2), Step::Settle, start(3)]);
        take(world, [Step::Fault { fault: cut, ms: 3500 }, publish(3, 1, Flaw::None)]);
        take(world, [Step::Wait { ms: 3100 }, publish(3, 1, Flaw::None), Step::Wait { ms: 100 }]);
        take(
            world,
            [
                Step::Settle,
                Step::Call { node: 3, call: Call::Leave { within_ms: AMPLE_MS, exits: true } },
            ],
        );
    };
    expose(
        history,
        &[("a new node reaches all", |log| {
            log.entries_mut()
                .filter(|it| matches!(it, Entry::Gap { .. } | Entry::Missed { .. }))
                .for_each(|it| *it = BLANK);
            change!(log, Entry::Returned { call: Call::Leave { .. }, answer, .. } => *answer = Answer::Yes);
        })],
    );
}

#[test]
fn forged_openings_and_aborts_are_found() {
    let open = |capacity| Step::Call {
        node: 1,
        call: Call::Open { topic: TOPIC, capacity, message_max: None },
    };
    let history = |world: &mut World| {
        take(world, [start(1), start(2), subscribe(2), open(None), open(Some(64)), open(Some(8))]);
        take(
            world,
            [Step::Settle, publish(1, 1, Flaw::None), Step::Settle, Step::Abort { node: 1 }],
        );
    };
    fn answer_all(log: &mut Log, is_opened: bool) {
        change!(log, Entry::Returned { call: Call::Open { .. }, answer, .. } => *answer = is_opened.into());
    }
    expose(
        history,
        &[
            ("second opening", |log| answer_all(log, true)),
            ("second opening", |log| answer_all(log, false)),
            ("abort", |log| {
                let abort = std::mem::replace(find!(log, Entry::Step(Step::Abort { .. })), BLANK);
                *find!(log, Entry::Step(Step::Send { .. })) = abort;
            }),
        ],
    );
}
