//! Changes of the home, and partitions that heal.

use mainspring::object::*;

use super::sites::Sites;
use super::support::*;

/// Runs the links one by one, and returns what the stream yields meanwhile.
fn watch(sites: &mut Sites, stream: &mut ObjectStateStream) -> Vec<(u64, bool)> {
    let (nodes, mut read) = (sites.nodes.len(), Vec::new());
    for way in (0..nodes * nodes).cycle().take(20 * nodes * nodes) {
        sites.carry(way / nodes, way % nodes);
        read.extend(ready(stream).map(|state| (number(&state), state.freshness.is_live())));
    }
    read.dedup();
    read
}

/// Node 2 exposes, and 3 observes. Node `alone` observes, too, and has elected its standby, whose value is older.
struct Partition {
    sites: Sites,
    exposer: (ObjectExposeContract, ObjectStateSink),
    standby: (ObjectExposeContract, ObjectStateSink),
    winner: (ObjectObserveContract, ObjectStateStream),
    loser: (ObjectObserveContract, ObjectStateStream),
}

fn partition(alone: usize) -> Partition {
    let mut sites = Sites::new(5);
    let [mut winner, mut loser] = [3, alone].map(|place| observe(&sites.nodes[place]));
    let exposer = sites.expose(2, OBJECT);
    exposer.1.publish(state(5)).unwrap();
    sites.settle();
    sites.split(&[alone]);
    sites.run(1000);

    let standby = sites.expose(alone, OBJECT);
    standby.1.publish(state(1)).unwrap();
    exposer.1.publish(state(6)).unwrap();
    sites.settle();
    assert_eq!([&mut winner.1, &mut loser.1].map(|it| number(&ready(it).unwrap())), [6, 1]);
    Partition { sites, exposer, standby, winner, loser }
}

#[test]
fn a_node_that_was_cut_off_deposes_neither_home_nor_exposer() {
    for (alone, home) in [(4, 0), (0, 1)] {
        let Partition { mut sites, exposer, standby, mut winner, mut loser } = partition(alone);
        // The members meet the other home before their own home does.
        [2, 3].into_iter().for_each(|member| sites.link(member, alone));
        assert_eq!(watch(&mut sites, &mut winner.1), []);
        sites.heal();
        assert_eq!(watch(&mut sites, &mut loser.1), [(1, false), (6, true)]);

        assert!(
            all_ready(&mut winner.1).iter().all(|it| number(it) == 6 && it.freshness.is_live())
        );
        assert_eq!(sites.homes(), [home]);
        assert!(!exposer.1.has_ended() && standby.1.has_ended());
    }
}

#[test]
fn a_new_term_of_the_winner_is_a_repeat_for_its_readers() {
    let mut split = partition(4);
    split.sites.heal();
    split.sites.run(1000);
    let marks = [&mut split.winner.1, &mut split.loser.1]
        .map(|it| (number(&ready(it).unwrap()), it.has_new_home(), it.is_repeat()));
    assert_eq!(marks, [(6, true, true), (6, true, false)]);
}

#[test]
fn a_stale_state_of_the_larger_side_wins_too() {
    let Partition { mut sites, exposer, standby, winner, loser } = partition(4);
    drop((exposer, standby));
    sites.settle();
    sites.heal();
    sites.run(1000);
    assert_eq!([winner.1, loser.1].map(|it| number(&it.current().unwrap())), [6, 6]);
}

/// Node 4 exposes. Node `next` and the nodes 4 and 5 observe, and have the value 1.
struct Readers {
    sites: Sites,
    exposer: (ObjectExposeContract, ObjectStateSink),
    readers: [(ObjectObserveContract, ObjectStateStream); 3],
}

impl Readers {
    fn new(nodes: usize, next: usize) -> Self {
        let mut sites = Sites::new(nodes);
        let readers = [next, 4, 5].map(|place| observe(&sites.nodes[place]));
        let exposer = sites.expose(4, OBJECT);
        exposer.1.publish(state(1)).unwrap();
        sites.settle();
        Self { sites, exposer, readers }
    }

    /// The value becomes 2, and the exposer ends. After the `failure`, all readers have that value.
    fn keep_the_last_value(self, next: usize, failure: impl FnOnce(&mut Sites)) {
        let Self { mut sites, exposer, mut readers } = self;
        exposer.1.publish(state(2)).unwrap();
        drop(exposer);
        sites.settle();
        let before = readers.each_ref().map(|it| it.1.current().unwrap());
        assert!(number(&before[0]) != 2 && number(&before[1]) == 2);

        failure(&mut sites);
        assert_eq!(watch(&mut sites, &mut readers[1].1), [(2, false)]);
        sites.run(20_000);
        assert!(sites.nodes[next].snapshot().is_home);
        for ((_, stream), before) in readers.iter().zip(before) {
            let last = stream.current().unwrap();
            assert_eq!((number(&last), last.version >= before.version), (2, true));
        }
    }
}

fn kill(sites: &mut Sites, place: usize) {
    sites.split(&[place]);
    sites.stopped.insert(place);
}

#[test]
fn a_new_home_that_has_missed_a_term_takes_the_later_state() {
    let mut cluster = Readers::new(6, 1);
    // The home takes a new term when node 3 comes back.
    cluster.sites.split(&[3]);
    cluster.sites.run(2000);
    cluster.sites.stopped.insert(1);
    cluster.sites.heal();
    cluster.sites.run(1000);
    cluster.keep_the_last_value(1, |sites| {
        kill(sites, 0);
        sites.stopped.remove(&1);
        sites.heal();
    });
}

#[test]
fn a_new_home_that_has_missed_other_homes_takes_the_later_state() {
    // The last value is of the first of these homes.
    for homes in [&[1][..], &[1, 3]] {
        let mut cluster = Readers::new(7, 2);
        // Node 2 is paused, so it still counts on node 0.
        cluster.sites.give_up(&[2]);
        cluster.sites.cut_off(&[0]);
        [1, 3, 4, 5, 6].into_iter().for_each(|member| cluster.sites.sites[member].remove(0));
        cluster.sites.stopped.extend([0, 2]);
        cluster.sites.run(1000);
        cluster.keep_the_last_value(2, |sites| {
            for home in &homes[..homes.len() - 1] {
                kill(sites, *home);
                sites.run(1000);
            }
            sites.stopped.remove(&2);
            (3..7).filter(|it| !homes.contains(it)).for_each(|member| sites.link(2, member));
            sites.settle();
            [0, 1].into_iter().for_each(|gone| sites.sites[2].remove(gone));
            kill(sites, homes[homes.len() - 1]);
        });
    }
}

#[test]
fn a_new_home_from_a_smaller_side_gives_up_its_higher_version() {
    let mut cluster = Readers::new(6, 2);
    cluster.sites.split(&[1, 2]);
    cluster.sites.run(1000);
    cluster.sites.expose(1, OBJECT).1.publish(state(9)).unwrap();
    cluster.keep_the_last_value(2, |sites| {
        [3, 4, 5].into_iter().for_each(|member| sites.link(2, member));
        sites.settle();
        [1, 0].into_iter().for_each(|home| kill(sites, home));
    });
}

#[test]
fn members_that_lose_their_home_do_not_follow_a_smaller_side() {
    let Partition { mut sites, exposer, standby: _standby, mut winner, loser } = partition(4);
    [1, 2, 3].into_iter().for_each(|member| sites.link(member, 4));
    sites.settle();
    sites.split(&[0]);
    assert!(watch(&mut sites, &mut winner.1).iter().all(|(value, _)| *value == 6));
    assert_eq!((number(&loser.1.current().unwrap()), exposer.1.has_ended()), (6, false));
}

#[test]
fn a_home_that_was_paused_does_not_count_the_members_that_have_gone_on() {
    let offers = [HomeOffer::Always, HomeOffer::IfAlone, HomeOffer::IfAlone];
    let mut sites = Sites::of(offers.map(|it| Exchange::builder().home(it)).into());
    sites.give_up(&[0]);
    sites.run(1000);
    sites.link(0, 1);
    sites.run(1000);
    assert_eq!(sites.homes(), [1]);
}

/// What an observer of a tag notices: how many streams it gets, and how many states that are no repeats.
struct Notices {
    contract: TagObserveContract,
    streams: Vec<ObjectStateStream>,
    values: usize,
}

impl Notices {
    fn new(exchange: &Exchange) -> Self {
        Self {
            contract: exchange.tag_observe_contract("tag").build(),
            streams: Vec::new(),
            values: 0,
        }
    }

    fn count(&mut self) -> (usize, usize) {
        self.streams.extend(all_ready(&mut self.contract));
        for stream in &mut self.streams {
            self.values += usize::from(ready(stream).is_some() && !stream.is_repeat());
        }
        (self.streams.len(), self.values)
    }
}

#[test]
fn no_object_vanishes_while_a_home_leaves_one_member_after_the_other() {
    let mut sites = Sites::new(3);
    let mut notices = Notices::new(&sites.nodes[2]);
    let (_exposer, sink) = sites.expose(1, OBJECT);
    sink.publish(state(1)).unwrap();
    sites.settle();
    assert_eq!(notices.count(), (1, 1));

    sites.sites[0].leave();
    sites.carry(0, 1);
    sites.sites[0].remove(1);
    for _ in 0..10 {
        [(0, 2), (2, 0), (1, 2), (2, 1)].into_iter().for_each(|it| _ = sites.carry(it.0, it.1));
        assert_eq!(notices.count(), (1, 1));
    }
    let last = notices.streams[0].current().unwrap();
    assert!(last.freshness.is_live() && last.version.term == 2);

    // The same value from the exposer is a new state.
    sink.publish(state(1)).unwrap();
    sites.settle();
    assert_eq!(notices.count(), (1, 2));
}

#[test]
fn a_new_home_waits_for_an_exposer_whose_connection_is_broken() {
    let mut sites = Sites::new(4);
    let mut notices = Notices::new(&sites.nodes[2]);
    let (_exposer, sink) = sites.expose(3, OBJECT);
    sink.publish(state(1)).unwrap();
    sites.settle();
    assert_eq!(notices.count(), (1, 1));

    sites.split(&[0]);
    sites.disconnect(1, 3);
    sites.run(5000);
    sites.link(1, 3);
    sites.run(1000);
    assert_eq!((notices.count(), sink.has_ended()), ((1, 1), false));
}

#[test]
fn a_successor_without_a_state_does_not_depose_the_exposer_at_a_new_home() {
    for (old, new) in [(3, 1), (3, 2), (2, 3)] {
        let mut sites = Sites::new(4);
        let (_observer, stream) = observe(&sites.nodes[2]);
        let (exposer, sink) = sites.expose(old, OBJECT);
        sink.publish(state(1)).unwrap();
        exposer.set_capacity(0);
        let _successor = sites.expose(new, OBJECT);
        sites.split(&[0]);
        sites.run(1000);
        assert!(!sink.has_ended() && stream.current().unwrap().freshness.is_live(), "{old}, {new}");
    }
}
