//! A waiter, or a receiver that does not read, costs the senders of other channels nothing.

use std::pin::pin;
use std::thread;

use mainspring::parts::WithInbox;
use mainspring::{Engine, Seq, parts};

use crate::support::channels::stream;
use crate::support::executors::{counter, poll_once, poll_until_asleep};
use crate::support::waiters::{FAR, RESTLESS, Restless, Traffic, WAITS, parked_receiver};
use crate::support::{ByHand, by_hand_with, passes_in, to_the_end};

/// Requested passes while many messages go by, with any number of parked receivers: at most what the last one to park
/// has caused.
const REQUESTS_MAX: u64 = 8;

/// Returns how many passes are requested for 10,000 messages of a channel, while other receivers are parked. The
/// channel has had `earlier` messages before those.
fn requests_beside(parked: usize, earlier: u64) -> u64 {
    to_the_end(move || {
        let engine = Engine::new();
        let (mut tx, mut rx) = engine.channel();
        let parked = Vec::from_iter((0..parked).map(|_| parked_receiver(&engine)));
        stream(&mut tx, &mut rx, earlier);

        let before = parts::pass_requests(&engine);
        stream(&mut tx, &mut rx, 10_000);
        let requests = parts::pass_requests(&engine) - before;

        for (mut tx, thread) in parked {
            tx.send(7).unwrap();
            assert_eq!(thread.join().unwrap(), 7);
        }
        requests
    })
}

/// A global count of parked threads would make every send ten times slower.
#[test]
fn a_parked_receiver_costs_a_busy_pair_no_extra_pass() {
    let requests = requests_beside(1, 0);
    assert!(requests <= REQUESTS_MAX, "{requests} requests");
}

#[test]
fn parked_receivers_cost_others_no_extra_pass() {
    // The first message of a lane always requests a pass.
    let requests = requests_beside(64, 1);
    assert!(requests <= REQUESTS_MAX, "{requests} requests");
}

/// A receiver with several full lanes, an outbox, and an ended lane. Unless `is_jammed`, it reads all of them.
fn jam(engine: &Engine, is_jammed: bool) -> impl Sized {
    let mut stuck = engine.options().capacity(2).inbox(1).receiver().unwrap();
    let mut lanes: Vec<_> = (0..8).map(|_| engine.sender(&stuck.address()).unwrap()).collect();
    let mut out = engine.outbox();
    let target = out.add(&stuck.address()).unwrap();
    for lane in &mut lanes {
        while lane.try_send(0).is_ok() {}
        engine.run_until_idle();
    }
    while out.try_send(target, 0).is_ok() {}
    drop(lanes.pop());
    engine.run_until_idle();
    assert_eq!(stuck.len(), 18);
    if !is_jammed {
        (0..18).for_each(|_| _ = stuck.try_recv().unwrap());
    }
    (stuck, lanes, out)
}

/// What it takes to bring messages from one end to the other.
#[derive(Debug, PartialEq, Eq)]
struct Costs {
    passes: u64,
    kicks: u64,
    short_ways: u64,
    hooks: u64,
    /// For each message, its number above the clock at the beginning, and its value.
    came: Vec<(u64, u64)>,
}

fn costs(by_hand: &ByHand, is_by_hand: bool, jammed: bool) -> Costs {
    let engine = &by_hand.engine;
    // The ends are there in any case, since `run_until_idle` passes every shard.
    let _jam = jam(engine, jammed);
    let (mut tx, mut rx) = engine.channel();
    engine.run_until_idle();
    let begin = engine.clock().now().get();
    let before = (engine.stats(), by_hand.hooks());
    let mut came = Vec::new();
    for burst in (0..500).map(|n| n % 7 + 1) {
        tx.send_batch(0..burst).unwrap();
        for _ in 0..burst {
            if is_by_hand {
                engine.run_until_idle();
            }
            let (seq, value) = rx.try_recv().unwrap();
            came.push((seq.get() - begin, value));
        }
        // The inbox is empty, and the receiver looks.
        assert!(rx.try_recv().is_err());
        tx.send(burst).unwrap();
        engine.run_until_idle();
        let (seq, value) = rx.recv().unwrap();
        came.push((seq.get() - begin, value));
    }
    let after = engine.stats();
    Costs {
        passes: after.passes - before.0.passes,
        kicks: after.kicks - before.0.kicks,
        short_ways: after.short_ways - before.0.short_ways,
        hooks: by_hand.hooks() - before.1,
        came,
    }
}

/// Goal: a receiver that does not read costs senders to other receivers nothing. Method: the same script beside a jam
/// and beside a receiver that has read takes the same passes, requests and calls of the hook; by hand, and where
/// callers drive.
#[test]
fn a_stuck_receiver_costs_the_others_nothing() {
    for is_by_hand in [true, false] {
        let [free, jammed] = [false, true].map(|jammed| {
            let mut by_hand = ByHand::new(64, 64);
            if !is_by_hand {
                by_hand.engine = Engine::builder().inbox(64).capacity(64).build().unwrap();
            }
            costs(&by_hand, is_by_hand, jammed)
        });
        assert!(free.passes >= 500 && free.came.len() > 2000, "{free:?}");
        assert_eq!(free, jammed);
    }
}

#[test]
fn beside_traffic_no_sender_claims_numbers_for_a_waiter() {
    for wait in WAITS {
        to_the_end(move || {
            let engine = Engine::new();
            let waiter = thread::spawn(wait(&engine, FAR));
            Traffic::new(&engine).run_until_watched();
            parts::poison(&engine);
            assert!(!waiter.join().unwrap());
        });
    }
}

/// Unlike a thread that watches, this waiter is in the list of the clock all the time.
#[test]
fn no_sender_claims_numbers_for_a_waiter_during_a_watch() {
    let engine = Engine::new();
    let (mut traffic, mut reached) = (Traffic::new(&engine), pin!(engine.clock().reached(FAR)));
    parts::while_watching(&engine, || {
        poll_until_asleep(&mut reached, &counter().0);
        assert_eq!(traffic.run(), 0);
    });
}

#[test]
fn a_waiting_stage_is_not_woken_by_other_channels() {
    for is_blocked in [false, true] {
        let engine = Engine::new();
        let group = engine.group();
        let (mut first, mut second, mut all) =
            (group.subscribe(), group.subscribe(), group.broadcaster());
        second.behind(&[first.progress()]).unwrap();
        if is_blocked {
            all.send_stamped(7).unwrap();
        }
        let ((waker, wakes), mut receiving) = (counter(), second.recv_async());
        poll_until_asleep(&mut receiving, &waker);

        let (before, mut traffic) = (wakes.count(), Traffic::new(&engine));
        assert_eq!((traffic.run(), wakes.count()), (0, before), "blocked: {is_blocked}");
    }
}

/// The receiver ahead does not read, and a sweep has reserved the number of its message.
#[test]
fn a_stage_behind_a_reserved_message_is_not_woken_by_other_channels() {
    let engine = Engine::new();
    let ((mut to_first, mut first), (mut tx, mut second)) = (engine.channel(), engine.channel());
    second.behind(&[first.progress()]).unwrap();
    to_first.send(0).unwrap();
    assert_eq!(first.handle_batch(1, |_, _| ()), Ok(1));
    to_first.send(1).unwrap();
    parts::sweep(&engine);
    tx.send_stamped(7).unwrap();
    let ((waker, wakes), mut receiving) = (counter(), second.recv_async());
    poll_until_asleep(&mut receiving, &waker);

    let before = wakes.count();
    assert_eq!((Traffic::new(&engine).run(), wakes.count()), (0, before));
}

/// Goal: tasks that wait for a far number do not keep a sending thread in passes. Method: one task waits for the end of
/// time; another's waker sends whenever a pass has woken it, so that there is always a message to be numbered.
#[test]
fn a_wait_for_a_far_number_does_not_keep_passes_running() {
    let engine = by_hand_with(1024, 1024);
    let (tx, _rx) = engine.channel();
    let mut far = engine.clock().reached(Seq::MAX);
    assert!(poll_once(&mut far, &counter().0).is_pending());

    let restless = Restless::start(&engine, tx);
    while engine.clock().now().get() < RESTLESS {
        let passes = passes_in(&engine, || _ = engine.pass());
        assert!(passes < 20, "{passes} in a row");
    }
    restless.stop();
}
