//! The memory of a sender's clones: none for each request, little for a waiting message, and a bound on the spares.

use mainspring::{Engine, Receiver, Sender};

use super::{asked_by, kept_by};

/// Has so many clones send one message each, and drops them when these are received.
fn peak<T: Copy + Send>((tx, rx): &mut (Sender<T>, Receiver<T>), clones: usize, value: T) {
    let mut clones = Vec::from_iter((0..clones).map(|_| tx.clone()));
    clones.iter_mut().for_each(|clone| assert!(clone.send(value).is_ok()));
    clones.iter().for_each(|_| assert!(rx.recv().is_ok()));
    drop(clones);
    assert!(rx.try_recv().is_err());
}

#[test]
fn a_clone_for_each_message_seldom_allocates() {
    let (tx, mut rx) = Engine::new().channel();
    let mut round = || {
        let unused = tx.clone();
        unused.clone().send(0).unwrap();
        rx.recv().unwrap();
    };
    (0..3).for_each(|_| round());
    // After each sweep, the lane leaves the sweeper a new note.
    let (allocations, _) = asked_by(|| (0..10_000).for_each(|_| round()));
    assert!(allocations < 100, "{allocations} allocations");
}

#[test]
fn the_waiting_messages_of_dropped_clones_share_lanes() {
    let (tx, rx) = Engine::new().channel::<u64>();
    let bytes = kept_by(|| (0..5000).for_each(|value| tx.clone().send(value).unwrap()));
    assert!(bytes / 5000 < 150, "{bytes} bytes");
    drop(tx);
    assert!(rx.into_iter().map(|(_, value)| value).eq(0..5000));
}

#[test]
fn one_peak_of_clones_leaves_no_spare_and_many_leave_four_megabytes() {
    let mut ends = Engine::new().channel();
    let lane = 256 << 10;
    let bytes = kept_by(|| peak(&mut ends, 50, [0_u8; 256]));
    assert!(bytes < lane, "{bytes} bytes");

    let bytes = kept_by(|| (0..5).for_each(|_| peak(&mut ends, 50, [0; 256])));
    assert!((14 * lane..=4 << 20).contains(&bytes), "{bytes} bytes");
}

#[test]
fn the_spares_are_freed_with_the_last_sender() {
    let mut ends = Engine::new().channel();
    (0..2).for_each(|_| peak(&mut ends, 10, [0_u8; 256]));
    let (tx, mut rx) = ends;
    let bytes = kept_by(|| {
        drop(tx);
        assert!(rx.recv().is_err());
    });
    assert!(-bytes >= 10 * (256 << 10), "{bytes} bytes");
}

#[test]
fn a_large_lane_stays_alone_and_only_if_little_of_it_was_used() {
    let mut ends = Engine::builder().capacity(1 << 13).build().unwrap().channel();
    let (lane, value) = (8 << 20, [0_u8; 1024]);
    let bytes = kept_by(|| (0..3).for_each(|_| peak(&mut ends, 3, value)));
    assert_eq!(bytes / lane, 1);

    let (tx, mut rx) = ends;
    let bytes = kept_by(|| (0..100).for_each(|_| tx.clone().send(value).unwrap()));
    assert_eq!(bytes / lane, 2, "the backlog takes one lane with twice the slots");

    let bytes = kept_by(|| {
        tx.clone().send_batch(std::iter::repeat_n(value, 5000)).unwrap();
        while rx.try_recv().is_ok() {}
    });
    assert_eq!(-bytes / lane, 3);
}
