//! A new member gets no broadcast that was sent before it joined, and each one that is sent afterwards.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread;

use mainspring::{Engine, Group, Receiver, parts};

use super::{numbered, take};
use crate::support::{by_hand, engines, repeats, seq, to_the_end};

type Feed = Box<dyn FnMut(u64) + Send>;
type Join = fn(&Engine, &Group<u64>) -> Receiver<u64>;

/// The ways to send to all members.
const FEEDS: [fn(&Engine, &Group<u64>) -> Feed; 3] = [
    |_, group| {
        let mut all = group.broadcaster();
        Box::new(move |value| all.send(value).unwrap())
    },
    |_, group| {
        let group = group.clone();
        Box::new(move |value| group.broadcaster().send(value).unwrap())
    },
    |engine, group| {
        let mut out = engine.outbox();
        let to = out.add_group(group).unwrap();
        Box::new(move |value| out.send_all(to, value).unwrap())
    },
];

/// The ways to become a member.
const JOINS: [Join; 3] = [
    |_, group| group.subscribe(),
    |_, group| group.subscribe_skipping(),
    |engine, group| {
        let rx = engine.receiver();
        group.join(&rx.address()).unwrap();
        rx
    },
];

fn values(rx: &mut Receiver<u64>) -> Vec<u64> {
    take(rx).into_iter().map(|(_, value)| value).collect()
}

/// Returns a group whose members stay open.
fn open_group(engine: &Engine) -> (Group<u64>, impl Send + use<>) {
    let group = engine.group();
    let silent = group.broadcaster();
    (group, silent)
}

#[test]
fn a_new_member_gets_only_what_is_sent_after_it_has_joined() {
    for (feed, join) in FEEDS.into_iter().flat_map(|feed| JOINS.map(|join| (feed, join))) {
        for engine in engines().into_iter().chain([by_hand()]) {
            let (group, _silent) = open_group(&engine);
            let (mut first, mut send) = (group.subscribe(), feed(&engine, &group));
            (0..100).for_each(&mut send);
            let mut second = join(&engine, &group);
            (100..200).for_each(&mut send);
            let mut third = join(&engine, &group);
            (200..300).for_each(&mut send);
            engine.run_until_idle();

            for (rx, from) in [(&mut first, 0), (&mut second, 100), (&mut third, 200)] {
                let mut got = values(rx);
                // The messages of different broadcasters have any order.
                got.sort_unstable();
                assert_eq!(got, Vec::from_iter(from..300));
            }
        }
    }
}

#[test]
fn the_older_broadcasts_get_numbers_up_to_joined_at_in_the_next_pass() {
    for feed in FEEDS {
        let engine = by_hand();
        let (group, _silent) = open_group(&engine);
        let (mut first, mut send) = (group.subscribe(), feed(&engine, &group));
        (0..1000).for_each(&mut send);
        let mut second = group.subscribe();
        send(1000);
        assert_eq!(second.joined_at(), None);

        engine.pass();
        assert_eq!(second.joined_at(), Some(seq(1000)));
        engine.run_until_idle();
        assert_eq!(take(&mut second), numbered(1001, [1000]));
        assert_eq!(take(&mut first).len(), 1001);
    }
}

#[test]
fn a_mark_keeps_its_place_before_the_older_broadcasts() {
    let engine = by_hand();
    let group = engine.group();
    let (mut first, mut all) = (group.subscribe(), group.broadcaster());
    let mark = engine.marker().submit();
    all.send(7).unwrap();
    let second = group.subscribe();

    engine.run_until_idle();
    assert_eq!((mark.seq(), take(&mut first)), (Some(seq(1)), vec![(2, 7)]));
    assert_eq!(second.joined_at(), Some(seq(2)));
}

#[test]
fn a_join_does_not_wait_for_a_thread_that_holds_the_shard() {
    for feed in FEEDS {
        to_the_end(move || {
            let engine = Engine::new();
            let (group, _silent) = open_group(&engine);
            let (first, mut send) = (group.subscribe(), feed(&engine, &group));
            send(0);
            let mut second = parts::hold_shard(&first.address(), || {
                (1..10).for_each(&mut send);
                let second = group.subscribe();
                send(10);
                second
            });
            assert_eq!(values(&mut second), [10]);
        });
    }
}

#[test]
fn a_sender_that_has_become_a_broadcaster_keeps_its_order_across_a_join() {
    let engine = by_hand();
    let group = engine.group();
    let (mut tx, mut rx) = engine.channel();
    tx.send(0).unwrap();
    let mut all = tx.into_broadcaster(&group).unwrap();
    all.send(1).unwrap();
    let mut member = group.subscribe();
    all.send(2).unwrap();

    engine.run_until_idle();
    assert_eq!((take(&mut rx), take(&mut member)), (vec![(1, 0)], vec![(3, 2)]));
}

/// The sending thread counts before and after each call, so both limits are known.
#[test]
fn the_rule_holds_beside_a_thread_that_sends() {
    for feed in [FEEDS[0], FEEDS[2]] {
        to_the_end(move || {
            let engine = Engine::new();
            let group = engine.group();
            let mut send = feed(&engine, &group);
            let (begun, returned) = (AtomicU64::new(0), AtomicU64::new(0));
            let is_over = AtomicBool::new(false);
            let wrong = thread::scope(|scope| {
                let sending = scope.spawn(|| {
                    while !is_over.load(SeqCst) {
                        let value = begun.fetch_add(1, SeqCst);
                        send(value);
                        returned.store(value + 1, SeqCst);
                    }
                });
                let wrong = (0..repeats(1_000)).find_map(|_| {
                    let earliest = returned.load(SeqCst);
                    let mut rx = group.subscribe();
                    let latest = begun.load(SeqCst);
                    let (number, first) = rx.recv().unwrap();
                    let is_right = (earliest..=latest).contains(&first)
                        && rx.joined_at() == Some(seq(number.get() - 1));
                    (!is_right).then(|| (earliest..=latest, first, number, rx.joined_at()))
                });
                is_over.store(true, SeqCst);
                sending.join().unwrap();
                wrong
            });
            assert_eq!(wrong, None);
        });
    }
}
