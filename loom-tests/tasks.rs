//! Tasks that wait, and a dispatcher thread: each wait ends, whatever becomes of the others.
//!
//! A failure is a deadlock. Tasks run in [`block_on`]: polled only when the waker of their last poll was woken (and
//! once without a reason, as loom's `Notify` may).

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use loom::sync::Notify;
use loom::thread;
use mainspring::Seq;

use crate::harness::{models, must_reach, reach};
use crate::marks::by_hand;
use crate::promises::engine;
use crate::shards::stamp_by_pass;

models! {
    a_task_wakes_for_each_message, 3, 1000;
    a_task_with_another_waker_wakes, 2, 300;
    a_thread_wakes_after_a_cancelled_task, 2, 2000;
    a_task_wakes_after_a_forgotten_one, 2, 2000;
    a_thread_wakes_after_a_forgotten_task, 2, 1500;
    a_task_wakes_after_a_spurious_wake_up, 3, 300;
    a_blocked_task_wakes_for_a_free_slot, 1, 200;
    a_cancelled_number_is_dropped_once, 2, 1000;
    a_task_wakes_for_the_number_after_another, 2, 100;
    waits_for_different_numbers_end, 1, 150;
    a_task_wakes_for_the_progress_after_another, 2, 200;
    waits_for_different_progress_end, 1, 600;
    a_wait_for_the_progress_of_another_lane_ends, 2, 10;
}

/// Where a task's thread sleeps.
pub(crate) struct ThreadWaker(Notify);

impl ThreadWaker {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self(Notify::new()))
    }

    /// Blocks the thread until the waker was woken.
    pub(crate) fn wait(&self) {
        self.0.wait();
    }
}

impl Wake for ThreadWaker {
    fn wake(self: Arc<Self>) {
        self.0.notify();
    }
}

pub(crate) fn poll<F: Future + Unpin>(future: &mut F, waker: &Arc<ThreadWaker>) -> Poll<F::Output> {
    let waker = Waker::from(waker.clone());
    Pin::new(future).poll(&mut Context::from_waker(&waker))
}

/// Runs a future in this thread, which polls only when `waker` was woken.
fn go_on<F: Future + Unpin>(mut future: F, waker: &Arc<ThreadWaker>) -> F::Output {
    loop {
        if let Poll::Ready(output) = poll(&mut future, waker) {
            return output;
        }
        reach("slept");
        waker.wait();
    }
}

pub(crate) fn block_on<F: Future + Unpin>(future: F) -> F::Output {
    go_on(future, &ThreadWaker::new())
}

/// Two messages; the task may park before each.
fn a_task_wakes_for_each_message() {
    must_reach(&["slept"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let receiver = thread::spawn(move || {
        for value in 0..2 {
            assert_eq!(block_on(rx.recv_async()).unwrap().1, value);
        }
        rx
    });
    tx.send(0).unwrap();
    tx.send(1).unwrap();
    let _rx = receiver.join().unwrap();
}

/// A task was polled with one waker, and is polled with another while a thread is about to wake the first.
fn a_task_with_another_waker_wakes() {
    must_reach(&["slept"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let sender = thread::spawn(move || {
        tx.send(0).unwrap();
        tx
    });
    let mut future = rx.recv_async();
    if poll(&mut future, &ThreadWaker::new()).is_pending() {
        assert_eq!(go_on(future, &ThreadWaker::new()).unwrap().1, 0);
    }
    let _tx = sender.join().unwrap();
}

/// A task is dropped while a thread is about to wake it; the thread that reads next gets the message.
fn a_thread_wakes_after_a_cancelled_task() {
    must_reach(&["gave up asleep"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let sender = thread::spawn(move || {
        tx.send(0).unwrap();
        tx.send(1).unwrap();
        tx
    });
    let mut next = 0;
    let mut future = rx.recv_async();
    match poll(&mut future, &ThreadWaker::new()) {
        Poll::Ready(message) => {
            assert_eq!(message.unwrap().1, 0);
            next = 1;
        }
        Poll::Pending => reach("gave up asleep"),
    }
    drop(future);
    for value in next..2 {
        assert_eq!(rx.recv().unwrap().1, value);
    }
    let _tx = sender.join().unwrap();
}

/// The same, where its future is forgotten, and another task reads next.
fn a_task_wakes_after_a_forgotten_one() {
    must_reach(&["forgotten asleep", "slept"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let sender = thread::spawn(move || {
        tx.send(0).unwrap();
        tx
    });
    let waker = ThreadWaker::new();
    let mut future = rx.recv_event_async();
    let pending = poll(&mut future, &waker).is_pending();
    if pending {
        reach("forgotten asleep");
        std::mem::forget(future);
    } else {
        drop(future);
        let _tx = sender.join().unwrap();
        return;
    }
    // In the same task, with the same waker.
    assert_eq!(go_on(rx.recv_async(), &waker).unwrap().1, 0);
    let _tx = sender.join().unwrap();
}

/// The same, and a thread reads next.
fn a_thread_wakes_after_a_forgotten_task() {
    must_reach(&["forgotten asleep"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let sender = thread::spawn(move || {
        tx.send(0).unwrap();
        tx
    });
    let mut future = std::mem::ManuallyDrop::new(rx.recv_event_async());
    if poll(&mut *future, &ThreadWaker::new()).is_pending() {
        reach("forgotten asleep");
        assert_eq!(rx.recv().unwrap().1, 0);
    }
    let _tx = sender.join().unwrap();
}

/// The end of one lane wakes the task without a message, and it parks again, while a message comes on another.
fn a_task_wakes_after_a_spurious_wake_up() {
    must_reach(&["slept"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let tx2 = tx.new_lane();
    let receiver = thread::spawn(move || {
        assert_eq!(block_on(rx.recv_async()).unwrap().1, 0);
        rx
    });
    drop(tx2);
    tx.send(0).unwrap();
    let _rx = receiver.join().unwrap();
}

/// A lane of one slot: the task is parked until the receiver frees it.
fn a_blocked_task_wakes_for_a_free_slot() {
    must_reach(&["slept"]);
    let engine = engine(1, 1);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let sender = thread::spawn(move || {
        for value in 0..2 {
            block_on(tx.send_async(value)).unwrap();
        }
        tx
    });
    for value in 0..2 {
        assert_eq!(rx.recv().unwrap().1, value);
    }
    let _tx = sender.join().unwrap();
}

/// A value whose drop is counted.
struct Counted(Arc<std::sync::atomic::AtomicUsize>);

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
    }
}

/// A task has sent, and drops the wait for the number, while that is assigned and the receiver goes. The drive is
/// manual: otherwise the sender would claim its number without a wait.
fn a_cancelled_number_is_dropped_once() {
    must_reach(&["given up", "decided"]);
    let drops = Arc::new(std::sync::atomic::AtomicUsize::new(0));
    let engine = by_hand();
    let (mut tx, rx) = engine.channel();
    let mut first = tx.new_lane();
    first.send(Counted(drops.clone())).unwrap_or_else(|_| panic!("it is there"));
    engine.run_until_idle();
    let receiver = thread::spawn(move || {
        engine.pass();
        drop(rx);
        engine
    });
    let mut future = tx.send_stamped_async(Counted(drops.clone()));
    reach(if poll(&mut future, &ThreadWaker::new()).is_pending() { "given up" } else { "decided" });
    drop(future);
    let _engine = receiver.join().unwrap();
    drop((tx, first));
    assert_eq!(drops.load(std::sync::atomic::Ordering::SeqCst), 2);
}

/// Waits for 2 while 1 comes first; the receivers do nothing. Only the sender passes.
fn a_task_wakes_for_the_number_after_another() {
    must_reach(&["slept"]);
    let engine = engine(2, 2);
    let (mut tx, rx) = engine.channel::<u64>();
    let clock = engine.clock();
    let waiter = thread::spawn(move || {
        assert_eq!(block_on(clock.reached(Seq::new(2))).unwrap().get(), 2);
    });
    tx.send(0).unwrap();
    tx.send(1).unwrap();
    waiter.join().unwrap();
    drop((tx, rx));
}

/// A thread and a task, each with a number of its own.
fn waits_for_different_numbers_end() {
    must_reach(&["slept"]);
    let engine = engine(2, 2);
    let (mut tx, rx) = engine.channel::<u64>();
    let (clock, clock_too) = (engine.clock(), engine.clock());
    let thread = thread::spawn(move || {
        clock.wait_for(Seq::new(1)).unwrap();
    });
    let task = thread::spawn(move || {
        block_on(clock_too.reached(Seq::new(2))).unwrap();
    });
    tx.send(0).unwrap();
    tx.send(1).unwrap();
    thread.join().unwrap();
    task.join().unwrap();
    drop((tx, rx));
}

/// Waits until 2 is handled while 1 is; the numbers are there already, and the receiver only asks for more.
fn a_task_wakes_for_the_progress_after_another() {
    must_reach(&["slept"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let progress = rx.progress();
    stamp_by_pass(&mut tx, 0);
    stamp_by_pass(&mut tx, 1);
    let waiter = thread::spawn(move || {
        assert!(block_on(progress.wait_handled_async(Seq::new(2))).unwrap().get() >= 2);
    });
    assert!(rx.recv().is_ok() && rx.recv().is_ok());
    assert!(rx.try_recv().is_err());
    waiter.join().unwrap();
    drop((tx, rx));
}

/// The same with two waits, for a number each.
fn waits_for_different_progress_end() {
    must_reach(&["slept"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let (progress, progress_too) = (rx.progress(), rx.progress());
    stamp_by_pass(&mut tx, 0);
    stamp_by_pass(&mut tx, 1);
    assert!(rx.recv().is_ok());
    let first = thread::spawn(move || {
        progress.wait_handled(Seq::new(1)).unwrap();
    });
    let second = thread::spawn(move || {
        block_on(progress_too.wait_handled_async(Seq::new(2))).unwrap();
    });
    // The receiver handles the second message, and the first is done.
    assert!(rx.recv().is_ok());
    first.join().unwrap();
    assert!(rx.try_recv().is_err());
    second.join().unwrap();
    drop((tx, rx));
}

/// Waits for the number of another receiver's message: this receiver has handled all of its own, and so has reached it.
fn a_wait_for_the_progress_of_another_lane_ends() {
    must_reach(&["slept"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let (mut elsewhere, other) = engine.channel::<u64>();
    let progress = rx.progress();
    stamp_by_pass(&mut tx, 0);
    stamp_by_pass(&mut elsewhere, 1);
    assert!(rx.recv().is_ok());
    let watcher = thread::spawn(move || {
        block_on(progress.wait_handled_async(Seq::new(2))).unwrap();
    });
    assert!(rx.try_recv().is_err());
    watcher.join().unwrap();
    drop((tx, rx, elsewhere, other));
}
