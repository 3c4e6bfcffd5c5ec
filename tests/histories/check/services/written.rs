//! Histories of pools that are written out, since seeds seldom choose their steps.

use mainspring::node::Slow;

use super::violations;
use crate::log::Log;
use crate::message::Flaw;
use crate::services::{Act, Batch, Part, Policy, Role, Route, Style};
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
