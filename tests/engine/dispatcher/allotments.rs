//! A sweep gives numbers to the unread messages of other channels, and does not lock their shards for that.

use std::time::Duration;

use mainspring::parts::WithInbox;
use mainspring::{Engine, Event, Receiver, Sender, parts};

use crate::support::channels::used_channel;
use crate::support::seq;

/// Sweeps as a receiver of another channel does, and returns the clock after that.
fn sweep(engine: &Engine) -> u64 {
    engine.receiver::<()>().try_recv_event().ok();
    engine.clock().now().get()
}

/// Takes all messages that are there, with their numbers.
fn received(rx: &mut Receiver<u64>) -> Vec<(u64, u64)> {
    std::iter::from_fn(|| rx.try_recv().ok()).map(|(seq, value)| (seq.get(), value)).collect()
}

#[test]
fn unread_messages_get_their_numbers_without_a_pass() {
    let engine = Engine::builder().capacity(4096).inbox(2).build().unwrap();
    let (mut tx, mut rx) = used_channel(&engine);
    let passes = parts::shard_passes(&rx.address());
    // More runs than the inbox's ring has entries, and one that takes several turns.
    let mut sent = 1;
    for len in [1, 2, 3000, 1, 1] {
        (0..len).for_each(|offset| tx.send(sent + 1 + offset).unwrap());
        sent += len;
        assert_eq!([sweep(&engine), sweep(&engine)], [sent, sent]);
    }
    assert_eq!(parts::shard_passes(&rx.address()), passes);
    assert_eq!(rx.caught_up_to(), seq(1));

    tx.send(sent + 1).unwrap();
    assert_eq!(received(&mut rx), Vec::from_iter((2..=sent + 1).map(|number| (number, number))));
}

#[test]
fn a_swept_broadcast_is_for_the_members_of_that_moment() {
    let engine = Engine::builder().inbox(1).build().unwrap();
    let group = engine.group();
    let (mut first, mut all) = (group.subscribe(), group.broadcaster());
    all.send(1).unwrap();
    first.recv().unwrap();
    for number in 2..=5 {
        all.send(number).unwrap();
        assert_eq!(sweep(&engine), number);
    }
    let mut second = group.subscribe();
    all.send(6).unwrap();
    assert_eq!(received(&mut first), [(2, 2), (3, 3), (4, 4), (5, 5), (6, 6)]);
    assert_eq!(received(&mut second), [(6, 6)]);
}

#[test]
fn a_swept_outbox_keeps_its_order_and_the_progress_of_its_other_targets() {
    let engine = Engine::new();
    let (mut out, mut rx) = (engine.outbox(), [(); 3].map(|()| engine.receiver()));
    let targets = rx.each_ref().map(|rx| out.add(&rx.address()).unwrap());
    let idle = rx[2].progress();
    for (at, number) in [(0, 1), (1, 2)] {
        out.send(targets[at], number).unwrap();
        rx[at].recv().unwrap();
    }

    let passes = parts::shard_passes(&rx[0].address());
    (3..=7).for_each(|number| out.send(targets[number as usize % 2], number).unwrap());
    assert_eq!(sweep(&engine), 7);
    assert_eq!([idle.now(), rx[2].caught_up_to(), rx[1].caught_up_to()], [seq(7), seq(7), seq(2)]);
    engine.stats();
    assert_eq!(parts::shard_passes(&rx[0].address()), passes);
    assert_eq!(received(&mut rx[0]), [(4, 4), (6, 6)]);
    assert_eq!(received(&mut rx[1]), [(3, 3), (5, 5), (7, 7)]);
}

#[test]
fn a_receiver_ends_at_the_clock_beside_a_swept_one() {
    for is_stage in [false, true] {
        let engine = Engine::new();
        let (mut out, mut unread, mut idle) =
            (engine.outbox(), engine.receiver(), engine.receiver::<u64>());
        let target = out.add(&unread.address()).unwrap();
        out.add(&idle.address()).unwrap();
        let progress = if is_stage { idle.stage() } else { idle.progress() };
        out.send(target, 1).unwrap();
        unread.recv().unwrap();
        out.send(target, 2).unwrap();
        assert_eq!(sweep(&engine), 2);
        drop(idle);
        assert_eq!(progress.handled(), seq(2));
    }
}

/// A channel with one unread message, which has its number by a sweep.
fn swept_channel(engine: &Engine) -> (Sender<u64>, Receiver<u64>) {
    let (mut tx, rx) = used_channel(engine);
    tx.send(2).unwrap();
    assert_eq!(sweep(engine), 2);
    (tx, rx)
}

#[test]
fn a_swept_message_comes_before_those_of_other_lanes() {
    let engine = Engine::new();
    let (mut first, mut rx) = used_channel(&engine);
    let mut second = first.new_lane();
    second.send(2).unwrap();
    rx.recv().unwrap();
    first.send(3).unwrap();
    assert_eq!(sweep(&engine), 3);
    // The receiver watches this lane, and would take a step.
    second.send(4).unwrap();
    assert_eq!([rx.recv(), rx.recv()], [Ok((seq(3), 3)), Ok((seq(4), 4))]);
}

#[test]
fn reports_count_a_swept_message_as_numbered() {
    for timestamps in [false, true] {
        let engine = Engine::builder().timestamps(timestamps).build().unwrap();
        let (_tx, rx) = swept_channel(&engine);
        let stats = engine.stats();
        let own = stats.receivers.iter().find(|stats| stats.id == rx.address().id()).unwrap();
        assert_eq!((own.lag, own.lanes[0].unnumbered), (1, 0));
        assert_eq!(own.lag_time.is_some_and(|age| !age.is_zero()), timestamps);
    }
}

#[test]
fn a_swept_message_keeps_its_number_when_its_shard_is_absorbed_or_closed() {
    let engine = Engine::new();
    let (_tx, mut rx) = swept_channel(&engine);
    let group = engine.group();
    let _members = [group.subscribe(), group.subscribe()];
    group.join(&rx.address()).unwrap();
    assert_eq!(received(&mut rx), [(2, 2)]);

    let engine = Engine::new();
    let (_tx, mut rx) = swept_channel(&engine);
    assert_eq!(engine.close(Duration::ZERO).left[0].unread, 1);
    assert_eq!(rx.try_recv_event(), Ok(Event::Message(seq(2), 2)));
}

#[test]
fn the_next_event_is_a_swept_message_and_not_the_clock_before_it() {
    let engine = Engine::new();
    let (mut tx, mut rx) = engine.channel();
    engine.marker().mark().unwrap();
    tx.send(7_u64).unwrap();
    assert_eq!(sweep(&engine), 2);
    assert!(matches!(rx.recv_event(), Ok(Event::Message(number, 7)) if number == seq(2)));
}

#[test]
fn a_value_that_has_returned_to_its_outbox_gets_no_number() {
    let engine = Engine::new();
    let (mut out, mut rx) = (engine.outbox(), engine.receiver());
    let to = out.add(&rx.address()).unwrap();
    out.send(to, 1_u64).unwrap();
    assert_eq!(rx.try_recv(), Ok((seq(1), 1)));
    drop(rx);
    assert_eq!(out.send(to, 2).unwrap_err().value, 2);
    assert_eq!(sweep(&engine), 1);
}

/// The run of the second source is in the overflow queue. The first has a clear flag, so only a sweep finds its next
/// message.
#[test]
fn a_swept_message_does_not_overtake_the_overflow_queue() {
    for has_several_receivers in [false, true] {
        let engine = Engine::builder().inbox(1).build().unwrap();
        let (mut first, mut rx) = engine.channel();
        let (mut out, other) = (engine.outbox(), engine.receiver::<u64>());
        if has_several_receivers {
            out.add(&rx.address()).unwrap();
            out.add(&other.address()).unwrap();
        }
        let mut second = first.new_lane();
        for (tx, value) in [(&mut first, 1), (&mut second, 2)] {
            tx.send(value).unwrap();
            engine.pass();
        }
        first.send(3).unwrap();
        assert_eq!(sweep(&engine), 3);
        assert_eq!(received(&mut rx), [(1, 1), (2, 2), (3, 3)]);
    }
}
