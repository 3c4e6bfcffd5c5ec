//! Histories that are written out, since seeds seldom choose their steps.

use mainspring::node::Event;
use parking_lot::Mutex;

use crate::log::{Entry, Log};
use crate::message::Flaw;
use crate::network::MOVE;
use crate::step::{
    AMPLE_MS, Burst, Call, Fault, Habits, Route, Run, Settings, Step, Style, TopicName,
};
use crate::world::World;
use crate::{check, coverage, log};

pub const TOPIC: TopicName = TopicName::Jobs;

/// The settings of the node with this letter of the alphabet.
pub fn settings(nth: u8) -> Settings {
    Settings {
        name: char::from(b'a' + nth - 1),
        port: 10 * u16::from(nth),
        joins: true,
        message_max: 8000,
        capacity: 64,
        inbox: 256,
        unhandled_max: 1 << 20,
        idle_timeout_ms: 15_000,
    }
}

pub fn start(nth: u8) -> Step {
    Step::Start { node: nth.into(), settings: settings(nth) }
}

pub fn subscribe(node: Run) -> Step {
    let habits = Habits { style: Style::Events, with_origin: false, work_ms: 0, answers: None };
    Step::Subscribe { node, topic: TOPIC, habits }
}

/// Broadcasts ten messages a second.
fn broadcast(node: Run, ms: u64) -> Step {
    let burst = Burst {
        route: Route::Broadcast,
        count: ms as usize / 100,
        pause_ms: 100,
        odd_len: 0,
        odd_flaw: Flaw::None,
        is_stamped: false,
    };
    Step::Send { node, topic: TOPIC, burst }
}

/// Plays a history, and lets its nodes leave.
pub fn record(history: impl FnOnce(&mut World)) -> Log {
    // The process has one log.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    drop(log::take());

    fastrand::seed(1);
    let mut world = World::new(2);
    history(&mut world);
    world.take(Step::Settle);
    for node in world.members() {
        world.take(Step::Call { node, call: Call::Leave { within_ms: AMPLE_MS, exits: false } });
    }
    world.take(Step::Settle);
    drop(world);
    log::take()
}

/// Records a history, and checks the promises.
pub fn play(history: impl FnOnce(&mut World)) -> Log {
    let log = record(history);
    let violations: Vec<_> = check::violations(&log).iter().map(ToString::to_string).collect();
    assert!(violations.is_empty(), "{log}{violations:#?}");
    log
}

pub fn take(world: &mut World, steps: impl IntoIterator<Item = Step>) {
    steps.into_iter().for_each(|step| world.take(step));
}

/// Returns the times of the entries of a kind.
fn times_ms(log: &Log, is_it: impl Fn(&Entry) -> bool) -> Vec<u64> {
    log.entries().filter(|(_, entry)| is_it(entry)).map(|(line, _)| log.time_ms(line)).collect()
}

#[test]
fn a_killed_seed_that_returns_gets_messages_within_two_seconds() {
    for (away_ms, name) in
        [(1, 'a'), (1, 'z'), (3100, 'a'), (4300, 'z'), (9000, 'a'), (17_500, 'a'), (40_000, 'z')]
    {
        let log = play(|world| {
            take(world, [start(1), start(2), subscribe(1), Step::Settle]);
            take(
                world,
                [broadcast(2, away_ms + 4000), Step::Kill { node: 1 }, Step::Wait { ms: away_ms }],
            );
            let settings = Settings { name, joins: false, ..settings(1) };
            take(world, [Step::Start { node: 3, settings }, subscribe(3), Step::Wait { ms: 3000 }]);
        });
        let started =
            times_ms(&log, |it| matches!(it, Entry::Step(Step::Start { node: 3, .. })))[0];
        let received = times_ms(&log, |it| matches!(it, Entry::Received(it) if it.sub == 2));
        assert!(
            received.first().is_some_and(|ms| ms - started <= 2000),
            "{log}away for {away_ms} ms"
        );
    }
}

#[test]
fn the_last_node_goes_on_within_twenty_seconds() {
    const NODES: u8 = 6;
    let log = play(|world| {
        take(world, (1..=NODES).flat_map(|nth| [start(nth), subscribe(nth.into())]));
        take(world, [Step::Settle, broadcast(1, 1000)]);
        take(world, (2..=NODES).map(|nth| Step::Kill { node: nth.into() }));
    });
    let killed = times_ms(&log, |it| matches!(it, Entry::Step(Step::Kill { .. })))[0];
    let ends = times_ms(&log, |it| {
        matches!(it, Entry::Event { node: 1, event: Event::Unsubscribed { .. } })
    });
    assert!(
        ends.len() == usize::from(NODES - 1) && ends.iter().all(|ms| ms - killed <= 20_000),
        "{log}"
    );
}

#[test]
fn a_node_with_a_new_address_keeps_its_life_and_is_known_at_that_address() {
    for mover in [1, 2] {
        play(|world| {
            take(world, [start(1), start(2), start(3), subscribe(1), subscribe(2), Step::Settle]);
            take(
                world,
                [
                    Step::Fault { fault: Fault::Move { node: mover }, ms: AMPLE_MS },
                    broadcast(3, 5000),
                ],
            );
            take(world, [Step::Wait { ms: 40_000 }, start(4), Step::Wait { ms: 5000 }]);

            let stats = world.programs[&4].node.as_ref().unwrap().stats();
            let moved = stats.peers.iter().find(|peer| peer.id.life() == mover).unwrap();
            assert_eq!(moved.address.port(), settings(mover as u8).port + MOVE);
        });
    }
}

#[test]
fn a_rejection_outlives_the_connection_that_has_lost_it() {
    let start = |nth| Step::Start {
        node: Run::from(nth),
        settings: Settings { idle_timeout_ms: 1000, ..settings(nth) },
    };
    let burst = Burst {
        route: Route::Publish,
        count: 20,
        pause_ms: 0,
        odd_len: 0,
        odd_flaw: Flaw::DeserializeFails,
        is_stamped: false,
    };
    let steps = [
        start(1),
        start(2),
        subscribe(2),
        Step::Settle,
        // In the first seconds of its node, the publisher would wait for an answer of the other one.
        Step::Wait { ms: 3000 },
        // The messages arrive, and no answer does. The cut outlasts the connection, but not the membership.
        Step::Fault { fault: Fault::Cut { node: 2, other: Some(1), both_ways: false }, ms: 2000 },
        Step::Send { node: 1, topic: TOPIC, burst },
        Step::Wait { ms: 2000 },
    ];

    let log = play(|world| take(world, steps));
    let seen = coverage::seen(&log);
    for kind in ["event Disconnected", "undelivered NotDecodable"] {
        assert!(seen.contains(kind), "{log}no {kind}");
    }
}
