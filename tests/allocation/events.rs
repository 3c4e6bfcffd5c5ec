//! Marks, gates, notices, replies and merges leave no memory behind.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};

use mainspring::parts::WithInbox;
use mainspring::{Drive, Engine, Event, Merge, Notice};

use super::{asked_by, kept_by};

/// Runs cycles in each drive that passes on this thread, with a new engine, and asserts that they leave no memory
/// behind.
#[track_caller]
fn assert_leaves_nothing<S>(
    cycles: usize,
    mut set_up: impl FnMut(&Engine) -> S,
    mut cycle: impl FnMut(&Engine, &mut S),
) {
    for drive in [Drive::Callers, Drive::manual(|| {})] {
        let engine = Engine::builder().drive(drive).inbox(4).build().unwrap();
        let mut state = set_up(&engine);
        (0..200).for_each(|_| cycle(&engine, &mut state));
        let kept = kept_by(|| (0..cycles / 2).for_each(|_| cycle(&engine, &mut state)));
        assert_eq!(kept, 0, "of {cycles} cycles");
    }
}

/// Goal: marks leave nothing behind. Method: many thousands, in every way: read, unread, never fired, of an outbox,
/// with a continuation that has memory of its own.
#[test]
fn marks_leave_nothing_behind() {
    let set_up = |engine: &Engine| (engine.marker(), engine.outbox());
    assert_leaves_nothing(20_000, set_up, |engine, (marker, out)| {
        drop(marker.submit());
        drop(marker.prepare());
        let memory = Arc::new([7_u64; 4]);
        let other = memory.clone();
        drop(marker.submit_then(move |seq| assert!(seq.unwrap().get() > 0 && other[0] == 7)));
        drop(marker.prepare_then(move |_| drop(memory)));
        let ticket = out.submit();
        engine.run_until_idle();
        assert!(ticket.seq().is_some());
    });
}

/// Goal: gates leave nothing behind, open or closed. Method: two for each of many senders that end, one of them with a
/// continuation; and gates that stay closed until their engine is dropped.
#[test]
fn gates_leave_nothing_behind() {
    let set_up = |engine: &Engine| (engine.marker(), engine.channel::<u64>());
    // The engine forgets ended senders 32 at a time.
    assert_leaves_nothing(640 * 32, set_up, |engine, (marker, (_, rx))| {
        let mut tx = engine.sender(&rx.address()).unwrap();
        let (author, memory) = ([tx.source()], Box::new(7));
        let gate = marker.gate(&author).unwrap();
        drop(marker.gate_then(&author, move |seq| assert!(seq.is_ok() && *memory == 7)).unwrap());
        drop(marker.prepare_gate(&author).unwrap());
        tx.send(1).unwrap();
        drop(tx);
        engine.run_until_idle();
        assert!(gate.seq().is_some() && rx.try_recv().is_ok());
    });
    let shut = || {
        let engine = Engine::new();
        let (marker, (tx, rx)) = (engine.marker(), engine.channel::<u64>());
        for _ in 0..100 {
            let memory = Box::new(7);
            let gate = marker.gate_then(&[tx.source()], move |_| drop(memory)).unwrap();
            assert_eq!(gate.seq(), None);
        }
        drop((engine, marker));
        drop((rx, tx));
    };
    shut();
    assert_eq!(kept_by(|| (0..500).for_each(|_| shut())), 0);
}

/// Goal: notices leave nothing behind, however they end. Method: some that are received, one more than the inbox holds;
/// one that was never fired; some whose receiver goes.
#[test]
fn notices_leave_nothing_behind() {
    let set_up = |engine: &Engine| (engine.marker(), engine.channel::<u64>());
    assert_leaves_nothing(15_000, set_up, |engine, (marker, (_, rx))| {
        let notice = || Notice::new([7_u64; 4]);
        for _ in 0..5 {
            drop(marker.notify(&rx.address(), notice()).unwrap());
        }
        drop(marker.prepare_notice(&rx.address(), notice()).unwrap());
        engine.run_until_idle();
        let mut told = 0;
        while let Ok(event) = rx.try_recv_event() {
            told += usize::from(matches!(event, Event::Notice(..)));
        }
        assert_eq!(told, 5);
        let gone = engine.receiver::<u64>();
        let address = gone.address();
        drop(marker.notify(&address, notice()).unwrap());
        let late = marker.prepare_notice(&address, notice()).unwrap();
        drop(gone);
        drop(late.fire());
        drop(marker.notify(&address, notice()).unwrap_err());
        engine.run_until_idle();
    });
}

/// Goal: a receiver that was behind with its notices keeps no memory for them. Method: many notices come before the
/// first is read.
#[test]
fn a_crowd_of_notices_leaves_nothing_behind() {
    const NOTICES: usize = 20_000;
    let engine = Engine::builder().drive(Drive::manual(|| {})).build().unwrap();
    let (marker, (_tx, mut rx)) = (engine.marker(), engine.channel::<u64>());
    let mut cycle = |notices| {
        for _ in 0..notices {
            drop(marker.notify(&rx.address(), Notice::new(7)).unwrap());
        }
        engine.run_until_idle();
        for _ in 0..notices {
            assert!(matches!(rx.try_recv_event(), Ok(Event::Notice(..))));
        }
    };
    cycle(10);
    let kept = kept_by(|| cycle(NOTICES));
    assert!(kept < 1024, "{kept} bytes");
}

/// Goal: replies leave nothing behind, whichever end is dropped first. Method: answers that are taken, and answers to
/// dropped ends; each end is dropped first.
#[test]
fn replies_leave_nothing_behind() {
    assert_leaves_nothing(
        25_000,
        |_| (),
        |engine, ()| {
            let (reply, mut answer) = engine.reply();
            reply.send(Box::new(7)).unwrap();
            engine.run_until_idle();
            assert_eq!(*answer.try_take().unwrap().1, 7);
            let (reply, answer) = engine.reply();
            let ticket = reply.submit(Box::new(8)).unwrap();
            drop((answer, ticket));
            let (reply, answer) = engine.reply();
            drop(answer);
            assert_eq!(*reply.send(Box::new(9)).unwrap_err().value, 9);
            let (reply, mut answer) = engine.reply::<Box<u64>>();
            drop(reply);
            assert!(answer.try_take().is_err());
        },
    );
}

/// Goal: a question takes one allocation, also if its task parks. Method: polls before and after the answer.
#[test]
fn a_question_allocates_once() {
    let (engine, mut cx) = (Engine::new(), Context::from_waker(Waker::noop()));
    let mut ask = || {
        let (reply, mut answer) = engine.reply();
        (0..3).for_each(|_| assert!(Pin::new(&mut answer).poll(&mut cx).is_pending()));
        reply.send(7).unwrap();
        assert!(Pin::new(&mut answer).poll(&mut cx).is_ready());
    };
    // The first one makes the engine's seats for waiting answers.
    ask();
    assert_eq!(asked_by(ask).0, 1);
}

/// Goal: inputs that come and go leave nothing in a merge. Method: each new receiver has the merge appended to it.
#[test]
fn a_merge_keeps_nothing_of_the_inputs_that_have_ended() {
    let set_up = |engine: &Engine| {
        let (tx, rx) = engine.channel::<u64>();
        (tx, Some(Merge::from(rx)))
    };
    assert_leaves_nothing(1_000, set_up, |engine, (_, place)| {
        let (tx, rx) = engine.channel();
        let merged = rx.merge(place.take().unwrap()).unwrap();
        let merge = place.insert(merged);
        drop(tx);
        engine.run_until_idle();
        (0..3).for_each(|_| assert!(merge.try_recv().is_err()));
    });
}
