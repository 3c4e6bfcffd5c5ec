//! Clusters in which much happens at once, and what remains of it.

use std::time::Duration;

use simulator::member::Member;
use simulator::{Network, World};

const SECOND: Duration = Duration::from_secs(1);

fn seeds() -> u64 {
    std::env::var("MAINSPRING_SEEDS").map_or(1, |number| number.parse().unwrap())
}

fn cut(world: &mut World<Member>, is_cut: bool) {
    world.cut(0, 1, is_cut);
    world.cut(1, 0, is_cut);
}

fn traffic(world: &mut World<Member>, time: Duration) -> (f64, f64) {
    let before = world.totals.clone();
    world.run(time);
    let each = |bytes: u64| bytes as f64 / world.living() as f64 / time.as_secs_f64();
    (each(world.totals.bytes - before.bytes), each(world.totals.stream_bytes - before.stream_bytes))
}

/// Goal: a partition heals as soon in a cluster of which many earlier members have ended.
#[test]
fn the_dead_do_not_delay_the_living() {
    for seed in 1..=seeds() {
        let mut world = World::<Member>::settled(108, Network::lan(0.0), seed);
        (8..108).for_each(|id| world.crash(id));
        let took = world.run_until(1200 * SECOND, World::all_know_all);
        assert!(took.is_some(), "seed {seed}: {}", world.share_known());
        (4..8).for_each(|id| world.assign(id, 1));
        cut(&mut world, true);
        world.run(60 * SECOND);
        cut(&mut world, false);
        let took = world.run_until(600 * SECOND, World::all_know_all);
        assert!(took.is_some_and(|took| took < 120 * SECOND), "seed {seed}: {took:?}");
    }
}

/// Goal: after one crash, the cluster is quiet again.
#[test]
fn one_crash_is_followed_by_rest() {
    for members in [8, 64] {
        let mut world = World::<Member>::settled(members, Network::lan(0.0), 1);
        world.run(60 * SECOND);
        let before = traffic(&mut world, 300 * SECOND);
        world.crash(3);
        world.run(60 * SECOND);
        let after = traffic(&mut world, 300 * SECOND);
        let total = |(datagrams, streams): (f64, f64)| datagrams + streams;
        assert!(total(after) < 1.5 * total(before), "{members}: {before:.0?} {after:.0?}");
    }
}

/// Goal: whatever has happened, all come to know all when it is over.
#[test]
fn turmoil_ends() {
    for seed in 1..=seeds() {
        let mut rng = fastrand::Rng::with_seed(seed);
        let members = [3, 5, 8, 16, 32][rng.usize(..5)];
        let loss = [0.0, 0.1, 0.3][rng.usize(..3)];
        let network = Network { duplicates: 0.05, ..Network::lan(loss) };
        let mut world = World::<Member>::settled(members, network, seed);
        let mut story = Vec::new();
        for _ in 0..rng.usize(3..25) {
            let id = rng.u32(..members as u32);
            match rng.u8(..9) {
                0 if world.living() > 2 && world.process(id).is_some() => {
                    story.push(format!("{:?}: {id} crashes", world.now));
                    world.crash(id);
                }
                1 if world.living() > 2 && world.process(id).is_some() => {
                    story.push(format!("{:?}: {id} leaves", world.now));
                    world.leave(id);
                }
                2 | 3 if world.process(id).is_none() => {
                    let contact = (0..members as u32).find(|&it| world.process(it).is_some());
                    story.push(format!("{:?}: {id} starts through {contact:?}", world.now));
                    world.start(id, contact);
                }
                4 => {
                    let time = SECOND * rng.u32(1..120);
                    story.push(format!("{:?}: {id} stops for {time:?}", world.now));
                    world.pause(id, time);
                }
                5 => {
                    story.push(format!("{:?}: all but {id} stop for 120 s", world.now));
                    (0..members as u32)
                        .filter(|&it| it != id)
                        .for_each(|it| world.pause(it, 120 * SECOND));
                }
                6 => {
                    let group = rng.usize(..4);
                    story.push(format!("{:?}: {id} goes to group {group}", world.now));
                    world.assign(id, group);
                }
                7 => {
                    let (from, to, is_cut) = (rng.usize(..4), rng.usize(..4), rng.bool());
                    if from != to {
                        story.push(format!("{:?}: {from} to {to} cut: {is_cut}", world.now));
                        world.cut(from, to, is_cut);
                    }
                }
                _ => {}
            }
            world.run(Duration::from_millis(rng.u64(..40_000)));
        }
        for from in 0..4 {
            (0..4).for_each(|to| world.cut(from, to, false));
        }
        world.run(120 * SECOND);
        let took = world.run_until(900 * SECOND, World::all_know_all);
        let wrong = took.is_none_or(|took| took > 60 * SECOND) || world.totals.renewals > 0;
        assert!(
            !wrong,
            "seed {seed}, {members} members, loss {loss}: {took:?}, {} renewals\n  {}",
            world.totals.renewals,
            story.join("\n  ")
        );
        let rest = traffic(&mut world, 300 * SECOND);
        assert!(
            rest.0 + rest.1 < 160.0,
            "seed {seed}, {members}, {loss}: {rest:.0?} bytes a second"
        );
    }
}

/// Goal: two members that cannot reach each other, but all others, stay members for all.
#[test]
fn a_broken_link_ends_no_life() {
    for members in [3, 4, 8, 32] {
        for is_cut_back in [true, false] {
            let mut world = World::<Member>::settled(members, Network::lan(0.0), 1);
            world.assign(1, 1);
            world.assign(2, 2);
            world.cut(1, 2, true);
            world.cut(2, 1, is_cut_back);
            world.run(600 * SECOND);
            assert!(world.false_ends.is_empty(), "{members}: {:?}", world.false_ends);
        }
    }
}

/// Goal: a member that ends is missed, also if one of two others is slow.
#[test]
fn a_slow_witness_does_not_keep_the_dead() {
    for members in [3, 4, 5, 8] {
        for delay in [700, 1500, 3000, 5000] {
            let mut world = World::<Member>::settled(members, Network::lan(0.0), 1);
            (2..members as u32).for_each(|id| world.delay(id, Duration::from_millis(delay)));
            world.run(20 * SECOND);
            world.crash(1);
            let took = world.run_until(3600 * SECOND, |world| {
                world.watch.as_ref().unwrap().known.len() + 1 >= members
            });
            assert!(took.is_some_and(|took| took < 60 * SECOND), "{members}, {delay} ms: {took:?}");
        }
    }
}
