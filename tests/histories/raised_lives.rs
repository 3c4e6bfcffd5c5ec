//! A node whose membership has taken a higher life is reached, declared down and leaves like any other.

use std::collections::BTreeSet;

use mainspring::node::{Down, Event, NodeId};

use crate::log::{Answer, Entry, Log};
use crate::step::{AMPLE_MS, Call, Fault, Run, Settings, Step};
use crate::world::World;
use crate::written::{TOPIC, play, settings, start, subscribe, take};

/// The run whose life is raised. A run's number is its life.
const RAISED: Run = 10;
/// A run of the same name, with a later life.
const OTHER: Run = 20;
/// Enough to declare a node down, and to connect again.
const RECOVERY: Step = Step::Wait { ms: 40_000 };

type Cause = fn(&mut World);
const CAUSES: [Cause; 3] =
    [outlive_replacement, start_behind_a_run_that_has_left, start_behind_a_killed_run];

fn start_run(node: Run, port: u16) -> Step {
    Step::Start { node, settings: Settings { name: 'r', port, ..settings(1) } }
}

fn leave(node: Run) -> Step {
    Step::Call { node, call: Call::Leave { within_ms: AMPLE_MS, exits: true } }
}

fn outlive_replacement(world: &mut World) {
    take(world, [start(1), start(2), start_run(RAISED, 100), Step::Settle]);
    world.take(Step::Fault { fault: Fault::Pause { node: RAISED }, ms: 10_000 });
    take(world, [start_run(OTHER, 110), Step::Wait { ms: 5000 }]);
    assert!(members(world, 1).contains(&world.ids[&OTHER]));
    take(world, [leave(OTHER), RECOVERY]);
}

fn start_behind_a_run_that_has_left(world: &mut World) {
    take(world, [start(1), start(2), start_run(OTHER, 100), Step::Settle]);
    take(world, [leave(OTHER), Step::Settle, start_run(RAISED, 100), RECOVERY]);
}

fn start_behind_a_killed_run(world: &mut World) {
    take(world, [start(1), start(2), start_run(OTHER, 100), Step::Settle]);
    take(world, [Step::Kill { node: OTHER }, start_run(RAISED, 100), RECOVERY]);
}

fn members(world: &World, node: Run) -> BTreeSet<NodeId> {
    world.programs[&node].node.as_ref().unwrap().members().into_iter().collect()
}

/// Each node waits for all running subscribers, for much less time than it takes to declare a node down.
fn wait_for_all(world: &mut World) {
    for node in world.members() {
        world.take(Step::Call { node, call: Call::Running { topic: TOPIC, within_ms: 500 } });
    }
    world.take(Step::Wait { ms: 1000 });
}

fn assert_all_were_reached(log: &Log) {
    let answers = log.entries().filter_map(|(_, entry)| match entry {
        Entry::Returned { call: Call::Running { .. }, answer, .. } => Some(answer),
        _ => None,
    });
    let answers: Vec<_> = answers.collect();
    assert!(!answers.is_empty() && answers.iter().all(|it| matches!(it, Answer::Yes)), "{log}");
}

/// Returns the changes of the members with the raised node's name, as a node has reported them. None stands for up.
fn changes(log: &Log, at: Run) -> Vec<(Run, Option<Down>)> {
    let changes = log.entries().filter_map(|(_, entry)| match entry {
        Entry::Event { node, event: Event::MemberUp(id) } if *node == at => Some((id, None)),
        Entry::Event { node, event: Event::MemberDown { node: id, cause } } if *node == at => {
            Some((id, Some(*cause)))
        }
        _ => None,
    });
    changes.filter(|(id, _)| id.name() == "r").map(|(id, cause)| (id.life(), cause)).collect()
}

/// Checks that each id is up and then down, and that the last one is the node's own.
fn assert_ends_with(log: &Log, at: Run, cause: Down) {
    let changes = changes(log, at);
    let is_pair = |pair: &[_]| matches!(pair, [(up, None), (down, Some(_))] if up == down);
    assert!(changes.chunks(2).all(is_pair), "{log}{changes:?}");
    assert_eq!(changes.last(), Some(&(RAISED, Some(cause))), "{log}");
}

fn assert_is_reached(cause: Cause) {
    let log = play(|world| {
        cause(world);
        // Node 3 hears of the raised life from the others.
        take(world, [subscribe(RAISED), start(3), Step::Wait { ms: 1000 }]);
        wait_for_all(world);
    });
    assert_all_were_reached(&log);
    let received = log.entries().filter(|(_, entry)| matches!(entry, Entry::Received(_)));
    assert_eq!(received.count(), 4, "{log}");
}

#[test]
fn a_node_that_outlives_its_replacement_is_reached() {
    assert_is_reached(outlive_replacement);
}

#[test]
fn a_node_whose_clock_is_behind_its_earlier_run_is_reached() {
    assert_is_reached(start_behind_a_run_that_has_left);
    assert_is_reached(start_behind_a_killed_run);
}

#[test]
fn no_node_waits_for_a_raised_node_that_has_left() {
    for cause in CAUSES {
        let log = play(|world| {
            cause(world);
            take(world, [start(3), Step::Settle, leave(RAISED), Step::Wait { ms: 500 }]);
            wait_for_all(world);
        });
        assert_all_were_reached(&log);
        (1..=3).for_each(|node| assert_ends_with(&log, node, Down::Left));
    }
}

/// Such a node only closes its connections, so it stays a member until it is declared down.
#[test]
fn no_node_waits_for_a_raised_node_that_was_dropped() {
    for cause in CAUSES {
        let log = play(|world| {
            cause(world);
            take(world, [Step::DropNode { node: RAISED }, Step::Wait { ms: 500 }]);
            wait_for_all(world);
            world.take(RECOVERY);
        });
        assert_all_were_reached(&log);
    }
}

#[test]
fn a_raised_node_is_declared_down_and_returns_under_its_own_id() {
    for cause in CAUSES {
        let log = play(|world| {
            cause(world);
            take(world, [subscribe(RAISED), Step::Settle]);
            world.take(Step::Fault { fault: Fault::Pause { node: RAISED }, ms: AMPLE_MS });
            world.take(RECOVERY);
            assert_eq!(members(world, 1), [world.ids[&2].clone()].into());
            assert_eq!(world.programs[&1].node.as_ref().unwrap().stats().peers.len(), 1);

            world.take(Step::Settle);
            wait_for_all(world);
            take(world, [Step::Kill { node: RAISED }, RECOVERY]);
        });
        assert_all_were_reached(&log);
        (1..=2).for_each(|node| assert_ends_with(&log, node, Down::Failed));
    }
}

#[test]
fn a_raised_node_is_replaced_by_a_run_whose_clock_is_still_behind() {
    for next in [RAISED - 1, RAISED + 1] {
        let log = play(|world| {
            start_behind_a_killed_run(world);
            take(world, [Step::Kill { node: RAISED }, start_run(next, 100), RECOVERY]);
            wait_for_all(world);
        });
        assert_all_were_reached(&log);
    }
}

/// Node 3 has never reached the killed run. So it admits the next one while the killed one is still a member.
#[test]
fn the_end_of_the_replaced_run_leaves_the_connection_of_a_raised_node_open() {
    let log = play(|world| {
        take(world, [start(1), start(2), start_run(OTHER, 100), Step::Settle]);
        take(world, [Step::Kill { node: OTHER }, start(3), Step::Wait { ms: 500 }]);
        take(world, [start_run(RAISED, 110), RECOVERY]);
        wait_for_all(world);
    });
    assert_all_were_reached(&log);
    assert!(changes(&log, 3).contains(&(OTHER, Some(Down::Replaced))), "{log}");
    let connections = log.entries().filter(|(_, entry)| {
        matches!(entry, Entry::Event { node: 3, event: Event::Connected { node, .. } } if node.life() == RAISED)
    });
    assert_eq!(connections.count(), 1, "{log}");
}
