//! Mistakes of earlier designs, and of earlier states of this one: each by name, with threads where it needs them and
//! with passes by hand where the moment matters.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;

use crate::support::{
    Counted, Drops, Letter, OnDrop, assert_whole, by_hand_with, listen, to_the_end, until,
    until_kicked_since,
};
use mainspring::parts::WithInbox;
use mainspring::{Engine, Reason, Receiver, RecvError, Sender, Seq, parts};

/// Goal: slots are freed at once, not when many of them are read. Method: a lane of 1,024, a thread that sends 1,025;
/// the receiver takes one and joins the thread.
#[test]
fn a_receiver_takes_one_of_1025_and_joins_its_senders_thread() {
    to_the_end(|| {
        let (mut tx, mut rx) = Engine::builder().capacity(1024).build().unwrap().channel();
        let sender = thread::spawn(move || (0..1025).for_each(|n| tx.send(n).unwrap()));
        assert_eq!(rx.recv().unwrap(), (Seq::new(1), 0));
        sender.join().unwrap();
        assert_eq!(rx.messages().count(), 1024);
    });
}

/// Goal: lanes that wait for one slow receiver are served in the order in which they came; a rotating start served two
/// of them 0 : 10,000. Method: by hand, four lanes of one message that are always full: the order in which they are
/// served repeats itself.
#[test]
fn a_slow_receiver_serves_its_lanes_in_turn() {
    let engine = by_hand_with(1, 1);
    let (tx, mut rx) = engine.channel();
    let mut lanes = [tx.new_lane(), tx.new_lane(), tx.new_lane(), tx];
    let mut served = Vec::new();
    for _ in 0..400 {
        for (lane, tx) in lanes.iter_mut().enumerate() {
            // Nearly always the lane is full.
            tx.try_send(lane).ok();
        }
        engine.run_until_idle();
        served.push(rx.try_recv().unwrap().1);
    }
    let turns: Vec<&[usize]> = served.chunks(4).skip(1).collect();
    assert!(turns.iter().all(|turn| *turn == turns[0]), "{served:?}");
    assert!((0..4).all(|lane| turns[0].contains(&lane)), "{:?}", turns[0]);
}

/// Goal: the end of a lane does not wait for its receiver, and delays nothing that follows for others. Nothing of the
/// lane is lost, and a lane that goes on is served after it. Method: an inbox of one entry without a reader.
#[test]
fn a_lane_ends_into_the_overflow_queue() {
    to_the_end(|| {
        let engine = Engine::new();
        let mut stuck = engine.options().inbox(1).receiver().unwrap();
        let mut goes_on = engine.sender(&stuck.address()).unwrap();
        let mut ends = goes_on.new_lane();
        goes_on.send_stamped(1).unwrap();
        ends.send_batch(2..=5).unwrap();
        drop(ends);
        let (mut other, mut receiver) = engine.channel();
        assert_eq!(other.send_stamped("moves on").unwrap(), Seq::new(6));
        assert_eq!(receiver.recv().unwrap(), (Seq::new(6), "moves on"));
        assert_eq!(goes_on.send_stamped(6).unwrap(), Seq::new(7));
        for number in 1..=5 {
            assert_eq!(stuck.recv().unwrap(), (Seq::new(number), number));
        }
        assert_eq!(stuck.recv().unwrap(), (Seq::new(7), 6));
        drop(goes_on);
        assert!(stuck.recv().is_err());
    });
}

/// Goal: the messages that an ended outbox leaves to overflow queues have their places in the one order, also beside
/// dropped targets, whether the end was seen before or after. Method: by hand; the numbers are known one by one.
#[test]
fn an_outbox_ends_into_overflow_queues_of_several_targets() {
    for gone_before in [true, false] {
        let engine = by_hand_with(64, 1);
        let mut receivers: Vec<Receiver<u64>> = (0..4).map(|_| engine.receiver()).collect();
        let mut out = engine.outbox();
        let targets: Vec<_> = receivers.iter().map(|rx| out.add(&rx.address()).unwrap()).collect();
        let order = [0, 1, 2, 3, 3, 0, 2, 1, 1, 3, 0, 0, 2, 3, 1];
        for (sent, &to) in order.iter().chain(&[0, 1, 2, 3]).rev().enumerate() {
            // The last of these are the first in order: one for each inbox, whose ring is full then.
            out.send(targets[to], 0).unwrap();
            if sent == 3 {
                engine.run_until_idle();
            }
        }
        let mut expected: [Vec<u64>; 4] = Default::default();
        let mut number = 0;
        for (sent, &to) in [3, 2, 1, 0].iter().chain(order.iter().rev()).enumerate() {
            if sent < 4 || to != 3 || !gone_before {
                number += 1;
                expected[to].push(number);
            }
        }
        let leaves = receivers.pop().unwrap();
        let leaves = if gone_before {
            drop(leaves);
            None
        } else {
            Some(leaves)
        };
        drop(out);
        engine.run_until_idle();
        drop(leaves);
        let (mut last, mut rest) = engine.channel();
        last.send(0).unwrap();
        engine.run_until_idle();
        assert_eq!(rest.try_recv().unwrap().0.get(), number + 1);
        for (rx, expected) in receivers.iter_mut().zip(&expected) {
            let numbers: Vec<_> = rx.messages().map(|(seq, _)| seq.get()).collect();
            assert_eq!(&numbers, expected, "gone before: {gone_before}");
        }
    }
}

/// Goal: a message that will never have a number blocks nothing, when only the next sender drives. Method: one thread;
/// receivers go with a message under way, of a sender and of an outbox.
#[test]
fn a_message_to_a_receiver_that_goes_leaves_the_clock_moving() {
    to_the_end(|| {
        let engine = Engine::builder().inbox(1).build().unwrap();
        let (mut tx, mut rx) = engine.channel();
        let mut out = engine.outbox();
        let stays = out.add(&rx.address()).unwrap();
        for round in 0..200 {
            let (mut lost, goes) = engine.channel();
            let target = out.add(&goes.address()).unwrap();
            (0..=round % 3).for_each(|_| lost.send(round).unwrap());
            (0..=round % 4).for_each(|_| out.send(target, round).unwrap());
            drop(goes);
            let before = engine.clock().now();
            assert!(tx.send_stamped(round).unwrap() > before);
            out.send(stays, round).unwrap();
            assert_eq!([rx.recv().unwrap().1, rx.recv().unwrap().1], [round; 2]);
            assert!(out.remove(target));
        }
    });
}

/// A value that, when it is dropped, sends another by `to`, and a 1 by `told`.
fn sends(to: Option<Sender<OnDrop>>, mut told: Sender<u32>) -> OnDrop {
    OnDrop::new(move || {
        if let Some(mut to) = to {
            // Its receiver is leaving: the value comes back, or is left there.
            to.send(sends(None, told.new_lane())).ok();
        }
        told.send(1).unwrap();
    })
}

/// Goal: a destructor may use the engine: it runs without a lock. Method: a receiver is dropped with values in its
/// lanes that send when they are dropped, to another receiver and into the one that leaves.
#[test]
fn a_values_drop_sends_into_the_same_engine() {
    to_the_end(|| {
        let engine = Engine::new();
        let (told, mut tell) = engine.channel();
        let (mut tx, rx) = engine.channel();
        let mut other = tx.new_lane();
        for _ in 0..3 {
            tx.send(sends(Some(tx.new_lane()), told.new_lane())).unwrap();
            other.send(sends(Some(other.new_lane()), told.new_lane())).unwrap();
        }
        other.stamped().unwrap();
        drop(rx);
        drop((tx, other, told));
        // Each of the six, and what each of them has tried to send.
        assert_eq!(tell.messages().count(), 6 * 2);
    });
}

/// Goal: a parked receiver is woken in the thread where it is parked now. Method: one receiver goes from thread to
/// thread, and parks in each.
#[test]
fn a_receiver_moves_to_another_thread_after_it_slept() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, mut rx) = engine.channel();
        for round in 0..50 {
            let kicks = parts::pass_requests(&engine);
            let sleeper = thread::spawn(move || (rx.recv().unwrap().1, rx));
            until_kicked_since(&engine, kicks);
            tx.send(round).unwrap();
            let received;
            (received, rx) = sleeper.join().unwrap();
            assert_eq!(received, round);
        }
    });
}

/// Owns a lane of the other.
struct Holds<T: Send + 'static>(#[expect(dead_code, reason = "dropped")] (Counted, Sender<T>));
struct Ping(#[expect(dead_code, reason = "dropped")] Holds<Pong>);
struct Pong(#[expect(dead_code, reason = "dropped")] Holds<Ping>);

/// Goal: values in two lanes that own each other's lanes are freed when both receivers are dropped. Method: they are
/// counted.
#[test]
fn queued_values_hold_each_others_senders() {
    for stamped in [false, true] {
        let (engine, drops) = (Engine::new(), Drops::default());
        let (mut ping, pings) = engine.channel();
        let (mut pong, pongs) = engine.channel();
        for _ in 0..5 {
            ping.send(Ping(Holds((drops.value(), pong.new_lane())))).unwrap();
            pong.send(Pong(Holds((drops.value(), ping.new_lane())))).unwrap();
        }
        if stamped {
            ping.stamped().unwrap();
            pong.stamped().unwrap();
        }
        drop((ping, pong));
        assert_eq!(drops.count(), 0);
        drop(pings);
        drop(pongs);
        assert_eq!(drops.count(), 10);
    }
}

/// Goal: a receiver whose last source ends while a clone of it joins does not close before the clone. Method: many
/// rounds, in each a chain of threads: clone, end, send, clone.
#[test]
fn a_clone_joins_while_the_original_ends() {
    fn hand_on(mut tx: Sender<u32>, rest: u32) {
        let clone = tx.new_lane();
        if rest > 0 {
            thread::spawn(move || hand_on(clone, rest - 1));
        }
        if rest.is_multiple_of(2) {
            tx.send(rest).unwrap();
        }
    }
    to_the_end(|| {
        let engine = Engine::builder().inbox(2).build().unwrap();
        for _ in 0..300 {
            let (tx, mut rx) = engine.channel();
            hand_on(tx, 8);
            let mut received: Vec<_> = rx.messages().map(|(_, rest)| rest).collect();
            received.sort_unstable();
            assert_eq!(received, [0, 2, 4, 6, 8]);
        }
    });
}

/// Goal: as above, at the one critical moment: a pass that finds the last source ended does not know the clone yet.
/// Method: idle lanes make passes long; when a new receiver has joined, a pass has just read the changes.
#[test]
fn a_clone_joins_while_a_pass_finds_the_original_ended() {
    to_the_end(|| {
        let engine = by_hand_with(4, 2);
        let idle = engine.receiver::<u32>();
        let lanes: Vec<_> = (0..3000).map(|_| engine.sender(&idle.address()).unwrap()).collect();
        let over = AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| {
                until(|| {
                    engine.pass();
                    over.load(Relaxed)
                });
            });
            let mut received = Vec::new();
            for round in 0..100 {
                let (mut tx, mut rx) = engine.channel();
                tx.send(round).unwrap();
                let newcomer = engine.receiver::<()>();
                until(|| newcomer.joined_at().is_some());
                let mut clone = tx.new_lane();
                drop(tx);
                received.push(rx.recv());
                let sent = clone.send(round);
                drop(clone);
                received.extend([
                    sent.map_err(|_| RecvError::Closed).and_then(|()| rx.recv()),
                    rx.recv(),
                ]);
            }
            over.store(true, Relaxed);
            for (round, received) in (0..).zip(received.chunks(3)) {
                assert!(received[..2].iter().all(|got| got.is_ok_and(|got| got.1 == round)));
                assert_eq!(received[2], Err(RecvError::Closed));
            }
        });
        drop(lanes);
    });
}

/// Goal: a later lane gets the index of an earlier one at their receiver only when nothing names the earlier one any
/// more. Method: thousands of senders come and go, some without a message, some into the overflow queue; the whole set
/// is there.
#[test]
fn an_index_of_a_lane_is_used_again_by_later_lanes() {
    let (authors, lives) = (2, 2500);
    to_the_end(move || {
        let engine = Engine::builder().capacity(8).inbox(4).build().unwrap();
        let mut rx = engine.receiver::<Letter>();
        let mut held_open = vec![engine.sender(&rx.address()).unwrap()];
        let address = rx.address();
        let letters = thread::scope(|scope| {
            let reader = scope.spawn(|| listen(&mut rx));
            let (engine, address) = (&engine, &address);
            let writers: Vec<_> = (0..authors)
                .map(|author| {
                    scope.spawn(move || {
                        for life in 0..lives {
                            let author = author * lives + life;
                            let mut tx = engine.sender(address).unwrap();
                            let mut out = engine.outbox();
                            let target = out.add(address).unwrap();
                            let mut letters =
                                (0..(life % 4) as u64).map(|index| Letter { author, index });
                            match life % 8 {
                                0..4 => letters.for_each(|letter| tx.send(letter).unwrap()),
                                4..7 => assert!(out.send_batch(target, letters).is_ok()),
                                _ => {
                                    tx.send_stamped(letters.next().unwrap()).unwrap();
                                    letters.for_each(|letter| out.send(target, letter).unwrap());
                                }
                            }
                        }
                    })
                })
                .collect();
            writers.into_iter().for_each(|writer| writer.join().unwrap());
            held_open.clear();
            reader.join().unwrap()
        });
        let counts: Vec<u64> = (0..authors * lives).map(|author| (author % 4) as u64).collect();
        assert_whole(&letters, &counts);
    });
}

/// Goal: a target number of an outbox stands for another receiver only when all messages to the first have their
/// numbers. Method: targets come and go under traffic, before small inboxes.
#[test]
fn an_outbox_uses_target_numbers_again_under_traffic() {
    let rounds = 2000;
    to_the_end(move || {
        let engine = Engine::builder().capacity(8).inbox(2).build().unwrap();
        let mut receivers: Vec<_> = (0..5).map(|_| engine.receiver::<Letter>()).collect();
        let addresses: Vec<_> = receivers.iter().map(Receiver::address).collect();
        let held_open: Vec<_> = addresses.iter().map(|to| engine.sender(to).unwrap()).collect();
        let letters = thread::scope(|scope| {
            let readers: Vec<_> =
                receivers.iter_mut().map(|rx| scope.spawn(move || listen(rx))).collect();
            let writers = [0, 1].map(|author| {
                let mut out = engine.outbox();
                let steady = [3, 4].map(|place: usize| out.add(&addresses[place]).unwrap());
                let addresses = &addresses;
                scope.spawn(move || {
                    let letter = |index| Letter { author, index };
                    for round in 0..rounds {
                        let place = round as usize;
                        let passing = out.add(&addresses[place % 3]).unwrap();
                        out.send(passing, letter(3 * round)).unwrap();
                        out.send(steady[place / 5 % 2], letter(3 * round + 1)).unwrap();
                        out.send(passing, letter(3 * round + 2)).unwrap();
                        assert!(out.remove(passing) && !out.remove(passing));
                        let refused = out.send(passing, letter(round)).unwrap_err();
                        assert_eq!(refused.reason, Reason::UnknownTarget);
                    }
                })
            });
            writers.into_iter().for_each(|writer| writer.join().unwrap());
            drop(held_open);
            readers.into_iter().flat_map(|reader| reader.join().unwrap()).collect::<Vec<_>>()
        });
        assert_whole(&letters, &[3 * rounds; 2]);
    });
}

/// Goal: an outbox may add a target and end within one pass: the pass that reads its end does not know the target yet.
/// This poisoned the engine; with messages to the target it gave numbers twice. Method: idle lanes make passes long;
/// when a new receiver has joined, a pass has just read the changes.
#[test]
fn an_outbox_adds_a_target_and_ends_while_a_pass_is_under_way() {
    to_the_end(|| {
        let engine = by_hand_with(64, 2);
        let idle = engine.receiver::<u64>();
        let lanes: Vec<_> = (0..3000).map(|_| engine.sender(&idle.address()).unwrap()).collect();
        engine.run_until_idle();
        let over = AtomicBool::new(false);
        let mut numbers = Vec::new();
        thread::scope(|scope| {
            scope.spawn(|| {
                while !over.load(Relaxed) {
                    engine.pass();
                }
            });
            for round in 0..100 {
                let mut receivers = [engine.receiver(), engine.receiver(), engine.receiver()];
                let mut out = engine.outbox();
                let first = out.add(&receivers[0].address()).unwrap();
                for _ in 0..2 {
                    // One run each, so that the ring of the inbox is full.
                    out.send(first, 0).unwrap();
                    until(|| out.is_empty() || idle.is_closed());
                }
                let mut other = engine.sender(&receivers[2].address()).unwrap();
                let newcomer = engine.receiver::<()>();
                until(|| newcomer.joined_at().is_some() || idle.is_closed());
                let second = out.add(&receivers[1].address()).unwrap();
                if round % 2 == 0 {
                    out.send(first, 1).unwrap();
                    out.send(second, 2).unwrap();
                    out.send(first, 3).unwrap();
                }
                drop(out);
                other.send_stamped(4).unwrap();
                drop(other);
                for rx in &mut receivers {
                    numbers.extend(rx.messages().map(|(seq, _)| seq.get()));
                }
            }
            over.store(true, Relaxed);
        });
        numbers.sort_unstable();
        let expected: Vec<u64> = (1..=100 * 3 + 50 * 3).collect();
        assert_eq!(numbers, expected);
        drop(lanes);
    });
}
