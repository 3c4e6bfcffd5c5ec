//! A skipping member loses a message only if a broadcaster needs its slot, or its lane has ended and is outdated.

use std::collections::BTreeSet;

use mainspring::parts::WithInbox;
use mainspring::{Engine, Event, Group, Merge, Receiver, Skipped};

use super::take;
use crate::support::{by_hand_with, repeats};

fn group_of(engine: &Engine, capacity: usize) -> Group<u64> {
    engine.options().capacity(capacity).group().unwrap()
}

/// Takes what is there, and checks that `len` has counted exactly that.
fn values(rx: &mut Receiver<u64>) -> Vec<u64> {
    let len = rx.len();
    let values: Vec<_> = take(rx).into_iter().map(|(_, value)| value).collect();
    assert_eq!(len, values.len(), "len");
    values
}

#[test]
fn a_paused_member_loses_nothing_until_the_lane_is_full_and_then_keeps_the_newest_half() {
    for (sent, kept) in [(4096, 0..4096), (4097, 2048..4097)] {
        let group = group_of(&Engine::new(), 4096);
        let (mut quick, mut paused) = (group.subscribe_skipping(), group.subscribe_skipping());
        let mut feed = group.broadcaster();
        for value in 0..sent {
            feed.send(value).unwrap();
            assert_eq!(quick.recv().unwrap().1, value);
        }
        assert_eq!(values(&mut paused), Vec::from_iter(kept.clone()));
        assert_eq!(paused.missed(), kept.start);
    }
}

#[test]
fn a_failed_try_send_costs_a_skipping_member_nothing() {
    // The broadcaster tries to skip only if the first holder that it finds is the skipping one.
    for (capacity, is_stuck_first) in [(1, true), (8, true), (1, false), (8, false)] {
        let group = group_of(&Engine::new(), capacity as usize);
        let early = is_stuck_first.then(|| group.subscribe());
        let mut chart = group.subscribe_skipping();
        let _stuck = early.unwrap_or_else(|| group.subscribe());
        let mut feed = group.broadcaster();
        feed.send_batch(0..capacity).unwrap();
        assert!(feed.try_send(capacity).unwrap_err().is_full());
        assert_eq!((values(&mut chart), chart.missed()), (Vec::from_iter(0..capacity), 0));
    }
}

#[test]
fn the_slowest_member_of_a_full_lane_is_the_one_that_blocks_it() {
    let group = group_of(&Engine::new(), 4);
    let members = [group.subscribe_skipping(), group.subscribe(), group.subscribe_skipping()];
    let mut feed = group.broadcaster();
    feed.send_batch(0..4).unwrap();
    assert!(feed.try_send(4).is_err());
    assert_eq!(feed.slowest().unwrap().member, members[1].address());
}

#[test]
fn a_member_loses_no_slot_that_another_member_still_holds() {
    let group = group_of(&Engine::new(), 8);
    let (mut desk, mut chart) = (group.subscribe(), group.subscribe_skipping());
    let mut feed = group.broadcaster();
    feed.send_batch(0..8).unwrap();
    desk.recv().unwrap();
    feed.try_send(8).unwrap();
    assert_eq!((values(&mut chart), chart.missed()), (Vec::from_iter(1..9), 1));
}

#[test]
fn behind_a_slow_stage_a_member_gets_what_it_reads_in_time() {
    let group = group_of(&Engine::new(), 16);
    let (mut journal, mut chart) = (group.subscribe(), group.subscribe_skipping());
    chart.behind(&[journal.stage()]).unwrap();
    let (mut feed, mut next) = (group.broadcaster(), 0);
    for _ in 0..100 {
        while feed.try_send(next).is_ok() {
            next += 1;
        }
        let (seq, value) = journal.recv().unwrap();
        journal.handled(seq);
        assert_eq!(take(&mut chart), [(seq.get(), value)]);
    }
    assert_eq!(chart.missed(), 0);
}

#[test]
fn of_ended_lanes_a_member_keeps_the_newest_capacity_in_all() {
    let engine = Engine::new();
    let group = group_of(&engine, 8);
    let (mut chart, mut open) = (group.subscribe_skipping(), group.broadcaster());
    open.send_stamped(1000).unwrap();
    for first in (0..300).step_by(3) {
        group.broadcaster().send_batch(first..first + 3).unwrap();
        engine.run_until_idle();
    }
    assert_eq!(values(&mut chart), Vec::from_iter([1000].into_iter().chain(292..300)));
    assert_eq!(chart.missed(), 292);
}

#[test]
fn of_lanes_that_it_has_left_a_member_keeps_the_newest_capacity_in_all() {
    let engine = Engine::new();
    let groups = [(); 3].map(|()| group_of(&engine, 8));
    let mut feeds = groups.each_ref().map(Group::broadcaster);
    let mut chart = groups[0].subscribe_skipping();
    let _source = engine.sender(&chart.address()).unwrap();
    for (nth, (group, feed)) in (0..).zip(groups.iter().zip(&mut feeds)) {
        group.join(&chart.address()).unwrap();
        feed.send_batch(5 * nth..5 * nth + 5).unwrap();
        engine.run_until_idle();
        assert!(group.leave(&chart.address()));
        engine.run_until_idle();
    }
    assert_eq!((values(&mut chart), chart.missed()), (Vec::from_iter(7..15), 7));
}

/// The member has read its overflow queue to the end, so the next run of the lane goes to the ring.
#[test]
fn a_member_keeps_its_place_in_a_lane_whose_queued_runs_are_all_lost() {
    let group = group_of(&Engine::new(), 1);
    let mut chart = group.subscribe_skipping();
    let (mut rare, mut busy) = (group.broadcaster(), group.broadcaster());
    (0..20).for_each(|value| _ = busy.send_stamped(value).unwrap());
    rare.send_stamped(100).unwrap();
    let permit = rare.reserve().unwrap();
    (20..40).for_each(|value| _ = busy.send_stamped(value).unwrap());
    assert_eq!(values(&mut chart), [39]);

    permit.send(101).unwrap();
    assert_eq!((take(&mut chart), chart.missed()), (vec![(42, 101)], 40));
}

/// Broadcasters come, send and go at random, and the member reads now and then.
#[test]
fn each_broadcast_is_received_or_reported_in_a_gap() {
    for seed in 0..repeats(300) {
        let mut random = fastrand::Rng::with_seed(seed);
        let engine = by_hand_with(1 << random.u32(..4), 1 << random.u32(..3));
        let group = engine.group();
        let (mut chart, mut feeds) = (group.subscribe_skipping(), vec![group.broadcaster()]);
        let (mut sent, mut received, mut lost) = (0, BTreeSet::new(), 0);
        let mut read =
            |chart: &mut Receiver<u64>, received: &mut BTreeSet<_>| match chart.try_recv_event() {
                Ok(Event::Message(seq, _)) => {
                    assert!(received.last().is_none_or(|&last| last < seq), "seed {seed}");
                    received.insert(seq)
                }
                Ok(Event::Clock(_)) => true,
                Ok(Event::Notice(_, gap)) => {
                    lost += gap.get::<Skipped>().unwrap().count;
                    true
                }
                Ok(event) => panic!("{event:?}"),
                Err(_) => false,
            };

        let reads = [0, 1, 4][random.usize(..3)];
        for _ in 0..1000 {
            let nth = random.usize(..feeds.len());
            match random.u32(..12 + reads) {
                0 => feeds.push(group.broadcaster()),
                1 if nth > 0 => drop(feeds.swap_remove(nth)),
                // Takes a slot from the member, and leaves it unused.
                2 => _ = feeds[nth].try_reserve(),
                1..=7 => sent += u64::from(feeds[nth].try_send(sent).is_ok()),
                8..=11 => _ = engine.pass(),
                _ => _ = read(&mut chart, &mut received),
            }
        }

        engine.run_until_idle();
        let before = received.len();
        let len = chart.len();
        while read(&mut chart, &mut received) {}
        assert_eq!(received.len() - before, len, "seed {seed}");
        assert_eq!((received.len() as u64 + lost, chart.missed()), (sent, lost), "seed {seed}");
    }
}

#[test]
fn a_batch_goes_on_behind_a_gap() {
    type Batch = fn(Receiver<u64>, &mut dyn FnMut(u64)) -> usize;
    let batches: [Batch; 3] = [
        |mut rx, f| rx.try_handle_batch(99, |_, value| f(value)).unwrap(),
        |mut rx, f| rx.handle_batch_ref(99, |_, value| f(*value)).unwrap(),
        |rx, f| Merge::from(rx).handle_batch(99, |_, value| f(value)).unwrap(),
    ];
    for batch in batches {
        let group = group_of(&Engine::new(), 4);
        let (rx, mut rare, mut busy) =
            (group.subscribe_skipping(), group.broadcaster(), group.broadcaster());
        rare.send_stamped(100).unwrap();
        (0..5).for_each(|value| _ = busy.send_stamped(value).unwrap());

        let mut values = Vec::new();
        assert_eq!(batch(rx, &mut |value| values.push(value)), 4);
        assert_eq!(values, [100, 2, 3, 4]);
    }
}

/// The member has passed over a part of the first lane when the rest of that lane expires.
#[test]
fn what_a_member_had_lost_when_it_left_stays_lost() {
    let group = group_of(&Engine::builder().inbox(1).build().unwrap(), 4);
    let (mut chart, mut open) = (group.subscribe_skipping(), group.broadcaster());
    // Otherwise the last lane would have no reader, and so displace nothing.
    let _desk = group.subscribe();
    (100..102).for_each(|value| _ = open.send_stamped(value).unwrap());
    group.broadcaster().send_batch(0..4).unwrap();
    group.broadcaster().send_batch(4..6).unwrap();
    chart.close();
    assert_eq!([chart.recv().unwrap().1, chart.recv().unwrap().1], [100, 101]);
    assert_eq!(chart.len(), 4);

    group.broadcaster().send_batch(6..10).unwrap();
    assert_eq!((values(&mut chart), chart.missed()), (Vec::from_iter(2..6), 2));
}

#[test]
fn messages_that_a_removal_has_taken_displace_none_of_other_groups() {
    let engine = Engine::new();
    let groups = [(); 3].map(|()| group_of(&engine, 4));
    let mut feeds = groups.each_ref().map(Group::broadcaster);
    let mut chart = groups[0].subscribe_skipping();
    chart.keep_open().unwrap();
    for (nth, (group, feed)) in (0..).zip(groups.iter().zip(&mut feeds)) {
        group.join(&chart.address()).unwrap();
        feed.send_batch(2 * nth..2 * nth + 2).unwrap();
        assert!(group.leave(&chart.address()));
        assert!(nth != 1 || group.remove(&chart.address()));
    }
    assert_eq!((values(&mut chart), chart.missed()), (vec![0, 1, 4, 5], 2));
}
