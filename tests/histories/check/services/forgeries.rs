//! Each check fails on a log with a mistake.
//!
//! A history with fixed steps keeps all promises. Each forgery changes its notes, and names the promise that it breaks.

use mainspring::node::{AskError, Ended, Slow, Undeliverable};

use super::{judge, notes};
use crate::log::{self, Entry, Line, Log};
use crate::message::Flaw;
use crate::services::{Act, Batch, Note, Outcome, Part, Policy, Role, Start};
use crate::step::{Fault, Run, Settings, Step, Sub};
use crate::world::World;
use crate::written::{record, settings, take};

type Notes = Vec<(Line, Note)>;
/// A promise, and a change of the notes that breaks it.
type Forgery = (&'static str, fn(&mut Notes));

const POLICY: Policy = Policy {
    slow: Slow::Wait,
    patience_ms: 4,
    retain: 0,
    redeliver: 1,
    linger_ms: 0,
    has_keys: true,
    waiting_max: 1024,
};

/// Starts two nodes. Node 1 sends.
fn begin(world: &mut World, policy: Policy) {
    for nth in [1, 2] {
        let settings = Settings { capacity: 8, unhandled_max: 2000, ..settings(nth) };
        let node = nth.into();
        take(world, [Step::Start { node, settings }, Step::Act { node, act: Act::Open(policy) }]);
    }
}

fn join(node: Run, sub: Sub, part: Part) -> Step {
    let id = Some(char::from(b'o' + sub as u8));
    let is_greedy = part.team().is_some();
    let role = Role { part, id, prefetch: 2, is_greedy, work_ms: 2 };
    Step::Act { node, act: Act::Join { sub, role } }
}

fn batch(count: usize, keys: u8) -> Batch {
    Batch { count, pause_ms: 0, keys, odd_len: 500, odd_flaw: Flaw::None }
}

fn act(act: Act) -> Step {
    Step::Act { node: 1, act }
}

fn stall(sub: Sub) -> Step {
    Step::Fault { fault: Fault::Stall { sub }, ms: 3000 }
}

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

#[test]
fn forged_feeds_are_found() {
    let log = record(|world| {
        begin(world, Policy { slow: Slow::Skip, retain: 8, has_keys: false, ..POLICY });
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
