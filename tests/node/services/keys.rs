//! Keys follow the ids of the workers, and stay in order when they move.

use std::sync::mpsc;
use std::thread;

use mainspring::Receiver;
use mainspring::node::{Node, Topic};

use super::{far_and_near, next};
use crate::support::{LONG, Nodes, done, pair, start};

const KEYS: u32 = 300;

fn worker(node: &Node, id: &str) -> Receiver<u32> {
    node.topic("jobs").unwrap().subscribe_options().pool("workers").id(id).open().unwrap()
}

/// How the keys are sent.
#[derive(Clone, Copy, Debug)]
enum Way {
    Publisher,
    OutboxToPool,
    OutboxToSubscribers,
}

fn send_all_keys(node: &Node, jobs: &Topic<u32>, way: Way) {
    let (mut publisher, mut out) = (jobs.publisher(), node.engine().outbox());
    let group = out.add_group(jobs.group()).unwrap();
    for key in 0..KEYS {
        match way {
            Way::Publisher => publisher.send_keyed(&key, key).unwrap(),
            _ => out.send_keyed(group, &key, key).unwrap(),
        }
    }
}

#[test]
fn a_worker_that_returns_under_its_id_gets_its_keys_back_and_no_other_key_moves() {
    let mut first_owners = None;
    for way in [Way::Publisher, Way::OutboxToPool, Way::OutboxToSubscribers] {
        let nodes = Nodes::new();
        let gateway = start(nodes.builder("gateway", &[]));
        let jobs = gateway.topic::<u32>("jobs").unwrap();
        let (tell, told) = mpsc::channel();
        let run = |id: &'static str| {
            let node = start(nodes.builder(id, &[gateway.address()]));
            let mut inbox = match way {
                Way::OutboxToSubscribers => {
                    node.topic("jobs").unwrap().subscribe_options().id(id).open().unwrap()
                }
                _ => worker(&node, id),
            };
            let tell = tell.clone();
            thread::spawn(move || {
                inbox.messages().for_each(|(_, key)| tell.send((key, id)).unwrap());
            });
            node
        };
        let owners = |workers| {
            done(jobs.wait_for_subscribers(workers)).unwrap();
            send_all_keys(&gateway, &jobs, way);
            let mut owners: Vec<_> = (0..KEYS).map(|_| told.recv_timeout(LONG).unwrap()).collect();
            owners.sort_unstable();
            owners
        };

        let (_a, _b, c) = (run("a"), run("b"), run("c"));
        let before = owners(3);
        assert!(
            ["a", "b", "c"].iter().all(|id| before.iter().filter(|it| it.1 == *id).count() > 50)
        );
        assert_eq!(first_owners.get_or_insert_with(|| before.clone()), &before, "{way:?}");

        assert!(done(c.leave(LONG)));
        assert!(before.iter().zip(owners(2)).all(|(old, new)| old.1 == "c" || *old == new));
        let _c = run("c");
        assert_eq!(owners(3), before, "{way:?}");
    }
}

#[test]
fn the_new_worker_of_a_key_begins_when_the_old_one_has_finished() {
    far_and_near(|here, there| {
        let mut old = worker(there, "old");
        let jobs = here.topic::<u32>("jobs").unwrap();
        let mut publisher = jobs.publisher();
        publisher.send_keyed("key", 1).unwrap();
        assert_eq!(next(&mut old), 1);

        let mut new = worker(there, "new");
        done(jobs.wait_for_subscribers(2)).unwrap();
        let slowest = jobs.slowest().unwrap().address;
        assert!(jobs.group().leave(&slowest));
        publisher.send_keyed("key", 2).unwrap();
        publisher.send_keyed("key", 3).unwrap();
        publisher.send_keyed("other key", 4).unwrap();

        // The other key overtakes the one that the old worker still has.
        assert_eq!(next(&mut new), 4);
        assert!(old.try_recv().is_err());
        assert_eq!((next(&mut new), next(&mut new)), (2, 3));
    });
}

#[test]
fn of_two_workers_with_one_id_the_later_process_gets_the_keys() {
    let (here, earlier) = pair();
    assert!(earlier.id().life() < here.id().life());
    let (mut old, mut new) = (worker(&earlier, "w1"), worker(&here, "w1"));
    let jobs = here.topic::<u32>("jobs").unwrap();
    done(jobs.wait_for_subscribers(2)).unwrap();

    send_all_keys(&here, &jobs, Way::Publisher);
    assert!((0..KEYS).all(|key| next(&mut new) == key));
    assert!(old.try_recv().is_err());
}

#[test]
fn keys_stay_in_order_while_workers_come_and_go() {
    const JOBS: u32 = 20_000;
    let (here, there) = pair();
    let (tell, told) = mpsc::channel();
    let run = |round: u32| {
        let node = if round.is_multiple_of(3) { &here } else { &there };
        let mut inbox = worker(node, &format!("w{}", round % 5));
        let (address, tell) = (inbox.address(), tell.clone());
        thread::spawn(move || inbox.messages().for_each(|(_, job)| tell.send(job).unwrap()));
        (node.topic::<u32>("jobs").unwrap(), address)
    };
    let mut workers = std::collections::VecDeque::from([run(0), run(1)]);
    let mut publisher = here.topic::<u32>("jobs").unwrap().publisher();
    thread::spawn(move || {
        (0..JOBS).for_each(|job| publisher.send_keyed(&(job % 16), job).unwrap());
    });

    let mut expected: Vec<_> = (0..16).collect();
    for count in 1..=JOBS {
        let job = told.recv_timeout(LONG).unwrap();
        let expected = &mut expected[job as usize % 16];
        assert_eq!(job, std::mem::replace(expected, job + 16));
        if count.is_multiple_of(500) {
            workers.push_back(run(1 + count / 500));
            let (topic, address) = workers.pop_front().unwrap();
            assert!(done(topic.drain(address)));
        }
    }
}
