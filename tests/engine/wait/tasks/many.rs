//! Ten thousand tasks on one engine.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread;

use mainspring::parts::WithInbox;
use mainspring::{Engine, Seq};

use crate::support::executors::{
    Job, Runtime, all, counter, job, only_own, poll_once, poll_until_asleep,
};
use crate::support::{TILL_ASLEEP, repeats, to_the_end, until};

/// How many tasks there are: ten thousand, unless [`repeats`] says less.
fn many() -> usize {
    repeats(10_000) as usize
}

/// Goal: ten thousand receivers are parked as tasks and get each of their messages once. Method: each has a lane; a
/// thread sends to all of them, three times round, when all have had the round before.
#[test]
fn receivers() {
    let many = many();
    for &runtime in all().iter().filter(|&&runtime| runtime != Runtime::Spurious) {
        to_the_end(move || {
            let engine = Engine::builder().capacity(1).inbox(2).build().unwrap();
            let came = Arc::new(AtomicU64::new(0));
            let (mut senders, jobs): (Vec<_>, Vec<Job>) = (0..many)
                .map(|_| {
                    let (tx, mut rx) = engine.channel::<u64>();
                    let came = came.clone();
                    let work = job(async move {
                        let mut next = 0;
                        while let Ok((_, n)) = rx.recv_async().await {
                            assert_eq!(n, next);
                            next += 1;
                            came.fetch_add(1, SeqCst);
                        }
                        assert_eq!(next, 3);
                    });
                    (tx, work)
                })
                .unzip();
            let (all, clock) = (came.clone(), engine.clock());
            let sender = thread::spawn(move || {
                for round in 0..3 {
                    for tx in &mut senders {
                        tx.send(round).unwrap();
                    }
                    until(|| all.load(SeqCst) == (round + 1) * many as u64);
                }
            });
            runtime.run(jobs);
            sender.join().unwrap();
            assert_eq!(clock.now().get(), 3 * many as u64);
        });
    }
}

/// Goal: ten thousand tasks that wait for the clock, each for its own number, are woken when it has come, about once
/// each. Method: they are polled only when they were woken; all wake-ups are counted.
#[test]
fn clock_waiters() {
    let many = many();
    to_the_end(move || {
        let engine = Engine::new();
        let (mut tx, mut rx) = engine.channel::<u64>();
        let clock = engine.clock();
        let (waker, count) = counter();
        // Not in the order of the numbers.
        let mut waits: Vec<_> =
            (0..many).map(|at| clock.reached(Seq::new(1 + (at * 7919 % many) as u64))).collect();
        for wait in &mut waits {
            poll_until_asleep(wait, &waker);
        }
        let before = count.count();
        for n in 1..=many as u64 {
            tx.send(n).unwrap();
            assert_eq!(rx.recv(), Ok((Seq::new(n), n)));
            // The passing thread has woken all tasks whose number has come, and no others.
            assert!(
                count.count() - before >= n as usize,
                "{n} has come, and its task was not woken"
            );
        }
        let woken = count.count() - before;
        assert!(woken <= many + many / 100, "{woken} wake-ups of {many} sleepers");
        for wait in &mut waits {
            assert!(poll_once(wait, &waker).is_ready());
        }
    });
}

/// Goal: a wait for a far number is woken although other waits for lower ones came before, and only the sender drives,
/// because a flag asks it to. Method: the receiver does nothing; one parked task, then two; plain sends.
#[test]
fn a_wait_for_a_later_number_ends_after_others() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, _busy) = engine.channel::<u64>();
        let clock = engine.clock();
        for sleepers in 1..=2 {
            let now = clock.now().get();
            let (waker, count) = counter();
            let (mut near, mut far) =
                (clock.reached(Seq::new(now + 20)), clock.reached(Seq::new(now + 60)));
            for _ in 0..TILL_ASLEEP {
                assert!(poll_once(&mut far, &waker).is_pending());
                assert!(sleepers == 1 || poll_once(&mut near, &waker).is_pending());
            }
            let before = count.count();
            (0..60).for_each(|n| tx.send(n).unwrap());
            assert_eq!(count.count() - before, sleepers);
            assert!(poll_once(&mut far, &waker).is_ready());
        }
    });
}

/// Goal: the same for a receiver's progress, while the clock is far ahead, or moves with it; and by tasks in an
/// executor. Method: as above; a thread handles one message after the other.
#[test]
fn progress_waiters() {
    let many = many();
    for ahead in [false, true] {
        to_the_end(move || {
            let engine = Engine::builder().capacity(many).inbox(many).build().unwrap();
            let (mut tx, mut rx) = engine.channel::<u64>();
            let progress = rx.progress();
            let (waker, count) = counter();
            if ahead {
                tx.send_batch(1..=many as u64).unwrap();
                tx.stamped().unwrap();
            }
            let mut waits: Vec<_> = (0..many)
                .map(|at| progress.wait_handled_async(Seq::new(1 + (at * 7919 % many) as u64)))
                .collect();
            for wait in &mut waits {
                poll_until_asleep(wait, &waker);
            }
            let before = count.count();
            for n in 1..=many as u64 {
                if !ahead {
                    tx.send_stamped(n).unwrap();
                }
                assert_eq!(rx.recv(), Ok((Seq::new(n), n)));
                assert!(
                    count.count() - before + 1 >= n as usize,
                    "{n} is handled, and its task was not woken"
                );
            }
            assert!(rx.try_recv().is_err());
            let woken = count.count() - before;
            // Tasks that the clock has woken look, and wait on for the receiver.
            for wait in &mut waits {
                assert!(poll_once(wait, &waker).is_ready());
            }
            let most = if ahead { many + many / 100 } else { 2 * many + many / 50 };
            assert!((many..=most).contains(&woken), "{woken} wake-ups of {many} sleepers");
        });
    }
    to_the_end(move || {
        let engine = Engine::new();
        let (mut tx, mut rx) = engine.channel::<u64>();
        let done = Arc::new(AtomicU64::new(0));
        let jobs: Vec<Job> = (1..=many as u64)
            .map(|n| {
                let (progress, clock, done) = (rx.progress(), engine.clock(), done.clone());
                job(async move {
                    assert!(progress.wait_handled_async(Seq::new(n)).await.unwrap().get() >= n);
                    assert!(clock.now().get() >= n && done.load(SeqCst) >= n);
                })
            })
            .collect();
        let reader = thread::spawn(move || {
            for (_, n) in rx.messages() {
                done.store(n, SeqCst);
            }
            rx
        });
        let writer = thread::spawn(move || tx.send_batch(1..=many as u64).map(drop).unwrap());
        let runtime = if only_own() { Runtime::Queue } else { Runtime::TokioMany };
        runtime.run(jobs);
        writer.join().unwrap();
        drop(reader.join().unwrap());
    });
}
