//! A new member gets no broadcast that was sent before its join, and each one that was sent after it.
//!
//! An earlier member gets all of them. So it tells which numbers are above the new member's `joined_at`.

use std::sync::Arc;

use loom::sync::atomic::AtomicBool;
use loom::sync::atomic::Ordering::{Acquire, Release};
use loom::thread;
use mainspring::parts::{hold_shard, sweep};
use mainspring::{Broadcaster, Engine, Group, Receiver, Seq};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;

models! {
    a_join_beside_a_broadcaster, 2, 70;
    a_join_beside_an_outbox, 2, 1000;
    a_join_beside_a_held_shard, 2, 30;
    a_join_beside_a_held_shard_keeps_a_mark_in_its_place, 2, 250;
    a_join_beside_the_end_of_a_broadcaster, 2, 100;
    a_join_beside_a_sweep, 2, 1500;
    a_join_that_unites_shards_beside_a_broadcaster, 1, 1000;
}

/// A group, and a member that has been there from the start.
struct Scene {
    engine: Engine,
    group: Group<u64>,
    first: Receiver<u64>,
}

impl Scene {
    fn new() -> Self {
        let engine = engine(4, 2);
        let group = engine.group();
        Self { first: group.subscribe(), group, engine }
    }

    /// A broadcaster whose first message was received. So its next messages request no pass.
    fn used_broadcaster(&mut self) -> Broadcaster<u64> {
        let mut all = self.group.broadcaster();
        mainspring::parts::let_stream(&all, false);
        all.send(0).unwrap();
        self.first.recv().unwrap();
        all
    }

    /// Checks that the first member gets `sent`, and the new one those above its `joined_at`. Returns their values.
    fn check(&mut self, new: &mut Receiver<u64>, sent: &[u64]) -> Vec<u64> {
        self.engine.run_until_idle();
        let joined_at = new.joined_at().expect("a pass has followed the join");
        let mut all = rest(&mut self.first);
        assert_eq!(values(&all), sent);
        all.retain(|&(seq, _)| seq > joined_at);
        assert_eq!(rest(new), all, "joined at {joined_at}");
        values(&all)
    }

    /// One thread sends 1 and 2, and another subscribes. Each learns by a flag whether the other's call has returned.
    fn subscribe_beside(mut self, mut send: impl FnMut(u64)) {
        must_reach(&["sent before", "sent after", "at once, received", "at once, not received"]);
        let flags = Arc::new((AtomicBool::new(false), AtomicBool::new(false)));
        let joining = thread::spawn({
            let (group, flags) = (self.group.clone(), flags.clone());
            move || {
                let (has_sent, has_joined) = &*flags;
                let is_first_before = has_sent.load(Acquire);
                let new = group.subscribe();
                has_joined.store(true, Release);
                (new, is_first_before)
            }
        });
        let (has_sent, has_joined) = &*flags;
        send(1);
        has_sent.store(true, Release);
        let is_second_after = has_joined.load(Acquire);
        send(2);

        let (mut new, is_first_before) = joining.join().unwrap();
        let received = self.check(&mut new, &[1, 2]);
        if is_first_before {
            reach("sent before");
            assert!(!received.contains(&1), "it was sent before the join");
        }
        if is_second_after {
            reach("sent after");
            assert!(received.contains(&2), "it was sent after the join");
        } else {
            reach(if received.is_empty() { "at once, not received" } else { "at once, received" });
        }
    }
}

fn rest(member: &mut Receiver<u64>) -> Vec<(Seq, u64)> {
    std::iter::from_fn(|| member.try_recv().ok()).collect()
}

fn values(messages: &[(Seq, u64)]) -> Vec<u64> {
    messages.iter().map(|&(_, value)| value).collect()
}

fn a_join_beside_a_broadcaster() {
    let mut scene = Scene::new();
    let mut all = scene.used_broadcaster();
    scene.subscribe_beside(|value| all.send(value).unwrap());
}

/// The outbox gets its lane to all members with the first of the two messages.
fn a_join_beside_an_outbox() {
    let scene = Scene::new();
    let mut out = scene.engine.outbox();
    let all = out.add_group(&scene.group).unwrap();
    scene.subscribe_beside(|value| out.send_all(all, value).unwrap());
}

/// The holder's pass can come before the join, between the join and the next message, or after both.
fn a_join_beside_a_held_shard() {
    let mut scene = Scene::new();
    let (mut all, group) = (scene.used_broadcaster(), scene.group.clone());
    let joining = hold_shard(&scene.first.address(), || {
        all.send(1).unwrap();
        thread::spawn(move || {
            let new = group.subscribe();
            all.send(2).unwrap();
            (new, all)
        })
    });
    scene.engine.pass();
    let (mut new, _all) = joining.join().unwrap();
    assert_eq!(scene.check(&mut new, &[1, 2]), [2]);
}

/// The messages before the join get their numbers first, and the outbox has a mark between them.
fn a_join_beside_a_held_shard_keeps_a_mark_in_its_place() {
    let mut scene = Scene::new();
    let (mut out, group) = (scene.engine.outbox(), scene.group.clone());
    let all = out.add_group(&group).unwrap();
    let (mark, joining) = hold_shard(&scene.first.address(), || {
        out.send_all(all, 1).unwrap();
        let mark = out.submit();
        let joining = thread::spawn(move || {
            out.send_all(all, 2).unwrap();
            let new = group.subscribe();
            out.send_all(all, 3).unwrap();
            (new, out)
        });
        (mark, joining)
    });
    let (mut new, _out) = joining.join().unwrap();
    assert_eq!(scene.check(&mut new, &[1, 2, 3]), [3]);
    assert_eq!(mark.seq(), Some(Seq::new(2)));
}

/// The group may have forgotten the lane, whose last message has no number yet.
fn a_join_beside_the_end_of_a_broadcaster() {
    let mut scene = Scene::new();
    let mut all = scene.used_broadcaster();
    all.send(1).unwrap();
    let ending = thread::spawn(move || drop(all));
    let mut new = scene.group.subscribe();
    ending.join().unwrap();
    assert_eq!(scene.check(&mut new, &[1]), []);
}

/// The sweep must not allot one range for the messages on both sides of the join.
fn a_join_beside_a_sweep() {
    let mut scene = Scene::new();
    let (mut all, engine) = (scene.used_broadcaster(), scene.engine.clone());
    all.send(1).unwrap();
    let sweeper = thread::spawn(move || sweep(&engine));
    let mut new = scene.group.subscribe();
    all.send(2).unwrap();
    sweeper.join().unwrap();
    assert_eq!(scene.check(&mut new, &[1, 2]), [2]);
}

/// The receiver is older than its membership, so its `joined_at` says nothing about the group.
fn a_join_that_unites_shards_beside_a_broadcaster() {
    must_reach(&["received", "not received"]);
    let mut scene = Scene::new();
    let (mut all, mut new) = (scene.used_broadcaster(), scene.engine.receiver());
    all.send(1).unwrap();
    let sender = thread::spawn(move || (all.send_stamped(2).unwrap(), all));
    scene.group.join(&new.address()).unwrap();
    let (_, mut all) = sender.join().unwrap();
    all.send(3).unwrap();
    let received = values(&rest(&mut new));
    assert!(received == [2, 3] || received == [3], "{received:?}");
    reach(if received == [3] { "not received" } else { "received" });
}
