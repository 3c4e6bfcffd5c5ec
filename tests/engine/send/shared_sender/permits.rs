//! Permits and batches of a shared sender: who gets which slot, and what a cancel, a drop and a close do.

use std::pin::pin;
use std::thread;

use mainspring::{Engine, Reason, Receiver, SharedSender, TrySendError};

use crate::support::executors::{block_on, counter, now_or_never, poll_once, poll_until_asleep};
use crate::support::{Drops, by_hand, engines, repeats, seq, to_the_end};

fn channel(engine: &Engine, capacity: usize) -> (SharedSender<u64>, Receiver<u64>) {
    let (tx, rx) = engine.options().capacity(capacity).channel().unwrap();
    (tx.into_shared(), rx)
}

fn received(rx: &mut Receiver<u64>) -> Vec<u64> {
    std::iter::from_fn(|| Some(rx.try_recv().ok()?.1)).collect()
}

#[test]
fn a_permit_keeps_its_slot_and_blocks_no_other_call() {
    let (tx, mut rx) = channel(&Engine::new(), 2);
    let permit = tx.reserve().unwrap();
    for value in 0..5 {
        tx.send_stamped(value).unwrap();
        assert!(tx.try_send(9).unwrap_err().is_full() && tx.try_reserve().unwrap_err().is_full());
        assert_eq!(received(&mut rx), [value]);
    }
    tx.send(5).unwrap();
    permit.send(6).unwrap();
    assert_eq!(received(&mut rx), [5, 6]);
}

#[test]
fn each_end_of_a_permit_serves_the_call_that_waits() {
    type End = fn(SharedSender<u64>, &dyn Fn());
    let ends: [End; 5] = [
        |tx, wait| drop(tx.reserve().inspect(|_| wait())),
        |tx, wait| drop(tx.reserve_many(1).inspect(|_| wait())),
        |tx, wait| drop(tx.reserve_owned().inspect(|_| wait())),
        |tx, wait| drop(tx.try_reserve_owned().inspect(|_| wait()).unwrap().release()),
        // A future that has its slot, and is dropped before it returns the permit.
        |tx, wait| {
            let (first, mut second) = (tx.reserve(), pin!(tx.reserve_async()));
            poll_until_asleep(&mut second, &counter().0);
            wait();
            drop(first);
        },
    ];
    for end in ends {
        let ((tx, mut rx), (waker, wakes)) = (channel(&Engine::new(), 1), counter());
        let sending = std::cell::RefCell::new(tx.send_async(7));
        end(tx.clone(), &|| poll_until_asleep(&mut *sending.borrow_mut(), &waker));
        assert!(wakes.count() > 0);
        assert_eq!(now_or_never(&mut *sending.borrow_mut()), Some(Ok(())));
        assert_eq!(received(&mut rx), [7]);
    }
}

#[test]
fn a_lane_that_permits_had_filled_wakes_its_queue() {
    let (tx, mut rx) = channel(&Engine::new(), 1);
    let (permit, mut sending) = (tx.reserve().unwrap(), tx.send_async(2));
    poll_until_asleep(&mut sending, &counter().0);
    permit.send(1).unwrap();
    assert_eq!(received(&mut rx), [1]);
    assert_eq!((now_or_never(&mut sending), received(&mut rx)), (Some(Ok(())), vec![2]));
}

/// The large lane gets so many messages after the queue has parked that its announcement counts as old.
#[test]
fn a_lane_that_waiting_tasks_have_filled_wakes_its_queue() {
    for (capacity, earlier) in [(1, 0), (1024, 1)] {
        let (tx, mut rx) = channel(&Engine::new(), capacity);
        tx.send_batch(0..earlier).unwrap();
        received(&mut rx);
        let permits = tx.reserve_many(capacity).unwrap();
        let mut sends = Vec::from_iter((0..=capacity).map(|_| tx.send_async(7)));
        sends.iter_mut().for_each(|sending| poll_until_asleep(sending, &counter().0));
        let mut last = sends.pop().unwrap();
        drop(permits);

        sends.into_iter().for_each(|sending| block_on(sending).unwrap());
        rx.try_recv().unwrap();
        assert_eq!(now_or_never(&mut last), Some(Ok(())));
    }
}

#[test]
fn a_call_for_many_slots_keeps_its_place_until_it_is_cancelled() {
    let ((tx, mut rx), (waker, _)) = (channel(&Engine::new(), 4), counter());
    tx.send_batch([0, 1]).unwrap();
    let (mut many, mut later) = (Box::pin(tx.reserve_many_async(3)), tx.send_async(2));
    poll_until_asleep(&mut many, &waker);
    poll_until_asleep(&mut later, &waker);
    assert_eq!(tx.len(), 2);
    drop(many);
    assert_eq!((now_or_never(&mut later), tx.len()), (Some(Ok(())), 3));

    let mut all = pin!(tx.reserve_many_async(4));
    poll_until_asleep(&mut all, &waker);
    assert_eq!(received(&mut rx), [0, 1, 2]);
    let mut permits = now_or_never(&mut all).unwrap().unwrap();
    permits.next().unwrap().send(3).unwrap();
    assert_eq!((permits.len(), tx.try_reserve_many(0).unwrap().len()), (3, 0));
    drop(permits);
    assert_eq!(tx.try_reserve_many(3).unwrap().count(), 3);
}

#[test]
fn more_slots_than_the_lane_has_are_refused() {
    let (tx, _rx) = channel(&Engine::new(), 4);
    assert_eq!(tx.reserve_many(5).unwrap_err().reason, Reason::AboveCapacity);
    assert_eq!(tx.try_reserve_many(usize::MAX).unwrap_err(), TrySendError::AboveCapacity(()));
}

#[test]
fn a_permit_does_not_wait_for_the_pass_of_a_stamped_call() {
    let engine = by_hand();
    let (tx, mut rx) = channel(&engine, 4);
    let (permit, mut stamping) = (tx.reserve().unwrap(), tx.send_stamped_async(1));
    let mut behind = tx.send_stamped_async(3);
    poll_until_asleep(&mut stamping, &counter().0);
    poll_until_asleep(&mut behind, &counter().0);
    permit.send(2).unwrap();
    engine.run_until_idle();
    assert_eq!((block_on(stamping), block_on(behind)), (Ok(seq(1)), Ok(seq(3))));
    assert_eq!(received(&mut rx), [1, 2, 3]);
}

#[test]
fn a_stream_of_stamped_calls_does_not_starve_a_waiting_task() {
    let engine = by_hand();
    let (tx, mut rx) = channel(&engine, 16);
    let mut stamping = Vec::from_iter([1, 3, 4, 5].map(|value| tx.send_stamped_async(value)));
    let mut plain = tx.send_async(2);
    poll_until_asleep(&mut stamping[0], &counter().0);
    poll_until_asleep(&mut plain, &counter().0);
    stamping[1..].iter_mut().for_each(|call| poll_until_asleep(call, &counter().0));

    // This grants the slot, and the next stamped call then waits for its number.
    engine.pass();
    assert_eq!(now_or_never(&mut plain), Some(Ok(())));
    engine.run_until_idle();
    assert_eq!(received(&mut rx), [1, 3, 2, 4, 5]);
    let numbers = Vec::from_iter(stamping.into_iter().map(|call| block_on(call).unwrap()));
    assert_eq!(numbers, [1, 2, 4, 5].map(seq));
}

/// S2.
#[test]
fn a_task_with_a_slot_does_not_wait_in_its_poll_for_a_held_shard() {
    let (tx, mut rx) = channel(&Engine::new(), 2);
    tx.send_batch([0, 1]).unwrap();
    let (mut plain, mut stamping) = (tx.send_async(3), tx.send_stamped_async(2));
    poll_until_asleep(&mut plain, &counter().0);
    let ((waker, wake_ups), address) = (counter(), rx.address());
    assert_eq!(received(&mut rx), [0, 1]);

    mainspring::parts::hold_shard(&address, || {
        assert!(poll_once(&mut stamping, &counter().0).is_pending());
        assert!(poll_once(&mut plain, &waker).is_pending());
        assert!(wake_ups.count() > 0);
    });
    assert_eq!((block_on(plain), block_on(stamping)), (Ok(()), Ok(seq(3))));
    assert_eq!(received(&mut rx), [2, 3]);
}

#[test]
fn each_close_returns_the_value_of_a_permit_and_ends_the_wait_for_one() {
    type Close = fn(&Engine, &SharedSender<u64>, &mut Option<Receiver<u64>>);
    let closes: [(Close, Reason); 4] = [
        (|_, _, rx| *rx = None, Reason::Closed),
        (|_, _, rx| rx.as_ref().unwrap().close(), Reason::Closed),
        (|engine, _, _| drop(engine.close(std::time::Duration::ZERO)), Reason::Closed),
        (|engine, tx, _| drop(engine.marker().fence(&[tx.source()])), Reason::Fenced),
    ];
    for (close, reason) in closes {
        let engine = Engine::new();
        let (tx, rx) = channel(&engine, 1);
        let (permit, mut waiting) = (tx.clone().reserve_owned().unwrap(), pin!(tx.reserve_async()));
        poll_until_asleep(&mut waiting, &counter().0);
        let mut rx = Some(rx);
        close(&engine, &tx, &mut rx);

        assert_eq!(block_on(waiting).unwrap_err().reason, reason);
        let refused = permit.send(7).unwrap_err();
        assert_eq!((refused.value, refused.reason), (7, reason));
        assert_eq!(tx.reserve().unwrap_err().reason, reason);
        assert!(tx.clone().try_reserve_owned().unwrap_err().into_inner().is_closed());
    }
}

#[test]
fn an_owned_permit_keeps_its_receiver_open() {
    let (tx, mut rx) = channel(&Engine::new(), 1);
    let permit = block_on(tx.reserve_owned_async()).unwrap();
    assert!(rx.try_recv().unwrap_err().is_empty());
    drop(permit.send(7).unwrap());
    assert_eq!(Vec::from_iter(rx), [(seq(1), 7)]);
}

#[test]
fn a_batch_returns_what_a_closed_lane_has_not_taken() {
    let (tx, rx) = channel(&Engine::new(), 4);
    let mut batch = pin!(tx.send_batch_async(0..20));
    poll_until_asleep(&mut batch, &counter().0);
    rx.close();
    let error = block_on(batch).unwrap_err();
    assert_eq!((error.sent, error.reason), (4, Reason::Closed));
    assert!(error.returned.into_iter().chain(error.rest).eq(4..20));
    assert!(rx.into_iter().map(|(_, value)| value).eq(0..4));

    let (tx, rx) = channel(&Engine::new(), 8);
    tx.send(0).unwrap();
    drop(rx);
    for len in [3, 7] {
        let error = tx.send_batch(0..len).unwrap_err();
        assert_eq!(error.sent, 0);
        assert!(error.returned.into_iter().chain(error.rest).eq(0..len));
    }
}

#[test]
fn a_cancelled_batch_has_sent_its_first_values_and_drops_the_others() {
    let (drops, engine) = (Drops::default(), Engine::new());
    let (tx, rx) = engine.options().capacity(2).channel().unwrap();
    let tx = tx.into_shared();
    let values: Vec<_> = (0..7).map(|_| drops.value()).collect();
    poll_until_asleep(&mut Box::pin(tx.send_batch_async(values)), &counter().0);
    assert_eq!((rx.len(), drops.count()), (2, 5));
    assert!(tx.try_reserve().unwrap_err().is_full());
}

#[test]
fn permits_batches_and_stamps_of_many_threads_arrive_once_and_in_order() {
    const AUTHORS: u64 = 3;
    fn write(tx: &SharedSender<u64>, author: u64, count: u64) {
        let mut rng = fastrand::Rng::with_seed(author);
        let mut values = (0..count).map(|nth| nth * AUTHORS + author).peekable();
        while let Some(value) = values.next() {
            match rng.u8(..6) {
                0 => tx.reserve().unwrap().send(value).unwrap(),
                1 => block_on(tx.reserve_async()).unwrap().send(value).unwrap(),
                2 => tx.reserve_many(3).unwrap().next().unwrap().send(value).unwrap(),
                3 => _ = tx.send_stamped(value).unwrap(),
                4 => _ = tx.send_batch([value].into_iter().chain(values.by_ref().take(9))).unwrap(),
                _ => {
                    now_or_never(&mut pin!(tx.reserve_many_async(2)));
                    tx.send(value).unwrap();
                }
            }
        }
    }
    for engine in engines() {
        to_the_end(move || {
            let ((tx, rx), count) = (channel(&engine, 4), repeats(2_000));
            for (author, tx) in (0..).zip(vec![tx; AUTHORS as usize]) {
                thread::spawn(move || write(&tx, author, count));
            }
            let mut next = [0; AUTHORS as usize];
            for (_, value) in rx {
                assert_eq!(value / AUTHORS, next[(value % AUTHORS) as usize]);
                next[(value % AUTHORS) as usize] += 1;
            }
            assert_eq!(next, [count; AUTHORS as usize]);
        });
    }
}
