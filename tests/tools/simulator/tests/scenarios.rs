//! Whole clusters, in virtual time. The figures are what the protocol reaches, with some room.
//!
//! `MAINSPRING_SEEDS=5` runs each scenario with so many seeds. Clusters have at most `MAINSPRING_MEMBERS` members: 64,
//! if nothing is said.

#![expect(
    clippy::print_stdout,
    reason = "figures, for those who run a scenario with `--nocapture`"
)]

use std::env;
use std::time::Duration;

use simulator::member::Member;
use simulator::{Network, World};

const PERIOD: Duration = Duration::from_secs(1);

fn number(name: &str, default: usize) -> usize {
    env::var(name).map_or(default, |number| number.parse().unwrap())
}

fn seeds() -> impl Iterator<Item = u64> {
    1..=number("MAINSPRING_SEEDS", 1) as u64
}

/// The most members of a cluster.
fn most() -> usize {
    number("MAINSPRING_MEMBERS", 64)
}

fn periods(time: Duration) -> f64 {
    time.as_secs_f64() / PERIOD.as_secs_f64()
}

/// Starts all members within a second, each through the first.
fn start_all(world: &mut World<Member>, members: u32) {
    for id in 0..members {
        world.start(id, (id > 0).then_some(0));
        world.run(PERIOD / members);
    }
}

/// Goal: many members that start together soon know each other.
#[test]
fn a_cluster_forms() {
    for seed in seeds() {
        let sizes = [(2, 2, 3), (8, 2, 3), (64, 2, 4), (512, 3, 10)];
        for (members, nearly_all, all) in sizes.into_iter().filter(|size| size.0 <= most()) {
            let mut world = World::<Member>::new(members, Network::lan(0.0), seed);
            start_all(&mut world, members as u32);
            let most = Duration::from_secs(nearly_all);
            let took = world.run_until(most, |world| world.share_known() >= 0.999);
            let share = world.share_known();
            assert!(took.is_some(), "seed {seed}: {share} of {members} after {nearly_all} s");
            let took = world.run_until(Duration::from_secs(all), World::all_know_all);
            assert!(took.is_some(), "seed {seed}: not all of {members} after {all} s");
        }
    }
}

/// Goal: a cluster of any size forms, and notices the end of a member.
#[test]
fn a_cluster_may_be_large() {
    let members = most();
    for seed in seeds() {
        let mut world = World::<Member>::new(members, Network::lan(0.0), seed);
        start_all(&mut world, members as u32);
        let took = world.run_until(Duration::from_secs(120), World::all_know_all);
        println!("{members} members know each other after {took:?}");
        assert!(took.is_some(), "{}", world.share_known());
        world.crash(7);
        let took = world.run_until(Duration::from_secs(60), World::all_know_all);
        println!("and know of the end of one after {took:?}");
        assert!(took.is_some());
        assert_eq!(world.totals.false_ends, 0);
    }
}

/// Goal: the end of a process is known to all, soon after the first has no answer, also with loss.
#[test]
fn a_crash_is_known_to_all() {
    for seed in seeds() {
        for loss in [0.0, 0.2] {
            let mut world = World::<Member>::settled(64, Network::lan(loss), seed);
            let (mut suspected, mut spread, mut latest) = (0.0, 0.0, Vec::new());
            const ROUNDS: usize = 10;
            for _ in 0..ROUNDS {
                let id = world.choose();
                world.crash(id);
                let took = world.run_until(Duration::from_secs(60), World::all_know_all);
                let watch = world.watch.take().unwrap();
                assert!(took.is_some(), "seed {seed}, loss {loss}: {watch:?}");
                suspected += periods(watch.suspected.unwrap()) / ROUNDS as f64;
                let (first, last) = (watch.known[0], watch.known[watch.known.len() - 1]);
                spread += periods(last - first) / ROUNDS as f64;
                latest.push(periods(last));
                world.start(id, Some(0));
                let took = world.run_until(Duration::from_secs(30), World::all_know_all);
                assert!(took.is_some(), "seed {seed}, loss {loss}: {id} is back");
            }
            latest.sort_by(f64::total_cmp);
            println!("loss {loss}: suspected {suspected:.2}, spread {spread:.2}, all {latest:.1?}");
            assert!(spread <= if loss > 0.0 { 1.0 } else { 0.4 }, "spread {spread}");
            // The first probe comes after one period on average, and rarely after many.
            assert!(latest[ROUNDS / 2] <= 11.0 && latest[ROUNDS - 1] <= 20.0, "{latest:?}");
            assert!(suspected <= 3.2, "suspected {suspected}");
            assert_eq!((world.false_ends.len(), world.totals.renewals), (0, 0));
        }
    }
}

/// Goal: a cluster at rest costs little.
#[test]
fn rest_is_cheap() {
    for seed in seeds() {
        let members = most().min(512);
        let mut world = World::<Member>::settled(members, Network::lan(0.0), seed);
        world.run(Duration::from_secs(30));
        let before = world.totals.clone();
        world.run(Duration::from_secs(60));
        let each = |after: u64, before: u64| (after - before) as f64 / members as f64 / 60.0;
        let datagrams = each(world.totals.datagrams, before.datagrams);
        let bytes = each(world.totals.bytes, before.bytes);
        let streams = each(world.totals.stream_bytes, before.stream_bytes);
        println!("a second: {datagrams:.2} datagrams, {bytes:.0} bytes, {streams:.0} in streams");
        assert!(datagrams <= 2.1 && bytes <= 30.0, "{datagrams} datagrams, {bytes} bytes");
    }
}

/// Goal: loss ends no life, however much of it.
#[test]
fn loss_ends_no_life() {
    for seed in seeds() {
        let forms = [(8, 0.05), (8, 0.3), (64, 0.2), (64, 0.3), (512, 0.2)];
        for (members, loss) in forms.into_iter().filter(|form| form.0 <= most()) {
            let mut world = World::<Member>::settled(members, Network::lan(loss), seed);
            world.run(Duration::from_secs(10));
            let before = world.totals.clone();
            let time = Duration::from_secs(if most() > 64 { 300 } else { 60 });
            world.run(time);
            let bytes = (world.totals.bytes - before.bytes) as f64 / members as f64;
            println!("{members}, loss {loss}: {:.0} bytes a second", bytes / time.as_secs_f64());
            let ended =
                world.false_ends.values().filter(|&&count| count * 2 >= world.living()).count();
            assert_eq!(ended, 0, "seed {seed}, {members} members, loss {loss}");
            assert_eq!(world.totals.renewals, 0, "seed {seed}, {members} members, loss {loss}");
        }
    }
}

/// Goal: a slow member harms no other.
#[test]
fn a_slow_member_harms_no_other() {
    for seed in seeds() {
        for (members, delay) in [(8, 700), (8, 1500), (8, 3000), (64, 1500)] {
            let mut world = World::<Member>::settled(members, Network::lan(0.0), seed);
            let slow = world.choose();
            world.delay(slow, Duration::from_millis(delay));
            world.run(Duration::from_secs(120));
            let healthy: Vec<_> = world.false_ends.keys().filter(|(id, _)| *id != slow).collect();
            assert!(healthy.is_empty(), "seed {seed}, {members}, {delay} ms: {healthy:?}");
            assert_eq!(world.totals.renewals, 0, "seed {seed}, {members} members, {delay} ms");
        }
    }
}

/// Goal: members that are stopped again and again keep their lives, and those of the others.
#[test]
fn stops_end_no_life() {
    for seed in seeds() {
        for stopped in [1, 4, 16] {
            let mut world = World::<Member>::settled(64, Network::lan(0.0), seed);
            for _ in 0..10 {
                for id in 1..=stopped {
                    world.pause(id, Duration::from_secs(8));
                }
                world.run(Duration::from_secs(9));
            }
            // One observer may be wrong for a moment.
            let ended = world.false_ends.values().filter(|&&count| count * 2 >= world.living());
            assert_eq!(ended.count(), 0, "seed {seed}: {:?}", world.false_ends);
            assert!(world.false_ends.keys().all(|(id, _)| (1..=stopped).contains(id)));
            assert_eq!(world.totals.renewals, 0, "seed {seed}, {stopped} stopped");
        }
    }
}

/// Goal: the parts of a divided cluster come together again, and no life ends on its own side.
#[test]
fn a_partition_heals() {
    for seed in seeds() {
        let forms = [(2, 1), (8, 4), (64, 1), (64, 32), (512, 256)];
        for (members, cut_off) in forms.into_iter().filter(|form| form.0 <= most()) {
            let mut world = World::<Member>::settled(members, Network::lan(0.0), seed);
            for id in 0..cut_off {
                world.assign(id, 1);
            }
            for is_cut in [true, false] {
                world.cut(0, 1, is_cut);
                world.cut(1, 0, is_cut);
                if is_cut {
                    world.run(Duration::from_secs(60));
                }
            }
            let took = world.run_until(Duration::from_secs(60), World::all_know_all);
            println!("{cut_off} of {members}: healed after {took:?}");
            assert!(took.is_some(), "seed {seed}: {cut_off} of {members}: {}", world.share_known());
            assert_eq!(world.totals.false_ends, 0, "seed {seed}: {cut_off} of {members}");
            assert_eq!(world.totals.renewals, 0, "seed {seed}: {cut_off} of {members}");
        }
    }
}

/// Goal: a member that is cut off in one direction ends no life but its own, for as long.
#[test]
fn a_cut_in_one_direction_harms_no_other() {
    for seed in seeds() {
        for (from, to) in [(0, 1), (1, 0)] {
            let mut world = World::<Member>::settled(32, Network::lan(0.0), seed);
            world.assign(5, 1);
            world.cut(from, to, true);
            world.run(Duration::from_secs(120));
            let others = world.false_ends.iter().filter(|((id, _), count)| *id != 5 && **count > 1);
            assert_eq!(others.count(), 0, "seed {seed}, {from} to {to}: {:?}", world.false_ends);
            world.cut(from, to, false);
            let took = world.run_until(Duration::from_secs(60), World::all_know_all);
            assert!(took.is_some(), "seed {seed}, {from} to {to}: {}", world.share_known());
            assert_eq!(world.totals.renewals, 0, "seed {seed}, {from} to {to}");
        }
    }
}

/// Goal: many ends at once are known soon.
#[test]
fn a_quarter_may_end_at_once() {
    for seed in seeds() {
        let members = most().min(512);
        let mut world = World::<Member>::settled(members, Network::lan(0.0), seed);
        (0..members as u32 / 4).for_each(|id| world.crash(4 * id + 1));
        let took = world.run_until(Duration::from_secs(60), World::all_know_all);
        println!("all know after {took:?}");
        assert!(took.is_some_and(|took| periods(took) <= 25.0), "seed {seed}: {took:?}");
    }
}

/// Goal: a few members notice that most others have ended at once.
#[test]
fn most_may_end_at_once() {
    for seed in seeds() {
        for (members, ended) in [(2, 1), (3, 2), (5, 3), (6, 4), (7, 4), (8, 6), (64, 32), (64, 48)]
        {
            let mut world = World::<Member>::settled(members, Network::lan(0.0), seed);
            (0..ended).for_each(|id| world.crash(id));
            let took = world.run_until(Duration::from_secs(600), World::all_know_all);
            println!("{ended} of {members}: all know after {took:?}");
            assert!(took.is_some_and(|took| periods(took) <= 40.0), "seed {seed}: {took:?}");
        }
    }
}

/// Goal: the last members go on soon, and keep each other.
#[test]
fn the_last_members_go_on() {
    for seed in seeds() {
        for (members, left, within) in
            [(3, 1, 20.0), (21, 1, 20.0), (64, 1, 20.0), (21, 2, 20.0), (21, 5, 20.0)]
        {
            let mut world = World::<Member>::settled(members, Network::lan(0.0), seed);
            world.run(Duration::from_secs(5));
            (left..members as u32).for_each(|id| world.crash(id));
            let took = world.run_until(Duration::from_secs(600), World::all_know_all);
            println!("{left} of {members} are left: all know after {took:?}");
            assert!(took.is_some_and(|took| periods(took) <= within), "seed {seed}: {took:?}");
            assert_eq!(world.totals.false_ends, 0, "seed {seed}: {left} of {members}");
        }
    }
}

/// Goal: members that hear no other declare none dead within a short cut, also if an earlier one has slowed them down.
#[test]
fn a_short_cut_of_all_members_ends_no_life() {
    for seed in seeds() {
        for (members, seconds) in (2..=5).flat_map(|it| (4..=14).map(move |seconds| (it, seconds)))
        {
            let mut world = World::<Member>::settled(members, Network::lan(0.0), seed);
            for is_cut in [true, false, true, false] {
                world.cut(0, 0, is_cut);
                for _ in 0..if is_cut { seconds } else { 10 } {
                    world.run(PERIOD);
                    assert!(world.all_know_all(), "seed {seed}: {members} members, {seconds} s");
                }
            }
        }
    }
}

/// Goal: a member that has taken itself for the last one ends no life elsewhere when it is heard again.
#[test]
fn a_member_that_was_alone_harms_no_other() {
    for seed in seeds() {
        for seconds in [5, 10, 15, 16, 17, 18, 20, 30] {
            let mut world = World::<Member>::settled(21, Network::lan(0.0), seed);
            world.assign(5, 1);
            for is_cut in [true, false] {
                world.cut(0, 1, is_cut);
                world.cut(1, 0, is_cut);
                world.run(Duration::from_secs(if is_cut { seconds } else { 60 }));
            }
            assert!(world.all_know_all(), "seed {seed}, {seconds} s: {}", world.share_known());
            // The member that is cut off cannot know better.
            let others = world.false_ends.iter().filter(|((id, _), count)| *id != 5 && **count > 1);
            assert_eq!(others.count(), 0, "seed {seed}, {seconds} s: {:?}", world.false_ends);
        }
    }
}

/// Goal: a member that leaves is known to have left, also with loss.
#[test]
fn a_farewell_is_known_to_all() {
    for seed in seeds() {
        for loss in [0.0, 0.2] {
            let mut world = World::<Member>::settled(64, Network::lan(loss), seed);
            let mut latest = Vec::new();
            for _ in 0..10 {
                let id = world.choose();
                world.leave(id);
                let took = world.run_until(Duration::from_secs(30), |world| {
                    world.process(id).is_none() && world.all_know_all()
                });
                let watch = world.watch.take().unwrap();
                assert!(took.is_some(), "seed {seed}, loss {loss}: {watch:?}");
                latest.push(periods(watch.known[watch.known.len() - 1]));
            }
            println!("loss {loss}: {latest:.1?}");
            assert!(latest.iter().all(|&latest| latest <= 2.0), "seed {seed}, {loss}: {latest:?}");
        }
    }
}

/// Goal: a third of the members start again within a minute, while datagrams arrive twice; all come to know each other
/// in their new lives.
#[test]
fn many_may_start_again() {
    for seed in seeds() {
        let network = Network { duplicates: 0.1, ..Network::lan(0.05) };
        let mut world = World::<Member>::settled(64, network, seed);
        for _ in 0..20 {
            let id = world.choose();
            world.crash(id);
            world.run(Duration::from_secs(1));
            world.start(id, Some(0));
            world.run(Duration::from_secs(2));
        }
        let took = world.run_until(Duration::from_secs(90), World::all_know_all);
        assert!(took.is_some(), "seed {seed}: {}", world.share_known());
        assert_eq!(world.totals.renewals, 0, "seed {seed}");
    }
}
