//! S6: a thread is suspended at each named site of a call, and the other senders of the *same* channel go on.
//!
//! The suspended thread waits until their messages have arrived. So work that waits for it is a deadlock.

use std::mem::ManuallyDrop;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};

use loom::thread;
use mainspring::parts::{SeqTimes, open_with_next_call};
use mainspring::{Engine, Merge, Progress, Sender, Seq};

use crate::harness::{models, must_reach, reach};
use crate::isolation::while_suspended;
use crate::promises::engine;
use crate::shards::used_channel;

models! {
    a_suspended_send_stops_no_other_sender, 1, 10;
    a_suspended_stamped_send_stops_no_other_sender, 1, 10;
    a_suspended_stamp_stops_no_other_sender, 1, 10;
    a_suspended_visitor_stops_no_other_sender, 1, 10;
    a_suspended_shared_sender_stops_no_other_sender, 1, 10;
    a_suspended_report_stops_no_sender, 1, 10;
    a_suspended_waiter_stops_no_sender, 1, 10;
    a_suspended_waker_leaves_no_thread_parked, 2, 10;
    a_suspended_waker_leaves_no_merge_parked, 2, 10;
    a_receiver_leaves_its_flush_to_the_holder_of_the_queue, 2, 10;
    a_queue_wakes_in_place_of_a_forgotten_future, 3, 10;
    a_time_is_read_while_samples_move, 3, 10;
    a_new_time_is_read_whole, 3, 2;
}

/// The messages of the other senders. Those of the suspended one are lower.
const OTHERS: [u64; 3] = [101, 102, 103];

/// What the suspended thread can use. The receiver knows the sender's lane, which is empty.
struct Ends {
    engine: Engine,
    tx: Sender<u64>,
    progress: Progress,
}

/// Suspends `work`. Meanwhile a known sender and a new one send, and the receiver gets their messages.
fn beside(work: fn(Ends)) {
    let engine = engine(2, 2);
    let (tx, mut rx) = used_channel(&engine);
    let (mut known, mut new) = (tx.new_lane(), tx.new_lane());
    known.send(0).unwrap();
    rx.try_recv().unwrap();
    let ends = Ends { engine: engine.clone(), tx, progress: rx.progress() };

    while_suspended(
        move || work(ends),
        || {
            known.send(OTHERS[0]).unwrap();
            new.send(OTHERS[1]).unwrap();
            let stamped = (known.send_stamped(OTHERS[2]).unwrap(), OTHERS[2]);
            // The receiver has to free its key.
            drop(new);
            let received: Vec<_> = std::iter::from_fn(|| rx.try_recv().ok()).collect();
            assert!(received.is_sorted_by(|one, next| one.0 < next.0), "{received:?}");
            assert!(received.contains(&stamped), "{received:?}");
            assert_eq!(received.iter().filter(|(_, value)| OTHERS.contains(value)).count(), 3);
        },
    );
}

/// Polls a future once, and drops it.
fn poll_once(future: impl Future) {
    _ = std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop()));
}

/// The first call opens the lane.
fn a_suspended_stamp_stops_no_other_sender() {
    beside(|Ends { mut tx, .. }| {
        open_with_next_call(&mut tx);
        (1..=2).for_each(|value| _ = tx.send_stamped(value).unwrap());
    });
}

/// The last two calls find the lane full, unless the receiver has read meanwhile.
fn a_suspended_send_stops_no_other_sender() {
    beside(|Ends { mut tx, .. }| {
        tx.send(1).unwrap();
        tx.reserve().unwrap().send(2).unwrap();
        tx.try_send(3).ok();
        poll_once(tx.send_async(4));
    });
}

fn a_suspended_stamped_send_stops_no_other_sender() {
    beside(|Ends { mut tx, .. }| {
        tx.send_stamped(1).unwrap();
        tx.send(2).unwrap();
        tx.stamped().unwrap();
    });
}

fn a_suspended_visitor_stops_no_other_sender() {
    beside(|Ends { tx, .. }| {
        drop(tx.new_lane());
        // Each of these lanes joins with its message, and ends at once.
        (1..=3).for_each(|value| tx.new_lane().send(value).unwrap());
    });
}

fn a_suspended_shared_sender_stops_no_other_sender() {
    beside(|Ends { tx, .. }| {
        let shared = tx.into_shared();
        shared.send_stamped(1).unwrap();
        shared.send(2).unwrap();
        poll_once(shared.send_async(3));
    });
}

fn a_suspended_report_stops_no_sender() {
    beside(|Ends { engine, mut tx, .. }| {
        tx.send(1).unwrap();
        drop(engine.stats());
    });
}

/// The waiters sweep. The second message is sent beside one of them.
fn a_suspended_waiter_stops_no_sender() {
    beside(|Ends { engine, mut tx, progress }| {
        tx.send(1).unwrap();
        poll_once(progress.wait_handled_async(Seq::new(1_000)));
        let mut reached = std::pin::pin!(engine.clock().reached(Seq::new(1_000)));
        poll_once(&mut reached);
        tx.send(2).unwrap();
    });
}

/// A thread calls `recv` until it has the other sender's message. It can be asleep before either sender begins.
/// No end is dropped meanwhile: that would multiply the executions, and wake the thread as well.
fn wake_beside_suspended(tx: Sender<u64>, mut recv: impl FnMut() -> u64 + Send + 'static) {
    let mut other = tx.new_lane();
    let receiver = thread::spawn(move || {
        while recv() != OTHERS[0] {}
        recv
    });
    thread::yield_now();
    let (tx, mut finished) = (Arc::new(std::sync::Mutex::new(tx)), None);
    let suspended = tx.clone();
    while_suspended(
        move || suspended.lock().unwrap().send(1).unwrap(),
        || {
            other.send(OTHERS[0]).unwrap();
            finished = Some(receiver.join().unwrap());
        },
    );
}

fn a_suspended_waker_leaves_no_thread_parked() {
    let (tx, mut rx) = used_channel(&engine(2, 2));
    wake_beside_suspended(tx, move || rx.recv().unwrap().1);
}

fn a_suspended_waker_leaves_no_merge_parked() {
    let (tx, rx) = used_channel(&engine(2, 2));
    let mut merge = Merge::from(rx);
    wake_beside_suspended(tx, move || merge.recv().unwrap().1);
}

/// A value waits in the queue, and its future is not polled again. A clone holds the queue while a slot becomes free.
fn a_receiver_leaves_its_flush_to_the_holder_of_the_queue() {
    let (tx, mut rx) = engine(1, 2).channel();
    let (shared, mut cx) = (tx.into_shared(), Context::from_waker(Waker::noop()));
    shared.send(1).unwrap();
    let mut queued = std::pin::pin!(shared.send_stamped_async(2));
    assert!(queued.as_mut().poll(&mut cx).is_pending());

    let clone = shared.clone();
    let holder = thread::spawn(move || clone.len());
    assert_eq!(rx.try_recv(), Ok((Seq::new(1), 1)));
    holder.join().unwrap();
    assert_eq!(rx.try_recv(), Ok((Seq::new(2), 2)));
}

/// The receiver can be taking the waker of the forgotten future out of the lane while the queue is made, and parks.
fn a_queue_wakes_in_place_of_a_forgotten_future() {
    let (mut tx, mut rx) = engine(1, 2).channel::<u64>();
    tx.send(1).unwrap();
    let mut forgotten = ManuallyDrop::new(tx.send_async(0));
    let mut cx = Context::from_waker(Waker::noop());
    assert!(Pin::new(&mut *forgotten).poll(&mut cx).is_pending());

    let receiver = thread::spawn(move || (rx.try_recv(), rx));
    let shared = tx.into_shared();
    let mut sends = Vec::from([2, 3].map(|value| Box::pin(shared.send_async(value))));
    let mut poll_sends = || sends.retain_mut(|send| send.as_mut().poll(&mut cx).is_pending());
    poll_sends();
    let (first, mut rx) = receiver.join().unwrap();
    let mut next = || {
        poll_sends();
        rx.try_recv()
    };
    let received = [first, next(), next()];
    assert_eq!(received.map(|message| message.unwrap().1), [1, 2, 3]);
}

/// The times of `stats`. The samples of a model are full after four, so the fifth moves them.
fn a_time_is_read_while_samples_move() {
    must_reach(&["exact", "earlier"]);
    let times = Arc::new(SeqTimes::default());
    (1..=4).for_each(|seq| times.add(seq, 10 * seq));
    let reader = read_time(&times, 2);
    times.add(5, 50);
    reach(match reader.join().unwrap() {
        Some(20) => "exact",
        Some(10) => "earlier",
        other => panic!("{other:?}"),
    });
}

fn a_new_time_is_read_whole() {
    let times = Arc::new(SeqTimes::default());
    let reader = read_time(&times, 1);
    times.add(1, 10);
    assert!(matches!(reader.join().unwrap(), None | Some(10)));
}

fn read_time(times: &Arc<SeqTimes>, seq: u64) -> thread::JoinHandle<Option<u64>> {
    let times = times.clone();
    thread::spawn(move || times.assigned_at(seq))
}
