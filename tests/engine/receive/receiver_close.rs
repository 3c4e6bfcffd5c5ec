//! A receiver closes itself, or stays open without a source. An answer closes itself.

use std::pin::pin;
use std::thread;

use mainspring::{
    AddressError, AnswerError, Engine, Follower, ForwardReason, Reason, Receiver, TryRecvError,
    TrySendError,
};

use crate::support::executors::{block_on, counter, poll_until_asleep};
use crate::support::{by_hand, engines, repeats, seq, to_the_end};

fn values(rx: Receiver<u64>) -> Vec<u64> {
    let mut values: Vec<_> = rx.into_iter().map(|(_, value)| value).collect();
    values.sort_unstable();
    values
}

#[test]
fn a_closed_receiver_refuses_each_kind_of_source_and_yields_what_was_sent() {
    for engine in engines() {
        to_the_end(move || {
            let ((mut tx, rx), group) = (engine.channel(), engine.group());
            let (mut unused, shared, other) =
                (tx.new_lane(), tx.new_lane().into_shared(), group.subscribe());
            group.join(&rx.address()).unwrap();
            let (mut all, mut outbox) = (group.broadcaster(), engine.outbox());
            let (target, members) =
                (outbox.add(&rx.address()).unwrap(), outbox.add_group(&group).unwrap());
            tx.send(1).unwrap();
            shared.send(2).unwrap();
            all.send(3).unwrap();
            outbox.send(target, 4).unwrap();
            outbox.send_all(members, 5).unwrap();

            rx.close();
            assert!(rx.is_closed() && tx.is_closed() && unused.is_closed());
            assert_eq!(tx.try_send(9), Err(TrySendError::Closed(9)));
            assert_eq!(unused.send_stamped(9).unwrap_err().reason, Reason::Closed);
            assert_eq!(shared.send(9).unwrap_err().reason, Reason::Closed);
            assert_eq!(tx.new_lane().send(9).unwrap_err().reason, Reason::Closed);
            assert_eq!(outbox.send(target, 9).unwrap_err().reason, Reason::Closed);
            assert_eq!(group.join(&rx.address()), Err(AddressError::Closed));
            assert_eq!(engine.sender(&rx.address()).err(), Some(AddressError::Closed));
            rx.close();
            assert_eq!(values(rx), [1, 2, 3, 4, 5]);

            all.send(6).unwrap();
            (7..9).for_each(|value| outbox.send_next(members, value).unwrap());
            drop((all, outbox));
            assert_eq!(values(other), [3, 5, 6, 7, 8]);
            assert!(engine.close(std::time::Duration::ZERO).is_clean());
        });
    }
}

#[test]
fn a_close_wakes_a_sender_at_a_full_lane_and_the_other_workers() {
    let (mut tx, rx) = Engine::new().options().capacity(1).channel().unwrap();
    tx.send(1).unwrap();
    let ((waker, wakes), mut sending) = (counter(), tx.send_async(2));
    poll_until_asleep(&mut sending, &waker);
    let before = wakes.count();
    rx.close();
    assert!(wakes.count() > before);
    assert_eq!((block_on(sending).unwrap_err().value, values(rx)), (2, vec![1]));

    let jobs = Engine::new().receiver::<u64>().into_shared();
    let mut receiving = jobs.recv_async();
    poll_until_asleep(&mut receiving, &waker);
    let before = wakes.count();
    jobs.close();
    assert!(wakes.count() > before && block_on(receiving).is_err());
}

#[test]
fn with_manual_passes_a_close_takes_effect_in_the_next_one() {
    let engine = by_hand();
    let (mut tx, mut rx) = engine.channel();
    tx.send(1).unwrap();
    rx.close();
    assert_eq!((engine.clock().now(), rx.try_recv()), (seq(0), Err(TryRecvError::Empty)));
    engine.run_until_idle();
    assert_eq!((tx.send(2).unwrap_err().reason, values(rx)), (Reason::Closed, vec![1]));
}

#[test]
fn an_earlier_fence_keeps_its_reason() {
    let engine = Engine::new();
    let (mut tx, rx) = engine.channel();
    tx.send(1).unwrap();
    engine.marker().fence(&[tx.source()]).unwrap().wait().unwrap();
    rx.close();
    assert_eq!(tx.send(2).unwrap_err().reason, Reason::Fenced);
}

#[test]
fn with_manual_passes_a_member_that_closes_gets_what_was_sent() {
    let engine = by_hand();
    let (group, mut outbox) = (engine.group(), engine.outbox());
    let (member, mut all) = (group.subscribe(), group.broadcaster());
    let members = outbox.add_group(&group).unwrap();
    engine.run_until_idle();
    all.send_batch([1, 2]).unwrap();
    outbox.send_all(members, 3).unwrap();
    member.close();
    engine.run_until_idle();
    assert!(member.is_closed() && group.is_empty());
    assert_eq!(values(member), [1, 2, 3]);
}

#[test]
fn nothing_passes_a_stage_that_has_closed() {
    let group = Engine::new().group();
    let (mut stage, mut behind, mut all) =
        (group.subscribe(), group.subscribe(), group.broadcaster());
    behind.behind(&[stage.stage()]).unwrap();
    all.send(1).unwrap();
    stage.close();
    all.send(2).unwrap();
    let (handled, _) = stage.recv().unwrap();
    stage.handled(handled);
    assert!(stage.recv().is_err());
    drop((stage, all));
    assert_eq!(values(behind), [1]);
}

#[test]
fn the_forwarder_of_a_closed_receiver_is_refused_and_holds_back_nothing() {
    to_the_end(|| {
        let follower = Follower::new();
        let ((mut refused, closed), (mut other, mut rx)) = (follower.channel(), follower.channel());
        let _unused = refused.clone();
        refused.forward(seq(1), 1).unwrap();
        closed.close();
        assert_eq!(refused.forward(seq(2), 2).unwrap_err().reason, ForwardReason::Closed);
        other.forward(seq(5), 5).unwrap();
        assert_eq!((rx.recv(), values(closed)), (Ok((seq(5), 5)), vec![1]));
    });
}

/// Senders come, send and go meanwhile. They keep the last of themselves until the receiver has ended.
#[test]
fn beside_a_close_each_message_is_received_or_comes_back() {
    fn write(
        engine: &Engine,
        rx: &mainspring::Address<u64>,
        form: u64,
    ) -> (usize, impl Send + use<>) {
        let (mut sent, mut kept, mut outbox) = (0, Vec::new(), engine.outbox());
        while sent < 20
            && let Ok(mut tx) = engine.sender(rx)
        {
            drop(tx.new_lane());
            sent += usize::from(match form % 4 {
                0 => tx.send(1).is_ok(),
                1 => tx.send_stamped(1).is_ok(),
                2 => {
                    tx.new_lane().into_shared().reserve().is_ok_and(|permit| permit.send(1).is_ok())
                }
                _ => outbox.add(rx).is_ok_and(|target| outbox.send(target, 1).is_ok()),
            });
            kept.push(tx);
        }
        (sent, (kept, outbox))
    }
    for engine in engines() {
        to_the_end(move || {
            for round in 0..repeats(400) {
                let (_tx, mut rx) = engine.channel();
                let (address, engine) = (rx.address(), &engine);
                thread::scope(|scope| {
                    let address = &address;
                    let authors = [round, round / 4]
                        .map(|form| scope.spawn(move || write(engine, address, form)));
                    let early = rx.messages().take(round as usize % 7).count();
                    rx.close();
                    let received = early + rx.messages().count();
                    assert_eq!(
                        received,
                        authors.map(|it| it.join().unwrap().0).iter().sum::<usize>()
                    );
                });
            }
        });
    }
}

#[test]
fn a_receiver_that_is_kept_open_outlasts_its_groups_until_it_closes() {
    for engine in engines() {
        to_the_end(move || {
            let mut rx = engine.receiver();
            (0..2).for_each(|_| rx.keep_open().unwrap());
            for value in 0..3 {
                let group = engine.group();
                group.join(&rx.address()).unwrap();
                let sent = group.broadcaster().send_stamped(value).unwrap();
                group.leave(&rx.address());
                engine.run_until_idle();
                assert_eq!(
                    (rx.recv(), rx.try_recv()),
                    (Ok((sent, value)), Err(TryRecvError::Empty))
                );
            }
            rx.close();
            assert_eq!(
                (rx.try_recv(), rx.keep_open()),
                (Err(TryRecvError::Closed), Err(AddressError::Closed))
            );
        });
    }
}

#[test]
fn a_receiver_cannot_be_kept_open_after_its_last_source_or_its_engine() {
    let engine = Engine::new();
    let ((tx, closed), mut kept) = (engine.channel::<u64>(), engine.receiver::<u64>());
    drop(tx);
    assert_eq!((closed.keep_open(), kept.keep_open()), (Err(AddressError::Closed), Ok(())));
    assert!(engine.close(std::time::Duration::ZERO).is_clean());
    assert_eq!(
        (kept.try_recv(), kept.keep_open()),
        (Err(TryRecvError::Closed), Err(AddressError::Closed))
    );
}

#[test]
fn a_closed_answer_refuses_a_later_reply_and_keeps_an_earlier_one() {
    let engine = by_hand();
    let ((mut reply, mut answer), (waker, wakes)) = (engine.reply(), counter());
    poll_until_asleep(&mut pin!(reply.closed()), &waker);
    poll_until_asleep(&mut answer, &waker);
    let before = wakes.count();
    answer.close();
    assert_eq!((wakes.count(), reply.send(1).unwrap_err().value), (before + 2, 1));
    assert_eq!(block_on(answer), Err(AnswerError::Closed));

    let (reply, mut answer) = engine.reply();
    reply.send(2).unwrap();
    answer.close();
    engine.run_until_idle();
    assert_eq!(answer.wait(), Ok((seq(1), 2)));
}
