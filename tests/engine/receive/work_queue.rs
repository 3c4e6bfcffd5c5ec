//! A receiver that several threads share: each message goes to one of them, and none is lost.

use std::future::pending;
use std::panic::{catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::task::{Context, Wake, Waker};
use std::thread;
use std::time::Duration;

use mainspring::{Engine, Notice, RecvError, RecvTimeoutError, SharedReceiver, TryRecvError};
use parking_lot::Mutex;
use smol::stream::StreamExt;

use crate::support::executors::{
    Hooked, block_on, now_or_never, poll_till_parked, poll_until_asleep,
};
use crate::support::{Drops, by_hand, engines, seq, to_the_end, until};

/// Goal: workers share all messages, and each of them sees rising numbers. Method: threads and tasks of an executor
/// take from the same queue, on each drive.
#[test]
fn each_message_goes_to_one_worker() {
    const MESSAGES: u64 = 20_000;
    for engine in engines() {
        to_the_end(move || {
            let (mut tx, rx) = engine.channel();
            let jobs = rx.into_shared();
            let threads: Vec<_> = (0..3)
                .map(|_| {
                    let jobs = jobs.clone();
                    thread::spawn(move || jobs.messages().collect::<Vec<_>>())
                })
                .collect();
            let tasks = thread::spawn(move || {
                block_on(async {
                    let mut got = Vec::new();
                    while let Ok(message) = jobs.recv_async().await {
                        got.push(message);
                    }
                    got
                })
            });
            for n in 0..MESSAGES {
                tx.send(n).unwrap();
            }
            drop(tx);
            let workers = threads.into_iter().chain([tasks]);
            let got: Vec<_> = workers.map(|worker| worker.join().unwrap()).collect();
            assert!(got.iter().all(|own| own.is_sorted_by(|a, b| a.0 < b.0)));
            let mut all: Vec<_> = got.into_iter().flatten().map(|(_, n)| n).collect();
            all.sort_unstable();
            assert!(all.into_iter().eq(0..MESSAGES));
        });
    }
}

/// Goal: calls are served in their order, and a message that a dropped future was given goes to the next call.
#[test]
fn a_dropped_future_passes_its_message_on() {
    let engine = by_hand();
    let (mut tx, rx) = engine.channel();
    let jobs = rx.into_shared();
    let (mut first, mut second) = (jobs.recv_async(), jobs.recv_async());
    poll_until_asleep(&mut first, Waker::noop());
    poll_until_asleep(&mut second, Waker::noop());
    tx.send_batch([1, 2]).unwrap();
    engine.run_until_idle();
    drop(first);
    assert_eq!(now_or_never(&mut second), Some(Ok((seq(2), 2))));
    assert_eq!((jobs.len(), jobs.try_recv()), (1, Ok((seq(1), 1))));
    let mut third = jobs.recv_async();
    poll_until_asleep(&mut third, Waker::noop());
    drop(third);
    tx.send(3).unwrap();
    engine.run_until_idle();
    assert_eq!(jobs.try_recv(), Ok((seq(3), 3)), "a call that has gone takes nothing");
}

/// Goal: the non-waiting and the timed call tell what there is, also after the end. Notices are passed over.
#[test]
fn calls_that_do_not_wait_for_ever() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, rx) = engine.channel();
        let jobs = rx.into_shared();
        assert_eq!(jobs.try_recv(), Err(TryRecvError::Empty));
        assert_eq!(jobs.recv_timeout(Duration::from_millis(1)), Err(RecvTimeoutError::Timeout));
        drop(engine.notify(&jobs.address(), Notice::new(())).unwrap());
        tx.send(1).unwrap();
        assert_eq!(jobs.try_recv().unwrap().1, 1);
        tx.send(2).unwrap();
        assert_eq!(jobs.recv_timeout(Duration::from_secs(60)).unwrap().1, 2);
        drop(tx);
        assert_eq!(jobs.try_recv(), Err(TryRecvError::Closed));
        assert_eq!(jobs.recv(), Err(RecvError::Closed));
        assert_eq!(jobs.recv_timeout(Duration::MAX), Err(RecvTimeoutError::Closed));
        assert_eq!(block_on(jobs.recv_async()), Err(RecvError::Closed));
        assert!(jobs.is_closed() && jobs.is_empty());
    });
}

/// Goal: a close of the engine ends all waits, with what was sent before it.
#[test]
fn a_close_ends_every_wait() {
    for engine in engines() {
        to_the_end(move || {
            let (mut tx, rx) = engine.channel();
            let jobs = rx.into_shared();
            let worker = |jobs: SharedReceiver<i32>| thread::spawn(move || jobs.messages().count());
            let workers = [worker(jobs.clone()), worker(jobs)];
            tx.send_batch(0..100).unwrap();
            assert!(engine.close(Duration::from_secs(60)).is_clean());
            assert_eq!(workers.map(|worker| worker.join().unwrap()).iter().sum::<usize>(), 100);
        });
    }
}

/// Goal: the last handle drops the receiver with its messages, also if a call was forgotten.
#[test]
fn the_last_handle_drops_what_is_left() {
    let engine = by_hand();
    let (mut tx, rx) = engine.channel();
    let jobs = rx.into_shared();
    let drops = Drops::default();
    let mut waiting = jobs.recv_async();
    poll_until_asleep(&mut waiting, Waker::noop());
    drop(waiting);
    for _ in 0..3 {
        tx.send(drops.value()).unwrap();
    }
    engine.run_until_idle();
    drop(jobs.clone());
    assert!(!tx.is_closed());
    drop(jobs);
    assert_eq!(drops.count(), 3);
    assert!(tx.send(drops.value()).is_err());
}

/// Goal: a waker that is run within a call of the queue may use it.
#[test]
fn a_waker_may_use_the_queue() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, rx) = engine.channel();
        let jobs = rx.into_shared();
        let waker = Waker::from(Hooked::new({
            let jobs = jobs.clone();
            move || {
                jobs.try_recv().ok();
            }
        }));
        let clock = engine.clock();
        for n in 0..100 {
            let mut reached = clock.reached((clock.now().get() + 1).into());
            poll_until_asleep(&mut reached, &waker);
            let mut waiting = jobs.recv_async();
            poll_until_asleep(&mut waiting, &waker);
            tx.send(n).unwrap();
            tx.send(n).unwrap();
            jobs.try_recv().ok();
        }
    });
}

/// Goal: the panic of a message's `clone` is that of the call which would have got the message, and the others go on.
/// Method: workers share a subscription whose every third message panics, on each drive.
#[test]
fn a_clone_that_panics_stops_no_other_call() {
    const MESSAGES: usize = 300;
    struct Fragile(usize);
    impl Clone for Fragile {
        fn clone(&self) -> Self {
            if self.0.is_multiple_of(3) {
                resume_unwind(Box::new("a clone panics"));
            }
            Self(self.0)
        }
    }
    for engine in engines() {
        to_the_end(move || {
            let group = engine.group::<Fragile>();
            let (jobs, other) = (group.subscribe().into_shared(), group.subscribe());
            let mut all = group.broadcaster();
            let workers: Vec<_> = (0..3)
                .map(|_| {
                    let jobs = jobs.clone();
                    thread::spawn(move || {
                        let (mut received, mut panics) = (0, 0);
                        loop {
                            match catch_unwind(|| jobs.recv().map(drop)) {
                                Ok(Ok(())) => received += 1,
                                Ok(Err(RecvError::Closed)) => return (received, panics),
                                Ok(Err(error)) => panic!("{error}"),
                                Err(_) => panics += 1,
                            }
                        }
                    })
                })
                .collect();
            for n in 0..MESSAGES {
                all.send(Fragile(n)).unwrap();
                if n % 10 == 0 {
                    // Now and then all workers wait.
                    until(|| jobs.is_empty());
                }
            }
            drop((all, other));
            let counts = workers.into_iter().map(|worker| worker.join().unwrap());
            let total = counts.fold((0, 0), |sum, own| (sum.0 + own.0, sum.1 + own.1));
            assert_eq!(total, (MESSAGES * 2 / 3, MESSAGES / 3));
        });
    }
}

/// Goal: wakers that try each other's queue do not wait for each other. Method: two threads take from a queue each, and
/// run such wakers meanwhile.
#[test]
fn wakers_may_use_each_others_queue() {
    for engine in engines() {
        to_the_end(move || {
            let (senders, queues): (Vec<_>, Vec<_>) = (0..2)
                .map(|_| {
                    let (tx, rx) = engine.channel();
                    (tx, rx.into_shared())
                })
                .unzip();
            let threads: Vec<_> = (senders.into_iter().enumerate())
                .map(|(index, mut tx)| {
                    let (own, other) = (queues[index].clone(), queues[1 - index].clone());
                    let clock = engine.clock();
                    let waker = Waker::from(Hooked::new(move || {
                        other.try_recv().ok();
                    }));
                    thread::spawn(move || {
                        for n in 0..2000 {
                            let mut next = clock.reached((clock.now().get() + 1).into());
                            poll_till_parked(&mut next, &waker);
                            tx.send(n).unwrap();
                            own.try_recv().ok();
                        }
                    })
                })
                .collect();
            threads.into_iter().for_each(|thread| thread.join().unwrap());
        });
    }
}

/// A task that is polled by the thread that wakes it.
struct PolledByWaker {
    task: Mutex<Pin<Box<dyn Future<Output = ()> + Send>>>,
    again: AtomicBool,
}

impl Wake for PolledByWaker {
    fn wake(self: Arc<Self>) {
        self.again.store(true, SeqCst);
        while self.again.load(SeqCst) {
            // It is being polled, and will be again.
            let Some(mut task) = self.task.try_lock() else { return };
            while self.again.swap(false, SeqCst) {
                let waker = Waker::from(self.clone());
                if task.as_mut().poll(&mut Context::from_waker(&waker)).is_ready() {
                    return;
                }
            }
        }
    }
}

/// Goal: a thread that hands out messages to others does not do so for ever. Method: a task asks for the next message
/// in the thread that hands it one, so that thread would serve a whole backlog; a second thread has to take over.
#[test]
fn a_thread_that_serves_for_long_is_relieved() {
    const BACKLOG: usize = 100_000;
    to_the_end(|| {
        let engine = Engine::builder().capacity(BACKLOG).build().unwrap();
        let (mut tx, rx) = engine.channel();
        let jobs = rx.into_shared();
        let second_thread = thread::current().id();
        let calls = Arc::new(AtomicU64::new(0));
        let (report, reports) = std::sync::mpsc::channel();
        let task: Pin<Box<dyn Future<Output = ()> + Send>> = {
            let (jobs, mut backlog, calls) = (jobs.clone(), tx.new_lane(), calls.clone());
            Box::pin(async move {
                let mut job: usize = jobs.recv_async().await.unwrap().1;
                // With all runs in its inbox, the receiver never parks, which would also end the serving.
                backlog.send_batch(1..BACKLOG).unwrap();
                engine.run_until_idle();
                report.send(thread::current().id()).unwrap();

                while job < BACKLOG / 2 && thread::current().id() != second_thread {
                    // The backlog must not run out while the second thread has no core.
                    if job.is_multiple_of(16) {
                        until(|| calls.swap(0, SeqCst) > 0);
                    }
                    job = jobs.recv_async().await.unwrap().1;
                }
                report.send(thread::current().id()).unwrap();
                pending::<()>().await;
            })
        };
        Arc::new(PolledByWaker { task: Mutex::new(task), again: AtomicBool::new(false) }).wake();

        let first_thread = thread::spawn(move || tx.send(0).unwrap());
        // An earlier call could make this thread the one that serves, and no other call would relieve it.
        assert_ne!(reports.recv().unwrap(), second_thread);
        let last_server = loop {
            calls.fetch_add(1, SeqCst);
            now_or_never(&mut jobs.recv_async());
            if let Ok(server) = reports.try_recv() {
                break server;
            }
        };
        first_thread.join().unwrap();
        assert_eq!(last_server, second_thread, "one thread has served all");
    });
}

#[test]
fn each_call_of_a_handle_gets_the_message_of_its_abandoned_next() {
    let calls: [fn(&SharedReceiver<u64>) -> u64; 4] = [
        |rx| rx.try_recv().unwrap().1,
        |rx| rx.recv().unwrap().1,
        |rx| rx.recv_timeout(Duration::ZERO).unwrap().1,
        |rx| block_on(rx.recv_async()).unwrap().1,
    ];
    for call in calls {
        let (mut tx, rx) = Engine::new().channel();
        let mut rx = rx.into_shared();
        assert_eq!(now_or_never(&mut rx.next()), None);
        assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
        tx.send_batch([1, 2, 3]).unwrap();
        rx.close();
        assert_eq!([call(&rx), call(&rx)], [1, 2]);
        assert_eq!(block_on(rx.next()), Some((seq(3), 3)));
        assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
    }
}

#[test]
fn a_batch_that_waits_behind_an_abandoned_next_gets_the_messages_in_order() {
    let (mut tx, rx) = Engine::new().channel::<u64>();
    let (mut rx, mut jobs) = (rx.into_shared(), Vec::new());
    assert_eq!(now_or_never(&mut rx.next()), None);
    let mut batch = Box::pin(rx.handle_batch_async(10, |_, job| jobs.push(job)));
    assert_eq!(now_or_never(&mut batch), None);
    tx.send_batch([1, 2, 3]).unwrap();
    assert_eq!(block_on(batch), Ok(3));
    assert_eq!(jobs, [1, 2, 3]);
}
