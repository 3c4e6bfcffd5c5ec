//! Crashes, pauses, partitions and restarts.

use mainspring::object::{HomeOffer, StaleReason};

use super::cluster::{Cluster, seeds};

/// Node 0 is the home, 1 exposes "a", 2 stands by with "b", and 3 observes.
fn clusters() -> impl Iterator<Item = Cluster> {
    seeds(3).map(|seed| {
        let mut cluster = Cluster::new(4, seed);
        cluster.observe(3, 0);
        for (place, data) in [(1, "a"), (2, "b")] {
            cluster.expose(place, 0, data);
            cluster.run(1.0);
        }
        assert_eq!((cluster.homes(), cluster.story(3)), (vec![0], "a".to_owned()));
        cluster
    })
}

#[test]
fn exposer_node_dies_and_starts_again() {
    for mut cluster in clusters() {
        cluster.crash(1);
        cluster.run(20.0);
        cluster.start(1, HomeOffer::Always);
        cluster.expose(1, 0, "c");
        cluster.run(10.0);
        assert!(["a a? b", "a b"].contains(&&*cluster.story(3)));
    }
}

#[test]
fn exposer_node_pauses_and_returns() {
    for mut cluster in clusters() {
        cluster.pause(1, 20);
        cluster.expose(1, 0, "zombie");
        cluster.run(90.0);
        assert!(["a a? b", "a b"].contains(&&*cluster.story(3)), "{}", cluster.story(3));
        assert_eq!(*cluster.node(1).writers[&0].sinks[0].unconfirmed().unwrap().data, b"zombie");
        assert_eq!(cluster.node(0).exchange.snapshot().objects[0].standbys, ["1"]);
    }
}

#[test]
fn home_dies_and_starts_again() {
    for mut cluster in clusters() {
        cluster.crash(0);
        cluster.expose(1, 0, "c");
        cluster.run(20.0);
        cluster.start(0, HomeOffer::Always);
        cluster.run(10.0);
        assert_eq!((cluster.homes(), cluster.story(3)), (vec![1], "a a? c".to_owned()));
        assert_eq!(
            (cluster.last(3, 0).version.term, cluster.node(1).writers[&0].sinks.len()),
            (2, 1)
        );
    }
}

#[test]
fn home_pauses_and_returns() {
    for mut cluster in clusters() {
        cluster.pause(0, 20);
        cluster.run(90.0);
        assert_eq!((cluster.homes(), cluster.story(3)), (vec![1], "a a? a".to_owned()));
    }
}

#[test]
fn home_and_exposer_die_together() {
    for mut cluster in clusters() {
        cluster.node(2).writers.clear();
        cluster.crash(0);
        cluster.crash(1);
        cluster.run(40.0);
        cluster.start(0, HomeOffer::Always);
        cluster.observe(0, 0);
        cluster.run(5.0);
        assert_eq!(cluster.last(3, 0).freshness.reason(), Some(StaleReason::ExposerLost));
        cluster.start(1, HomeOffer::Always);
        cluster.expose(1, 0, "c");
        cluster.run(5.0);
        assert_eq!([cluster.story(0), cluster.story(3)], ["a? c", "a a? c"]);
    }
}

#[test]
fn a_node_that_joins_takes_no_office_even_if_its_clock_is_behind() {
    let mut cluster = Cluster::new(2, 1);
    cluster.expose(1, 0, "a");
    cluster.next_id = 5000;
    cluster.start(2, HomeOffer::Always);
    cluster.observe(2, 0);
    cluster.run(10.0);
    assert_eq!((cluster.homes(), cluster.story(2)), (vec![0], "a".to_owned()));
}

#[test]
fn a_short_command_is_the_home_only_when_no_other_node_offers_itself() {
    let mut cluster = Cluster::new(1, 1);
    for (place, offer) in (1..).zip([HomeOffer::Never, HomeOffer::IfAlone, HomeOffer::Always]) {
        cluster.start(place, offer);
    }
    cluster.run(5.0);
    for (home, next) in [(0, &[3][..]), (3, &[2]), (2, &[])] {
        cluster.leave(home);
        cluster.run(1.0);
        assert_eq!(cluster.homes(), next);
    }
}

#[test]
fn two_views_of_the_membership_make_no_second_home() {
    for mut cluster in clusters() {
        cluster.observe(2, 0);
        cluster.run(1.0);
        cluster.blind.extend([(1, 0), (2, 0)]);
        cluster.run(20.0);
        assert_eq!(cluster.homes(), [0]);
        assert_eq!(cluster.last(2, 0).freshness.reason(), Some(StaleReason::HomeLost));
        cluster.blind.clear();
        cluster.run(1.0);
        assert_eq!([cluster.story(2), cluster.story(3)], ["a a? a", "a"]);
    }
}

#[test]
fn one_way_packet_loss_takes_no_election_away() {
    for mut cluster in clusters() {
        cluster.cut(|from, to| (from, to) == (1, 0));
        cluster.expose(1, 0, "c");
        cluster.run(30.0);
        cluster.cut(|_, _| false);
        cluster.run(1.0);
        assert_eq!(cluster.story(3), "a c");
    }
}

#[test]
fn partition_each_side_elects_and_of_equal_sides_the_higher_version_wins() {
    for mut cluster in clusters() {
        cluster.observe(0, 0);
        cluster.cut(|from, to| (from < 2) != (to < 2));
        cluster.run(40.0);
        assert_eq!(cluster.homes(), [0, 2]);
        assert_eq!([cluster.story(0), cluster.story(3)], ["a", "a a? b"]);
        cluster.cut(|_, _| false);
        cluster.run(90.0);
        assert_eq!((cluster.homes(), cluster.story(0)), (vec![2], "a a? b".to_owned()));
        assert_eq!(cluster.node(0).readers[&0].new_homes, 1);
        assert!(!cluster.node(1).writers[&0].is_elected());
    }
}

#[test]
fn rolling_restart_of_all_nodes() {
    for mut cluster in clusters() {
        for place in 0..3 {
            let before = cluster.node(3).readers[&0].states.len();
            cluster.node(place).writers.values().for_each(|writer| writer.contract.set_capacity(0));
            cluster.run(1.0);
            assert!(
                cluster.node(3).readers[&0].states[before..]
                    .iter()
                    .all(|it| it.freshness.is_live())
            );
            let data = cluster.last(3, 0).data.clone();
            cluster.leave(place);
            cluster.run(0.5);
            assert!(cluster.last(3, 0).freshness.is_live() && cluster.last(3, 0).data == data);
            cluster.start(place, HomeOffer::Always);
            cluster.expose(place, 0, format!("new{place}"));
            cluster.run(5.0);
        }
        assert!(cluster.last(3, 0).data.starts_with(b"new"));
    }
}

/// With all other faults among them. At the end each object has one exposer, and all readers have its data.
#[test]
fn two_partitions_swap_members_repeatedly() {
    for seed in seeds(12) {
        let (mut cluster, mut rng) = (Cluster::new(4, seed), fastrand::Rng::with_seed(seed));
        for _ in 0..120 {
            let (place, object, sides) = (rng.u32(..4), rng.u32(..3), rng.u8(..));
            match rng.u8(..20) {
                0 => cluster.cut(|from, to| (sides >> from ^ sides >> to) & 1 == 1),
                1 => cluster.cut(|_, _| false),
                2 => cluster.pause(place, rng.u64(..15)),
                3 | 4 => cluster.disconnect(place),
                // Node 0 stays, so that the others find the cluster again.
                5 if place > 0 => {
                    cluster.crash(place);
                    cluster.start(place, HomeOffer::Always);
                }
                6 => drop(cluster.node(place).readers.remove(&object)),
                7 => drop(cluster.node(place).writers.remove(&object)),
                8 => cluster.node(place).writers.values_mut().for_each(|it| it.sinks.clear()),
                9..12 => cluster.observe(place, object),
                _ => {
                    let mut data = vec![rng.u8(..2); rng.choice([8, 1000, 20_000]).unwrap()];
                    rng.fill(&mut data[..8]);
                    cluster.expose(place, object, data);
                }
            }
            cluster.run(rng.choice([0.0, 0.0, 0.02, 0.02, 0.1, 0.3, 6.0]).unwrap());
        }
        cluster.cut(|_, _| false);
        cluster.run(120.0);
        assert_eq!(cluster.homes().len(), 1, "seed {seed}");
        for object in 0..3 {
            let writers: Vec<_> =
                cluster.nodes.values().filter_map(|it| it.writers.get(&object)).collect();
            let readers: Vec<_> =
                cluster.nodes.values().filter_map(|it| it.readers.get(&object)).collect();
            let elected: Vec<_> =
                writers.iter().filter(|it| it.is_elected()).map(|it| &it.data).collect();
            assert_eq!(elected.len(), writers.len().min(readers.len()).min(1), "seed {seed}");
            for reader in readers {
                let live = reader.states.last().filter(|it| it.freshness.is_live());
                assert!(live.map(|it| &it.data) == elected.first().copied(), "seed {seed}");
            }
        }
        for node in cluster.nodes.values_mut() {
            (node.readers, node.writers) = Default::default();
        }
        cluster.run(2.0);
        assert!(
            cluster.nodes.values().all(|it| it.exchange.snapshot().objects.is_empty()),
            "seed {seed}"
        );
    }
}

#[test]
fn a_sink_that_is_dropped_during_a_break_has_resigned() {
    for mut cluster in clusters() {
        cluster.disconnect(1);
        cluster.node(1).writers.get_mut(&0).unwrap().sinks.clear();
        cluster.run(2.0);
        assert_eq!(*cluster.last(3, 0).data, b"b");
    }
}

#[test]
fn an_observer_that_returns_to_its_home_has_kept_the_last_state_for_all() {
    for mut cluster in clusters() {
        cluster.blind.insert((0, 3));
        cluster.nodes.values_mut().for_each(|node| node.writers.clear());
        cluster.run(2.0);
        cluster.blind.clear();
        cluster.observe(0, 0);
        cluster.run(2.0);
        assert_eq!(cluster.story(0), "a?");
    }
}
