//! Heavy barriers that the light barrier of a pass hides in most models. Here no pass comes between.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Waker};

use loom::thread;
use mainspring::parts::WithInbox;
use mainspring::parts::hold_shard;
use mainspring::{Drive, Engine, Seq};

use crate::harness::models;
use crate::isolation::WakeUps;
use crate::promises::engine;
use crate::shards::used_channel;

models! {
    a_task_wakes_for_a_mark_while_its_shard_is_held, 2, 5;
    a_flag_that_a_pass_sets_misses_no_message, 3, 15;
    a_flag_that_a_pass_keeps_misses_no_message, 2, 5;
    a_parked_receiver_that_joins_misses_no_broadcast, 2, 5;
}

/// Polls a future once. Returns what counts its wake-ups, or none if it is ready.
fn park(future: impl Future + Unpin) -> Option<Arc<WakeUps>> {
    let wake_ups = Arc::new(WakeUps::default());
    let waker = Waker::from(wake_ups.clone());
    pin!(future).poll(&mut Context::from_waker(&waker)).is_pending().then_some(wake_ups)
}

fn a_task_wakes_for_a_mark_while_its_shard_is_held() {
    let engine = engine(1, 1);
    let (mut rx, marker) = (engine.receiver::<u64>(), engine.marker());
    let mut reached = rx.progress().wait_handled_async(Seq::new(1));
    hold_shard(&rx.address(), || {
        let marking = thread::spawn(move || marker.mark().unwrap());
        let parked = park(&mut reached);
        marking.join().unwrap();
        assert!(parked.is_none_or(|wake_ups| wake_ups.count() > 0));
    });
}

/// An engine with one shard has no sweeps: a pass sets the flag for the waiter of the clock. Another thread sends
/// meanwhile, and calls the hook if it sees the flag.
fn a_flag_that_a_pass_sets_misses_no_message() {
    let hooks = Arc::new(AtomicUsize::new(0));
    let counted = hooks.clone();
    let drive = Drive::manual(move || _ = counted.fetch_add(1, Relaxed));
    let engine = Engine::builder().capacity(2).inbox(2).drive(drive).build().unwrap();
    let ((mut tx, _rx), clock) = (engine.channel(), engine.clock());
    tx.send(0).unwrap();
    engine.run_until_idle();
    let mut reached = pin!(clock.reached(Seq::new(2)));
    let wake_ups = park(&mut reached).unwrap();

    let before = hooks.load(Relaxed);
    let sender = thread::spawn(move || (tx.send(1).unwrap(), tx));
    engine.pass();
    let _tx = sender.join().unwrap();
    assert!(wake_ups.count() > 0 || hooks.load(Relaxed) > before);
}

/// The pass of one thread keeps the flag for the waiter of the clock. Another thread sends meanwhile.
fn a_flag_that_a_pass_keeps_misses_no_message() {
    let engine = engine(2, 2);
    let ((mut tx, rx), clock) = (used_channel(&engine), engine.clock());
    let mut reached = pin!(clock.reached(Seq::new(3)));
    let wake_ups = park(&mut reached).unwrap();
    let sender = hold_shard(&rx.address(), || {
        tx.send(1).unwrap();
        thread::spawn(move || (tx.send(2).unwrap(), tx))
    });
    let _tx = sender.join().unwrap();
    assert!(wake_ups.count() > 0);
}

/// The receiver has the group's shard already, so its join takes one pass. The holder of the shard runs that pass,
/// beside a broadcast that is sent after the join.
fn a_parked_receiver_that_joins_misses_no_broadcast() {
    let engine = engine(2, 4);
    let (group, mut joining) = (engine.group::<u64>(), engine.receiver());
    let (mut member, mut all, mut out) = (group.subscribe(), group.broadcaster(), engine.outbox());
    let address = joining.address();
    out.add(&member.address()).unwrap();
    out.add(&address).unwrap();
    mainspring::parts::let_stream(&all, false);
    all.send(1).unwrap();
    member.recv().unwrap();
    let mut receiving = pin!(joining.recv_async());
    let wake_ups = park(&mut receiving).unwrap();

    let broadcaster = hold_shard(&address, || {
        group.join(&address).unwrap();
        thread::spawn(move || (all.send(2).unwrap(), all))
    });
    let _all = broadcaster.join().unwrap();
    assert!(wake_ups.count() > 0);
}
