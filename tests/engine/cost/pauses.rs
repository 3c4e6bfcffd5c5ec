//! When a receiver pauses for a shared sender, or for stamps.

use std::task::Waker;
use std::time::Duration;

use mainspring::{Engine, Receiver, parts};

use crate::support::executors::poll_once;

/// Sends each burst, and receives it by `recv`. Returns how often the receiver has paused.
fn pauses_in(bursts: &[u32], mut send: impl FnMut(u32), rx: &mut Receiver<u32>) -> u64 {
    let before = parts::burst_pauses();
    for &len in bursts {
        (0..len).for_each(&mut send);
        (0..len).for_each(|value| assert_eq!(rx.recv().unwrap().1, value));
    }
    parts::burst_pauses() - before
}

#[test]
fn only_a_short_burst_from_a_shared_lane_is_followed_by_a_pause() {
    let cases = [(1024, 8), (1024, 9), (1024, 63), (1024, 64), (64, 15), (64, 16)];
    let pauses = cases.map(|(capacity, len)| {
        let (mut tx, mut rx) = Engine::builder().capacity(capacity).build().unwrap().channel();
        assert_eq!(pauses_in(&[len, 1], |value| tx.send(value).unwrap(), &mut rx), 0);
        let tx = tx.into_shared();
        pauses_in(&[len, 1], |value| tx.send(value).unwrap(), &mut rx)
    });
    assert_eq!(pauses, [0, 1, 1, 0, 1, 0]);
}

#[test]
fn a_receiver_does_not_pause_if_the_next_burst_has_gathered() {
    let pauses = [8, 9].map(|next| {
        let (tx, mut rx) = Engine::new().channel();
        let tx = tx.into_shared();
        pauses_in(&[10, next], |value| tx.send(value).unwrap(), &mut rx)
    });
    assert_eq!(pauses, [1, 0]);
}

#[test]
fn a_thread_that_stamps_bursts_to_itself_never_pauses() {
    let (mut tx, mut rx) = Engine::new().channel();
    let bursts = [20, 1, 5, 100, 1, 1, 30];
    assert_eq!(pauses_in(&bursts, |value| _ = tx.send_stamped(value).unwrap(), &mut rx), 0);
    assert!(parts::is_open(&tx));
}

#[test]
fn only_a_blocking_call_makes_the_pause() {
    let (tx, mut rx) = Engine::new().channel();
    let (tx, before) = (tx.into_shared(), parts::burst_pauses());
    pauses_in(&[10], |value| tx.send(value).unwrap(), &mut rx);
    assert!(rx.try_recv().is_err());
    assert!(poll_once(&mut rx.recv_async(), Waker::noop()).is_pending());
    assert_eq!(parts::burst_pauses(), before);

    assert!(rx.recv_timeout(Duration::ZERO).is_err());
    assert_eq!(parts::burst_pauses(), before + 1);
}

#[test]
fn a_spinning_receiver_does_not_pause() {
    let (tx, mut rx) = Engine::new().options().spin().channel().unwrap();
    let tx = tx.into_shared();
    assert_eq!(pauses_in(&[10, 1], |value| tx.send(value).unwrap(), &mut rx), 0);
}

#[test]
fn a_receiver_with_a_second_lane_does_not_pause() {
    let (mut tx, mut rx) = Engine::new().channel();
    let shared = tx.new_lane().into_shared();
    pauses_in(&[1], |value| tx.send(value).unwrap(), &mut rx);
    assert_eq!(pauses_in(&[10, 1], |value| shared.send(value).unwrap(), &mut rx), 0);
}
