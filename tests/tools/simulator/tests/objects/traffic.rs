//! What travels, and in which turn. Node 0 is the home, 1 exposes, and 2 observes.

use super::cluster::{Cluster, ready};

fn noise(cluster: &mut Cluster, len: usize) -> Vec<u8> {
    let mut data = vec![0; len];
    cluster.rng.fill(&mut data);
    data
}

fn with_objects(objects: u32, len: usize) -> Cluster {
    let mut cluster = Cluster::new(3, 1);
    for object in 0..objects {
        let data = noise(&mut cluster, len);
        cluster.expose(1, object, data);
        cluster.observe(2, object);
    }
    cluster.run(2.0);
    cluster.bytes = 0;
    cluster
}

#[test]
fn observer_reconnects_after_five_seconds_and_gets_only_what_has_changed() {
    let mut cluster = with_objects(10, 10_000);
    cluster.cut(|from, to| from + to == 2 && from != to);
    cluster.disconnect(1);
    cluster.disconnect(2);
    cluster.expose(1, 0, "changed");
    cluster.run(5.0);
    assert!(!cluster.last(2, 5).freshness.is_live());
    cluster.cut(|_, _| false);
    cluster.run(1.0);
    assert!((0..10).all(|object| cluster.last(2, object).freshness.is_live()));
    assert_eq!(*cluster.last(2, 0).data, b"changed");
    assert!(cluster.bytes < 3000, "{}", cluster.bytes);
}

#[test]
fn observer_reconnects_after_an_hour() {
    let mut cluster = with_objects(1, 0);
    cluster.pause(2, 3600);
    for minute in 1..=62 {
        cluster.expose(1, 0, minute.to_string());
        cluster.run(60.0);
    }
    assert!(cluster.story(2).ends_with(" 62") && !cluster.story(2).contains("30"));
}

#[test]
fn a_small_change_of_a_large_state_travels_as_a_difference() {
    let mut cluster = with_objects(1, 1 << 20);
    let mut data = cluster.last(2, 0).data.to_vec();
    data.insert(1000, 7);
    data[500_000] ^= 1;
    cluster.expose(1, 0, data.clone());
    cluster.run(1.0);
    assert!(*cluster.last(2, 0).data == data && cluster.bytes < 200, "{}", cluster.bytes);
}

#[test]
fn large_states_delay_no_small_one() {
    let mut cluster = with_objects(10, 0);
    cluster.holds_large = true;
    for round in 0..5 {
        (1..10).for_each(|object| cluster.expose(1, object, vec![round; 100_000]));
        cluster.expose(1, 0, [round]);
        cluster.run(0.5);
        assert_eq!(*cluster.last(2, 0).data, [round]);
    }
    assert!(cluster.bytes < 500_000, "more than four are on their way");
    cluster.holds_large = false;
    cluster.run(3.0);
    assert!((1..10).all(|object| cluster.last(2, object).data[0] == 4));
}

/// A step carries about a third of the objects.
#[test]
fn a_thousand_objects_that_change_without_pause_all_get_through() {
    let mut cluster = with_objects(1000, 0);
    for round in 0..50 {
        (0..1000).for_each(|object| cluster.expose(1, object, [round; 100]));
        cluster.run(0.02);
    }
    let counts: Vec<_> = cluster.node(2).readers.values().map(|it| it.states.len()).collect();
    assert!(counts.iter().all(|count| (8..30).contains(count)), "{counts:?}");
}

#[test]
fn two_nodes_that_offer_the_same_objects_share_them() {
    let mut cluster = with_objects(10, 0);
    (0..10).for_each(|object| cluster.expose(2, object, "second"));
    cluster.run(2.0);
    let elected =
        [1, 2].map(|it| cluster.nodes[&it].writers.values().filter(|it| it.is_elected()).count());
    assert_eq!(elected, [5, 5]);
    assert!(cluster.node(1).writers.values().all(|it| it.sinks[0].unconfirmed().is_none()));
}

#[test]
fn an_exposer_enforces_a_limit_that_the_home_has_not_heard_of() {
    let mut cluster = Cluster::new(2, 1);
    let mut exposer = cluster.node(1).exchange.tag_expose_contract("tag").build();
    cluster.run(1.0);
    (0..10).for_each(|object| cluster.observe(0, object));
    exposer.set_limit(3);
    cluster.run(1.0);
    assert_eq!(std::iter::from_fn(|| ready(&mut exposer)).collect::<Vec<_>>().len(), 3);
}

#[test]
fn the_stream_of_a_tag_outlives_the_home_and_ends_with_its_object() {
    let mut cluster = Cluster::new(4, 1);
    let mut observer = cluster.node(3).exchange.tag_observe_contract("tag").build();
    cluster.expose(2, 0, "first");
    cluster.run(1.0);
    let mut stream = ready(&mut observer).unwrap();
    cluster.crash(0);
    cluster.run(20.0);
    cluster.expose(2, 0, vec![1; 100_000]);
    cluster.node(2).writers.clear();
    cluster.run(2.0);
    assert_eq!(ready(&mut stream).unwrap().data.len(), 100_000);
    assert!(
        ready(&mut observer).is_none() && cluster.node(3).exchange.snapshot().objects.is_empty()
    );
}

/// A grant before the revocation would be refused, and the object would lose its turn.
#[test]
fn a_contract_at_its_limit_hears_of_the_end_of_a_sink_before_the_next_one() {
    let mut cluster = Cluster::new(2, 1);
    let mut exposer = cluster.node(1).exchange.tag_expose_contract("tag").with_limit(1).build();
    (0..3).for_each(|object| cluster.observe(0, object));
    for object in 0..3 {
        cluster.run(1.0);
        let sink = ready(&mut exposer).unwrap();
        assert_eq!(sink.descriptor().json(), object, "the turn has gone to another object");
        cluster.node(0).readers.remove(&object);
        cluster.run(1.0);
        assert!(sink.has_ended());
    }
}
