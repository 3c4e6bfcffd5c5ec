//! Mistakes in groups that were found and mended, each with the moment that showed it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use mainspring::{Drive, Engine, Event, Receiver, Seq, TrySendError};
use parking_lot::Mutex;

use super::{engine_and_group, parts, take};
use crate::support::{by_hand_with, repeats, until_kicked_since};

/// A wait that takes as long hangs.
const LONG: Duration = Duration::from_secs(10);

/// A value whose clone may panic.
#[derive(Debug)]
struct Shy(u64, bool);

impl Clone for Shy {
    fn clone(&self) -> Self {
        assert!(!self.1, "shy");
        Self(self.0, false)
    }
}

/// Goal: a message wakes its parked receiver, also the first one of a lane in use. Method: a broadcast to earlier
/// members, or to an empty group; then a new member parks.
#[test]
fn a_new_member_that_is_parked_wakes() {
    for (first, joins) in [(true, false), (true, true), (false, false)] {
        let (engine, group) = engine_and_group(8);
        let mut members: Vec<_> = (0..usize::from(first)).map(|_| group.subscribe()).collect();
        let mut all = group.broadcaster();
        all.send_stamped(1).unwrap();
        members.iter_mut().for_each(|member| assert!(member.recv().is_ok()));
        let mut newcomer = if joins { engine.receiver() } else { group.subscribe() };
        if joins {
            group.join(&newcomer.address()).unwrap();
        }
        let before = parts::pass_requests(&engine);
        let reader = thread::spawn(move || newcomer.recv_timeout(LONG));
        until_kicked_since(&engine, before);
        // Woken by the join, it looks once more, and parks again.
        (0..100).for_each(|_| thread::yield_now());
        all.send(2).unwrap();
        assert_eq!(reader.join().unwrap(), Ok((Seq::new(2), 2)), "{first} {joins}");
    }
}

/// Goal: O1, O4: a message has its own number, whatever happened to the ones before. Method: a run of five, of which
/// the second panics when it is cloned; each way to receive.
#[test]
fn the_next_message_has_its_own_number_after_a_panicking_clone() {
    type Way = fn(&mut Receiver<Shy>, &mut Vec<(u64, u64)>);
    const WAYS: [Way; 4] = [
        |rx, got| got.extend(rx.recv().map(|(seq, value)| (seq.get(), value.0))),
        |rx, got| got.extend(rx.try_recv().map(|(seq, value)| (seq.get(), value.0))),
        |rx, got| {
            if let Ok(Event::Message(seq, value)) = rx.recv_event() {
                got.push((seq.get(), value.0));
            }
        },
        |rx, got| {
            rx.handle_batch(9, |seq, value| got.push((seq.get(), value.0))).ok();
        },
    ];
    for way in WAYS {
        let (engine, group) = engine_and_group(8);
        let mut rx = group.subscribe();
        let mut all = group.broadcaster();
        engine.run_until_idle();
        all.send_batch((1..=5).map(|value| Shy(value, value == 2))).unwrap();
        let mut got = Vec::new();
        while got.len() < 4 {
            catch_unwind(AssertUnwindSafe(|| way(&mut rx, &mut got))).ok();
        }
        assert_eq!(got, [(1, 1), (3, 3), (4, 4), (5, 5)]);
    }
}

/// Goal: after a panic in `clone` the slot is free, and a removed member blocks no sender. Method: the last message
/// panics; then the member looks at it, or is removed.
#[test]
fn a_member_whose_clone_panicked_blocks_no_slot() {
    for removed in [false, true] {
        let engine = by_hand_with(1, 8);
        let group = engine.group();
        let mut rx = group.subscribe();
        let mut all = group.broadcaster();
        all.send(Shy(1, true)).unwrap();
        engine.run_until_idle();
        assert!(catch_unwind(AssertUnwindSafe(|| rx.try_recv())).is_err());
        if removed {
            group.remove(&rx.address());
            engine.run_until_idle();
        } else {
            assert_eq!(rx.len(), 0);
        }
        assert!(all.try_send(Shy(2, false)).is_ok());
    }
}

/// Goal: a sender that never had a receiver becomes a broadcaster like any other. Method: a clone of a sender whose
/// receiver had gone. Another thread makes the passes, since they may not end.
#[test]
fn a_sender_without_a_receiver_becomes_a_broadcaster() {
    let engine = Arc::new(by_hand_with(8, 8));
    let (sender, rx) = engine.channel();
    engine.run_until_idle();
    drop(rx);
    engine.run_until_idle();
    let group = engine.group();
    let mut member = group.subscribe();
    let mut all = sender.new_lane().into_broadcaster(&group).unwrap();
    all.send(1).unwrap();
    let (done, wait) = channel();
    let passes = engine;
    thread::spawn(move || {
        passes.run_until_idle();
        done.send(()).ok();
    });
    assert_eq!(wait.recv_timeout(LONG), Ok(()), "passes without end");
    assert_eq!(take(&mut member), [(1, 1)]);
}

/// What the hook of an engine does, once.
type Act = Arc<Mutex<Option<Box<dyn FnOnce() + Send>>>>;

/// An engine by hand whose hook does what is put there.
fn with_hook() -> (Arc<Engine>, Act) {
    let act: Act = Arc::default();
    let acts = act.clone();
    let drive = Drive::manual(move || {
        let act = acts.lock().take();
        if let Some(act) = act {
            act();
        }
    });
    (Arc::new(Engine::builder().drive(drive).build().unwrap()), act)
}

/// Goal: a leaving member gets what was numbered before, and no more: it leaves its two queues at one number, whichever
/// thread sends. Method: the hook, which is called between the two, passes, lets both senders send, and passes.
#[test]
fn a_member_leaves_at_one_sequence_number() {
    let (engine, act) = with_hook();
    let group = engine.group();
    let (alone, mut rx) = engine.channel();
    group.join(&rx.address()).unwrap();
    let mut casters = [group.broadcaster(), group.broadcaster()];
    engine.run_until_idle();
    casters.iter_mut().for_each(|all| all.send(0).unwrap());
    engine.run_until_idle();
    let inner = engine.clone();
    *act.lock() = Some(Box::new(move || {
        inner.run_until_idle();
        for value in 1..5 {
            casters.iter_mut().for_each(|all| all.send(value).unwrap());
            inner.run_until_idle();
        }
    }));
    assert!(group.leave(&rx.address()));
    engine.run_until_idle();
    let numbers: Vec<u64> = take(&mut rx).into_iter().map(|(number, _)| number).collect();
    assert_eq!(numbers, (1..=numbers.len() as u64).collect::<Vec<_>>(), "a gap");
    drop(alone);
}

/// Goal: the rest of an ended broadcaster goes to its members at that moment, until they leave or are removed. Method:
/// by hand; three messages numbered, one not; then it ends.
#[test]
fn the_rest_of_an_ended_broadcaster_is_for_its_members_only() {
    let engine = by_hand_with(8, 8);
    let group = engine.group();
    let (alone, mut joins) = engine.channel();
    let (mut leaves, mut is_removed) = (group.subscribe(), group.subscribe());
    let keeps = group.broadcaster();
    let mut all = group.broadcaster();
    all.send_batch(1..=3).unwrap();
    engine.run_until_idle();
    all.send(4).unwrap();
    drop(all);
    assert!(group.leave(&leaves.address()) && group.remove(&is_removed.address()));
    group.join(&joins.address()).unwrap();
    engine.run_until_idle();
    let got = [&mut joins, &mut leaves, &mut is_removed].map(take);
    assert_eq!(got, [Vec::new(), vec![(1, 1), (2, 2), (3, 3), (4, 4)], Vec::new()]);
    assert_eq!(is_removed.missed(), 3);
    drop((alone, keeps));
}

/// Goal: O4: no message comes twice, however a membership ends and begins again. Method: the hook, which is called
/// while a member leaves its two queues, makes it join again, and passes.
#[test]
fn a_member_that_joins_again_while_it_leaves_gets_nothing_twice() {
    let (engine, act) = with_hook();
    let group = engine.group();
    let (alone, mut rx) = engine.channel();
    group.join(&rx.address()).unwrap();
    let (mut one, mut two) = (group.broadcaster(), group.broadcaster());
    engine.run_until_idle();
    one.send(1).unwrap();
    two.send(2).unwrap();
    let (inner, group_again, address) = (engine.clone(), group.clone(), rx.address());
    *act.lock() = Some(Box::new(move || {
        group_again.join(&address).unwrap();
        inner.run_until_idle();
    }));
    assert!(group.leave(&rx.address()));
    engine.run_until_idle();
    let got = take(&mut rx);
    assert!(got.is_sorted_by(|one, next| one.0 < next.0), "{got:?}");
    drop((alone, one, two, group, act));
}

/// Goal: the member that blocks a broadcaster can be found and removed, also if it has left without having read
/// everything.
#[test]
fn a_member_that_left_and_does_not_read_can_be_removed() {
    let (_engine, group) = engine_and_group(2);
    let stuck = group.subscribe();
    let mut all = group.broadcaster();
    all.send(1).unwrap();
    all.send_stamped(2).unwrap();
    assert!(group.leave(&stuck.address()));
    assert_eq!(all.try_send(3), Err(TrySendError::Full(3)));
    assert_eq!(all.slowest().map(|slowest| slowest.member), Some(stuck.address()));
    group.remove(&stuck.address());
    assert_eq!(all.try_send(3), Ok(()));
}

/// Goal: `slowest` names a member while there is one. Method: behind the members is a removed one that holds a message.
#[test]
fn the_slowest_member_is_named_beside_a_removed_one() {
    let (engine, group) = engine_and_group(4);
    let (mut holder, member) = (group.subscribe(), group.subscribe());
    let mut all = group.broadcaster();
    engine.run_until_idle();
    all.send(1).unwrap();
    let address = holder.address();
    let held = holder.recv_ref().unwrap();
    assert!(group.remove(&address));
    assert_eq!(all.slowest().map(|slowest| slowest.member), Some(member.address()));
    drop(held);
}

/// Goal: `len` counts what was sent to this receiver. Method: it does not count what is sent after the receiver has
/// left.
#[test]
fn len_does_not_count_messages_after_leaving() {
    let (engine, group) = engine_and_group(4);
    let (left, stays) = (group.subscribe(), group.subscribe());
    let mut all = group.broadcaster();
    engine.run_until_idle();
    all.send_stamped(1).unwrap();
    assert!(group.leave(&left.address()));
    all.send_stamped(2).unwrap();
    assert_eq!((left.len(), stays.len()), (1, 2));
    assert_eq!(engine.stats().receivers[0].lag, 1);
}

/// Goal: a closed engine gives every value back, also to a new broadcaster.
#[test]
fn a_broadcaster_of_a_poisoned_engine_is_closed() {
    let (engine, group) = engine_and_group(2);
    let member = group.subscribe();
    parts::poison(&engine);
    let mut all = group.broadcaster();
    let results = [(); 4].map(|()| all.try_send(7));
    assert_eq!(results, [Err(TrySendError::Closed(7)); 4]);
    drop(member);
}

/// Goal: a new member gets what the same thread sends after `subscribe` has returned. Method: another thread passes all
/// the time.
#[test]
fn what_is_sent_after_subscribing_is_received() {
    let (engine, group) = engine_and_group(4);
    let mut all = group.broadcaster();
    let over = AtomicBool::new(false);
    let lost = thread::scope(|scope| {
        scope.spawn(|| {
            while !over.load(SeqCst) {
                engine.pass();
            }
        });
        let mut lost = Vec::new();
        for round in 0..repeats(3_000) {
            let mut rx = group.subscribe();
            let seq = all.send_stamped(round).unwrap();
            match rx.try_recv() {
                Ok(received) => assert_eq!(received, (seq, round)),
                Err(_) => lost.push((seq, rx.joined_at())),
            }
        }
        over.store(true, SeqCst);
        lost
    });
    assert!(lost.is_empty(), "{} are lost, first: {:?}", lost.len(), lost.first());
}

/// Goal: a batch after forgotten messages ends, and takes what is there. Method: two of four messages are forgotten, in
/// a lane of a sender and in one of a broadcaster; then a batch by value or by reference takes the rest. In another
/// thread, since it may not end.
#[test]
fn a_batch_after_forgotten_messages_ends() {
    for (alone, by_ref) in [(true, true), (true, false), (false, true), (false, false)] {
        let engine = by_hand_with(4, 8);
        let group = engine.group();
        let (mut tx, mut rx) = engine.channel();
        group.join(&rx.address()).unwrap();
        let mut all = group.broadcaster();
        let sent = if alone { tx.send_batch(1..=4) } else { all.send_batch(1..=4) };
        assert_eq!(sent.unwrap(), 4);
        engine.run_until_idle();
        (0..2).for_each(|_| std::mem::forget(rx.recv_ref().unwrap()));
        let (done, wait) = channel();
        thread::spawn(move || {
            let mut got = Vec::new();
            if by_ref {
                rx.handle_batch_ref(9, |_, &value| got.push(value)).unwrap();
            } else {
                rx.handle_batch(9, |_, value| got.push(value)).unwrap();
            }
            done.send(got).ok();
        });
        assert_eq!(wait.recv_timeout(LONG), Ok(vec![3, 4]), "alone {alone}, by reference {by_ref}");
    }
}

/// Goal: a forgotten message is read before its slot is written again, without a data race. Method: for the sanitizer;
/// a member reads and forgets two of three messages.
#[test]
fn a_forgotten_message_was_read_before_its_slot_is_written_again() {
    // The sanitizer reports a missing order at its first use, so a few rounds are enough.
    const COUNT: u64 = 5_000;
    let (_engine, group) = engine_and_group(2);
    let mut rx = group.subscribe();
    let mut all = group.broadcaster();
    let writer = thread::spawn(move || {
        for value in 0..COUNT {
            all.send([value; 4]).unwrap();
        }
    });
    for value in 0..COUNT {
        let message = rx.recv_ref().unwrap();
        assert_eq!(*message, [value; 4]);
        if value % 3 != 0 {
            std::mem::forget(message);
        }
    }
    writer.join().unwrap();
}
