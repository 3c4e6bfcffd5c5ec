//! Histories of pools that are written out, since seeds seldom choose their steps.

use mainspring::node::{Slow, Undeliverable};

use super::violations;
use crate::coverage;
use crate::log::{self, Entry, Log};
use crate::message::Flaw;
use crate::services::{Act, Batch, Note, Part, Policy, Role, Route, Style};
use crate::step::{AMPLE_MS, Call, Fault, Run, Settings, Step, Sub};
use crate::world::World;
use crate::written::{record, settings, take};

const REFUSING: Role = Role { refused_percent: 100, ..WORKER };
const LEAVE: Step = Step::Call { node: 1, call: Call::Leave { within_ms: AMPLE_MS, exits: false } };

pub const POLICY: Policy = Policy {
    slow: Slow::Wait,
    patience_ms: 4,
    retain: 0,
    redeliver: 1,
    linger_ms: 0,
    job_timeout_ms: None,
    route: Route::Publisher,
    waiting_max: 1024,
};

pub const WORKER: Role = Role {
    part: Part::Worker { pool: 'x' },
    id: None,
    prefetch: 2,
    style: Style::Plain,
    work_ms: 2,
    refused_percent: 0,
};

/// Starts two nodes. Node 1 sends.
pub fn begin(world: &mut World, policy: Policy) {
    for nth in [1, 2] {
        let settings = Settings { capacity: 8, unhandled_max: 2000, ..settings(nth) };
        let node = nth.into();
        take(world, [Step::Start { node, settings }, Step::Act { node, act: Act::Open(policy) }]);
    }
}

pub fn join(node: Run, sub: Sub, part: Part) -> Step {
    let style = if part.team().is_some() { Style::Greedy } else { Style::Plain };
    join_as(node, sub, Role { part, style, ..WORKER })
}

pub fn join_as(node: Run, sub: Sub, role: Role) -> Step {
    let role = Role { id: Some(char::from(b'o' + sub as u8)), ..role };
    Step::Act { node, act: Act::Join { sub, role } }
}

pub fn batch(count: usize, keys: u8) -> Batch {
    Batch { count, pause_ms: 0, keys, odd_len: 500, odd_flaw: Flaw::None }
}

pub fn act(act: Act) -> Step {
    Step::Act { node: 1, act }
}

pub fn stall(sub: Sub) -> Step {
    Step::Fault { fault: Fault::Stall { sub }, ms: 3000 }
}

fn play(history: impl FnOnce(&mut World)) -> Log {
    let log = record(history);
    let violations: Vec<_> = violations(&log).iter().map(ToString::to_string).collect();
    assert!(violations.is_empty(), "{log}{violations:#?}");
    log
}

#[test]
fn a_job_that_each_worker_has_tried_is_recalled() {
    let stall_for = |sub, ms| Step::Fault { fault: Fault::Stall { sub }, ms };
    play(|world| {
        begin(world, Policy { redeliver: 2, ..POLICY });
        take(world, [join_as(1, 1, REFUSING), join_as(2, 2, REFUSING), Step::Settle]);
        take(world, [stall_for(1, 500), act(Act::Publish(batch(2, 0))), Step::Wait { ms: 200 }]);
        take(world, [stall_for(2, 1000), Step::Wait { ms: 500 }]);

        // Sub 1 hangs in a job of node 2 when sub 2 gives the first job back.
        let other = Step::Act { node: 2, act: Act::Publish(batch(1, 0)) };
        take(world, [stall(1), other, Step::Wait { ms: 3000 }]);
    });
}

#[test]
fn a_worker_that_ends_while_its_publisher_is_paused_loses_its_jobs() {
    play(|world| {
        begin(world, POLICY);
        take(
            world,
            [join_as(2, 2, WORKER), Step::Settle, stall(2), act(Act::Publish(batch(1, 0)))],
        );
        let pause = Step::Fault { fault: Fault::Pause { node: 1 }, ms: 20_000 };
        take(world, [Step::Wait { ms: 50 }, join_as(1, 1, WORKER), pause, Step::Wait { ms: 50 }]);
        let cut =
            Step::Fault { fault: Fault::Cut { node: 2, other: None, both_ways: true }, ms: 20_000 };
        take(
            world,
            [cut, Step::Act { node: 2, act: Act::Drop { sub: 2 } }, Step::Wait { ms: 19_000 }],
        );
    });
}

/// Node 1 leaves, and its own worker gets the job of a lost one after that.
fn inherit_while_leaving(world: &mut World, role: Role) {
    begin(world, POLICY);
    take(world, [join_as(2, 2, WORKER), Step::Settle, stall(2), act(Act::Publish(batch(1, 0)))]);
    take(
        world,
        [Step::Wait { ms: 50 }, join_as(1, 1, role), stall(1), LEAVE, Step::Wait { ms: 500 }],
    );
    take(world, [Step::Act { node: 2, act: Act::Drop { sub: 2 } }, Step::Wait { ms: 500 }]);
}

#[test]
fn the_worker_of_a_leaving_node_gives_a_job_back() {
    play(|world| inherit_while_leaving(world, REFUSING));
}

#[test]
fn a_leaving_node_does_not_wait_for_its_dropped_worker() {
    let log = play(|world| {
        inherit_while_leaving(world, WORKER);
        world.take(act(Act::Drop { sub: 1 }));
    });
    assert!(log.entries().all(|(line, _)| log.time_ms(line) < AMPLE_MS), "{log}");
}

/// A job takes 100 ms on average, so a full queue takes much longer than a publisher waits before a move.
const SLOW: Role = Role { prefetch: 8, work_ms: 200, ..WORKER };

/// Starts three nodes. Node 1 has the policy, and the workers are on node 3.
pub fn begin_crowd(world: &mut World, policy: Policy, role: Role, workers: usize) {
    for (nth, policy) in [(1, policy), (2, POLICY), (3, POLICY)] {
        let (node, settings) = (nth.into(), Settings { capacity: 1024, ..settings(nth) });
        take(world, [Step::Start { node, settings }, Step::Act { node, act: Act::Open(policy) }]);
    }
    (1..=workers).for_each(|sub| world.take(join_as(3, sub, role)));
    world.take(Step::Settle);
}

/// Node 2 keeps the workers busy with `count` messages. Node 1 sends a single one.
pub fn send_beside_busy_node(world: &mut World, send: fn(Batch) -> Act, count: usize) {
    let busy = Step::Act { node: 2, act: send(Batch { odd_len: 0, ..batch(count, 0) }) };
    take(world, [busy, Step::Wait { ms: 200 }, act(send(batch(1, 0))), Step::Wait { ms: 1000 }]);
}

#[test]
fn the_job_of_a_quiet_publisher_begins_beside_a_busy_one() {
    play(|world| {
        begin_crowd(world, POLICY, SLOW, 3);
        send_beside_busy_node(world, Act::Publish, 270);
    });
}

#[test]
fn the_request_of_a_quiet_asker_begins_beside_a_busy_one() {
    play(|world| {
        begin_crowd(world, POLICY, Role { part: Part::Server { is_careless: false }, ..SLOW }, 3);
        send_beside_busy_node(world, |batch| Act::Ask { batch, patience_ms: None }, 270);
    });
}

#[test]
fn a_job_with_a_time_limit_begins_behind_those_of_another_publisher() {
    play(|world| {
        begin_crowd(world, Policy { job_timeout_ms: Some(1000), ..POLICY }, SLOW, 1);
        send_beside_busy_node(world, Act::Publish, 110);
    });
}

#[test]
fn a_time_limit_sends_no_job_again() {
    let log = play(|world| {
        begin_crowd(
            world,
            Policy { job_timeout_ms: Some(1000), ..POLICY },
            Role { prefetch: 64, ..SLOW },
            1,
        );
        world.take(act(Act::Publish(batch(40, 0))));
    });
    let sends = log.entries().filter(|(_, it)| matches!(it, Entry::Note(Note::Sent { .. })));
    assert_eq!(sends.count(), 40, "{log}");
}

/// Two workers look for jobs in turns, once a second each. Node 1 sends one job before a look of each.
fn poll_in_turns(job_timeout_ms: Option<u64>, keys: u8) {
    const WAIT_MS: u64 = 15_500;
    let role = Role { style: Style::Polling { ms: 1000 }, prefetch: 1, work_ms: 0, ..WORKER };
    let log = play(|world| {
        begin(world, Policy { job_timeout_ms, ..POLICY });
        take(world, [Step::Settle, join_as(2, 1, role), Step::Wait { ms: 500 }]);
        take(world, [join_as(2, 2, role), Step::Settle]);
        for _ in 0..2 {
            take(world, [act(Act::Publish(batch(1, keys))), Step::Wait { ms: WAIT_MS }]);
        }
        // A drain ends the moves of a job that has not begun, so that the checks can say what it has waited for.
        take(world, [Step::Act { node: 2, act: Act::Drain { sub: 1 } }, Step::Wait { ms: 3000 }]);
    });

    // The checks allow a further send for each time that a worker seems to hang.
    let mut published_ms = 0;
    for (line, entry) in log.entries() {
        match entry {
            Entry::Note(Note::Published { .. }) => published_ms = log.time_ms(line),
            Entry::Note(Note::Sent { .. }) => {
                assert!(log.time_ms(line) < published_ms + 5000, "{log}line {line} is too late");
            }
            _ => {}
        }
    }
}

#[test]
fn workers_that_poll_get_each_job() {
    poll_in_turns(None, 0);
}

#[test]
fn workers_that_poll_less_often_than_the_time_limit_get_each_job() {
    poll_in_turns(Some(200), 0);
}

#[test]
fn workers_that_poll_less_often_than_the_time_limit_get_each_job_with_a_key() {
    poll_in_turns(Some(200), 1);
}

/// The limit is 1 s. The worker finishes a job after 0.7 s, while node 1 is suspended from 0.6 s to 2.6 s.
pub fn finish_in_pause(world: &mut World, redeliver: u32) {
    begin(world, Policy { job_timeout_ms: Some(1000), redeliver, ..POLICY });
    let stall = Step::Fault { fault: Fault::Stall { sub: 1 }, ms: 700 };
    take(world, [join_as(2, 1, WORKER), Step::Settle, stall, act(Act::Publish(batch(1, 0)))]);
    let pause = Step::Fault { fault: Fault::Suspend { node: 1 }, ms: 2000 };
    take(world, [Step::Wait { ms: 600 }, pause, Step::Wait { ms: 3000 }]);
}

#[test]
fn a_job_that_is_finished_while_its_publisher_is_paused_does_not_time_out() {
    for redeliver in [0, 1] {
        play(|world| finish_in_pause(world, redeliver));
    }
}

/// The pool is full, so most jobs are still in its lanes when it gives up.
#[test]
fn a_job_that_was_sent_before_the_end_of_the_linger_is_not_missed() {
    for route in [Route::Publisher, Route::OutboxToOne] {
        let log = play(|world| {
            begin(world, Policy { route, linger_ms: 400, ..POLICY });
            take(
                world,
                [join_as(2, 1, WORKER), Step::Settle, stall(1), act(Act::Publish(batch(14, 0)))],
            );
            take(world, [Step::Wait { ms: 100 }, Step::Act { node: 2, act: Act::Drop { sub: 1 } }]);
        });
        let is_ended = |(_, entry): &(_, &Entry)| {
            matches!(entry, Entry::Note(Note::Undelivered { reason: Undeliverable::Ended(_), .. }))
        };
        assert_eq!(log.entries().filter(is_ended).count(), 14, "{log}");
    }
}

/// The cut ends the connection, but not the subscription. Only the new stream can tell that a job runs.
#[test]
fn a_shared_worker_gets_jobs_beside_its_hung_one_after_a_reconnect() {
    let shared = Role { style: Style::Shared { handles: 2 }, prefetch: 1, ..WORKER };
    let log = play(|world| {
        for nth in [1, 2] {
            let (node, settings) =
                (nth.into(), Settings { idle_timeout_ms: 1000, ..settings(nth) });
            take(
                world,
                [Step::Start { node, settings }, Step::Act { node, act: Act::Open(POLICY) }],
            );
        }
        let hang = Step::Fault { fault: Fault::Stall { sub: 1 }, ms: 60_000 };
        let cut = Fault::Cut { node: 2, other: Some(1), both_ways: false };
        take(
            world,
            [join_as(2, 1, shared), Step::Settle, hang, Step::Fault { fault: cut, ms: 2000 }],
        );
        take(world, [act(Act::Publish(batch(10, 0))), Step::Wait { ms: 20_000 }]);
        let finished =
            log::select(|it| matches!(it, Entry::Note(Note::Finished { .. })).then_some(()));
        assert_eq!(finished.len(), 9);
    });
    assert!(coverage::seen(&log).contains("event Disconnected"), "{log}");
}

/// The shared worker has lost jobs by a recall. It is idle all the same, so it gets those of the other one.
#[test]
fn a_shared_worker_is_idle_after_a_recall() {
    let shared = Role { style: Style::Shared { handles: 1 }, ..WORKER };
    play(|world| {
        begin(world, POLICY);
        take(world, [join_as(1, 1, shared), join_as(2, 2, WORKER)]);
        for hung in [1, 2] {
            take(world, [Step::Settle, stall(hung), act(Act::Publish(batch(8, 0)))]);
            take(world, [Step::Wait { ms: 3000 }]);
        }
    });
}
