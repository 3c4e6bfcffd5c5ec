//! A clone that takes over the lane of a dropped one behaves like a clone with a new lane.

use std::thread;
use std::time::Duration;

use mainspring::error::StampedError;
use mainspring::parts::{has_taken_over, hold_shard, is_open};
use mainspring::{Engine, HeldUp, Receiver, Sender, TryRecvError};

use crate::support::channels::read_all;
use crate::support::executors::{block_on, stall};

const CAPACITY: u64 = 4;

/// A channel whose earlier clones have sent one message each.
struct Visited {
    engine: Engine,
    tx: Sender<u64>,
    rx: Receiver<u64>,
    unread: Vec<u64>,
}

fn visited(visits: u64, are_read: bool) -> Visited {
    let engine = Engine::new();
    let (tx, mut rx) = engine.options().capacity(CAPACITY as usize).channel().unwrap();
    (0..visits).for_each(|value| tx.new_lane().send(value).unwrap());
    let mut unread = Vec::from_iter(0..visits);
    if are_read {
        assert_eq!(read_all(&mut rx), std::mem::take(&mut unread));
    }
    Visited { engine, tx, rx, unread }
}

/// Returns channels without a spare, and with each number of unread messages in one.
fn each_state() -> impl Iterator<Item = Visited> {
    (0..3 * CAPACITY).flat_map(|visits| [true, false].map(|are_read| visited(visits, are_read)))
}

#[track_caller]
fn assert_ends_with(mut rx: Receiver<u64>, unread: &[u64]) {
    assert_eq!(read_all(&mut rx), unread);
    assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
}

/// Sends values from 100 on until the lane is full, and returns them.
fn fill(tx: &mut Sender<u64>) -> Vec<u64> {
    (100..).take_while(|&value| tx.try_send(value).is_ok()).collect()
}

#[test]
fn a_clone_takes_over_a_lane_that_has_a_whole_capacity_free() {
    let takes_over = |visits, are_read| has_taken_over(&visited(visits, are_read).tx.new_lane());
    assert!((0..12).filter(|&visits| takes_over(visits, true)).eq(2..12));
    assert!((0..12).filter(|&visits| !takes_over(visits, false)).eq([0, 1, 2, 7]));
}

#[test]
fn a_clone_is_empty_and_has_exactly_its_capacity() {
    for Visited { tx, mut rx, unread, .. } in each_state() {
        let mut clone = tx.new_lane();
        assert_eq!((clone.len(), clone.capacity() as u64), (0, CAPACITY));
        assert_eq!(clone.stamped(), Err(StampedError::NothingSent));
        assert_eq!(block_on(clone.stamped_async()), Err(StampedError::NothingSent));
        let own = fill(&mut clone);
        assert_eq!([own.len(), clone.len()], [CAPACITY as usize; 2]);
        assert_eq!(rx.len(), unread.len() + own.len());

        // Only its own messages free its slots.
        for value in unread {
            assert_eq!((rx.recv().unwrap().1, fill(&mut clone).len()), (value, 0));
        }
        assert_eq!(read_all(&mut rx), own);
        assert_eq!(fill(&mut clone), own);
    }
}

#[test]
fn a_shared_clone_is_empty_and_has_exactly_its_capacity() {
    for Visited { tx, rx: _rx, .. } in each_state() {
        let shared = tx.new_lane().into_shared();
        assert_eq!((shared.len(), shared.free_slots() as u64), (0, CAPACITY));
        assert_eq!((0..).find(|&value| shared.try_send(value).is_err()), Some(CAPACITY));
    }
}

#[test]
fn a_clone_whose_message_has_come_back_is_not_told_an_earlier_number() {
    for Visited { tx, rx, .. } in each_state() {
        let mut clone = tx.new_lane();
        drop(rx);
        assert!(clone.send(100).is_err() && clone.stamped().is_err());
    }
}

#[test]
fn the_statistics_have_each_message_once_and_no_empty_spare() {
    for Visited { engine, tx, mut rx, unread } in each_state() {
        let mut clone = tx.new_lane();
        let depth = (unread.len() + fill(&mut clone).len()) as u64;
        let stats = engine.stats().receivers.remove(0);
        let in_lanes: u64 = stats.lanes.iter().map(|lane| lane.depth).sum();
        assert_eq!([stats.depth, stats.lag, in_lanes], [depth; 3]);
        let blocked = stats.lanes.iter().filter_map(|it| Some((it.held_up?, it.sent, it.capacity)));
        assert!(blocked.eq([(HeldUp::LaneFull, CAPACITY, CAPACITY as usize)]), "{stats:?}");

        drop(clone);
        read_all(&mut rx);
        let after = engine.stats().receivers.remove(0);
        assert_eq!((after.lanes.len(), after.received), (1, stats.received + depth));
    }
}

#[test]
fn a_clone_inherits_no_stall() {
    let Visited { engine, tx, mut rx, .. } = visited(2, true);
    let mut clone = tx.new_lane();
    fill(&mut clone);
    stall(clone.send_async(0));
    drop(clone);
    read_all(&mut rx);

    let _next = tx.new_lane();
    let stats = engine.stats().receivers.remove(0);
    assert_eq!((stats.stalls, stats.lanes.iter().map(|lane| lane.stalls).sum()), (1, 0));
}

#[test]
fn the_last_sender_closes_the_receiver() {
    for Visited { tx, mut rx, unread, .. } in each_state() {
        let clone = tx.new_lane();
        drop(tx);
        assert_eq!((read_all(&mut rx), rx.try_recv()), (unread, Err(TryRecvError::Empty)));
        drop(clone);
        assert_ends_with(rx, &[]);
    }
}

#[test]
fn the_fence_of_the_last_sender_closes_the_receiver() {
    for Visited { engine, tx, rx, unread } in each_state() {
        let source = tx.source();
        (0..3).for_each(|_| drop(tx.new_lane()));
        engine.marker().fence(&[source]).unwrap().wait().unwrap();
        assert_ends_with(rx, &unread);
    }
    for Visited { engine, tx, rx, unread } in each_state() {
        let shared = tx.into_shared();
        engine.marker().fence(&[shared.source()]).unwrap().wait().unwrap();
        assert_ends_with(rx, &unread);
    }
}

#[test]
fn a_gate_opens_when_its_clone_is_dropped() {
    for Visited { engine, tx, rx: _rx, .. } in each_state() {
        let clone = tx.new_lane();
        let mut gate = engine.marker().gate(&[clone.source()]).unwrap();
        assert!(gate.wait_timeout(Duration::ZERO).is_err());
        drop(clone);
        gate.wait().unwrap();
    }
}

#[test]
fn a_clone_becomes_a_broadcaster() {
    for Visited { engine, tx, rx: _rx, .. } in each_state() {
        let group = engine.group();
        let mut member = group.subscribe();
        tx.new_lane().into_broadcaster(&group).unwrap().send(100).unwrap();
        assert_eq!(member.recv().unwrap().1, 100);
    }
}

#[test]
fn after_an_end_a_clone_is_closed_and_no_message_is_lost() {
    let is_refused = |tx: &Sender<u64>| tx.new_lane().is_closed() && tx.new_lane().send(0).is_err();
    for Visited { tx, rx, unread, .. } in each_state() {
        rx.close();
        assert!(is_refused(&tx));
        assert_ends_with(rx, &unread);
    }
    for Visited { tx, rx, unread, .. } in each_state() {
        assert_eq!((rx.into_unread(), is_refused(&tx)), (unread, true));
    }
    for Visited { engine, tx, rx, unread } in each_state() {
        assert_eq!(engine.close(Duration::ZERO).is_clean(), unread.is_empty());
        assert!(is_refused(&tx));
        assert_ends_with(rx, &unread);
    }
}

/// The lane holds more stamps than one sender's capacity, so it needs more cells, too.
#[test]
fn clones_stamp_behind_the_unread_stamps_of_others() {
    let (tx, mut rx) = Engine::builder().capacity(64).build().unwrap().channel();
    let mut told = Vec::from_iter((0..60).map(|value| (tx.new_lane().send_stamped(value), value)));
    let mut last = tx.new_lane();
    assert!(is_open(&last));
    told.extend((60..124).map(|value| (last.send_stamped(value), value)));
    told.into_iter().for_each(|(seq, value)| assert_eq!(rx.try_recv(), Ok((seq.unwrap(), value))));
}

#[test]
fn a_receiver_that_ends_returns_the_messages_of_successive_clones_in_order() {
    for earlier in 0..4 {
        let Visited { tx, mut rx, .. } = visited(0, true);
        for _ in 0..earlier {
            tx.new_lane().send(0).unwrap();
            rx.recv().unwrap();
        }
        (0..20).for_each(|value| tx.new_lane().send(value).unwrap());
        assert_eq!(rx.into_unread(), Vec::from_iter(0..20));
    }
}

#[test]
fn successive_clones_keep_their_lane_and_their_order_beside_a_held_shard() {
    let Visited { tx, mut rx, .. } = visited(3, true);
    hold_shard(&rx.address(), || {
        for value in 0..CAPACITY {
            let mut clone = tx.new_lane();
            assert!(has_taken_over(&clone) && clone.send(value).is_ok());
        }
    });
    assert!(read_all(&mut rx).into_iter().eq(0..CAPACITY));
}

#[test]
fn no_other_spare_is_taken_while_a_dropped_clone_has_no_number() {
    let Visited { tx, mut rx, .. } = visited(0, true);
    for _ in 0..2 {
        [tx.new_lane(), tx.new_lane()].iter_mut().for_each(|clone| clone.send(0).unwrap());
        read_all(&mut rx);
    }

    let mut earlier = tx.new_lane();
    let other = tx.new_lane();
    hold_shard(&rx.address(), || {
        earlier.send(1).unwrap();
        drop((earlier, other));
        assert!(!has_taken_over(&tx.new_lane()));
    });
    assert_eq!(read_all(&mut rx), [1]);
    assert!([tx.new_lane(), tx.new_lane()].iter().all(has_taken_over));
}

#[test]
fn the_clones_of_many_threads_lose_nothing_and_keep_their_own_order() {
    const THREADS: usize = 4;
    const CLONES: usize = 300;
    for capacity in [1, 2, 16, 1024] {
        let (tx, rx) = Engine::builder().capacity(capacity).build().unwrap().channel();
        let threads = Vec::from_iter(vec![tx; THREADS].into_iter().enumerate().map(|(nth, tx)| {
            thread::spawn(move || {
                for id in nth * CLONES..(nth + 1) * CLONES {
                    let mut clone = tx.new_lane();
                    (0..id % 4).for_each(|index| clone.send(Box::new((id, index))).unwrap());
                }
            })
        }));

        let mut counts = vec![0; THREADS * CLONES];
        for (id, index) in rx.into_iter().map(|(_, message)| *message) {
            assert_eq!(std::mem::replace(&mut counts[id], index + 1), index);
        }
        assert!(counts.iter().enumerate().all(|(id, &count)| count == id % 4));
        threads.into_iter().for_each(|thread| thread.join().unwrap());
    }
}
