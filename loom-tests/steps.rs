//! A step: a receiver numbers the messages of a broadcaster or an outbox without a pass, also for other receivers.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Wake, Waker};

use loom::thread;
use mainspring::parts::hold_shard;
use mainspring::{Broadcaster, Engine, Event, Group, Notice, Receiver, Seq};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;

models! {
    a_step_wakes_a_parked_member, 2, 300;
    a_step_wakes_a_stamping_broadcaster, 2, 300;
    a_step_wakes_a_broadcaster_that_waits_to_skip, 3, 1000;
    a_step_ends_a_wait_for_the_clock, 2, 200;
    o5_beside_a_step, 2, 100;
    a_step_does_not_pass_a_join, 4, 500;
    a_step_does_not_pass_a_mark, 2, 500;
    a_step_keeps_the_order_of_an_outbox, 2, 1000;
    the_step_of_an_outbox_wakes_its_target_each_time, 2, 100;
    another_holder_wakes_the_members_that_are_left, 2, 20;
}

/// A group whose members have had the broadcast 1. So the broadcaster requests no pass for the next.
fn scene<const N: usize>() -> (Engine, Group<u64>, Broadcaster<u64>, [Receiver<u64>; N]) {
    let engine = engine(2, 2);
    let group = engine.group();
    let mut members = [(); N].map(|()| group.subscribe());
    let mut all = group.broadcaster();
    mainspring::parts::let_stream(&all, false);
    all.send(1).unwrap();
    members.iter_mut().for_each(|member| assert_eq!(member.try_recv(), Ok(message(1))));
    expect_step(&engine);
    (engine, group, all, members)
}

fn message(number: u64) -> (Seq, u64) {
    (Seq::new(number), number)
}

/// The set-up has run no step, and some execution has to run one from here on.
fn expect_step(engine: &Engine) {
    assert_eq!(engine.stats().short_ways, 0);
    must_reach(&["a step"]);
}

fn note_steps(engine: &Engine) {
    if engine.stats().short_ways > 0 {
        reach("a step");
    }
}

fn a_step_wakes_a_parked_member() {
    let (engine, _group, mut all, [mut first, mut second]) = scene();
    let parking = thread::spawn(move || (second.recv(), second));
    all.send(2).unwrap();
    assert_eq!(first.try_recv(), Ok(message(2)));
    assert_eq!(parking.join().unwrap().0, Ok(message(2)));
    note_steps(&engine);
}

fn a_step_wakes_a_stamping_broadcaster() {
    let (engine, _group, mut all, [mut member]) = scene();
    let stamping = thread::spawn(move || (all.send_stamped(2), all));
    assert!(member.try_recv().into_iter().all(|it| it == message(2)));
    assert_eq!(stamping.join().unwrap().0, Ok(Seq::new(2)));
    note_steps(&engine);
}

/// The slots are free when their messages have numbers, and no member reports that.
fn a_step_wakes_a_broadcaster_that_waits_to_skip() {
    let engine = engine(1, 2);
    let group = engine.group::<u64>();
    let (mut member, mut all) = (group.subscribe_skipping(), group.broadcaster());
    mainspring::parts::let_stream(&all, false);
    all.send(1).unwrap();
    member.try_recv().unwrap();
    all.send(2).unwrap();
    expect_step(&engine);
    let sending = thread::spawn(move || (all.send(3), all));
    member.try_recv_event().unwrap();
    assert_eq!(sending.join().unwrap().0, Ok(()));
    note_steps(&engine);
}

fn a_step_ends_a_wait_for_the_clock() {
    let (engine, _group, mut all, [mut member]) = scene();
    all.send(2).unwrap();
    let clock = engine.clock();
    let waiting = thread::spawn(move || clock.wait_for(Seq::new(2)));
    assert_eq!(member.try_recv(), Ok(message(2)));
    assert!(waiting.join().unwrap().is_ok());
    note_steps(&engine);
}

fn o5_beside_a_step() {
    let (engine, _group, mut all, [mut first, mut second]) = scene();
    all.send(2).unwrap();
    let stepping = thread::spawn(move || (first.try_recv(), first));
    assert_eq!(second.caught_up_to(), Seq::new(1));
    assert_eq!(second.try_recv_event(), Ok(Event::Message(Seq::new(2), 2)));
    assert_eq!(stepping.join().unwrap().0, Ok(message(2)));
    note_steps(&engine);
}

/// The join finds the shard held, and only requests its pass. The first member can take the shard before that pass.
fn a_step_does_not_pass_a_join() {
    let (engine, group, mut all, [mut first]) = scene();
    let (mut new, receiving) = hold_shard(&first.address(), || {
        let new = group.subscribe();
        all.send(2).unwrap();
        (new, thread::spawn(move || (first.try_recv(), first)))
    });
    let (received, mut first) = receiving.join().unwrap();
    assert_eq!((received, new.try_recv()), (Ok(message(2)), Ok(message(2))));

    // After the join, steps are allowed again.
    all.send(3).unwrap();
    assert_eq!((first.try_recv(), new.try_recv()), (Ok(message(3)), Ok(message(3))));
    note_steps(&engine);
}

fn a_step_does_not_pass_a_mark() {
    let (engine, _group, mut all, [mut member]) = scene();
    let (marker, address) = (engine.marker(), member.address());
    let notifying = thread::spawn(move || {
        drop(marker.notify(&address, Notice::new(())).unwrap());
        all.send(3).unwrap();
        all
    });
    let early = member.try_recv_event();
    let _all = notifying.join().unwrap();
    let first = early.or_else(|_| member.try_recv_event());
    assert!(matches!(first, Ok(Event::Notice(seq, _)) if seq == Seq::new(2)), "{first:?}");
    assert_eq!(member.try_recv(), Ok(message(3)));
    note_steps(&engine);
}

fn a_step_keeps_the_order_of_an_outbox() {
    let engine = engine(2, 2);
    let [mut first, mut second] = [(); 2].map(|()| engine.receiver::<u64>());
    let mut out = engine.outbox();
    let targets = [&first, &second].map(|rx| out.add(&rx.address()).unwrap());
    for (number, (target, rx)) in (1..).zip(targets.into_iter().zip([&mut first, &mut second])) {
        out.send(target, number).unwrap();
        assert_eq!(rx.try_recv(), Ok(message(number)));
    }
    expect_step(&engine);

    let receiving = thread::spawn(move || (second.recv(), second));
    out.send(targets[1], 3).unwrap();
    out.send(targets[0], 4).unwrap();
    assert_eq!(first.try_recv(), Ok(message(4)));
    assert_eq!(receiving.join().unwrap().0, Ok(message(3)));
    note_steps(&engine);
}

/// The writer's step leaves the wake-up flag set, and the receiver relies on it in its next park.
fn the_step_of_an_outbox_wakes_its_target_each_time() {
    let engine = engine(2, 2);
    let (mut out, mut rx) = (engine.outbox(), engine.receiver::<u64>());
    let target = out.add(&rx.address()).unwrap();
    out.send(target, 1).unwrap();
    rx.try_recv().unwrap();
    expect_step(&engine);
    let receiving = thread::spawn(move || ([rx.recv(), rx.recv()], rx));
    out.send(target, 2).unwrap();
    out.send(target, 3).unwrap();
    assert_eq!(receiving.join().unwrap().0, [Ok(message(2)), Ok(message(3))]);
    note_steps(&engine);
}

/// Counts wake-ups. Not by loom's atomics: the model reads the count after its join.
#[derive(Default)]
struct WakeCount(AtomicUsize);

impl Wake for WakeCount {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Relaxed);
    }
}

/// A model wakes two members at a time. The fourth member can take the shard between the batches.
fn another_holder_wakes_the_members_that_are_left() {
    let (engine, _group, mut all, [mut polling, mut parked @ ..]) = scene::<4>();
    let woken = Arc::<WakeCount>::default();
    let waker = Waker::from(woken.clone());
    let mut waits = parked.each_mut().map(|member| member.recv_async());
    for wait in &mut waits {
        assert!(Pin::new(wait).poll(&mut Context::from_waker(&waker)).is_pending());
    }
    let other = thread::spawn(move || (polling.try_recv(), polling));
    all.send(2).unwrap();
    let _kept = other.join().unwrap();
    assert_eq!(woken.0.load(Relaxed), 3);
    note_steps(&engine);
}
