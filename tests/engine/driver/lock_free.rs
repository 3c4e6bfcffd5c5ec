//! A `Sender` never holds its shard: it posts its join and its end, and allots its own numbers.
//!
//! `tests/suspended` has the promise that follows from that. So a pass in these tests is no mere cost: a sender that is
//! suspended in a pass would stop the other senders.

use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use mainspring::error::AddressError;
use mainspring::parts::{self, BareAllotment, ClockCell};
use mainspring::{Drive, Engine, Event, Notice, Receiver, Seq, TryRecvError};
use parking_lot::Mutex;

use crate::support::channels::used_channel;
use crate::support::executors::{Hooked, counter, poll_until_asleep};
use crate::support::seq;

/// Returns the result of `work`, which must run no pass of the receiver's shard.
#[track_caller]
fn without_pass<R>(rx: &Receiver<u64>, work: impl FnOnce() -> R) -> R {
    let before = parts::shard_passes(&rx.address());
    let result = work();
    assert_eq!(parts::shard_passes(&rx.address()), before, "passes");
    result
}

fn received(rx: &mut Receiver<u64>) -> Vec<(Seq, u64)> {
    std::iter::from_fn(|| rx.try_recv().ok()).collect()
}

#[test]
fn a_clone_that_never_sends_leaves_no_lane() {
    let engine = Engine::new();
    let (tx, mut rx) = used_channel(&engine);
    assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
    without_pass(&rx, || (0..1_000).for_each(|_| drop(tx.new_lane())));
    assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
    assert_eq!(engine.stats().receivers[0].lanes.len(), 1);
}

#[test]
fn a_clone_that_never_sends_keeps_its_receiver_open() {
    let (tx, mut rx) = used_channel(&Engine::new());
    let clone = tx.new_lane();
    drop(tx);
    assert_eq!((rx.try_recv(), rx.is_closed()), (Err(TryRecvError::Empty), false));
    without_pass(&rx, || drop(clone));
    assert_eq!((rx.is_closed(), rx.try_recv()), (true, Err(TryRecvError::Closed)));
}

#[test]
fn a_clone_that_never_sent_learns_that_its_receiver_has_left() {
    let (tx, rx) = used_channel(&Engine::new());
    let mut clone = tx.new_lane();
    drop(rx);
    assert!(clone.is_closed());
    assert_eq!(clone.send(7).unwrap_err().value, 7);
}

#[test]
fn senders_that_follow_each_other_keep_their_order_without_a_pass() {
    let (tx, mut rx) = used_channel(&Engine::new());
    without_pass(&rx, || (2..100).for_each(|number| tx.new_lane().send(number).unwrap()));
    assert_eq!(received(&mut rx), Vec::from_iter((2..100).map(|number| (seq(number), number))));
}

/// A pass would number the lanes in the order in which they have joined.
#[test]
fn a_sender_that_is_dropped_comes_before_those_that_send_later() {
    let engine = Engine::new();
    let (tx, mut rx) = used_channel(&engine);
    let mut senders = [tx.new_lane(), tx.new_lane(), tx];
    for index in [0, 2, 1] {
        senders[index].send(0).unwrap();
        rx.recv().unwrap();
    }
    let [first, second, third] = senders;
    for (value, mut tx) in (0..).zip([third, first, second]) {
        tx.send(value).unwrap();
        drop(tx);
        assert_eq!(engine.clock().now(), seq(5 + value));
    }
    assert_eq!(received(&mut rx), [(seq(5), 0), (seq(6), 1), (seq(7), 2)]);
}

#[test]
fn stamped_sends_of_two_senders_keep_their_order_without_a_pass() {
    let (tx, mut rx) = used_channel(&Engine::new());
    let mut senders = [tx.new_lane(), tx];
    let stamp = |value: u64| (senders[value as usize % 2].send_stamped(value).unwrap(), value);
    let stamped = without_pass(&rx, || Vec::from_iter((2..100).map(stamp)));
    assert!(stamped.iter().all(|&(number, value)| number == seq(value)), "{stamped:?}");
    assert_eq!(received(&mut rx), stamped);
}

#[test]
fn a_full_lane_gets_its_numbers_without_a_pass() {
    let engine = Engine::builder().capacity(2).build().unwrap();
    let (mut tx, mut rx) = used_channel(&engine);
    without_pass(&rx, || {
        tx.send_batch([2, 3]).unwrap();
        assert!(tx.try_send(4).is_err());
        assert_eq!(engine.clock().now(), seq(3));
        assert!(tx.send_timeout(4, Duration::from_millis(1)).is_err());
    });
    assert_eq!(received(&mut rx), [(seq(2), 2), (seq(3), 3)]);
}

#[test]
fn a_send_wakes_a_waiter_for_the_clock_without_a_pass() {
    let engine = Engine::new();
    let (mut tx, rx) = used_channel(&engine);
    let (mut reached, (waker, wake_ups)) = (Box::pin(engine.clock().reached(seq(2))), counter());
    without_pass(&rx, || {
        poll_until_asleep(&mut reached, &waker);
        let before = wake_ups.count();
        tx.send(2).unwrap();
        assert_eq!((wake_ups.count(), engine.clock().now()), (before + 1, seq(2)));
    });
}

/// Both claims are about to exchange the clock's word when the holder comes.
#[test]
fn the_holder_ends_all_claims_that_are_under_way() {
    let (clock, first, second) =
        (ClockCell::new(0), BareAllotment::new(0, 0..2), BareAllotment::new(1, 0..3));
    let settle = || assert_eq!(BareAllotment::settle(&[&first, &second], &clock), [2]);
    assert_eq!(first.claim(&clock, || assert_eq!(second.claim(&clock, settle), None)), None);
    assert_eq!(clock.now(), 2);
}

/// The writer of the lane has won against the sweeper, which has yet to learn of that.
#[test]
fn the_holder_takes_over_no_range_that_has_its_numbers() {
    let (clock, swept, own) =
        (ClockCell::new(0), BareAllotment::new(0, 0..1), BareAllotment::new(0, 0..2));
    let win_and_settle = || {
        assert_eq!(own.claim(&clock, || ()), Some(2));
        assert_eq!(BareAllotment::settle(&[&swept, &own], &clock), [2]);
    };
    assert_eq!((swept.claim(&clock, win_and_settle), clock.now()), (None, 2));
}

#[test]
fn a_group_refuses_a_receiver_whose_last_sender_was_dropped() {
    let engine = Engine::new();
    let ((tx, rx), group) = (engine.channel::<u64>(), engine.group());
    drop(tx);
    assert_eq!(group.join(&rx.address()), Err(AddressError::Closed));
}

/// Otherwise the receiver could leave, and drop a first message that has to return to its sender.
#[test]
fn a_clone_that_never_sent_is_closed_before_its_receiver_learns_of_a_close() {
    let engine = Engine::new();
    let (tx, mut rx) = used_channel(&engine);
    let (clone, seen) = (tx.new_lane(), Arc::new(Mutex::new(Vec::new())));
    let waker = Hooked::new({
        let seen = seen.clone();
        move || seen.lock().push(parts::is_lane_closed(&clone))
    });
    let mut receiving = rx.recv_async();
    poll_until_asleep(&mut receiving, &Waker::from(waker.clone()));
    seen.lock().clear();

    assert!(engine.close_when_quiet(Duration::from_secs(60)).is_clean());
    assert_eq!(*seen.lock(), [true]);
}

#[test]
fn a_notice_is_delivered_by_the_pass_that_ends_the_last_source() {
    let engine = Engine::builder().drive(Drive::manual(|| {})).build().unwrap();
    let (mut rx, mut outbox) = (engine.receiver::<u64>(), engine.outbox());
    let target = outbox.add(&rx.address()).unwrap();
    let ticket = engine.notify(&rx.address(), Notice::new(())).unwrap();
    outbox.remove(target);
    engine.pass();
    assert_eq!(ticket.seq(), Some(seq(1)));
    assert!(matches!(rx.try_recv_event(), Ok(Event::Notice(..))));
    assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
}

/// The sender has found the shard held, and has allotted nothing. The receiver claims the number before the pass that
/// the sender has requested. No model gets here: there, a sender lists its allotment before it looks at the lock.
#[test]
fn a_receiver_that_numbers_a_single_message_wakes_its_stamping_sender() {
    let (mut tx, mut rx) = used_channel(&Engine::new());
    for value in 1..=8 {
        let (waker, wake_ups) = counter();
        let mut sending = tx.send_stamped_async(value);
        assert!(parts::hold_shard_and_stop(&rx.address(), || poll_until_asleep(
            &mut sending,
            &waker
        )));

        let before = wake_ups.count();
        assert_eq!(rx.try_recv(), Ok((seq(value + 1), value)));
        assert_eq!(wake_ups.count(), before + 1, "message {value}");
    }
}
