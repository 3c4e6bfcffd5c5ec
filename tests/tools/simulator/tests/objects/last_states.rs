//! The last state of a sink arrives, or `leave` says that it may not have. Node 0 is the home, and 3 observes.

use super::cluster::{Cluster, ready};

/// Each cluster with the node that exposes "a". Node 1 is the next home.
fn clusters() -> impl Iterator<Item = (Cluster, u32)> {
    (0..4).map(|seed| {
        let (mut cluster, exposer) = (Cluster::new(4, seed), 1 + seed as u32 % 2);
        cluster.observe(3, 0);
        cluster.expose(exposer, 0, "a");
        cluster.run(1.0);
        (cluster, exposer)
    })
}

/// The fault comes before the state is sent, or while it is on its way. The state is small or large.
fn assert_arrives(fault: impl Fn(&mut Cluster, u32)) {
    for (len, delay) in [(5, 0.0), (5, 0.02), (50_000, 0.0), (50_000, 0.02)] {
        for (mut cluster, exposer) in clusters() {
            cluster.expose(exposer, 0, vec![7; len]);
            cluster.node(exposer).writers.clear();
            cluster.run(delay);
            fault(&mut cluster, exposer);
            cluster.run(20.0);
            let last = cluster.last(3, 0);
            assert_eq!((last.data.len(), last.freshness.is_live()), (len, false));
            assert!(cluster.node(exposer).site.has_delivered());
            cluster.node(3).readers.clear();
            cluster.run(1.0);
            assert!(cluster.nodes.values().all(|it| it.exchange.snapshot().objects.is_empty()));
        }
    }
}

#[test]
fn a_last_state_arrives_after_a_break() {
    assert_arrives(Cluster::disconnect);
}

#[test]
fn a_last_state_arrives_when_the_home_leaves() {
    assert_arrives(|cluster, _| assert!(cluster.leave(0)));
}

#[test]
fn a_last_state_arrives_when_the_home_dies() {
    assert_arrives(|cluster, _| cluster.crash(0));
}

#[test]
fn the_last_state_of_a_node_that_was_given_up_replaces_no_later_one() {
    for (mut cluster, exposer) in clusters() {
        cluster.blind.insert((0, exposer));
        cluster.expose(0, 0, "b");
        cluster.run(1.0);
        cluster.expose(exposer, 0, "late");
        let mut contract = cluster.node(exposer).writers.remove(&0).unwrap().contract;
        cluster.node(0).writers.clear();
        cluster.blind.clear();
        cluster.run(2.0);
        assert!(ready(&mut contract).is_some());
        assert_eq!(*cluster.last(3, 0).data, b"b");
    }
}

#[test]
fn a_node_that_leaves_during_a_break_knows_that_its_last_state_is_lost() {
    for is_broken in [false, true] {
        for (mut cluster, exposer) in clusters() {
            cluster.expose(exposer, 0, "last");
            if is_broken {
                cluster.disconnect(exposer);
            }
            assert_eq!(cluster.leave(exposer), !is_broken);
            assert_eq!(*cluster.last(3, 0).data == b"last", !is_broken);
        }
    }
}

#[test]
fn a_node_that_leaves_with_its_home_knows_whether_its_last_state_was_accepted() {
    for is_late in [false, true] {
        for (mut cluster, exposer) in clusters() {
            cluster.node(0).site.leave();
            if is_late {
                cluster.expose(exposer, 0, "late");
            }
            assert_eq!(cluster.leave(exposer), !is_late);
        }
    }
}
