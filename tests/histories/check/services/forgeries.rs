//! Each check fails on a log with a mistake.
//!
//! A history with fixed steps keeps all promises. Each forgery changes its notes, and names the promise that it breaks.

use mainspring::node::{AskError, Ended, Slow, Undeliverable};

use super::written::{
    POLICY, WORKER, act, batch, begin, begin_crowd, finish_in_pause, join, join_as,
    send_beside_busy_node, stall,
};
use super::{judge, notes};
use crate::log::{self, Entry, Line, Log};
use crate::services::{
    Act, Batch, Note, Outcome, Part, Policy, Refusal, Role, Route, Start, Style,
};
use crate::step::{Fault, Step, Sub};
use crate::written::{record, start, take};

type Notes = Vec<(Line, Note)>;
/// A promise, and a change of the notes that breaks it.
type Forgery = (&'static str, fn(&mut Notes));

fn expose(log: &Log, forgeries: &[Forgery]) {
    let broken = |notes: &Notes| -> Vec<String> {
        judge(log, notes).iter().map(ToString::to_string).collect()
    };
    assert!(broken(&notes(log)).is_empty(), "{log}{:#?}", broken(&notes(log)));
    for (index, (promise, forge)) in forgeries.iter().enumerate() {
        let mut notes = notes(log);
        forge(&mut notes);
        let broken = broken(&notes);
        assert!(
            broken.iter().any(|it| it.starts_with(&format!("{promise}:"))),
            "{log}forgery {index} does not break {promise:?}, but {broken:#?}"
        );
    }
}

/// Changes the first note that fits a pattern.
macro_rules! change {
    ($notes:expr, $pattern:pat $(if $guard:expr)? => $change:expr) => {{
        let is_changed = $notes.iter_mut().any(|(_, note)| match note {
            $pattern $(if $guard)? => {
                $change;
                true
            }
            _ => false,
        });
        assert!(is_changed, "no note fits {}", stringify!($pattern));
    }};
}

/// Returns the index of the first note that fits a pattern.
macro_rules! find {
    ($notes:expr, $pattern:pat $(if $guard:expr)?) => {
        $notes.iter().position(|(_, note)| matches!(note, $pattern $(if $guard)?)).unwrap()
    };
}

fn repeat(notes: &mut Notes, index: usize) {
    notes.insert(index, notes[index].clone());
}

/// Removes all traces of a received message at its player.
fn conceal(notes: &mut Notes, index: usize) {
    let (_, Note::Received { sub, job, .. }) = notes.remove(index) else { panic!("no receipt") };
    notes.retain(|(_, it)| {
        !matches!(it, Note::Finished { sub: at, job: id, .. } if (*at, *id) == (sub, job.id))
    });
}

/// Lets a player finish all its messages in the last line.
fn delay(notes: &mut Notes, player: Sub) {
    let last = notes.last().unwrap().0;
    for (line, note) in notes {
        if matches!(note, Note::Finished { sub, .. } | Note::Replied { sub, .. } if *sub == player)
        {
            *line = last;
        }
    }
}

/// Gives all messages the same key.
fn merge_keys(notes: &mut Notes) {
    for (_, note) in notes {
        if let Note::Published { key, .. } | Note::Asked { key, .. } = note {
            *key = Some(0);
        }
    }
}

fn fail(notes: &mut Notes, error: AskError) {
    change!(notes, Note::Ended { outcome, .. } => *outcome = Outcome::Failed(error.clone()));
}

#[test]
fn forged_requests_are_found() {
    let server = Part::Server { is_careless: false };
    let log = record(|world| {
        begin(world, POLICY);
        take(world, [join(1, 1, server), join(2, 2, server), Step::Settle]);
        take(world, [act(Act::Ask { batch: batch(60, 40), patience_ms: None }), Step::Settle]);
        let impatient = act(Act::Ask { batch: batch(2, 0), patience_ms: Some(100) });
        take(
            world,
            [stall(1), stall(2), Step::Wait { ms: 50 }, impatient, Step::Wait { ms: 2000 }],
        );
    });
    expose(
        &log,
        &[
            ("ends once", |notes| _ = notes.remove(find!(notes, Note::Ended { .. }))),
            ("ends once", |notes| repeat(notes, find!(notes, Note::Ended { .. }))),
            ("runs at most once", |notes| repeat(notes, find!(notes, Note::Received { .. }))),
            ("its own answer", |notes| {
                change!(notes, Note::Ended { outcome: Outcome::Answered(it), .. } => it.request += 1);
            }),
            ("has not run", |notes| fail(notes, AskError::NoServer)),
            ("no needless error", |notes| fail(notes, AskError::NoServer)),
            ("no needless error", |notes| fail(notes, AskError::Busy)),
            ("no needless error", |notes| fail(notes, AskError::Left)),
            ("prefetch", |notes| delay(notes, 2)),
            ("stable keys", merge_keys),
            ("no pile of abandoned asks", |notes| {
                let first = notes[0].0;
                for (line, note) in notes {
                    if let Note::Ended { outcome, .. } = note {
                        (*line, *outcome) = (first, Outcome::Abandoned);
                    }
                }
            }),
            ("abandoned asks close", |notes| {
                change!(notes, Note::Replied { was_closed: it @ true, .. } => *it = false);
            }),
            ("open asks stay open", |notes| {
                change!(notes, Note::Replied { was_closed, .. } => *was_closed = true);
            }),
        ],
    );
}

#[test]
fn forged_pools_are_found() {
    let worker = Part::Worker { pool: 'x' };
    let log = record(|world| {
        begin(world, POLICY);
        take(world, [join(1, 1, worker), join(2, 2, worker), Step::Settle]);
        take(world, [act(Act::Publish(batch(60, 40))), Step::Wait { ms: 1 }, act(Act::Flush)]);
        take(
            world,
            [Step::Settle, stall(1), Step::Wait { ms: 50 }, act(Act::Publish(batch(6, 0)))],
        );
        take(world, [Step::Wait { ms: 100 }, act(Act::Drop { sub: 1 }), Step::Settle]);
        take(world, [Step::Act { node: 2, act: Act::Drain { sub: 2 } }]);
    });
    expose(
        &log,
        &[
            ("finished or reported", |notes| conceal(notes, find!(notes, Note::Received { .. }))),
            ("exact reports", report_first),
            ("no needless loss", report_first),
            ("leave", report_first),
            ("flush", |notes| {
                delay(notes, 1);
                delay(notes, 2);
            }),
            ("drain", |notes| _ = notes.remove(find!(notes, Note::Finished { sub: 2, .. }))),
            ("prefetch", |notes| delay(notes, 2)),
            ("repeats are marked", |notes| repeat(notes, find!(notes, Note::Received { .. }))),
            ("bounded repeats", |notes| renumber(notes, 1, 2)),
            ("no needless repeat", |notes| renumber(notes, 0, 1)),
            ("stable keys", merge_keys),
            ("order of a key", merge_keys),
            ("one worker for a key", |notes| {
                merge_keys(notes);
                in_order_and_never_finished(notes);
            }),
        ],
    );
}

/// Reports the first job as undelivered, right after its worker has finished it.
fn report_first(notes: &mut Notes) {
    let (line, Note::Finished { job, .. }) = notes[find!(notes, Note::Finished { .. })] else {
        unreachable!("the pattern is the same")
    };
    let reason = Undeliverable::Ended(Ended::Dropped);
    notes.push((line, Note::Undelivered { job, to: 2, reason }));
}

/// Changes the count of repeats, wherever it is `from`.
fn renumber(notes: &mut Notes, from: u32, to: u32) {
    for (_, note) in notes {
        if let Note::Received { repeats, .. } | Note::Finished { repeats, .. } = note
            && *repeats == from
        {
            *repeats = to;
        }
    }
}

/// Lets each job arrive in the line that has published it.
fn in_order_and_never_finished(notes: &mut Notes) {
    notes.retain(|(_, note)| !matches!(note, Note::Finished { .. }));
    for index in 0..notes.len() {
        if let (_, Note::Received { job, .. }) = &notes[index] {
            notes[index].0 = notes[find!(notes, Note::Published { job: it, .. } if it == job)].0;
        }
    }
}

/// Lets another player receive and end the messages of a player.
fn reassign(notes: &mut Notes, from: Sub, to: Sub) {
    for (_, note) in notes {
        if let Note::Received { sub, .. } | Note::Finished { sub, .. } = note
            && *sub == from
        {
            *sub = to;
        }
    }
}

/// Reports the job of the first receipt of sub 1 as undelivered, in the last line.
fn report(notes: &mut Notes, reason: Undeliverable) {
    let (_, Note::Received { job, .. }) = &notes[find!(notes, Note::Received { sub: 1, .. })]
    else {
        unreachable!("the pattern is the same")
    };
    notes.push((notes.last().unwrap().0, Note::Undelivered { job: job.id, to: 1, reason }));
}

/// Lets the first job of sub 2 wait at the hung sub 1.
fn omit_recall(notes: &mut Notes) {
    let index = find!(notes, Note::Received { sub: 2, .. });
    let mut late =
        vec![(notes[find!(notes, Note::Finished { sub: 1, .. })].0, notes[index].1.clone())];
    reassign(&mut late, 2, 1);
    conceal(notes, index);
    notes.extend(late);
}

#[test]
fn forged_recalls_and_time_limits_are_found() {
    let log = record(|world| {
        begin(world, Policy { job_timeout_ms: Some(1000), ..POLICY });
        take(world, [join_as(1, 1, WORKER), join_as(2, 2, WORKER), Step::Settle, stall(1)]);
        take(world, [act(Act::Publish(batch(6, 0))), Step::Wait { ms: 500 }]);
        take(world, [act(Act::Drain { sub: 1 }), Step::Wait { ms: 3000 }]);
    });
    expose(
        &log,
        &[
            ("no idle worker", omit_recall),
            ("a drain recalls", omit_recall),
            ("time limit", |notes| conceal(notes, find!(notes, Note::Received { repeats: 1, .. }))),
            ("no idle worker", |notes| {
                let repeat = find!(notes, Note::Received { repeats: 1, .. });
                notes[repeat].0 = notes[find!(notes, Note::Finished { sub: 1, .. })].0;
            }),
            ("no needless repeat", |notes| {
                let repeat = find!(notes, Note::Received { repeats: 1, .. });
                let mut earlier = notes[..repeat].iter().rev();
                notes[repeat].0 =
                    earlier.find(|(_, it)| !matches!(it, Note::Sent { .. })).unwrap().0;
            }),
            ("repeated elsewhere", |notes| reassign(notes, 2, 1)),
            ("no needless loss", |notes| report(notes, Undeliverable::TimedOut)),
        ],
    );
}

/// Lets the only job of node 1 begin in the last line of the notes.
fn starve(notes: &mut Notes) {
    let (_, Note::Published { job, .. }) = &notes[find!(notes, Note::Published { node: 1, .. })]
    else {
        unreachable!("the pattern is the same")
    };
    let id = job.id;
    let last = notes.iter().rfind(|(_, it)| matches!(it, Note::Finished { .. })).unwrap().0;
    let received = notes.remove(find!(notes, Note::Received { job, .. } if job.id == id)).1;
    let finished = notes.remove(find!(notes, Note::Finished { job, .. } if *job == id)).1;
    notes.extend([(last, received), (last + 1, finished)]);
}

#[test]
fn forged_waits_are_found() {
    let log = record(|world| {
        begin_crowd(world, POLICY, Role { work_ms: 100, ..WORKER }, 2);
        send_beside_busy_node(world, Act::Publish, 150);
    });
    expose(
        &log,
        &[
            ("first in, first out", starve),
            ("bounded wait", starve),
            ("few sends", |notes| _ = notes.remove(find!(notes, Note::Sent { .. }))),
            ("few sends", |notes| {
                (0..3).for_each(|_| repeat(notes, find!(notes, Note::Sent { .. })));
            }),
        ],
    );
}

/// Lets the job that has come to sub 2 with the first move wait at the hung sub 1, after so many sends to that worker.
fn omit_move(notes: &mut Notes, sends: usize) {
    let is_sent = |note: &Note, id| matches!(note, Note::Sent { job, .. } if *job == id);
    let is_moved = |id| notes.iter().filter(|(_, it)| is_sent(it, id)).count() > 1;
    let index = find!(notes, Note::Received { sub: 2, job, .. } if is_moved(job.id));
    let (_, Note::Received { job, .. }) = &notes[index] else {
        unreachable!("the pattern is the same")
    };
    let id = job.id;
    let mut late =
        vec![(notes[find!(notes, Note::Finished { sub: 1, .. })].0, notes[index].1.clone())];
    reassign(&mut late, 2, 1);
    conceal(notes, index);

    let first = notes[find!(notes, Note::Sent { job, .. } if *job == id)].clone();
    notes.retain(|(_, it)| !is_sent(it, id));
    notes.extend(std::iter::repeat_n(first, sends).chain(late));
    notes.sort_by_key(|(line, _)| *line);
}

#[test]
fn forged_stays_at_a_hung_worker_are_found() {
    let log = record(|world| {
        begin_crowd(world, POLICY, Role { work_ms: 100, ..WORKER }, 2);
        let hang = Step::Fault { fault: Fault::Stall { sub: 1 }, ms: 7000 };
        take(world, [hang, act(Act::Publish(batch(40, 0))), Step::Wait { ms: 7500 }]);
    });
    // Two moves excuse a wait of 2 s at a worker that begins nothing, and no longer one.
    expose(
        &log,
        &[
            ("leaves a hung worker", |notes| omit_move(notes, 1)),
            ("leaves a hung worker", |notes| omit_move(notes, 3)),
            ("no idle worker", |notes| omit_move(notes, 3)),
        ],
    );
}

#[test]
fn forged_timeouts_of_a_paused_publisher_are_found() {
    let log = record(|world| finish_in_pause(world, 1));
    expose(
        &log,
        &[
            ("a pause is no timeout", |notes| report(notes, Undeliverable::TimedOut)),
            ("a pause is no timeout", |notes| {
                let received = notes[find!(notes, Note::Received { .. })].1.clone();
                let mut again = vec![(notes.last().unwrap().0, received)];
                renumber(&mut again, 0, 1);
                notes.extend(again);
            }),
        ],
    );
}

#[test]
fn forged_refusals_are_found() {
    let refusing = Role { style: Style::Kept { loans: 3 }, refused_percent: 100, ..WORKER };
    let log = record(|world| {
        begin(world, POLICY);
        take(world, [join_as(1, 1, refusing), join_as(2, 2, WORKER), Step::Settle]);
        take(world, [act(Act::Publish(Batch { pause_ms: 20, ..batch(150, 0) }))]);
    });
    expose(
        &log,
        &[
            ("finished or reported", |notes| {
                conceal(notes, find!(notes, Note::Received { repeats: 1, .. }));
            }),
            ("no needless repeat", |notes| _ = notes.remove(find!(notes, Note::Refused { .. }))),
            ("no needless loss", |notes| report(notes, Undeliverable::GivenBack)),
            ("no needless loss", |notes| {
                change!(notes, Note::Refused { refusal, .. } => *refusal = Refusal::SetAside);
                let (line, Note::Refused { job, .. }) = notes[find!(notes, Note::Refused { .. })]
                else {
                    unreachable!("the pattern is the same")
                };
                notes.push((
                    line + 1,
                    Note::Undelivered { job, to: 1, reason: Undeliverable::SetAside },
                ));
            }),
            ("repeated elsewhere", |notes| reassign(notes, 2, 1)),
            ("refusals draw no jobs", |notes| reassign(notes, 2, 1)),
            ("set aside with a key", merge_keys),
            ("one repeat at a time", |notes| delay(notes, 2)),
            (
                "give_back",
                |notes| change!(notes, Note::GiveBack { is_accepted, .. } => *is_accepted = false),
            ),
            ("give_back", |notes| {
                let call = find!(notes, Note::GiveBack { .. });
                notes[call].0 = notes.last().unwrap().0;
            }),
        ],
    );
}

#[test]
fn forged_batches_and_shared_workers_are_found() {
    let collecting = Role { style: Style::Batches { max: 10 }, prefetch: 4, ..WORKER };
    let shared = Role { style: Style::Shared { handles: 4 }, prefetch: 1, work_ms: 40, ..WORKER };
    let log = record(|world| {
        begin(world, Policy { linger_ms: 400, ..POLICY });
        take(world, [join_as(2, 1, collecting), Step::Settle, stall(1)]);
        take(world, [act(Act::Publish(batch(4, 0))), Step::Wait { ms: 100 }]);
        take(world, [Step::Act { node: 2, act: Act::Drop { sub: 1 } }, join_as(2, 2, shared)]);
        take(world, [Step::Settle, stall(2), act(Act::Publish(batch(30, 1)))]);
        take(world, [Step::Wait { ms: 3000 }, Step::Settle]);
        take(world, [Step::Act { node: 2, act: Act::Drain { sub: 2 } }]);
        take(world, [join_as(2, 3, Role { refused_percent: 100, ..shared }), Step::Settle]);
        take(world, [act(Act::Publish(batch(10, 0))), Step::Wait { ms: 3000 }]);
    });
    expose(
        &log,
        &[
            // The drop of a worker finishes its batch.
            ("finished or reported", |notes| {
                conceal(notes, find!(notes, Note::Received { sub: 2, repeats: 1, .. }));
            }),
            // The drop of a handle finishes its job, or costs a job that is finished.
            ("finished or reported", |notes| {
                notes.retain(|(_, it)| !matches!(it, Note::Undelivered { .. }));
            }),
            ("no needless repeat", |notes| {
                let died = find!(notes, Note::HandleDied) - 1;
                let Note::Refused { sub, job, repeats, .. } = notes[died].1 else {
                    unreachable!("the handle has refused its job")
                };
                notes[died].1 = Note::Finished { sub, job, repeats };
            }),
            // The job that hangs uses up the prefetch.
            ("no idle worker", wait_for_hung_job),
            // The publisher sends all jobs at once.
            ("prefetch", |notes| {
                let first = notes[find!(notes, Note::Published { key: Some(_), .. })].0;
                let sends = notes
                    .iter_mut()
                    .filter(|(at, it)| first < *at && matches!(it, Note::Sent { .. }));
                sends.zip(first..).take(3).for_each(|((line, _), earlier)| *line = earlier);
            }),
            ("order of a key", |notes| {
                let mut receipts = notes.iter_mut().rev().filter_map(|(_, note)| match note {
                    Note::Received { sub: 2, seq, .. } => Some(seq),
                    _ => None,
                });
                std::mem::swap(receipts.next().unwrap(), receipts.next().unwrap());
            }),
        ],
    );
}

/// Lets the last job of sub 2 begin only after its hung one, which it finishes last. No job has a key.
fn wait_for_hung_job(notes: &mut Notes) {
    for (_, note) in notes.iter_mut() {
        if let Note::Published { key, .. } = note {
            *key = None;
        }
    }
    let hung = notes.iter().rfind(|(_, it)| matches!(it, Note::Finished { sub: 2, .. })).unwrap().0;
    let last =
        notes.iter().rposition(|(_, it)| matches!(it, Note::Received { sub: 2, .. })).unwrap();
    let late = (hung, notes[last].1.clone());
    conceal(notes, last);
    notes.push(late);
}

fn missed_by_x() -> Undeliverable {
    Undeliverable::NoWorker { pool: "x".to_owned() }
}

/// Reports that the pool has missed the job with this index, at once.
fn report_missed(notes: &mut Notes, nth: usize) {
    let mut published = notes.iter().filter_map(|(line, note)| match note {
        Note::Published { job, .. } => Some((*line, job.id)),
        _ => None,
    });
    let (line, job) = published.nth(nth).unwrap();
    notes.push((line + 1, Note::Undelivered { job, to: 2, reason: missed_by_x() }));
}

#[test]
fn forged_absences_and_flushes_are_found() {
    let publish = [act(Act::Publish(batch(1, 0))), Step::Settle];
    let forget = act(Act::Forget { pool: 'x' });
    let log = record(|world| {
        begin(world, Policy { route: Route::Broadcaster, linger_ms: 400, ..POLICY });
        take(world, [join_as(2, 1, WORKER), Step::Settle, forget]);
        take(world, publish);
        take(world, [Step::Act { node: 2, act: Act::Drain { sub: 1 } }, Step::Wait { ms: 50 }]);
        // One job each while the pool lingers, while it is absent, and when it is forgotten.
        take(world, publish);
        take(world, [Step::Wait { ms: 500 }]);
        take(world, publish);
        take(world, [act(Act::Flush), Step::Settle, act(Act::Flush), Step::Settle, forget]);
        take(world, publish);
    });
    expose(
        &log,
        &[
            // The pool leaves the group after its linger.
            ("finished or reported", |notes| {
                notes.retain(|(_, it)| !matches!(it, Note::Undelivered { reason, .. } if *reason == missed_by_x()));
                for (_, note) in notes {
                    if let Note::Published { members, .. } = note {
                        *members = 0;
                    }
                }
            }),
            ("missed once", |notes| report_missed(notes, 0)),
            ("missed once", |notes| report_missed(notes, 2)),
            ("no needless loss", |notes| report_missed(notes, 0)),
            ("no needless loss", |notes| report_missed(notes, 3)),
            ("no needless loss", |notes| {
                change!(notes, Note::Undelivered { reason, .. } => *reason = missed_by_x());
            }),
            ("no needless loss", |notes| {
                change!(notes, Note::Undelivered { reason, .. } if *reason == missed_by_x() => {
                    *reason = Undeliverable::Ended(Ended::Dropped);
                });
            }),
            ("forget_pool", |notes| {
                change!(notes, Note::Forgot { is_forgotten, .. } => *is_forgotten = true);
            }),
            ("forget_pool", |notes| {
                change!(notes, Note::Forgot { is_forgotten: it @ true, .. } => *it = false);
            }),
            ("forgotten with an event", |notes| {
                notes.remove(find!(notes, Note::Forgot { is_forgotten: true, .. }));
            }),
            ("forgotten with an event", |notes| {
                repeat(notes, find!(notes, Note::Forgot { is_forgotten: true, .. }));
            }),
            ("result of a flush", |notes| {
                change!(notes, Note::Flushed { undelivered: it @ 2, .. } => *it = 0);
            }),
            ("result of a flush", |notes| {
                change!(notes, Note::Flushed { undelivered: it @ 0, .. } => *it = 2);
            }),
        ],
    );
}

#[test]
fn a_forged_start_is_found() {
    let log = record(|world| {
        begin(world, POLICY);
        take(
            world,
            [
                join_as(1, 1, WORKER),
                join(2, 2, Part::Subscriber(Start::Now)),
                Step::Settle,
                start(3),
            ],
        );
        take(
            world,
            [Act::Open(POLICY), Act::Publish(batch(1, 0))].map(|act| Step::Act { node: 3, act }),
        );
    });
    fn miss(notes: &mut Notes, player: Sub) {
        conceal(notes, find!(notes, Note::Received { sub, .. } if *sub == player));
        change!(notes, Note::Published { members, .. } => *members = 1);
    }
    expose(
        &log,
        &[
            ("finished or reported", |notes| miss(notes, 1)),
            ("finished or reported", |notes| miss(notes, 2)),
        ],
    );
}

#[test]
fn forged_outboxes_are_found() {
    let log = record(|world| {
        begin(world, Policy { route: Route::OutboxToOne, linger_ms: 400, ..POLICY });
        take(
            world,
            [join_as(1, 1, WORKER), join(2, 2, Part::Subscriber(Start::Now)), Step::Settle],
        );
        take(world, [act(Act::Publish(batch(10, 0))), Step::Settle, act(Act::Drain { sub: 1 })]);
        take(world, [Step::Wait { ms: 200 }, act(Act::Publish(batch(10, 8)))]);
        take(world, [Step::Wait { ms: 50 }, join_as(1, 3, WORKER)]);
    });
    expose(
        &log,
        &[
            ("finished or reported", |notes| conceal(notes, find!(notes, Note::Received { .. }))),
            ("exact reports", report_first),
            ("one recipient", |notes| {
                repeat(notes, find!(notes, Note::Received { sub: 1, .. }));
                change!(notes, Note::Received { sub: it @ 1, .. } => *it = 2);
            }),
            ("order of an outbox", |notes| {
                repeat(notes, find!(notes, Note::Received { sub: 2, .. }));
            }),
            ("no turn without a worker", |notes| reassign(notes, 2, 3)),
        ],
    );
}

#[test]
fn forged_feeds_are_found() {
    let log = record(|world| {
        begin(world, Policy { slow: Slow::Skip, retain: 8, route: Route::Broadcaster, ..POLICY });
        take(world, [join(2, 1, Part::Subscriber(Start::Now)), Step::Settle, stall(1)]);
        for count in [100, 10, 5] {
            take(world, [act(Act::Publish(batch(count, 0))), Step::Wait { ms: 500 }, Step::Settle]);
        }

        // Sub 2 begins 15 messages before the end, and sub 3 five.
        let numbered = log::select(|entry| match *entry {
            Entry::Note(Note::Numbered(position)) => Some(Part::Subscriber(Start::After(position))),
            _ => None,
        });
        take(world, [join(2, 2, numbered[0]), join(2, 3, numbered[1])]);
    });
    expose(
        &log,
        &[
            ("a feed is not blocked", |notes| {
                notes.push((notes[0].0, Note::Blocked { node: 1, ms: 2000 }));
            }),
            ("gaps are told", |notes| _ = notes.remove(find!(notes, Note::Gap { sub: 1, .. }))),
            ("gaps are told", |notes| recount(notes, -1)),
            ("no false gap", |notes| recount(notes, 1000)),
            ("finished or reported", |notes| {
                _ = notes.remove(find!(notes, Note::Undelivered { .. }));
            }),
            ("no duplicate", |notes| repeat(notes, find!(notes, Note::Received { sub: 3, .. }))),
            ("gaps are told", |notes| conceal(notes, find!(notes, Note::Received { sub: 3, .. }))),
            ("gaps are told", |notes| conceal(notes, find!(notes, Note::Received { sub: 2, .. }))),
            ("gaps are told", |notes| _ = notes.remove(find!(notes, Note::Gap { sub: 2, .. }))),
            ("too old", |notes| change!(notes, Note::Gap { sub: it @ 2, .. } => *it = 3)),
            ("stays open", |notes| {
                notes.retain(|(_, note)| !matches!(note, Note::Closed { .. }));
                notes.push((notes[0].0, Note::Closed { sub: 1 }));
            }),
        ],
    );
}

fn recount(notes: &mut Notes, by: i64) {
    change!(notes, Note::Gap { sub: 1, gap } => gap.count = gap.count.unwrap().checked_add_signed(by));
}
