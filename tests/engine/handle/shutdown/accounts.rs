//! A send fails, or its message is received, returned by `into_unread`, or counted in the report.

use std::pin::pin;
use std::time::Duration;

use mainspring::{Engine, Reason};

use crate::support::executors::{block_on, now_or_never};
use crate::support::{by_hand, engines, repeats, to_the_end, until};

#[test]
fn a_close_that_waits_refuses_the_next_send_of_each_handle() {
    for engine in engines().into_iter().chain([by_hand()]) {
        let group = engine.group::<u32>();
        let member = group.subscribe();
        let mut senders = [(); 6].map(|()| engine.sender(&member.address()).unwrap());
        let (mut used, mut unused, mut out) =
            (group.broadcaster(), group.broadcaster(), engine.outbox());
        let (to_one, to_all) =
            (out.add(&member.address()).unwrap(), out.add_group(&group).unwrap());
        senders.iter_mut().for_each(|tx| tx.send(0).unwrap());
        used.send(0).unwrap();
        out.send(to_one, 0).unwrap();
        out.send_all(to_all, 0).unwrap();
        let [mut plain, mut batch, mut task, mut reserving, shared, shared_batch] = senders;
        let (shared, shared_batch) = (shared.into_shared(), shared_batch.into_shared());
        let permit = reserving.reserve().unwrap();

        assert!(now_or_never(&mut pin!(engine.close_async(Duration::MAX))).is_none());
        let sends = [
            used.send(1),
            unused.send(1),
            plain.send(1),
            block_on(task.send_async(1)),
            permit.send(1),
            shared.send(1),
            out.send(to_one, 1),
            out.send_all(to_all, 1),
            out.send_next(to_all, 1),
        ];
        assert_eq!(sends.map(|sent| sent.map_err(|it| it.reason)), [Err(Reason::Closed); 9]);
        assert_eq!(batch.send_batch([1, 2]).unwrap_err().sent, 0);
        assert_eq!(shared_batch.send_batch([1, 2]).unwrap_err().sent, 0);
        assert_eq!(member.len(), 9);
    }
}

#[test]
fn a_member_that_is_dropped_before_its_first_pass_has_its_broadcasts_counted() {
    let engine = by_hand();
    let group = engine.group();
    let mut feed = group.broadcaster();
    feed.send("before the join").unwrap();
    let member = group.subscribe();
    feed.send("lost").unwrap();
    drop(member);
    assert_eq!(engine.close(Duration::ZERO).discarded_before, 1);
}

#[test]
fn a_cancelled_stamped_send_that_its_receiver_has_left_is_counted() {
    let engine = by_hand();
    let (mut tx, rx) = engine.channel();
    tx.send(1).unwrap();
    let mut stamping = tx.send_stamped_async(2);
    assert!(now_or_never(&mut stamping).is_none());
    assert_eq!(rx.into_unread(), [1]);
    drop(stamping);
    assert_eq!(engine.close(Duration::ZERO).discarded_before, 1);
}

#[test]
fn into_unread_has_each_stamped_message_whose_send_has_succeeded() {
    let race = |engine: &Engine| {
        let (mut tx, rx) = engine.channel();
        let client = std::thread::spawn(move || {
            (0..).take_while(|&job| tx.send_stamped(job).is_ok()).count()
        });
        until(|| !rx.is_empty());
        assert_eq!(rx.into_unread().len(), client.join().unwrap());
    };
    for engine in engines() {
        to_the_end(move || (0..repeats(100)).for_each(|_| race(&engine)));
    }
}
