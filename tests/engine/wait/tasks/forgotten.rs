//! Futures that are forgotten while they wait: no other end relies on them, and what they leave behind is harmless.

use std::task::Waker;
use std::thread;

use mainspring::parts::WithInbox;
use mainspring::{Engine, Event, Merge, Seq, parts};
use smol::stream::StreamExt;

use crate::support::executors::{
    all, block_on, counter, forget, forgets, in_thread, job, poll_once, poll_until_asleep,
};
use crate::support::{Drops, by_hand_with, to_the_end};

/// Polls a future until it is parked, and forgets it there.
fn poll_and_forget<F: Future + Unpin>(mut future: F, waker: &Waker) {
    poll_until_asleep(&mut future, waker);
    forget(future);
}

/// Goal: a receiver whose future was forgotten, in any kind of wait, can be used again: by the same task in another
/// kind of wait, by a thread, by another task. Method: all pairs of a forgotten wait and the next use.
#[test]
fn a_receiver_is_used_again() {
    for forgotten in 0..4 {
        for next in 0..6 {
            to_the_end(move || {
                let engine = Engine::new();
                let (mut tx, mut rx) = engine.channel::<u64>();
                let (waker, count) = counter();
                match forgotten {
                    0 => poll_and_forget(rx.recv_async(), &waker),
                    1 => poll_and_forget(rx.recv_event_async(), &waker),
                    2 => poll_and_forget(rx.handle_batch_async(2, |_, _| ()), &waker),
                    _ => poll_and_forget(rx.next(), &waker),
                }
                let before = count.count();
                // The same task, with the same waker.
                let mut same = rx.recv_event_async();
                poll_until_asleep(&mut same, &waker);
                tx.send(1).unwrap();
                assert!(count.count() > before, "the task was not woken");
                assert_eq!(engine.clock().now(), Seq::new(1), "the message has no number");
                assert!(poll_once(&mut same, &waker).is_ready());
                drop(same);

                let reader = thread::spawn(move || {
                    let one = |event| match event {
                        Event::Message(seq, n) => (seq, n),
                        event => panic!("what is {event:?}"),
                    };
                    let got = match next {
                        0 => rx.recv().unwrap(),
                        1 => one(rx.recv_event().unwrap()),
                        2 => block_on(rx.recv_async()).unwrap(),
                        3 => one(block_on(rx.recv_event_async()).unwrap()),
                        4 => block_on(rx.next()).unwrap(),
                        _ => {
                            let mut got = None;
                            block_on(rx.handle_batch_async(1, |seq, n| got = Some((seq, n))))
                                .unwrap();
                            got.unwrap()
                        }
                    };
                    assert_eq!(got, (Seq::new(2), 2));
                    // The forgotten future had used up the cooperative budget, so the task yields once more.
                    poll_and_forget(rx.recv_async(), &waker);
                    rx
                });
                tx.send(2).unwrap();
                let mut rx = reader.join().unwrap();
                tx.send(3).unwrap();
                assert_eq!(rx.recv(), Ok((Seq::new(3), 3)));
            });
        }
    }
}

/// Goal: the same for senders that wait for a free slot or for a number, and for an outbox. Method: a lane of one; the
/// value of a forgotten send is lost with it, and nothing else is.
#[test]
fn a_sender_is_used_again() {
    for &runtime in all() {
        to_the_end(move || {
            let engine = Engine::builder().capacity(1).inbox(1).build().unwrap();
            let (mut tx, mut rx) = engine.channel::<u64>();
            let mut out = engine.outbox();
            let to = out.add(&rx.address()).unwrap();
            let (waker, _count) = counter();
            tx.send_stamped(0).unwrap();
            poll_and_forget(tx.send_async(90), &waker);
            poll_and_forget(tx.send_stamped_async(91), &waker);
            // This fills the outbox's lane.
            out.send(to, 1).unwrap();
            poll_and_forget(Box::pin(out.send_async(to, 92)), &waker);
            let mut full = tx.new_lane();
            // Published, and forgotten before it has its number.
            parts::hold_shard(&rx.address(), || {
                poll_and_forget(full.send_stamped_async(2), &waker);
            });
            let jobs = vec![
                job(async move {
                    tx.send_async(3).await.unwrap();
                    tx.send_stamped_async(4).await.unwrap();
                    assert!(in_thread(move || tx.send(5)).await.is_ok());
                }),
                job(async move {
                    out.send_async(to, 6).await.unwrap();
                    in_thread(move || out.send(to, 7)).await.unwrap();
                }),
                job(async move { full.send_stamped_async(8).await.map(drop).unwrap() }),
                job(async move {
                    let mut got = Vec::new();
                    while let Some((_, n)) = rx.next().await {
                        got.push(n);
                    }
                    got.sort_unstable();
                    assert_eq!(got, [0, 1, 2, 3, 4, 5, 6, 7, 8]);
                }),
            ];
            drop(engine);
            runtime.run(jobs);
        });
    }
}

/// Goal: a forgotten wait for a number delays no other wait, however low its number; the list of waits releases it when
/// its number comes. Method: of the clock, of progress, and of a merge's clock.
#[test]
fn a_forgotten_wait_for_a_number_delays_no_other() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, mut rx) = engine.channel::<u64>();
        let progress = rx.progress();
        let (waker, count) = counter();
        for number in 1..=3 {
            poll_and_forget(engine.clock().reached(Seq::new(number)), &waker);
            poll_and_forget(progress.wait_handled_async(Seq::new(number)), &waker);
        }
        let mut merge = Merge::new([engine.receiver::<u64>()]).unwrap();
        poll_and_forget(merge.recv_event_async(), &waker);
        let before = count.count();
        let clock = engine.clock();
        let waits = [
            thread::spawn(move || clock.wait_for(Seq::new(3)).unwrap()),
            thread::spawn(move || block_on(progress.wait_handled_async(Seq::new(3))).unwrap()),
        ];
        for n in 1..=3 {
            tx.send(n).unwrap();
            assert_eq!(rx.recv(), Ok((Seq::new(n), n)));
        }
        assert!(rx.try_recv().is_err());
        waits.into_iter().for_each(|wait| assert!(wait.join().unwrap().get() >= 3));
        assert_eq!(block_on(merge.recv_event_async()), Ok(Event::Clock(Seq::new(3))));
        // Four waits for the clock, three for progress, which may have been in both lists; none, if they were dropped.
        let woken = count.count() - before;
        let expected = if forgets() { 1..=10 } else { 0..=0 };
        assert!(expected.contains(&woken), "{woken} wake-ups");
    });
}

/// Goal: a forgotten value is dropped once, with the lane, also if its send waited for its number when the receiver
/// went, however it is given up. Method: passes by hand, so there is no number.
#[test]
fn a_held_value_is_dropped_once() {
    for forgets in [false, true] {
        for sends_again in [false, true] {
            to_the_end(move || {
                let drops = Drops::default();
                let engine = by_hand_with(4, 1);
                let (mut tx, rx) = engine.channel();
                let mut first = tx.new_lane();
                first.send(drops.value()).unwrap();
                engine.run_until_idle();
                let (waker, _count) = counter();
                let mut stamping = tx.send_stamped_async(drops.value());
                poll_until_asleep(&mut stamping, &waker);
                if forgets {
                    forget(stamping);
                } else {
                    assert!(stamping.into_inner().is_none());
                }
                drop(rx);
                engine.run_until_idle();
                if sends_again {
                    drop(tx.send(drops.value()).unwrap_err());
                }
                drop((tx, first));
                engine.run_until_idle();
                let sent = 2 + usize::from(sends_again);
                assert_eq!(drops.count(), sent, "forgets: {forgets}, sends again: {sends_again}");
            });
        }
    }
}
