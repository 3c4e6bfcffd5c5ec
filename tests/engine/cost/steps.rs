//! Loops that poll, and receivers of single messages, run no pass or few.

use std::time::Duration;

use mainspring::{Engine, Event, Group, Merge, Receiver, Seq, TryRecvError, TrySendError, parts};

use crate::support::channels::{known_lanes, pass_on, small_engine, used_channel, used_senders};
use crate::support::executors::block_on;

const POLLS: usize = 2_000;

/// Goal: an empty poll leaves the shard alone: that of a receiver, of a subscriber, and of a merge, in each form.
#[test]
fn a_repeated_empty_poll_runs_no_pass() {
    let engine = Engine::new();
    let (_senders, mut rx) = known_lanes(&engine, 3);
    let group = engine.group();
    let (mut member, mut all) = (group.subscribe(), group.broadcaster());
    let ((_left, left), (_right, right)) = (engine.channel::<u8>(), engine.channel());
    let mut merge = left.merge(right).unwrap();
    all.send(1).unwrap();
    assert!(member.try_recv().is_ok());

    let passes = parts::passes(&engine);
    for _ in 0..POLLS {
        assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
        assert_eq!(rx.try_handle_batch(9, |_, _| ()), Err(TryRecvError::Empty));
        assert_eq!(member.try_recv_ref().err(), Some(TryRecvError::Empty));
        assert_eq!(merge.try_recv(), Err(TryRecvError::Empty));
    }
    assert_eq!(parts::passes(&engine), passes);
}

#[test]
fn a_loop_over_several_lanes_takes_a_step() {
    let engine = Engine::new();
    let (mut senders, mut rx) = known_lanes(&engine, 12);
    let passes = parts::shard_passes(&rx.address());
    for value in 0..POLLS {
        senders[value * 5 % 12].send(value).unwrap();
        assert_eq!(rx.try_recv().unwrap().1, value);
    }
    assert!(parts::shard_passes(&rx.address()) - passes < POLLS as u64 / 20);
}

#[test]
fn a_loop_at_a_full_lane_runs_one_pass() {
    let (mut tx, rx) = Engine::builder().capacity(2).build().unwrap().channel();
    tx.send_batch([1, 2]).unwrap();
    let passes = parts::shard_passes(&rx.address());
    (0..POLLS).for_each(|_| assert_eq!(tx.try_send(3), Err(TrySendError::Full(3))));
    assert!(parts::shard_passes(&rx.address()) - passes <= 1);
}

#[test]
fn a_poll_finds_each_of_many_lanes_without_a_pass() {
    let engine = small_engine();
    let mut rx = engine.receiver();
    let mut senders = used_senders(&engine, &mut rx, 200);
    let passes = parts::passes(&engine).unwrap();
    for value in 0..2_000 {
        pass_on(&mut senders[value as usize * 7 % 200], &mut rx, value);
        assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
    }
    let passes = parts::passes(&engine).unwrap() - passes;
    assert!(passes < 2_000 / 20, "{passes} passes");
}

#[test]
fn single_stamped_messages_take_no_pass() {
    let engine = Engine::new();
    let (mut plain, first) = used_channel(&engine);
    let (shared, second) = used_channel(&engine);
    let shared = shared.into_shared();
    let mut merge = Merge::new([first, second]).unwrap();

    let before = engine.stats().passes;
    for value in 0..1000 {
        plain.send_stamped(value).unwrap();
        merge.recv().unwrap();
        shared.send_stamped(value).unwrap();
        merge.try_recv().unwrap();
    }
    // A receiver whose lane has its wake-up flag runs a pass with each sweep.
    assert!(engine.stats().passes - before <= 2000 / 256);
}

/// Each message is sent when the receiver has read the one before. Now and then a pass serves other lanes.
///
/// Only a `Sender` reserves its own numbers. The stamped calls of a broadcaster or an outbox wait for a pass.
#[test]
fn single_messages_need_no_pass_in_any_form() {
    const COUNT: u64 = 640;
    type Form = fn(&mut Receiver<u64>) -> u64;
    let forms: [Form; 10] = [
        |rx| rx.recv().unwrap().1,
        |rx| rx.try_recv().unwrap().1,
        |rx| block_on(rx.recv_async()).unwrap().1,
        |rx| rx.recv_timeout(Duration::MAX).unwrap().1,
        |rx| only_value(|take| rx.handle_batch(8, take).unwrap()),
        |rx| only_value(|take| rx.try_handle_batch(8, take).unwrap()),
        |rx| *rx.try_recv_ref().unwrap(),
        |rx| message_of(rx.recv_event().unwrap()),
        |rx| message_of(rx.try_recv_event().unwrap()),
        |rx| message_of(block_on(rx.recv_event_async()).unwrap()),
    ];
    for (form, receive) in forms.iter().enumerate() {
        for kind in
            ["sender", "stamped", "stamped async", "progress", "behind", "broadcaster", "outbox"]
        {
            let engine = Engine::new();
            let group = engine.group();
            let mut rx = group.subscribe();
            let mut ahead = engine.receiver::<u64>();
            let _progress = (kind == "progress").then(|| rx.progress());
            rx.behind(&Vec::from_iter((kind == "behind").then(|| ahead.progress()))).unwrap();
            let mut send = source_of_kind(kind, &engine, &group, &rx);

            let before = parts::passes(&engine).unwrap();
            for value in 0..COUNT {
                send(value);
                assert_eq!(receive(&mut rx), value);
            }
            let passes = parts::passes(&engine).unwrap() - before;
            assert!(passes < COUNT / 32, "{passes} passes for form {form} of a {kind}");
        }
    }
}

/// Returns the value of a batch that has one message.
fn only_value(batch: impl FnOnce(&mut dyn FnMut(Seq, u64)) -> usize) -> u64 {
    let mut last = 0;
    assert_eq!(batch(&mut |_, value| last = value), 1);
    last
}

fn message_of(event: Event<u64>) -> u64 {
    let Event::Message(_, value) = event else { panic!("{event:?} is no message") };
    value
}

fn source_of_kind(
    kind: &str,
    engine: &Engine,
    group: &Group<u64>,
    rx: &Receiver<u64>,
) -> Box<dyn FnMut(u64)> {
    match kind {
        "broadcaster" => {
            let mut all = group.broadcaster();
            Box::new(move |value| all.send(value).unwrap())
        }
        "stamped" => {
            let mut tx = engine.sender(&rx.address()).unwrap();
            Box::new(move |value| _ = tx.send_stamped(value).unwrap())
        }
        "stamped async" => {
            let mut tx = engine.sender(&rx.address()).unwrap();
            Box::new(move |value| _ = block_on(tx.send_stamped_async(value)).unwrap())
        }
        "outbox" => {
            let mut out = engine.outbox();
            let to = out.add(&rx.address()).unwrap();
            Box::new(move |value| out.send(to, value).unwrap())
        }
        _ => {
            let mut tx = engine.sender(&rx.address()).unwrap();
            Box::new(move |value| tx.send(value).unwrap())
        }
    }
}
