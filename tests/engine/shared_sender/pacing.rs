//! After which runs a receiver pauses for a shared sender.

use std::time::Duration;

use mainspring::{Engine, Receiver, parts};

fn is_due_after(len: u32, mut send: impl FnMut(u32), rx: &mut Receiver<u32>) -> bool {
    (0..len).for_each(&mut send);
    (0..len).for_each(|value| assert_eq!(rx.recv().unwrap().1, value));
    parts::is_pause_due(rx)
}

#[test]
fn only_a_short_burst_from_a_shared_lane_is_followed_by_a_pause() {
    let cases = [(1024, 8), (1024, 9), (1024, 63), (1024, 64), (64, 15), (64, 16)];
    let paused = cases.into_iter().filter(|&(capacity, len)| {
        let (mut tx, mut rx) = Engine::builder().capacity(capacity).build().unwrap().channel();
        assert!(!is_due_after(len, |value| tx.send(value).unwrap(), &mut rx));
        let tx = tx.into_shared();
        is_due_after(len, |value| tx.send(value).unwrap(), &mut rx)
    });
    assert_eq!(paused.collect::<Vec<_>>(), [(1024, 9), (1024, 63), (64, 15)]);
}

#[test]
fn only_a_blocking_call_makes_the_pause() {
    let (tx, mut rx) = Engine::new().channel();
    let tx = tx.into_shared();
    assert!(is_due_after(10, |value| tx.send(value).unwrap(), &mut rx));
    assert!(rx.try_recv().is_err() && parts::is_pause_due(&rx));
    assert!(rx.recv_timeout(Duration::ZERO).is_err() && !parts::is_pause_due(&rx));
}

#[test]
fn a_receiver_with_a_second_lane_does_not_pause() {
    let (mut tx, mut rx) = Engine::new().channel();
    let shared = tx.clone().into_shared();
    assert!(!is_due_after(1, |value| tx.send(value).unwrap(), &mut rx));
    assert!(!is_due_after(10, |value| shared.send(value).unwrap(), &mut rx));
}
