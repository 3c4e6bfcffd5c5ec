//! No frequent wait passes a heavy barrier, which would interrupt each core of the process.
//!
//! In most tests, one thread parks a task, does what wakes it, and completes it, again and again.

use std::pin::pin;

use mainspring::{Drive, Engine, Event, Merge, Seq, parts};

use crate::support::channels::read_all;
use crate::support::executors::{block_on, counter, poll_once, poll_until_asleep};
use crate::support::lanes::lanes;

/// Parks a future, and checks that `end_wait` wakes it and makes it ready.
#[track_caller]
fn park<F: Future>(future: F, end_wait: impl FnOnce()) -> F::Output {
    let ((waker, wakes), mut future) = (counter(), pin!(future));
    poll_until_asleep(&mut future, &waker);
    let before = wakes.count();
    end_wait();
    assert!(wakes.count() > before, "the task was not woken");
    // The task may yield for its budget.
    let outputs = (0..3).map(|_| poll_once(&mut future, &waker));
    let ready = |poll| if let std::task::Poll::Ready(output) = poll { Some(output) } else { None };
    outputs.filter_map(ready).next().expect("the task was woken for nothing")
}

/// The first parks may ask for fences, which takes a heavy barrier. More rounds follow than such a request lasts.
#[track_caller]
fn assert_no_heavy_barrier(mut round: impl FnMut()) {
    (0..100).for_each(|_| round());
    let before = parts::heavy_barriers();
    (0..600).for_each(|_| round());
    assert_eq!(parts::heavy_barriers() - before, 0);
}

fn small_engine() -> Engine {
    Engine::builder().capacity(1).build().unwrap()
}

/// The other tests can fail at all.
#[test]
fn a_park_after_a_stream_passes_one() {
    let (mut tx, mut rx) = Engine::new().channel();
    tx.send_batch(0..100).unwrap();
    assert_eq!(read_all(&mut rx).len(), 100);
    let before = parts::heavy_barriers();
    park(rx.recv_async(), || tx.send(1).unwrap()).unwrap();
    assert_eq!(parts::heavy_barriers() - before, 1);
}

#[test]
fn a_wait_for_messages_passes_none() {
    let engine = Engine::new();
    let (tx, mut rx) = engine.channel();
    let (mut senders, mut turns) = (lanes![tx; 3], (0..3).cycle());
    assert_no_heavy_barrier(|| {
        park(rx.recv_async(), || senders[turns.next().unwrap()].send(0).unwrap()).unwrap();
    });

    let mut outbox = engine.outbox();
    let to = outbox.add(&rx.address()).unwrap();
    assert_no_heavy_barrier(|| _ = park(rx.recv_async(), || outbox.send(to, 0).unwrap()).unwrap());

    let group = engine.group();
    let (member, mut all) = (group.subscribe(), group.broadcaster());
    let mut merge = Merge::new([rx, member]).unwrap();
    assert_no_heavy_barrier(|| {
        park(merge.recv_async(), || all.send(0).unwrap()).unwrap();
        park(merge.recv_async(), || senders[0].send(0).unwrap()).unwrap();
    });
}

#[test]
fn a_wait_for_free_slots_passes_none() {
    let engine = small_engine();
    let (mut tx, mut rx) = engine.channel();
    tx.send(0).unwrap();
    assert_no_heavy_barrier(|| park(tx.send_async(0), || _ = rx.recv().unwrap()).unwrap());
    let tx = tx.into_shared();
    assert_no_heavy_barrier(|| park(tx.send_async(0), || _ = rx.recv().unwrap()).unwrap());

    let group = engine.group();
    let (mut member, mut all) = (group.subscribe(), group.broadcaster());
    all.send(0).unwrap();
    assert_no_heavy_barrier(|| park(all.send_async(0), || _ = member.recv().unwrap()).unwrap());
    member.recv().unwrap();

    let mut outbox = engine.outbox();
    let to = outbox.add_group(&group).unwrap();
    outbox.send_next(to, 0).unwrap();
    assert_no_heavy_barrier(|| {
        park(outbox.send_next_async(to, 0), || _ = member.recv().unwrap()).unwrap();
    });
}

#[test]
fn a_wait_for_a_pass_passes_none() {
    let engine = Engine::builder().capacity(1).drive(Drive::manual(|| {})).build().unwrap();
    let (mut tx, mut rx) = engine.channel();
    assert_no_heavy_barrier(|| {
        park(tx.send_stamped_async(0), || engine.run_until_idle()).unwrap();
        rx.try_recv().unwrap();
    });

    let (mut outbox, mut other) = (engine.outbox(), engine.receiver());
    let targets = [outbox.add(&rx.address()).unwrap(), outbox.add(&other.address()).unwrap()];
    assert_no_heavy_barrier(|| {
        outbox.try_send(targets[0], 0).unwrap();
        park(outbox.send_async(targets[1], 0), || engine.run_until_idle()).unwrap();
        engine.run_until_idle();
        assert!(rx.try_recv().is_ok() && other.try_recv().is_ok());
    });
}

#[test]
fn a_wait_for_the_clock_passes_none() {
    let engine = Engine::new();
    let (clock, (mut tx, mut rx)) = (engine.clock(), engine.channel());
    let next = || Seq::new(clock.now().get() + 1);
    assert_no_heavy_barrier(|| {
        park(clock.reached(next()), || tx.send(0).unwrap()).unwrap();
        // A burst while there is no waiter.
        tx.send_batch([1, 2]).unwrap();
        (0..3).for_each(|_| _ = rx.recv().unwrap());
    });

    let mut watcher = engine.receiver::<u64>();
    assert_no_heavy_barrier(|| {
        while watcher.try_recv_event().is_ok() {}
        let event = park(watcher.recv_event_async(), || tx.send(0).unwrap());
        assert!(matches!(event, Ok(Event::Clock(_))));
        rx.recv().unwrap();
    });
}

#[test]
fn a_wait_for_a_progress_passes_none() {
    let group = Engine::new().group();
    let (mut first, mut second, mut tx) =
        (group.subscribe(), group.subscribe(), group.broadcaster());
    let progress = first.progress();
    second.behind(std::slice::from_ref(&progress)).unwrap();
    let mut handle = || assert!(first.recv().is_ok() && first.try_recv().is_err());
    assert_no_heavy_barrier(|| {
        park(progress.wait_handled_async(tx.send_stamped(0).unwrap()), &mut handle).unwrap();
        second.recv().unwrap();
        tx.send(0).unwrap();
        park(second.recv_async(), &mut handle).unwrap();
    });
}

#[test]
fn a_wait_for_a_state_passes_none() {
    let slot = Engine::new().slot::<u64>();
    let (mut publisher, mut latest) = (slot.publisher(), slot.latest());
    assert_no_heavy_barrier(|| {
        _ = park(latest.changed(), || _ = publisher.publish(0).unwrap()).unwrap();
    });
}

#[test]
fn a_member_that_is_dropped_passes_none() {
    let group = small_engine().group();
    let mut tx = group.broadcaster();
    let mut members = Vec::from_iter((0..700).map(|_| group.subscribe()));
    tx.send(0).unwrap();
    assert_no_heavy_barrier(|| drop(members.pop().unwrap()));
}

#[test]
fn joins_pass_no_heavy_barrier_beside_eager_lanes() {
    let mut feed = Engine::new().group().broadcaster();
    let before = parts::heavy_barriers();
    for line in 0..100 {
        let mut member = feed.group().subscribe();
        feed.send(line).unwrap();
        assert_eq!(read_all(&mut member), [line]);
    }
    assert_eq!(parts::heavy_barriers(), before);
}

#[test]
fn the_drop_of_a_receiver_passes_one_only_beside_a_live_sender_of_many_messages() {
    for drive in [Drive::default(), Drive::manual(|| {})] {
        let engine = Engine::builder().drive(drive).build().unwrap();
        for is_sender_kept in [false, true] {
            let (mut tx, rx) = engine.channel();
            tx.send_batch(0..100).unwrap();
            let _tx = is_sender_kept.then_some(tx);
            let before = parts::heavy_barriers();
            assert!(rx.into_unread().into_iter().eq(0..100));
            assert_eq!(parts::heavy_barriers() - before, u64::from(is_sender_kept));
        }
    }
}

#[test]
fn an_actor_with_a_short_life_passes_none() {
    let engine = Engine::new();
    // Its first message is there before it asks.
    assert_no_heavy_barrier(|| {
        let (mut handle, mut mailbox) = engine.channel();
        handle.send(1).unwrap();
        assert_eq!(block_on(mailbox.recv_async()).unwrap().1, 1);
        park(mailbox.recv_async(), || handle.send(2).unwrap()).unwrap();
        drop(mailbox);
    });
    assert_no_heavy_barrier(|| {
        let (handle, mut mailbox) = engine.channel();
        let (mut own, shared) = (handle.new_lane(), handle.into_shared());
        let (reply, answer) = engine.reply();
        let (_, reply) = park(mailbox.recv_async(), || shared.send(Some(reply)).unwrap()).unwrap();
        assert_eq!(park(answer, || reply.unwrap().send(7).unwrap()).unwrap().1, 7);

        own.send(None).unwrap();
        mailbox.close();
        assert_eq!(read_all(&mut mailbox).len(), 1);
        drop(mailbox);
        assert!(own.send(None).is_err() && shared.send(None).is_err());
    });
}

#[test]
fn a_task_that_fills_a_new_lane_passes_none() {
    let engine = Engine::builder().capacity(16).build().unwrap();
    assert_no_heavy_barrier(|| {
        let (mut tx, mut rx) = engine.channel();
        for _ in 0..3 {
            tx.send_batch(0..16).unwrap();
            let read = || (0..16).for_each(|_| _ = block_on(rx.recv_async()).unwrap());
            park(tx.reserve_async(), read).map(drop).unwrap();
        }
    });
}
