//! A sweep, or a sender, claims numbers without the lock of their shard, while the threads of that shard are at work.

use std::sync::Arc;
use std::task::{Context, Wake, Waker};

use loom::thread;
use mainspring::parts::{ClockCell, RangeCell, SeqState, hold_shard, send_with_pass, sweep};
use mainspring::{Drive, Engine, Event, Seq};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;
use crate::shards::{absorb, used_channel};

models! {
    a_range_is_claimed_once, 3, 100;
    a_swept_message_has_one_number, 2, 70;
    an_allotment_limits_the_clock_of_its_receiver, 2, 10;
    the_floor_takes_the_place_of_an_allotment, 2, 10;
    a_sweep_beside_a_pass_forgets_no_message, 2, 100;
    a_sweep_keeps_a_mark_of_an_outbox_in_its_place, 2, 20;
    a_sweep_passes_no_mark_that_a_pass_has_queued, 2, 100;
    a_sweep_may_meet_the_move_of_its_shard, 2, 100;
    a_waiter_for_progress_ends_beside_a_sweep, 2, 100;
    run_until_idle_leaves_no_message_to_a_sweep, 2, 500;
    run_until_idle_waits_for_the_pass_of_a_sweep, 2, 25;
}

/// Sweeps on a thread of its own.
pub(crate) fn sweep_beside(engine: &Engine) -> thread::JoinHandle<()> {
    let engine = engine.clone();
    thread::spawn(move || sweep(&engine))
}

/// The claimer, the holder, and a run of the holder's that follows.
fn a_range_is_claimed_once() {
    must_reach(&["claimed", "taken over", "withdrawn"]);
    let shared = Arc::new((ClockCell::new(0), RangeCell::default()));
    let claimer = thread::spawn({
        let shared = shared.clone();
        move || shared.1.claim(&shared.0, 2, || true)
    });
    let (clock, range) = &*shared;
    range.cancel();
    let taken_over = clock.take_over(|| (range.get(clock) == SeqState::Pending).then_some(2));
    let next = clock.claim_run(1);
    let claimed = claimer.join().unwrap();
    assert_eq!(clock.now(), next, "no number is claimed after the range was settled");
    reach(match (claimed.map(Seq::get), taken_over, next) {
        (Some(2), None, 3) => "claimed",
        (None, Some(2), 3) => "taken over",
        (None, None, 1) => "withdrawn",
        other => panic!("{other:?}"),
    });
}

/// The receiver takes a step, or runs a pass.
fn a_swept_message_has_one_number() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = used_channel(&engine);
    tx.send(1).unwrap();
    let sweeper = sweep_beside(&engine);
    assert_eq!(rx.try_recv(), Ok((Seq::new(2), 1)));
    sweeper.join().unwrap();
    assert_eq!(engine.clock().now(), Seq::new(2));
}

fn an_allotment_limits_the_clock_of_its_receiver() {
    must_reach(&["the clock covers the message"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = used_channel(&engine);
    tx.send(1).unwrap();
    let clock = engine.clock();
    let receiver = thread::spawn(move || (clock.now(), rx.caught_up_to(), rx));
    sweep(&engine);
    let (now, received, _rx) = receiver.join().unwrap();
    assert_eq!(received, Seq::new(1));
    if now == Seq::new(2) {
        reach("the clock covers the message");
    }
}

/// The sender's pass hands the allotted message out, while the receiver reads its clock.
fn the_floor_takes_the_place_of_an_allotment() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = used_channel(&engine);
    tx.send(1).unwrap();
    sweep(&engine);
    let receiver = thread::spawn(move || (rx.caught_up_to(), rx));
    send_with_pass(&mut tx, 2).unwrap();
    assert_eq!(receiver.join().unwrap().0, Seq::new(1));
}

/// The pass is one for another lane of the shard. It may have read the first lane's tail too early.
fn a_sweep_beside_a_pass_forgets_no_message() {
    let engine = engine(2, 4);
    let (mut tx, _rx) = used_channel(&engine);
    let mut second = tx.new_lane();
    send_with_pass(&mut second, 0).unwrap();
    let sender = thread::spawn(move || (send_with_pass(&mut second, 1).unwrap(), second));
    tx.send(1).unwrap();
    sweep(&engine);
    let _kept = sender.join().unwrap();
    assert_eq!(engine.clock().now(), Seq::new(4));
}

fn a_sweep_keeps_a_mark_of_an_outbox_in_its_place() {
    let engine = engine(4, 4);
    let (mut out, mut rx) = (engine.outbox(), engine.receiver());
    let target = out.add(&rx.address()).unwrap();
    out.send(target, 0_u64).unwrap();
    rx.recv().unwrap();
    out.send(target, 1).unwrap();
    // The sweep can come between the release of the shard and the pass that the mark has requested.
    let (mark, sweeper) = hold_shard(&rx.address(), || {
        let mark = out.submit();
        out.send(target, 2).unwrap();
        (mark, sweep_beside(&engine))
    });
    sweeper.join().unwrap();
    assert_eq!([rx.try_recv(), rx.try_recv()], [Ok((Seq::new(2), 1)), Ok((Seq::new(4), 2))]);
    assert_eq!(mark.seq(), Some(Seq::new(3)));
}

/// A pass reads the tail, and then takes two marks. The messages before the second are not in that tail.
fn a_sweep_passes_no_mark_that_a_pass_has_queued() {
    let engine = engine(4, 4);
    let (mut out, mut rx) = (engine.outbox(), engine.receiver());
    let (target, address) = (out.add(&rx.address()).unwrap(), rx.address());
    out.send(target, 0_u64).unwrap();
    rx.recv().unwrap();

    // The pass wakes this task, whose waker sweeps before the next pass.
    let waker = Waker::from(Arc::new(Sweeps(engine.clone())));
    let mut receiving = std::pin::pin!(rx.recv_async());
    assert!(receiving.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
    let author = hold_shard(&address, || {
        out.send(target, 1).unwrap();
        let first = out.submit();
        thread::spawn(move || {
            out.send(target, 2).unwrap();
            let second = out.submit();
            out.send(target, 3).unwrap();
            (first, second, out)
        })
    });
    let (first, second, _out) = author.join().unwrap();
    assert_eq!([first.seq(), second.seq()], [Some(Seq::new(3)), Some(Seq::new(5))]);
    assert_eq!(engine.clock().wait_for(Seq::new(6)), Ok(Seq::new(6)));
}

/// A waker that sweeps.
struct Sweeps(Engine);

impl Wake for Sweeps {
    fn wake(self: Arc<Self>) {
        sweep(&self.0);
    }
}

fn a_sweep_may_meet_the_move_of_its_shard() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = used_channel(&engine);
    tx.send(1).unwrap();
    let joiner = absorb(&engine, &rx);
    sweep(&engine);
    let _kept = joiner.join().unwrap();
    assert_eq!(engine.clock().now(), Seq::new(2));
    assert_eq!(rx.try_recv(), Ok((Seq::new(2), 1)));
    assert!(!matches!(rx.try_recv_event(), Ok(Event::Clock(_))), "a number was claimed twice");
}

/// The allotment is for another target of an outbox, which never reads. It limits the clock of the whole shard.
fn a_waiter_for_progress_ends_beside_a_sweep() {
    let engine = engine(2, 2);
    let mut out = engine.outbox();
    let (mut unread, mut idle) = (engine.receiver(), engine.receiver::<u64>());
    let (target, progress) = (out.add(&unread.address()).unwrap(), idle.progress());
    out.add(&idle.address()).unwrap();
    out.send(target, 0_u64).unwrap();
    unread.recv().unwrap();
    out.send(target, 1).unwrap();
    let sweeper = sweep_beside(&engine);
    assert_eq!(progress.wait_handled(Seq::new(2)), Ok(Seq::new(2)));
    sweeper.join().unwrap();
}

/// The sweep may hold its list, or have allotted numbers that it has yet to claim.
fn run_until_idle_leaves_no_message_to_a_sweep() {
    let engine = engine(2, 2);
    let mut channels = [used_channel(&engine), used_channel(&engine)];
    channels.iter_mut().for_each(|(tx, _)| tx.send(1).unwrap());
    let sweeper = sweep_beside(&engine);
    engine.run_until_idle();
    assert_eq!(engine.clock().now(), Seq::new(4));
    sweeper.join().unwrap();
    assert_eq!(engine.clock().now(), Seq::new(4), "a number was claimed twice");
}

/// The sweep of `Engine::pass` locks the shard. The receiver runs no pass, so the message has to be in its inbox.
fn run_until_idle_waits_for_the_pass_of_a_sweep() {
    let engine = Engine::builder().capacity(2).drive(Drive::manual(|| {})).build().unwrap();
    let (mut tx, mut rx) = engine.channel();
    tx.send(1).unwrap();
    let passing = thread::spawn({
        let engine = engine.clone();
        move || engine.pass()
    });
    tx.send(2).unwrap();
    engine.run_until_idle();
    assert_eq!([rx.try_recv(), rx.try_recv()], [Ok((Seq::new(1), 1)), Ok((Seq::new(2), 2))]);
    passing.join().unwrap();
}
