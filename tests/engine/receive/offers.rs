//! The message of a shared receiver's future is an offer: it can come back, and counts as unread until it is taken.

use std::task::Waker;
use std::time::Duration;

use mainspring::{Engine, RecvError, TryRecvError};

use crate::support::executors::{block_on, counter, forget, now_or_never, poll_until_asleep};
use crate::support::{Drops, seq, to_the_end, until};

/// Goal: no call is told `Closed` while a future has the last job. The call gets the job if that future is dropped.
#[test]
fn the_end_waits_for_a_message_that_can_come_back() {
    for is_dropped in [false, true] {
        let (mut tx, rx) = Engine::new().channel();
        let (jobs, (waker, woken)) = (rx.into_shared(), counter());
        let (mut first, mut second) = (jobs.recv_async(), jobs.recv_async());
        poll_until_asleep(&mut first, Waker::noop());
        poll_until_asleep(&mut second, &waker);
        tx.send(7).unwrap();
        drop(tx);
        let tried = jobs.try_recv();
        assert_ne!(tried, Err(TryRecvError::Closed));

        let first_got = if is_dropped { None } else { now_or_never(&mut first) };
        drop(first);
        assert!(woken.count() > 0);
        // If this thread was suspended for long, the timer has given the job to another call.
        let mut got = first_got.into_iter().chain([block_on(second)]).chain(tried.ok().map(Ok));
        assert_eq!(got.find(Result::is_ok), Some(Ok((seq(1), 7))));
        assert_eq!(jobs.recv(), Err(RecvError::Closed));
    }
}

/// Goal: futures that are never polled again keep no job from a thread, a task or a loop of tries, open or closed.
#[test]
fn futures_that_are_not_polled_keep_no_call_waiting() {
    for (form, is_closed) in [(0, false), (1, false), (2, false), (1, true)] {
        to_the_end(move || {
            let (mut tx, rx) = Engine::new().channel();
            let jobs = rx.into_shared();
            let mut stale: Vec<_> = (0..100).map(|_| jobs.recv_async()).collect();
            stale.iter_mut().for_each(|future| poll_until_asleep(future, Waker::noop()));
            let mut waiting = jobs.recv_async();
            if form == 1 {
                poll_until_asleep(&mut waiting, Waker::noop());
            }
            tx.send(7).unwrap();
            let tx = (!is_closed).then_some(tx);

            match form {
                0 => assert_eq!(jobs.recv(), Ok((seq(1), 7))),
                1 => assert_eq!(block_on(waiting), Ok((seq(1), 7))),
                _ => until(|| jobs.try_recv() == Ok((seq(1), 7))),
            }
            // A future that has lost its offer waits for a later message.
            if let Some(mut tx) = tx {
                tx.send(8).unwrap();
                assert_eq!(block_on(stale.remove(0)), Ok((seq(2), 8)));
            }
        });
    }
}

/// Goal: a close reports a message that no worker has got: offered, given back, or dropped with the receiver.
#[test]
fn a_close_reports_each_message_that_no_caller_has_got() {
    for (is_given_back, is_dropped) in [(false, false), (true, false), (false, true), (true, true)]
    {
        let (engine, drops) = (Engine::new(), Drops::default());
        let (mut tx, mut rx) = engine.channel();
        tx.send_batch([drops.value(), drops.value()]).unwrap();
        rx.recv().unwrap();
        let jobs = rx.into_shared();
        jobs.recv().unwrap();
        let mut waiting = jobs.recv_async();
        poll_until_asleep(&mut waiting, Waker::noop());
        tx.send(drops.value()).unwrap();
        if is_given_back {
            drop(waiting);
        } else {
            forget(waiting);
        }
        assert_eq!((jobs.len(), engine.stats().receivers[0].received), (1, 2));

        let jobs = (!is_dropped).then_some(jobs);
        let report = engine.close(Duration::ZERO);
        let left: u64 = report.left.iter().map(|left| left.unread).sum();
        assert_eq!((left, report.discarded_before), if is_dropped { (0, 1) } else { (1, 0) });
        drop(jobs);
        assert_eq!(drops.count(), 3);
    }
}
