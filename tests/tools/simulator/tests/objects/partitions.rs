//! Partitions with unequal sides, in a cluster of five. The tests check the values that readers get.

use std::time::Duration;

use mainspring::object::{Exchange, HomeOffer, ObjectState};

use super::cluster::{Cluster, seeds};

/// The object whose exposer works all the time, and the one whose exposers end during the partition.
const LIVE: u32 = 0;
const STALE: u32 = 1;

fn value(state: &ObjectState) -> u64 {
    u64::from_le_bytes(state.data[..].try_into().unwrap())
}

/// Returns the smaller side, of one node or two, and the larger one. Either can have the home.
fn sides(rng: &mut fastrand::Rng) -> (Vec<u32>, Vec<u32>) {
    let mut few: Vec<_> = (0..5).collect();
    rng.shuffle(&mut few);
    let many = few.split_off(rng.usize(1..=2));
    (few, many)
}

/// The larger side's exposer counts upwards. The smaller side has a standby with the value 0.
#[test]
fn the_larger_side_keeps_its_home_its_exposer_and_its_values() {
    for seed in seeds(16) {
        let (mut cluster, mut rng) = (Cluster::new(5, seed), fastrand::Rng::with_seed(seed));
        let (few, many) = sides(&mut rng);
        let mut values = (1_u64..).map(u64::to_le_bytes);
        let mut work = |cluster: &mut Cluster, seconds| {
            for value in values.by_ref().take(seconds) {
                cluster.expose(many[0], LIVE, value);
                cluster.run(1.0);
            }
        };
        (0..10).for_each(|it| cluster.observe(it / 2, it % 2));
        cluster.expose(many[1], STALE, 1_u64.to_le_bytes());
        work(&mut cluster, 2);
        cluster.expose(few[0], LIVE, [0; 8]);
        work(&mut cluster, 2);

        cluster.cut(|from, to| few.contains(&from) != few.contains(&to));
        work(&mut cluster, 45);
        cluster.expose(many[1], STALE, 2_u64.to_le_bytes());
        cluster.expose(few[0], STALE, [0; 8]);
        work(&mut cluster, 2);
        [many[1], few[0]].into_iter().for_each(|it| drop(cluster.node(it).writers.remove(&STALE)));
        work(&mut cluster, 2);
        assert_eq!([LIVE, STALE].map(|it| value(cluster.last(few[0], it))), [0, 0], "seed {seed}");
        let home: Vec<_> = cluster.homes().into_iter().filter(|it| many.contains(it)).collect();
        let read = cluster.node(many[2]).readers[&LIVE].states.len();

        // First one link heals, then all of them.
        let first = [few[0], many[rng.usize(..many.len())]];
        let is_first = |from, to| first.contains(&from) && first.contains(&to);
        cluster.cut(|from, to| few.contains(&from) != few.contains(&to) && !is_first(from, to));
        work(&mut cluster, rng.usize(..3));
        cluster.cut(|_, _| false);
        work(&mut cluster, 90);

        assert_eq!((cluster.homes(), cluster.exposers(LIVE)), (home, vec![many[0]]), "seed {seed}");
        assert_eq!(cluster.node(many[0]).writers[&LIVE].sinks.len(), 1, "seed {seed}");
        let since = &cluster.node(many[2]).readers[&LIVE].states[read..];
        assert!(since.iter().all(|state| state.freshness.is_live()), "seed {seed}");
        for reader in many.iter().flat_map(|place| cluster.nodes[place].readers.values()) {
            assert!(reader.states.iter().map(value).is_sorted(), "seed {seed}: a value goes back");
        }
        let newest = value(cluster.last(many[0], LIVE));
        for place in 0..5 {
            let last = [LIVE, STALE].map(|object| value(cluster.last(place, object)));
            assert_eq!(last, [newest, 2], "seed {seed}");
        }
    }
}

/// All nodes offer the object, each time with the next value. Their clocks run at different rates.
#[test]
fn with_a_quorum_no_two_nodes_have_a_sink_at_once() {
    let builder = Exchange::builder().quorum(["0", "1", "2", "3", "4"], Duration::from_secs(3));
    let mut changes = 0;
    for seed in seeds(8) {
        let mut cluster = Cluster::of(builder.clone(), 5, seed);
        let (mut rng, mut values) =
            (fastrand::Rng::with_seed(seed), (1_u64..).map(u64::to_le_bytes));
        let mut exposer = None;
        for fault in 0..25 {
            let (place, (few, _)) = (rng.u32(..5), sides(&mut rng));
            match rng.u8(..7) {
                _ if fault == 24 => cluster.cut(|_, _| false),
                0 | 1 => cluster.cut(|from, to| few.contains(&from) != few.contains(&to)),
                2 => cluster.cut(|from, to| few.contains(&from) && !few.contains(&to)),
                3 => cluster.pause(place, rng.u64(..15)),
                4 => cluster.disconnect(place),
                // Node 0 stays, so that the others find the cluster again.
                5 if place > 0 => {
                    cluster.crash(place);
                    cluster.start(place, HomeOffer::Always);
                }
                _ => cluster.cut(|_, _| false),
            }
            for place in 0..5 {
                if cluster.node(place).readers.is_empty() {
                    cluster.observe(place, LIVE);
                }
                cluster.expose(place, LIVE, values.next().unwrap());
            }
            for _ in 0..rng.choice([5, 100, 750]).unwrap() {
                cluster.run(0.02);
                let exposers = cluster.exposers(LIVE);
                assert!(exposers.len() <= 1, "seed {seed}: {exposers:?}");
                changes += exposers.iter().filter(|it| exposer.replace(**it) != Some(**it)).count();
            }
        }

        cluster.run(120.0);
        let [exposer] = cluster.exposers(LIVE)[..] else { panic!("seed {seed}: not one exposer") };
        let data = cluster.node(exposer).writers[&LIVE].data.clone();
        for last in (0..5).map(|place| cluster.last(place, LIVE)) {
            assert!(last.data == data && last.freshness.is_live(), "seed {seed}");
        }
    }
    assert!(changes as u64 > 2 * seeds(8).end, "only {changes} exposers were elected");
}
