//! The numbers that handles report agree with their documentation after fences, merges, `behind` and failed sends.

use std::thread;
use std::time::Duration;

use mainspring::{Engine, Merge, StampedError, parts};

use crate::support::executors::block_on;
use crate::support::{Drops, by_hand, seq, to_the_end, until};

#[test]
fn stamped_keeps_its_number_after_a_fence() {
    let engine = Engine::new();
    let group = engine.group();
    let mut rx = group.subscribe();
    let (mut tx, mut all) = (engine.sender(&rx.address()).unwrap(), group.broadcaster());
    let seqs = [tx.send_stamped(1).unwrap(), all.send_stamped(2).unwrap()];
    tx.new_lane().send_stamped(3).unwrap();
    engine.marker().fence(&[tx.source(), all.source()]).unwrap().wait().unwrap();

    assert!(all.is_closed() && !group.broadcaster().is_closed());
    assert!(tx.send(4).is_err() && all.send(5).is_err());
    assert_eq!([tx.stamped(), all.stamped()], seqs.map(Ok));
    assert_eq!([rx.recv().unwrap().0, rx.recv().unwrap().0], seqs);
}

#[test]
fn stamped_passes_over_a_value_that_came_back() {
    let (mut tx, rx) = Engine::new().channel();
    let mut unused = tx.new_lane();
    let first = tx.send_stamped(1).unwrap();
    drop(rx);
    assert!(tx.send(2).is_err() && unused.send(3).is_err());
    assert_eq!((tx.stamped(), unused.stamped()), (Ok(first), Err(StampedError::Closed)));
}

#[test]
fn stamped_of_an_outbox_is_not_the_number_of_its_mark() {
    let engine = by_hand();
    let (rx, mut out) = (engine.receiver(), engine.outbox());
    let to = out.add(&rx.address()).unwrap();
    assert_eq!(block_on(out.stamped_async()), Err(StampedError::NothingSent));
    out.send(to, 1).unwrap();
    let mark = out.submit();
    engine.run_until_idle();
    assert_eq!(mark.seq(), Some(seq(2)));
    assert_eq!((out.stamped(), block_on(out.stamped_async())), (Ok(seq(1)), Ok(seq(1))));
}

/// Goal: a gate stays shut while its sender lives: after a failed send, and for a clone that was closed from the start.
#[test]
fn a_gate_waits_for_a_sender_whose_receiver_has_gone() {
    for is_fenced in [false, true] {
        let engine = Engine::new();
        let (mut tx, rx) = engine.channel();
        drop(rx);
        assert!(tx.send(1).is_err());
        for tx in [tx.new_lane(), tx] {
            let source = tx.source();
            let gate = engine.marker().gate(std::slice::from_ref(&source)).unwrap();
            parts::pass_each_shard(&engine);
            assert_eq!((gate.seq(), source.has_ended()), (None, false));

            match is_fenced {
                true => drop(engine.marker().fence(std::slice::from_ref(&source)).unwrap()),
                false => drop(tx),
            }
            assert!(gate.seq().is_some() && source.has_ended());
        }
    }
}

#[test]
fn caught_up_to_does_not_fall_after_behind() {
    let engine = Engine::new();
    let ((mut to_slow, mut slow), (_open, mut rx)) = (engine.channel(), engine.channel::<u32>());
    let sent = to_slow.send_stamped(1).unwrap();
    assert_eq!(rx.caught_up_to(), sent);
    rx.behind(&[slow.progress()]).unwrap();
    assert_eq!(rx.caught_up_to(), sent);
    assert_eq!(Merge::from(rx).caught_up_to(), sent);
}

#[test]
fn a_merge_has_not_caught_up_to_the_older_message_of_a_new_input() {
    let engine = Engine::new();
    let ((mut to_late, late), (mut tx, mut rx)) = (engine.channel(), engine.channel());
    to_late.send_stamped("older").unwrap();
    tx.send("newer").unwrap();
    let (newer, _) = rx.recv().unwrap();

    let mut all = rx.merge(late).unwrap();
    assert_eq!(all.caught_up_to(), seq(0));
    assert_eq!(all.recv(), Ok((seq(1), "older")));
    assert_eq!(all.caught_up_to(), newer);
}

/// Goal: after a close, `catch_up` waits for the receivers ahead, also if it has no message of its own.
#[test]
fn catch_up_waits_for_the_receivers_ahead_after_a_close() {
    for is_member in [true, false] {
        to_the_end(move || {
            let engine = Engine::new();
            let orders = engine.group();
            let mut check = orders.subscribe();
            let mut desk = if is_member { orders.subscribe() } else { engine.receiver() };
            desk.behind(&[check.progress()]).unwrap();
            let sent = orders.broadcaster().send_stamped(1).unwrap();
            drop(engine.close(Duration::ZERO));

            let requests = parts::pass_requests(&engine);
            let desk = thread::spawn(move || (desk.catch_up(sent, |_, _| ()), desk));
            until(|| desk.is_finished() || parts::pass_requests(&engine) > requests);
            assert_eq!(check.messages().count(), 1);
            assert_eq!(desk.join().unwrap().0, Ok(usize::from(is_member)));
        });
    }
}

#[test]
fn a_message_that_was_lent_and_forgotten_is_not_unread() {
    for is_dropped in [false, true] {
        let engine = Engine::new();
        let (mut tx, mut rx) = engine.channel();
        tx.send_batch([1, 2]).unwrap();
        std::mem::forget(rx.recv_ref().unwrap());
        if is_dropped {
            drop(rx);
        } else {
            assert_eq!(rx.into_unread(), [2]);
        }
        assert_eq!(engine.close(Duration::ZERO).discarded_before, u64::from(is_dropped));
    }
}

#[test]
fn a_merge_drops_the_inputs_that_have_ended() {
    let (engine, drops) = (Engine::new(), Drops::default());
    let (_control, first) = engine.channel::<u32>();
    let mut all = Merge::from(first);
    for clients in 1..=20 {
        let ((mut tx, rx), witness) = (engine.channel(), drops.value());
        let input = rx.map(move |n| {
            let _kept = &witness;
            n
        });
        all = all.merge(input).unwrap();
        tx.send(1).unwrap();
        drop(tx);
        all.recv().unwrap();
        assert!(all.try_recv().unwrap_err().is_empty());
        assert_eq!((drops.count(), engine.stats().receivers.len()), (clients, 1));
    }
}

/// Goal: a step does not replace a run that a look has begun, whose messages would get other numbers.
#[test]
fn a_spin_keeps_the_run_that_the_last_look_has_begun() {
    let (mut tx, mut rx) = Engine::new().channel();
    tx.send(1).unwrap();
    rx.recv().unwrap();
    tx.send_stamped(2).unwrap();
    tx.send(3).unwrap();

    parts::begin_run_and_spin(&mut rx);
    assert_eq!([rx.recv(), rx.recv()], [Ok((seq(2), 2)), Ok((seq(3), 3))]);
}
