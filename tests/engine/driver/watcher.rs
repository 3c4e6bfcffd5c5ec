//! A waiter learns of unread messages: by the sweeps of a watcher, or by the wake-up flags when there is no watcher.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::task::Wake;
use std::thread;
use std::time::Duration;

use mainspring::{Engine, parts};

use crate::support::executors::{Counter, block_on, counter, poll_once, poll_until_asleep};
use crate::support::waiters::{FAR, Traffic, WAITS};
use crate::support::{seq, to_the_end, until, until_kicked_since};

/// Unlike a thread that watches, this waiter is in the list of the clock all the time.
#[test]
fn senders_claim_numbers_for_a_waiter_after_a_watch() {
    let engine = Engine::new();
    let (mut traffic, mut reached) = (Traffic::new(&engine), pin!(engine.clock().reached(FAR)));
    parts::while_watching(&engine, || {
        poll_until_asleep(&mut reached, &counter().0);
        traffic.run();
    });
    assert!(traffic.run() > 0);
}

#[test]
fn a_watch_ends_in_a_quiet_engine_and_the_flags_take_over() {
    for wait in WAITS {
        to_the_end(move || {
            let engine = Engine::new();
            let waiter = thread::spawn(wait(&engine, FAR));
            let mut traffic = Traffic::new(&engine);
            traffic.run_until_watched();

            until(|| !parts::has_watcher(&engine) && parts::is_armed(&traffic.tx));
            let before = engine.clock().now();
            traffic.tx.send(0).unwrap();
            until(|| engine.clock().now() > before);
            parts::poison(&engine);
            assert!(!waiter.join().unwrap());
        });
    }
}

/// The traffic goes on, and its thread never sweeps: its ends spin.
#[test]
fn the_watcher_numbers_unread_messages() {
    for wait in WAITS {
        to_the_end(move || {
            let engine = Engine::new();
            let (mut unread, rx) = engine.channel();
            let waiter = thread::spawn(wait(&engine, FAR));
            let (tx, spinning) = engine.options().spin().channel().unwrap();
            let mut traffic = Traffic { engine: &engine, tx, rx: spinning };

            let lag = || {
                let stats = engine.stats();
                stats.receivers.iter().find(|it| it.id == rx.address().id()).unwrap().lag
            };
            // If this thread is suspended for long, the watch ends, and that numbers the message. It tries again then.
            until(|| {
                traffic.run_until_watched();
                // The pass of this message clears the lane's flag.
                parts::send_with_pass(&mut unread, 0).unwrap();
                let (before, is_armed) = (lag(), parts::is_armed(&unread));
                unread.send(1).unwrap();
                until(|| {
                    traffic.run();
                    lag() > before
                });
                !is_armed && parts::has_watcher(&engine)
            });
            parts::poison(&engine);
            assert!(!waiter.join().unwrap());
        });
    }
}

#[test]
fn a_watcher_that_leaves_gives_the_others_their_flags() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, _rx) = engine.channel();
        let ((waker, wakes), mut reached) = (counter(), pin!(engine.clock().reached(seq(2))));
        parts::while_watching(&engine, || {
            parts::send_with_pass(&mut tx, 0).unwrap();
            poll_until_asleep(&mut reached, &waker);
            assert!(!parts::is_armed(&tx));
        });
        let before = wakes.count();
        tx.send(0).unwrap();
        assert_eq!(wakes.count(), before + 1);
    });
}

/// The task that has begun the watch is never polled again. The other one has to sweep in its place.
#[test]
fn a_forgotten_task_does_not_end_the_sweeps() {
    to_the_end(|| {
        let engine = Engine::new();
        let ((waker, _), mut first) = (counter(), pin!(engine.clock().reached(seq(FAR.get() - 1))));
        poll_until_asleep(&mut first, &waker);
        let before = parts::pass_requests(&engine);
        let second = thread::spawn(WAITS[1](&engine, FAR));
        until_kicked_since(&engine, before);

        let mut traffic = Traffic::new(&engine);
        until(|| {
            assert!(poll_once(&mut first, &waker).is_pending());
            traffic.run() == 0 && parts::has_watcher(&engine)
        });
        let before = engine.clock().now();
        traffic.tx.send(0).unwrap();
        until(|| engine.clock().now() > before && parts::is_armed(&traffic.tx));
        parts::poison(&engine);
        assert!(!second.join().unwrap());
    });
}

#[test]
fn a_waiting_stage_wakes_for_its_message_after_other_traffic() {
    for is_blocked in [false, true] {
        let engine = Engine::new();
        let group = engine.group();
        let (mut first, mut second, mut all) =
            (group.subscribe(), group.subscribe(), group.broadcaster());
        second.behind(&[first.progress()]).unwrap();
        if is_blocked {
            all.send_stamped(7).unwrap();
        }
        let ((waker, wakes), mut receiving) = (counter(), second.recv_async());
        poll_until_asleep(&mut receiving, &waker);

        let (before, mut traffic) = (wakes.count(), Traffic::new(&engine));
        traffic.run();

        if !is_blocked {
            all.send(7).unwrap();
        }
        assert_eq!(first.handle_batch(1, |_, _| ()), Ok(1));
        assert!(wakes.count() > before);
        assert_eq!(block_on(receiving).unwrap().1, 7);
    }
}

/// The receiver ahead does not read, and a sweep has allotted the number of its message.
#[test]
fn a_stage_behind_an_allotted_message_wakes_after_other_traffic() {
    let engine = Engine::new();
    let ((mut to_first, mut first), (mut tx, mut second)) = (engine.channel(), engine.channel());
    second.behind(&[first.progress()]).unwrap();
    to_first.send(0).unwrap();
    assert_eq!(first.handle_batch(1, |_, _| ()), Ok(1));
    to_first.send(1).unwrap();
    parts::sweep(&engine);
    tx.send_stamped(7).unwrap();
    let ((waker, wakes), mut receiving) = (counter(), second.recv_async());
    poll_until_asleep(&mut receiving, &waker);

    let before = wakes.count();
    Traffic::new(&engine).run();
    assert_eq!(first.handle_batch(1, |_, _| ()), Ok(1));
    assert!(wakes.count() > before);
    assert_eq!(block_on(receiving).unwrap().1, 7);
}

/// Counts milliseconds on the engine's timer thread, until a waiter is woken. It misses the time in which that thread
/// does not run, so a busy machine does not raise the count.
struct Stopwatch {
    ticks: AtomicUsize,
    waiter: Arc<Counter>,
    wakes_before: usize,
}

impl Stopwatch {
    fn has_stopped(&self) -> bool {
        self.waiter.count() > self.wakes_before
    }
}

impl Wake for Stopwatch {
    fn wake(self: Arc<Self>) {
        if !self.has_stopped() {
            self.ticks.fetch_add(1, SeqCst);
            assert!(parts::wake_after(Duration::from_millis(1), self.into()));
        }
    }
}

/// The timer wakes twice as many waiters after each two intervals of 1 ms. So it needs 30 intervals, and not 50,000.
#[test]
fn many_tasks_that_are_not_polled_delay_another_waiter_little() {
    const TICKS_MAX: usize = 35;
    to_the_end(|| {
        let engine = Engine::new();
        let (clock, (waker, wakes)) = (engine.clock(), counter());
        let mut stale: Vec<_> = (0..50_000).map(|_| clock.reached(FAR)).collect();
        stale.iter_mut().for_each(|reached| poll_until_asleep(reached, &waker));
        let before = wakes.count();

        // The waiter for the highest number is woken last.
        let (last_waker, waiter) = counter();
        let mut last = clock.reached(seq(FAR.get() + 1));
        poll_until_asleep(&mut last, &last_waker);
        let wakes_before = waiter.count();
        let stopwatch = Arc::new(Stopwatch { ticks: AtomicUsize::new(0), waiter, wakes_before });

        // The traffic asks the first task to watch, and its last poll leaves that to the timer.
        let mut traffic = Traffic::new(&engine);
        traffic.run();
        assert!(!stopwatch.has_stopped());
        assert!(poll_once(&mut stale[0], &waker).is_pending());

        stopwatch.wake_by_ref();
        until(|| stopwatch.has_stopped() || stopwatch.ticks.load(SeqCst) > TICKS_MAX);
        assert!(stopwatch.ticks.load(SeqCst) <= TICKS_MAX, "the last waiter is woken too late");
        assert!(wakes.count() >= before + stale.len());
    });
}
