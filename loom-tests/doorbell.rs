//! Senders that ring their receiver's doorbell, and leave the pass to it.

use std::future::poll_fn;
use std::pin::Pin;

use futures_core::Stream;
use loom::thread;
use mainspring::parts::WithInbox;
use mainspring::parts::{hold_shard, idle_at_once, is_armed, pass_each_shard, passes_fences};
use mainspring::{Engine, Notice, Receiver, Sender, Seq};

use crate::harness::{models, must_reach, reach};
use crate::isolation::while_suspended;
use crate::promises::engine;
use crate::tasks::{ThreadWaker, block_on, poll};

models! {
    a_poll_finds_a_lane_that_has_rung, 3, 5;
    a_poll_finds_a_lane_with_a_high_key, 3, 5;
    a_poll_finds_a_message_from_before_the_rings, 2, 50;
    a_poll_finds_a_lane_that_has_ended, 4, 200;
    a_poll_finds_what_the_clock_covers, 3, 50;
    a_poll_finds_what_the_length_counts, 3, 10;
    a_length_among_many_lanes_counts_what_was_sent, 2, 5;
    rings_last_while_a_stream_is_parked, 2, 500;
    a_task_wakes_for_an_idle_lane_that_does_not_ring, 3, 1000;
    a_waiter_learns_of_a_lane_that_lists_itself, 3, 80;
    a_task_wakes_for_the_first_message_of_a_second_lane, 2, 30;
    a_waiter_learns_of_a_first_message, 2, 50;
    a_single_message_of_another_lane_wakes_its_stamping_sender, 2, 50;
    a_single_message_wakes_a_sender_in_its_first_wait, 2, 20;
    a_single_message_passes_no_notice, 2, 20;
}

/// A receiver that knows all its lanes. The first one streams, the others ring. The last one is the current lane,
/// whose tail the receiver reads without its bit.
fn known_lanes<const N: usize>(engine: &Engine) -> ([Sender<u64>; N], Receiver<u64>) {
    let mut rx = engine.receiver();
    let mut senders = std::array::from_fn(|_| engine.sender(&rx.address()).unwrap());
    for at in (0..N).chain([0]) {
        senders[at].send(0).unwrap();
        assert_eq!(rx.try_recv().unwrap().1, 0);
    }
    assert!(rx.try_recv().is_err());
    assert!(!passes_fences(&senders[0]) && senders[1..].iter().all(passes_fences));
    (senders, rx)
}

/// One poll meets the send, and may take its bit. The next poll comes after the send.
fn polls_twice(mut tx: Sender<u64>, mut rx: Receiver<u64>) {
    let sender = thread::spawn(move || (tx.send(1).unwrap(), tx));
    let early = rx.try_recv();
    let _tx = sender.join().unwrap();
    assert_eq!(early.or_else(|_| rx.try_recv()).unwrap().1, 1);
}

fn a_poll_finds_a_lane_that_has_rung() {
    let ([_first, tx, _current], rx) = known_lanes(&engine(2, 2));
    polls_twice(tx, rx);
}

/// In a model, only two lanes have their bits in the first word.
fn a_poll_finds_a_lane_with_a_high_key() {
    let ([_first, _second, tx, _current], rx) = known_lanes(&engine(2, 2));
    polls_twice(tx, rx);
}

/// The receiver asks for rings while the sender sends, gives up its wait, and turns to another lane.
fn a_poll_finds_a_message_from_before_the_rings() {
    let ([mut tx, mut other], mut rx) = known_lanes(&engine(2, 2));
    other.send(0).unwrap();
    assert_eq!(rx.try_recv().unwrap().1, 0);
    let sender = thread::spawn(move || (tx.send(1).unwrap(), tx));
    let is_received = poll(&mut rx.recv_async(), &ThreadWaker::new()).is_ready();
    let _tx = sender.join().unwrap();
    assert_eq!(rx.try_recv().is_ok(), !is_received);
}

fn a_poll_finds_a_lane_that_has_ended() {
    let ([first, last], mut rx) = known_lanes(&engine(2, 2));
    drop(first);
    let sender = thread::spawn(move || drop(last));
    rx.try_recv().unwrap_err();
    sender.join().unwrap();
    assert!(!rx.try_recv().unwrap_err().is_empty());
}

/// Another thread's pass can number the message before its sender has rung.
fn a_poll_finds_what_the_clock_covers() {
    must_reach(&["covered"]);
    let engine = engine(2, 2);
    let ([_first, mut tx, _current], mut rx) = known_lanes(&engine);
    let (clock, before) = (engine.clock(), engine.clock().now());
    let receiver = thread::spawn(move || {
        if clock.now() > before {
            reach("covered");
            assert_eq!(rx.try_recv().unwrap().1, 1);
        }
        rx
    });
    let passer = thread::spawn(move || pass_each_shard(&engine));
    tx.send(1).unwrap();
    passer.join().unwrap();
    let _rx = receiver.join().unwrap();
}

/// The receiver counts a message whose sender has not rung yet.
fn a_poll_finds_what_the_length_counts() {
    let ([_first, mut tx, _current], mut rx) = known_lanes(&engine(2, 2));
    let sender = thread::spawn(move || (tx.send(1).unwrap(), tx));
    if !rx.is_empty() {
        assert_eq!(rx.try_recv().unwrap().1, 1);
    }
    drop(sender.join().unwrap());
}

/// The receiver reads only the lanes that have rung, or that its inbox names.
fn a_length_among_many_lanes_counts_what_was_sent() {
    let engine = engine(2, 2);
    let ([mut first, mut tx, _current], mut rx) = known_lanes(&engine);
    let _silent = [tx.new_lane(), tx.new_lane()];
    first.send(1).unwrap();
    let sender = thread::spawn(move || (tx.send(1).unwrap(), tx));
    let len = rx.len();
    assert!(len > 0);
    (0..len).for_each(|_| assert_eq!(rx.try_recv().unwrap().1, 1));
    let _tx = sender.join().unwrap();
    assert_eq!(rx.len(), 2 - len);
}

/// After a long burst, rings last for one run. A `try_recv` takes that run before the sender has read its flags.
fn rings_last_while_a_stream_is_parked() {
    const BURST: u64 = 1_100;
    let (mut tx, mut rx) = engine(2048, 4).channel();
    tx.send_batch(0..BURST).unwrap();
    assert_eq!(rx.try_handle_batch(usize::MAX, |_, _| ()), Ok(BURST as usize));
    let waker = ThreadWaker::new();
    let poll_next =
        |rx: &mut Receiver<u64>| poll(&mut poll_fn(|cx| Pin::new(&mut *rx).poll_next(cx)), &waker);
    assert!(poll_next(&mut rx).is_pending());

    let (give_back, sender) = std::sync::mpsc::channel();
    let send = move || {
        tx.send(1).unwrap();
        give_back.send(tx).unwrap();
    };
    while_suspended(send, || _ = rx.try_recv());
    let mut tx = sender.try_recv().unwrap();
    tx.send(2).unwrap();
    waker.wait();
    assert!(poll_next(&mut rx).is_ready());
}

/// An engine in which neither passes nor sweeps read the lane of a channel that was used.
fn silent_channel() -> (Engine, Sender<u64>, Receiver<u64>) {
    let engine = idle_at_once(Engine::builder().capacity(2).inbox(2)).build().unwrap();
    let (mut tx, mut rx) = engine.channel();
    tx.send(0).unwrap();
    assert_eq!(rx.try_recv().unwrap().1, 0);
    for _ in 0..3 {
        pass_each_shard(&engine);
        engine.pass();
    }
    assert!(is_armed(&tx) && !passes_fences(&tx));
    (engine, tx, rx)
}

/// The receiver finds its shard held. The pass that it requests can come between the message and the lane's bit in the
/// ready set.
fn a_task_wakes_for_an_idle_lane_that_does_not_ring() {
    must_reach(&["slept"]);
    let (_engine, mut tx, mut rx) = silent_channel();
    let (sender, receiver) = hold_shard(&rx.address(), || {
        let sender = thread::spawn(move || (tx.send(1).unwrap(), tx));
        let receiver = thread::spawn(move || (block_on(rx.recv_async()).unwrap().1, rx));
        thread::yield_now();
        (sender, receiver)
    });
    assert_eq!(receiver.join().unwrap().0, 1);
    drop(sender.join().unwrap());
}

/// The receiver does not read, and the sender runs a pass only if it sees the waiter.
fn a_waiter_learns_of_a_lane_that_lists_itself() {
    let (engine, mut tx, _rx) = silent_channel();
    let sender = thread::spawn(move || (tx.send(1).unwrap(), tx));
    assert_eq!(engine.clock().wait_for(Seq::new(2)), Ok(Seq::new(2)));
    drop(sender.join().unwrap());
}

/// The receiver parks without a pass, and does not know the lane.
fn a_task_wakes_for_the_first_message_of_a_second_lane() {
    must_reach(&["slept"]);
    let ([first], mut rx) = known_lanes(&engine(2, 2));
    assert!(poll(&mut rx.recv_async(), &ThreadWaker::new()).is_pending());
    let receiver = thread::spawn(move || (block_on(rx.recv_async()).unwrap().1, rx));
    let mut second = first.new_lane();
    second.send(1).unwrap();
    assert_eq!(receiver.join().unwrap().0, 1);
}

/// The receiver does not read. The pass that adds the lane can run on a third thread, and come after the message.
fn a_waiter_learns_of_a_first_message() {
    let engine = engine(2, 2);
    let (rx, clock) = (engine.receiver::<u64>(), engine.clock());
    let waiter = thread::spawn(move || clock.wait_for(Seq::new(1)));
    let passer = thread::spawn({
        let engine = engine.clone();
        move || pass_each_shard(&engine)
    });
    let mut tx = engine.sender(&rx.address()).unwrap();
    tx.send(1).unwrap();
    passer.join().unwrap();
    assert_eq!(waiter.join().unwrap(), Ok(Seq::new(1)));
}

/// The sender has parked while a third thread held the shard. The receiver can come before that thread has run the
/// requested pass.
fn a_single_message_of_another_lane_wakes_its_stamping_sender() {
    let ([mut tx, _current], mut rx) = known_lanes(&engine(2, 2));
    assert!(poll(&mut rx.recv_async(), &ThreadWaker::new()).is_pending());
    let (sender, receiver) = hold_shard(&rx.address(), || {
        let sender = thread::spawn(move || (tx.send_stamped(1).unwrap(), tx));
        (sender, thread::spawn(move || (rx.try_recv(), rx)))
    });
    let (early, mut rx) = receiver.join().unwrap();
    let (seq, _tx) = sender.join().unwrap();
    assert_eq!(early.or_else(|_| rx.try_recv()), Ok((seq, 1)));
}

/// The sender has never waited before. It can park after the receiver has claimed the number, and before that has freed
/// the slot.
fn a_single_message_wakes_a_sender_in_its_first_wait() {
    let ([mut tx], mut rx) = known_lanes(&engine(1, 2));
    tx.send(1).unwrap();
    let sender = thread::spawn(move || (tx.send(2).unwrap(), tx));
    assert_eq!(rx.try_recv().unwrap().1, 1);
    let _tx = sender.join().unwrap();
}

/// The notice has its number, and no pass has followed it yet. So a step does not look into the inbox.
fn a_single_message_passes_no_notice() {
    must_reach(&["the message is first", "the notice is first"]);
    let engine = engine(2, 2);
    let ([mut tx], mut rx) = known_lanes(&engine);
    tx.send(1).unwrap();
    let address = rx.address();
    let notifier = thread::spawn(move || engine.notify(&address, Notice::new(())).unwrap());
    let message = rx.try_recv();
    let notice_seq = notifier.join().unwrap().wait().unwrap();
    assert!(message.iter().all(|(seq, _)| *seq < notice_seq), "{message:?} before {notice_seq}");
    reach(if message.is_ok() { "the message is first" } else { "the notice is first" });
}
