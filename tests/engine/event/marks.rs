//! Marks: sequence numbers for events without a receiver; their continuations, gates, and fences.

mod continuations;
mod fences;
mod gates;
mod outboxes;
mod storms;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::{Arc, Barrier};
use std::thread;
use std::time::Duration;

use crate::support::executors::{block_on, counter, now_or_never, poll_until_asleep};
use crate::support::{
    OnDrop, by_hand, engines, repeats, seq, to_the_end, until, until_kicked_since,
};
use mainspring::{Drive, Engine, Event, WaitError, WaitTimeoutError, parts};

/// Goal: a mark takes one number, among those of messages, and the clock covers it. Method: marks and messages in turn,
/// in each drive.
#[test]
fn a_mark_takes_the_next_number() {
    for engine in engines() {
        let (mut tx, mut rx) = engine.channel();
        let marker = engine.marker();
        for round in 0..100 {
            assert_eq!(tx.send_stamped(round).unwrap(), seq(3 * round + 1));
            assert_eq!(marker.mark().unwrap(), seq(3 * round + 2));
            assert!(engine.clock().now() >= seq(3 * round + 2));
            let mut ticket = marker.submit();
            assert_eq!(ticket.wait().unwrap(), seq(3 * round + 3));
            assert_eq!(ticket.seq(), Some(seq(3 * round + 3)));
            assert_eq!(rx.recv().unwrap(), (seq(3 * round + 1), round));
        }
        assert_eq!(rx.try_recv_event().unwrap(), Event::Clock(seq(300)));
    }
}

/// Goal: the first mark, too, gets the number after the chosen start. Method: an engine that starts late.
#[test]
fn a_mark_begins_where_the_engine_does() {
    let engine = Engine::builder().start_after(seq(41)).build().unwrap();
    assert_eq!(engine.marker().mark().unwrap(), seq(42));
}

/// Goal: with passes by hand a mark waits for a pass, and requests it. Method: a hook that counts, a wait with a limit.
#[test]
fn by_hand_a_mark_waits_for_a_pass() {
    let due = Arc::new(AtomicU64::new(0));
    let hook = due.clone();
    let drive = Drive::manual(move || {
        hook.fetch_add(1, SeqCst);
    });
    let engine = Engine::builder().drive(drive).build().unwrap();
    let before = due.load(SeqCst);
    let mut ticket = engine.marker().submit();
    assert!(due.load(SeqCst) > before);
    assert_eq!(ticket.seq(), None);
    assert_eq!(ticket.wait_timeout(Duration::from_millis(1)), Err(WaitTimeoutError::Timeout));
    engine.pass();
    assert_eq!(ticket.seq(), Some(seq(1)));
    assert_eq!(ticket.wait_timeout(Duration::ZERO), Ok(seq(1)));
}

/// Goal: the marks of one thread have their numbers in the order submitted, and before everything sent later. `mark`
/// does not overtake an earlier `submit`. Method: passes by hand, and by callers.
#[test]
fn marks_come_in_the_order_submitted() {
    let engine = by_hand();
    let (mut tx, mut rx) = engine.channel();
    tx.send("before").unwrap();
    let marker = engine.marker();
    let tickets: Vec<_> = (0..10).map(|_| marker.submit()).collect();
    tx.send("after").unwrap();
    engine.pass();
    let numbers: Vec<_> = tickets.iter().map(|ticket| ticket.seq().unwrap().get()).collect();
    assert_eq!(numbers, (1..=10).collect::<Vec<_>>());
    // The order of marks and earlier messages is not promised.
    assert_eq!(rx.try_recv().unwrap(), (seq(11), "before"));
    assert_eq!(rx.try_recv().unwrap(), (seq(12), "after"));

    let engine = Engine::new();
    let marker = engine.marker();
    for round in 0..100 {
        let submitted = marker.submit();
        assert_eq!(marker.mark().unwrap(), seq(2 * round + 2));
        assert_eq!(submitted.seq(), Some(seq(2 * round + 1)));
    }
}

/// Goal: a message sent after a mark was submitted has a higher number, whichever thread passes, and every number is
/// given once. A thread that reads the clock at t can read the number of every mark up to t. Method: threads that
/// submit and send, and one that reads the clock and then the last mark.
#[test]
fn a_message_that_follows_a_mark_has_a_higher_number() {
    let rounds = repeats(20_000);
    for engine in engines() {
        let (tx, mut rx) = engine.channel();
        let ended = Arc::new(AtomicBool::new(false));
        let authors: Vec<_> = (0..2)
            .map(|_| (engine.marker(), tx.new_lane()))
            .map(|(marker, mut tx)| {
                thread::spawn(move || {
                    let mut tickets = Vec::new();
                    for round in 0..rounds {
                        tickets.push(marker.submit());
                        tx.send((tickets.len() - 1) as u64).unwrap();
                        if round % 3 == 0 {
                            let made = marker.mark().unwrap();
                            assert!(made > tickets[tickets.len() - 1].seq().unwrap());
                        }
                    }
                    tickets.iter_mut().map(|ticket| ticket.wait().unwrap()).collect::<Vec<_>>()
                })
            })
            .collect();
        drop(tx);
        let (clock, marker, over) = (engine.clock(), engine.marker(), ended.clone());
        let reader = thread::spawn(move || {
            while !over.load(Relaxed) {
                let ticket = marker.submit();
                let now = clock.now();
                // Its number is known, or above the clock that was read.
                if let Some(number) = ticket.seq() {
                    assert!(number <= clock.now() || number > now);
                }
                let number = marker.mark().unwrap();
                assert!(ticket.seq().unwrap() < number, "it was submitted before");
            }
        });
        let mut received = Vec::new();
        for (number, _) in rx.messages() {
            received.push(number);
        }
        assert!(received.is_sorted());
        ended.store(true, Relaxed);
        reader.join().unwrap();
        let mut numbers: Vec<_> = received.clone();
        for author in authors {
            let marks = author.join().unwrap();
            assert!(marks.is_sorted());
            numbers.extend(marks);
        }
        numbers.sort_unstable();
        numbers.dedup();
        assert_eq!(numbers.len() as u64, 2 * rounds + received.len() as u64, "none twice");
    }
}

/// Goal: each message lies above the mark that its sender submitted just before. Method: the message brings that mark's
/// ticket to the receiver.
#[test]
fn the_receiver_finds_the_mark_below_the_message() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, mut rx) = engine.channel();
        let marker = engine.marker();
        let author = thread::spawn(move || {
            for _ in 0..50_000 {
                // The mark goes with the message.
                if tx.send(marker.submit()).is_err() {
                    break;
                }
            }
        });
        for (number, ticket) in rx.messages() {
            let marked = ticket.seq().expect("the receiver can read the mark");
            assert!(marked < number);
        }
        author.join().unwrap();
    });
}

/// Goal: a destructor can submit a mark, on any thread, and while the engine passes. Method: a value that marks when it
/// is dropped: unread, by a leaving receiver; in `recv`; in a continuation.
#[test]
fn a_destructor_can_mark() {
    for engine in engines() {
        let dropped = Arc::new(AtomicU64::new(0));
        let marks = || {
            let (marker, dropped) = (engine.marker(), dropped.clone());
            OnDrop::new(move || {
                drop(marker.submit());
                marker.mark().unwrap();
                dropped.fetch_add(1, SeqCst);
            })
        };
        let (mut tx, mut rx) = engine.channel();
        for _ in 0..4 {
            tx.send(marks()).unwrap();
        }
        drop(rx.recv().unwrap());
        drop(rx);
        assert_eq!(dropped.load(SeqCst), 4);
        let value = marks();
        drop(engine.marker().submit_then(move |_| drop(value)));
        until(|| dropped.load(SeqCst) == 5);
    }
}

/// Goal: a task waits for a mark, is woken once, and a dropped ticket wakes no task. Method: polls by hand.
#[test]
fn a_task_waits_for_a_mark() {
    let (waker, count) = counter();
    let engine = by_hand();
    let mut ticket = engine.marker().submit();
    poll_until_asleep(&mut ticket, &waker);
    let before = count.count();
    let mut dropped = engine.marker().submit();
    poll_until_asleep(&mut dropped, &waker);
    drop(dropped);
    engine.pass();
    assert_eq!(count.count(), before + 1);
    assert_eq!(now_or_never(&mut ticket), Some(Ok(seq(1))));
    assert_eq!(engine.clock().now(), seq(2), "a dropped ticket takes nothing back");
    drop(ticket);
    assert_eq!(Arc::strong_count(&count), 2, "no waker is left");
}

/// Goal: all threads and tasks that wait for marks are woken, whichever thread passes. Method: many of both, side by
/// side.
#[test]
fn many_wait_for_marks() {
    to_the_end(|| {
        for engine in engines() {
            let threads: Vec<_> = (0..4)
                .map(|nth| {
                    let marker = engine.marker();
                    thread::spawn(move || {
                        for _ in 0..2_000 {
                            if nth % 2 == 0 {
                                marker.submit().wait().unwrap();
                            } else {
                                block_on(marker.submit()).unwrap();
                            }
                        }
                    })
                })
                .collect();
            threads.into_iter().for_each(|thread| thread.join().unwrap());
            assert_eq!(engine.clock().now(), seq(8_000));
        }
    });
}

/// Goal: a mark ends a wait for the clock, by `submit` and by `mark`. Method: a parked thread, then the mark.
#[test]
fn a_mark_moves_the_clock() {
    to_the_end(|| {
        for at_once in [false, true] {
            let engine = Engine::new();
            let (clock, before) = (engine.clock(), parts::pass_requests(&engine));
            let sleeper = thread::spawn(move || clock.wait_for(seq(1)));
            until_kicked_since(&engine, before);
            let marker = engine.marker();
            let number = if at_once { marker.mark() } else { marker.submit().wait() };
            assert_eq!(number, Ok(seq(1)));
            assert_eq!(sleeper.join().unwrap(), Ok(seq(1)));
        }
    });
}

/// Goal: a closed engine gives no marks, and ends every wait for one. Method: tickets from before the close and after
/// it; a waiting thread.
#[test]
fn a_closed_engine_gives_no_marks() {
    to_the_end(|| {
        let engine = by_hand();
        let marker = engine.marker();
        let (mut waiting, mut ticket) = (marker.submit(), marker.submit());
        let prepared = marker.prepare();
        let before = parts::pass_requests(&engine);
        let (tx, _rx) = engine.channel::<u8>();
        let gate = marker.gate(&[tx.source()]).unwrap();
        let waiter = thread::spawn(move || waiting.wait());
        parts::poison(&engine);
        assert_eq!(waiter.join().unwrap(), Err(WaitError));
        assert!(parts::pass_requests(&engine) >= before);
        assert_eq!(ticket.wait(), Err(WaitError));
        assert_eq!(ticket.seq(), None);
        assert_eq!(gate.seq(), None);
        assert_eq!(block_on(gate), Err(WaitError));
        assert_eq!(prepared.fire().wait(), Err(WaitError));
        assert_eq!(marker.mark(), Err(WaitError));
        assert_eq!(block_on(marker.submit()), Err(WaitError));
    });
}

/// Goal: an orderly close numbers the submitted marks first. Method: marks, then close.
#[test]
fn a_close_numbers_what_was_submitted() {
    for engine in engines() {
        let mut tickets: Vec<_> = (0..10).map(|_| engine.marker().submit()).collect();
        let report = engine.close(Duration::from_secs(5));
        assert_eq!(report.clock, seq(10));
        assert!(tickets.iter_mut().all(|ticket| ticket.wait().is_ok()));
    }
}

/// Goal: prepared marks can be fired from many threads at once, and none is lost. Method: a barrier.
#[test]
fn what_was_prepared_fires_from_anywhere() {
    let engine = Engine::new();
    let barrier = Arc::new(Barrier::new(4));
    let threads: Vec<_> = (0..4)
        .map(|_| {
            let marker = engine.marker();
            let prepared: Vec<_> = (0..500).map(|_| marker.prepare()).collect();
            let unused = marker.prepare();
            let barrier = barrier.clone();
            thread::spawn(move || {
                barrier.wait();
                drop(unused);
                let mut tickets: Vec<_> =
                    prepared.into_iter().map(|prepared| prepared.fire()).collect();
                let numbers: Vec<_> = tickets.iter_mut().map(|t| t.wait().unwrap()).collect();
                assert!(numbers.is_sorted());
            })
        })
        .collect();
    threads.into_iter().for_each(|thread| thread.join().unwrap());
    assert_eq!(engine.clock().now(), seq(2_000));
}

/// Goal: timestamps cover marks. Method: the clock's record after a mark of each kind.
#[test]
fn marks_have_times() {
    let engine = Engine::builder().timestamps(true).build().unwrap();
    engine.marker().mark().unwrap();
    let first = engine.clock().read();
    assert_eq!(first.seq, seq(1));
    engine.marker().submit().wait().unwrap();
    let second = engine.clock().read();
    assert_eq!(second.seq, seq(2));
    assert!(first.published_at.unwrap() <= second.published_at.unwrap());
}
