//! Full lanes and backlogs: which end blocks which, for how long, and what the report says of it.

use std::thread;

use mainspring::parts::WithInbox;
use mainspring::{Engine, HeldUp, Receiver, ReceiverStats, Sender, TryRecvError, TrySendError};

use super::{numbered, take};
use crate::support::executors::stall;
use crate::support::{by_hand_with, to_the_end};

/// Fills a lane.
fn fill(tx: &mut Sender<u64>) {
    while tx.try_send(u64::MAX).is_ok() {}
}

/// Goal: senders that refill their lanes at once do not starve a broadcast, nor do the broadcasts starve them. Method:
/// by hand, lanes of one message that are always full, and one member takes one message a pass. Between two broadcasts,
/// a member reads at most one message of each source.
#[test]
fn unicast_and_broadcasts_do_not_starve_each_other() {
    for (inbox, others) in [(1, 1), (1, 5), (2, 3), (4, 4)] {
        let engine = by_hand_with(1, inbox);
        let group = engine.group();
        let mut members: Vec<Receiver<u64>> = (0..3).map(|_| group.subscribe()).collect();
        let mut senders: Vec<Vec<Sender<u64>>> = members
            .iter()
            .map(|rx| (0..others).map(|_| engine.sender(&rx.address()).unwrap()).collect())
            .collect();
        let mut broadcasters = [group.broadcaster(), group.broadcaster()];
        engine.run_until_idle();
        let mut sent = [0_u64; 2];
        let mut unicast = vec![0_usize; members.len()];
        let patience = members.len() * (others + broadcasters.len());
        let (mut since, mut came) = (0, 0);
        for pass in 0..400 * patience {
            senders.iter_mut().flatten().for_each(fill);
            for (nth, all) in broadcasters.iter_mut().enumerate() {
                if all.try_send(sent[nth] * 2 + nth as u64).is_ok() {
                    sent[nth] += 1;
                }
            }
            engine.run_until_idle();
            // The members read in turn, so that they do not free a slot all at once.
            let at = pass % members.len();
            match members[at].try_recv() {
                Ok((_, u64::MAX)) => unicast[at] += 1,
                Ok(_) => (since, came) = (0, came + 1),
                Err(error) => assert_eq!(error, TryRecvError::Empty),
            }
            since += 1;
            assert!(since <= patience, "inbox {inbox}: no broadcast for {since}");
        }
        assert!(sent.iter().all(|&sent| sent > 50), "broadcasts: {sent:?} {came}");
        let (least, most) = (unicast.iter().min().unwrap(), unicast.iter().max().unwrap());
        assert!(*least > 100 && *most < 2 * least, "unicast: {unicast:?}");
    }
}

/// Goal: broadcasters of overlapping groups do not deadlock, and their messages come in one order. Method: three
/// groups, each of two of three members, inboxes of one entry, lanes of one and two; threads.
#[test]
fn overlapping_groups_do_not_lock_each_other() {
    const COUNT: u64 = 2_000;
    for capacity in [1, 2, 16] {
        to_the_end(move || {
            let engine = Engine::builder().inbox(1).capacity(capacity).build().unwrap();
            let groups = [(); 3].map(|()| engine.group::<(usize, u64)>());
            let members: Vec<Receiver<(usize, u64)>> = (0..3).map(|_| engine.receiver()).collect();
            for (nth, group) in groups.iter().enumerate() {
                group.join(&members[nth].address()).unwrap();
                group.join(&members[(nth + 1) % 3].address()).unwrap();
            }
            let broadcasters = groups.each_ref().map(|group| group.broadcaster());
            engine.run_until_idle();
            let writers = broadcasters.into_iter().enumerate().map(|(nth, mut all)| {
                thread::spawn(move || {
                    for value in 0..COUNT {
                        all.send((nth, value)).unwrap();
                    }
                })
            });
            let writers: Vec<_> = writers.collect();
            let readers: Vec<_> = members
                .into_iter()
                .map(|mut rx| {
                    thread::spawn(move || {
                        let mut next = [0; 3];
                        let mut numbers = Vec::new();
                        while let Ok((seq, (author, value))) = rx.recv() {
                            assert_eq!(value, next[author]);
                            next[author] += 1;
                            numbers.push(seq.get());
                        }
                        assert!(numbers.is_sorted_by(|one, next| one < next));
                        numbers
                    })
                })
                .collect();
            writers.into_iter().for_each(|writer| writer.join().unwrap());
            let mut numbers: Vec<u64> =
                readers.into_iter().flat_map(|reader| reader.join().unwrap()).collect();
            numbers.sort_unstable();
            let twice = (1..=3 * COUNT).flat_map(|number| [number; 2]);
            assert_eq!(numbers, twice.collect::<Vec<_>>());
        });
    }
}

/// Goal: a broadcaster that ends leaves its rest to every member, also behind a backlog, and in order with other
/// senders. Method: by hand, inboxes that have overflowed; two broadcasters and a sender end one after the other, each
/// with unnumbered messages.
#[test]
fn the_rest_of_a_broadcaster_comes_behind_a_backlog() {
    let engine = by_hand_with(4, 1);
    let group = engine.group();
    let mut members: Vec<Receiver<u64>> = (0..3).map(|_| group.subscribe()).collect();
    let mut first = group.broadcaster();
    let mut second = first.new_lane();
    let mut alone = engine.sender(&members[1].address()).unwrap();
    engine.run_until_idle();
    for value in 0..2 {
        first.send(value).unwrap();
        engine.run_until_idle();
    }
    first.send_batch(2..4).unwrap();
    let mut sent = 4;
    drop(first);
    engine.run_until_idle();
    assert_eq!(engine.clock().now().get(), 4);
    second.send_batch(sent..sent + 3).unwrap();
    sent += 3;
    drop(second);
    engine.run_until_idle();
    alone.send(99).unwrap();
    drop(alone);
    engine.run_until_idle();
    assert_eq!(engine.clock().now().get(), sent + 1);
    for (nth, rx) in members.iter_mut().enumerate() {
        let mut expected = numbered(1, 0..sent);
        if nth == 1 {
            expected.push((sent + 1, 99));
        }
        assert_eq!(take(rx), expected, "member {nth}");
        assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
    }
}

/// Goal: members that leave, are removed or are dropped with a backlog get their end, and block no sender. Method: by
/// hand, as above; one more broadcast has no number when they go.
#[test]
fn a_member_that_leaves_with_a_backlog_gets_its_end() {
    let engine = by_hand_with(8, 1);
    let group = engine.group();
    let mut members: Vec<Receiver<u64>> = (0..4).map(|_| group.subscribe()).collect();
    let mut all = group.broadcaster();
    let filled = 3;
    for value in 0..filled {
        all.send(value).unwrap();
        engine.run_until_idle();
    }
    all.send(filled).unwrap();
    assert!(group.leave(&members[0].address()));
    assert!(group.remove(&members[1].address()));
    drop(members.remove(2));
    engine.run_until_idle();
    assert_eq!(engine.clock().now().get(), filled + 1);
    assert_eq!(take(&mut members[2]), numbered(1, 0..=filled));
    assert_eq!(take(&mut members[0]), numbered(1, 0..=filled));
    assert_eq!(members[0].try_recv(), Err(TryRecvError::Closed));
    assert_eq!(members[1].try_recv(), Err(TryRecvError::Closed));
    assert_eq!((members[0].missed(), members[1].missed()), (0, filled));
}

/// Goal: the report names the member that blocks a broadcaster, and how. Method: by hand; one of two members reads
/// nothing. Its backlog blocks nothing until the lane is full. Then its lane is `LaneFull`, and the other's is
/// `Behind`.
#[test]
fn the_report_names_the_member_that_blocks_a_broadcaster() {
    let engine = by_hand_with(8, 1);
    let group = engine.group();
    let (mut quick, mut slow) = (group.subscribe(), group.subscribe());
    let mut all = group.broadcaster();
    let held = || -> Vec<_> {
        let lanes = engine.stats().receivers.into_iter().map(|rx| rx.lanes[0].clone());
        lanes.map(|lane| (lane.held_up, lane.held_by)).collect()
    };
    let free = [(None, None); 2];
    let blocked = [HeldUp::Behind, HeldUp::LaneFull].map(|reason| (Some(reason), Some(1)));
    for value in 0..7 {
        all.send(value).unwrap();
        engine.run_until_idle();
        take(&mut quick);
        assert_eq!(held(), free);
    }

    all.send(7).unwrap();
    stall(all.send_async(8));
    assert_eq!(held(), blocked);
    let stats = engine.stats();
    let of = |nth: usize| {
        let receiver = &stats.receivers[nth];
        (receiver.received, receiver.depth, receiver.lag, receiver.lanes[0].unnumbered)
    };
    assert_eq!((of(0), of(1)), ((7, 1, 0, 1), (0, 8, 7, 1)));
    assert_eq!(stats.receivers[1].lanes[0].stalls, 1);
    assert_eq!((all.len(), all.slowest().unwrap().behind), (8, 8));

    engine.run_until_idle();
    assert_eq!(take(&mut quick).len(), 1);
    assert_eq!(held(), blocked);
    assert!(all.try_send(8).is_err());
    take(&mut slow);
    assert_eq!(held(), free);
    assert!(all.try_send(8).is_ok());
}

#[test]
fn the_statistics_name_a_member_that_has_left_and_blocks_a_lane() {
    let engine = Engine::builder().capacity(4).build().unwrap();
    let group = engine.group();
    let (mut former, mut other, mut all) =
        (group.subscribe(), group.subscribe(), group.broadcaster());
    all.send_stamped(0).unwrap();
    assert!(group.leave(&former.address()));
    let causes = || {
        let cause = |it: &ReceiverStats| it.lanes.first().and_then(|it| it.held_up.zip(it.held_by));
        Vec::from_iter(engine.stats().receivers.iter().map(cause))
    };

    for value in 1..4 {
        assert_eq!(causes(), [None, None]);
        other.recv().unwrap();
        all.send(value).unwrap();
    }
    assert_eq!(all.try_send(4), Err(TrySendError::Full(4)));
    assert_eq!(causes(), [Some((HeldUp::LaneFull, 0)), Some((HeldUp::Behind, 0))]);

    former.recv().unwrap();
    assert_eq!(causes(), [None, None]);
}
