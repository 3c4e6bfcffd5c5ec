//! Methods that do not wait: they see everything that was sent before the call, although other threads run the passes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::Waker;
use std::thread;

use mainspring::{Engine, Sender};
use parking_lot::ReentrantMutex;

use crate::support::executors::{Hooked, block_on, poll_till_parked};
use crate::support::{engines, repeats, to_the_end};

/// Runs `work` while other channels of the engine keep the dispatcher busy.
fn beside_others(engine: &Engine, work: impl FnOnce()) {
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        for _ in 0..2 {
            let (mut noise, mut sink) = engine.channel::<u32>();
            let stop = &stop;
            scope.spawn(move || while !stop.load(Relaxed) && noise.send_stamped(0).is_ok() {});
            scope.spawn(move || while sink.recv().is_ok() {});
        }
        // Also if the work panics, the others end.
        struct Stop<'a>(&'a AtomicBool);
        impl Drop for Stop<'_> {
            fn drop(&mut self) {
                self.0.store(true, Relaxed);
            }
        }
        let _stop = Stop(&stop);
        work();
    });
}

/// Goal: a message whose `send` has returned is found, in each way of asking. Method: one thread sends and asks, and
/// others keep the dispatcher busy, on each drive.
#[test]
fn what_was_sent_is_found() {
    for engine in engines() {
        to_the_end(move || {
            let (mut tx, mut rx) = engine.channel();
            let (mut left, left_rx) = engine.channel();
            let (mut right, right_rx) = engine.channel();
            let mut merge = left_rx.merge(right_rx).unwrap();
            beside_others(&engine, || {
                for n in 0..repeats(3000) {
                    tx.send(n).unwrap();
                    assert_eq!(rx.try_recv().unwrap().1, n);
                    tx.send(n).unwrap();
                    assert_eq!(rx.try_handle_batch(9, |_, _| {}), Ok(1));
                    tx.send(n).unwrap();
                    assert!(rx.try_recv_ref().is_ok());
                    let to: &mut Sender<_> = if n % 2 == 0 { &mut left } else { &mut right };
                    to.send(n).unwrap();
                    assert_eq!(merge.try_recv().unwrap().1, n);
                }
            });
        });
    }
}

/// Goal: the same for what comes with a new member, and for the end of the last sender.
#[test]
fn a_new_member_and_an_end_are_seen() {
    for engine in engines() {
        to_the_end(move || {
            let group = engine.group();
            let mut all = group.broadcaster();
            beside_others(&engine, || {
                for n in 0..repeats(500) {
                    let mut member = group.subscribe();
                    all.send(n).unwrap();
                    assert_eq!(member.len(), 1);
                    assert_eq!(member.try_recv().unwrap().1, n);
                    let (tx, mut rx) = engine.channel::<()>();
                    drop(tx);
                    assert!(rx.try_recv().unwrap_err().is_closed());
                }
            });
        });
    }
}

/// Goal: two channels with one slot each do not come to a standstill. Method: one thread asks, and takes each answer
/// that is there; another answers.
#[test]
fn requests_and_answers_do_not_stand_still() {
    to_the_end(|| {
        let engine = Engine::builder().capacity(1).build().unwrap();
        let (mut ask, mut asked) = engine.channel();
        let (mut answer, mut answers) = engine.channel();
        thread::spawn(move || while asked.recv().is_ok() && answer.send(()).is_ok() {});
        let mut count = 0;
        while count < repeats(20_000) {
            while answers.try_recv().is_ok() {
                count += 1;
            }
            ask.send(()).unwrap();
        }
    });
}

/// Goal: a broadcaster and an outbox find the slots of messages that were read. Method: each has one slot, which is
/// read before the next message is sent.
#[test]
fn slots_that_were_read_are_found() {
    for builder in [
        Engine::builder(),
        Engine::builder().drive(mainspring::Drive::thread(mainspring::Idle::Park)),
    ] {
        to_the_end(move || {
            let engine = builder.capacity(1).build().unwrap();
            let group = engine.group();
            let (mut all, mut member) = (group.broadcaster(), group.subscribe());
            let mut rx = engine.receiver();
            let mut outbox = engine.outbox();
            let target = outbox.add(&rx.address()).unwrap();
            beside_others(&engine, || {
                for n in 0..2000 {
                    all.try_send(n).unwrap();
                    assert_eq!(member.recv().unwrap().1, n);
                    outbox.try_send(target, n).unwrap();
                    assert_eq!(rx.recv().unwrap().1, n);
                }
            });
        });
    }
}

/// Goal: a batch has what was sent, up to its limit, in each of its forms. Method: on a new lane, whose first message a
/// pass hands out alone, and later on the same lane.
#[test]
fn a_batch_has_what_was_sent() {
    for engine in engines() {
        to_the_end(move || {
            let (mut tx, mut rx) = engine.channel();
            let (mut left, left_rx) = engine.channel();
            let mut merge = left_rx.merge(engine.receiver()).unwrap();
            for _ in 0..20 {
                let mut send = || (0..10).for_each(|n| tx.send(n).unwrap());
                send();
                assert_eq!(rx.handle_batch(9, |_, _| {}), Ok(9));
                assert_eq!(rx.try_handle_batch(9, |_, _| {}), Ok(1));
                send();
                assert_eq!(rx.handle_batch_ref(99, |_, _| {}), Ok(10));
                send();
                assert_eq!(rx.try_handle_batch_ref(9, |_, _| {}), Ok(9));
                assert_eq!(block_on(rx.handle_batch_async(9, |_, _| {})), Ok(1));
                (0..10).for_each(|n| left.send(n).unwrap());
                assert_eq!(merge.handle_batch(99, |_, _| {}), Ok(10));
            }
        });
    }
}

/// Goal: a call returns although the thread that runs the passes waits for the caller, in a waker. Method: the waker
/// takes a mutex that the caller holds, on each drive. The caller can run the waker, too, so the mutex is reentrant.
#[test]
fn a_waker_may_wait_for_the_caller() {
    for engine in engines() {
        to_the_end(move || {
            let (mutex, stop) =
                (Arc::new(ReentrantMutex::new(())), Arc::new(AtomicBool::new(false)));
            let (mut noise, mut sink) = engine.channel();
            let (clock, has_stopped) = (engine.clock(), stop.clone());
            let taken = mutex.clone();
            let waker = Waker::from(Hooked::new(move || drop(taken.lock())));
            let other = thread::spawn(move || {
                while !has_stopped.load(Relaxed) {
                    let mut next = clock.reached((clock.now().get() + 1).into());
                    poll_till_parked(&mut next, &waker);
                    noise.send(()).unwrap();
                    sink.try_recv().ok();
                }
            });
            let (mut tx, mut rx) = engine.channel();
            for n in 0..repeats(20_000) {
                let _held = mutex.lock();
                tx.send(n).unwrap();
                assert_eq!(rx.try_recv().unwrap().1, n);
            }
            stop.store(true, Relaxed);
            other.join().unwrap();
        });
    }
}
