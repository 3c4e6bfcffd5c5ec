//! Heavy barriers that are left out: at a full lane between two runs, and for a young lane.
//!
//! A light barrier is a fence here, and would hide a mistake. So `weaken.rs` runs the full lanes without it, too.

use std::mem::ManuallyDrop;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};

use loom::thread;
use mainspring::parts::{heavy_barriers, make_young, open_with_next_call, sweep};
use mainspring::{Engine, Receiver, Sender};

use crate::harness::{models, must_reach, reach};
use crate::isolation::WakeUps;
use crate::promises::engine;
use crate::tasks::{ThreadWaker, block_on, poll};

models! {
    a_full_lane_meets_the_step_of_its_receiver, 3, 1500;
    a_full_lane_meets_a_pass, 2, 200;
    a_full_lane_meets_an_allotment, 2, 200;
    a_lane_that_is_full_of_stamps_wakes_its_task, 3, 1000;
    a_young_lane_meets_the_drop_of_its_receiver, 3, 10000;
    a_young_lane_meets_the_close_of_its_receiver, 2, 250;
    a_merge_wakes_beside_a_forgotten_task, 2, 5000;
}

/// A lane of one slot that has joined, and has a message without a number.
fn full_lane(engine: &Engine) -> (Sender<u64>, Receiver<u64>) {
    let (mut tx, mut rx) = engine.channel();
    tx.send(0).unwrap();
    rx.try_recv().unwrap();
    tx.send(1).unwrap();
    (tx, rx)
}

/// A task waits for the slot of a full lane, while this thread calls `before`, and then frees that slot.
///
/// A task that has passed the heavy barrier is excused: that needs the light one, and has other models.
fn frees_the_slot((mut tx, mut rx): (Sender<u64>, Receiver<u64>), before: impl FnOnce()) {
    let sender = thread::spawn(move || {
        let (wake_ups, barriers) = (Arc::new(WakeUps::default()), heavy_barriers());
        let waker = Waker::from(wake_ups.clone());
        let mut sending = ManuallyDrop::new(tx.send_async(2));
        let is_parked = Pin::new(&mut *sending).poll(&mut Context::from_waker(&waker)).is_pending();
        (is_parked && heavy_barriers() == barriers, wake_ups, tx)
    });
    before();
    assert_eq!(rx.recv().unwrap().1, 1);
    let (has_spared_barrier, wake_ups, _tx) = sender.join().unwrap();
    if has_spared_barrier {
        reach("parked without the barrier");
        assert!(wake_ups.count() > 0, "the task sleeps beside a free slot");
    }
}

fn a_full_lane_meets_the_step_of_its_receiver() {
    must_reach(&["parked without the barrier"]);
    frees_the_slot(full_lane(&engine(1, 2)), || {});
}

fn a_full_lane_meets_a_pass() {
    must_reach(&["parked without the barrier"]);
    let engine = engine(1, 2);
    frees_the_slot(full_lane(&engine), || _ = engine.pass());
}

/// The sweep allots the number, and the receiver hands it out.
fn a_full_lane_meets_an_allotment() {
    must_reach(&["parked without the barrier"]);
    let engine = engine(1, 2);
    frees_the_slot(full_lane(&engine), || sweep(&engine));
}

fn a_lane_that_is_full_of_stamps_wakes_its_task() {
    let (mut tx, mut rx) = engine(1, 2).channel();
    open_with_next_call(&mut tx);
    tx.send_stamped(0).unwrap();
    rx.try_recv().unwrap();
    tx.send_stamped(1).unwrap();
    frees_the_slot((tx, rx), || {});
}

/// A young lane that has joined. It stays young for its next message, and ends its fences with the one after.
fn young_lane(engine: &Engine) -> (Sender<u64>, Receiver<u64>) {
    let (mut tx, mut rx) = engine.channel();
    tx.send(0).unwrap();
    rx.try_recv().unwrap();
    make_young(&tx);
    (tx, rx)
}

fn a_young_lane_meets_the_drop_of_its_receiver() {
    must_reach(&["sent", "returned"]);
    let (mut tx, rx) = young_lane(&engine(2, 2));
    let sender =
        thread::spawn(move || ((1..3).filter(|&value| tx.send(value).is_ok()).count(), tx));
    let unread = rx.into_unread();
    let (sent, _tx) = sender.join().unwrap();
    reach(if sent > 0 { "sent" } else { "returned" });
    assert_eq!(unread.len(), sent);
}

fn a_young_lane_meets_the_close_of_its_receiver() {
    must_reach(&["sent", "returned"]);
    let (mut tx, mut rx) = young_lane(&engine(2, 2));
    let sender = thread::spawn(move || (tx.send(1).is_ok(), tx));
    rx.close();
    let (is_sent, _tx) = sender.join().unwrap();
    reach(if is_sent { "sent" } else { "returned" });
    assert_eq!(rx.recv().is_ok(), is_sent);
}

/// A sender that takes the waker of the forgotten task leaves a key, and does not ring the merge.
fn a_merge_wakes_beside_a_forgotten_task() {
    must_reach(&["slept"]);
    let (mut tx, mut rx) = engine(2, 2).channel();
    tx.send(0).unwrap();
    rx.try_recv().unwrap();
    let mut forgotten = ManuallyDrop::new(rx.recv_async());
    assert!(poll(&mut *forgotten, &ThreadWaker::new()).is_pending());

    let sender = thread::spawn(move || (tx.send(1).unwrap(), tx));
    let mut merge = mainspring::Merge::new([rx]).unwrap();
    assert_eq!(block_on(merge.recv_async()).unwrap().1, 1);
    let _tx = sender.join().unwrap();
}
