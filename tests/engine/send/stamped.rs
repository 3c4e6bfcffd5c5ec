//! A receiver gets the numbers that `send_stamped` has told the sender.

use std::task::Waker;
use std::thread;

use mainspring::{Engine, Merge, Seq};

use crate::support::channels::used_channel;
use crate::support::executors::{block_on, poll_once};
use crate::support::{repeats, to_the_end};

#[test]
fn a_merge_gets_single_messages_with_the_numbers_that_their_senders_were_told() {
    let engine = Engine::new();
    let (mut plain, first) = used_channel(&engine);
    let (shared, second) = used_channel(&engine);
    let shared = shared.into_shared();
    let mut merge = Merge::new([first, second]).unwrap();
    for value in 0..1000 {
        assert_eq!(Ok((plain.send_stamped(value).unwrap(), value)), merge.recv());
        assert_eq!(Ok((shared.send_stamped(value).unwrap(), value)), merge.try_recv());
    }
}

/// The step that hands out the allotment leaves the plain message without a number.
#[test]
fn a_batch_has_the_plain_message_behind_a_stamped_one() {
    let (mut tx, mut rx) = used_channel(&Engine::new());
    for round in 0..200 {
        (0..=round % 20).for_each(|value| _ = tx.send_stamped(value).unwrap());
        tx.send(0).unwrap();
        let taken = match round % 3 {
            0 => rx.try_handle_batch(99, |_, _| ()).unwrap(),
            _ => rx.handle_batch(99, |_, _| ()).unwrap(),
        };
        assert_eq!(taken as u64, round % 20 + 2);
    }
}

#[test]
fn a_backlog_keeps_its_numbers_among_other_events() {
    let mut random = fastrand::Rng::with_seed(85);
    let engine = Engine::builder().capacity(4096).build().unwrap();
    let (tx, mut rx) = engine.channel();
    let mut senders = [tx.new_lane(), tx];
    let (mut told, mut received) = (Vec::new(), Vec::new());

    for value in 0..4000 {
        let tx = &mut senders[usize::from(random.u8(..8) == 0)];
        match random.u8(..100) {
            0 => received.extend(rx.try_recv()),
            1 => _ = engine.pass(),
            2 => _ = engine.marker().mark().unwrap(),
            3 => tx.send(None).unwrap(),
            _ => told.push((tx.send_stamped(Some(value)).unwrap(), Some(value))),
        }
    }
    drop(senders);
    received.extend(rx.messages());
    assert!(received.is_sorted_by(|one, next| one.0 < next.0));
    received.retain(|(_, value)| value.is_some());
    assert_eq!(received, told);
}

#[test]
fn streams_beside_their_receiver_have_each_number_once() {
    to_the_end(|| {
        let (tx, mut rx) = Engine::new().channel();
        let shared = tx.new_lane().into_shared();
        let stream = |mut stamp: Box<dyn FnMut(u64) -> Seq + Send>| {
            thread::spawn(move || {
                Vec::from_iter((0..repeats(20_000)).map(|value| (stamp(value), value)))
            })
        };
        let (mut tx, clone) = (tx, shared.clone());
        let senders = [
            stream(Box::new(move |value| tx.send_stamped(value).unwrap())),
            stream(Box::new(move |value| shared.send_stamped(value).unwrap())),
            stream(Box::new(move |value| clone.send_stamped(value).unwrap())),
        ];

        let received = Vec::from_iter(rx.messages());
        let mut told = senders.map(|sender| sender.join().unwrap()).concat();
        told.sort_unstable();
        assert!(told.iter().map(|(seq, _)| seq.get()).eq(1..=told.len() as u64));
        assert_eq!(received, told);
    });
}

#[test]
fn a_shared_call_that_yields_has_not_sent() {
    let (tx, mut rx) = used_channel(&Engine::new());
    let (tx, mut yields) = (tx.into_shared(), 0);
    for value in 0..1000 {
        let mut stamping = tx.send_stamped_async(value);
        if poll_once(&mut stamping, Waker::noop()).is_ready() {
            rx.try_recv().unwrap();
            continue;
        }
        yields += 1;
        assert!(rx.is_empty());
        assert_eq!(Ok((block_on(stamping).unwrap(), value)), rx.try_recv());
    }
    assert!(yields >= 2);
}
