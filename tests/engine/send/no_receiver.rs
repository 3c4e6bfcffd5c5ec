//! The waits until a sender, a broadcaster or a publisher has no receiver.

use std::pin::{Pin, pin};
use std::thread;
use std::time::Duration;

use mainspring::{Engine, Group, Receiver, Source, parts};

use crate::support::executors::{block_on, counter, now_or_never, poll_until_asleep};
use crate::support::{by_hand, engines, repeats, to_the_end};

/// The wait is pending, and `end` wakes its task and ends it.
#[track_caller]
fn assert_ends_by(mut wait: Pin<&mut dyn Future<Output = ()>>, end: impl FnOnce()) {
    let (waker, wakes) = counter();
    poll_until_asleep(&mut wait, &waker);
    let before = wakes.count();
    end();
    assert!(wakes.count() > before, "the task was not woken");
    block_on(wait);
}

type End = fn(&Engine, Option<Source>, &mut Option<Receiver<u64>>);

const ENDS: [End; 5] = [
    |engine, source, _| drop(engine.marker().fence(source.as_slice())),
    |_, _, rx| *rx = None,
    |_, _, rx| rx.as_ref().unwrap().close(),
    |engine, _, _| drop(engine.close(Duration::ZERO)),
    |engine, _, _| parts::poison(engine),
];

#[test]
fn each_end_of_a_lane_ends_the_wait_of_a_sender() {
    // A fence needs the source, by which the lane joins.
    let of_unjoined = ENDS[1..].iter().map(|end| (end, false));
    for (end, has_joined) in ENDS.iter().map(|end| (end, true)).chain(of_unjoined) {
        let ends = || {
            let engine = Engine::new();
            let (first, rx) = engine.channel();
            let tx = first.new_lane();
            let source = has_joined.then(|| tx.source());
            (engine, tx, source, Some(rx))
        };
        let (engine, mut tx, source, mut rx) = ends();
        assert_ends_by(pin!(tx.closed()), || end(&engine, source, &mut rx));
        assert!(tx.wait_closed(Duration::ZERO) && tx.is_closed());

        let (engine, tx, source, mut rx) = ends();
        let tx = tx.into_shared();
        assert_ends_by(pin!(tx.closed()), || {
            assert_ends_by(pin!(tx.closed()), || end(&engine, source, &mut rx));
        });
    }
}

#[test]
fn a_close_that_has_to_wait_ends_the_wait_of_a_clone_at_once() {
    let engine = Engine::new();
    let (mut tx, _rx) = engine.channel();
    let mut clone = tx.new_lane();
    tx.send(1).unwrap();
    let begin_close = || _ = now_or_never(&mut pin!(engine.close_async(Duration::MAX)));
    assert_ends_by(pin!(clone.closed()), begin_close);
}

#[test]
fn a_close_that_has_to_wait_ends_each_wait_at_once() {
    for engine in engines().into_iter().chain([by_hand()]) {
        let ((mut tx, _rx), group, slot) =
            (engine.channel::<u64>(), engine.group::<u64>(), engine.slot::<u64>());
        let _readers = (group.subscribe(), slot.latest());
        let (shared, publisher) = (tx.new_lane().into_shared(), slot.publisher());
        let (mut own, all) = (group.broadcaster(), group.broadcaster().into_shared());
        tx.send(1).unwrap();
        let mut waits: [Pin<&mut dyn Future<Output = ()>>; 5] = [
            pin!(tx.closed()),
            pin!(shared.closed()),
            pin!(own.no_members()),
            pin!(all.no_members()),
            pin!(publisher.closed()),
        ];
        let wakes = waits.each_mut().map(|wait| {
            let (waker, wakes) = counter();
            poll_until_asleep(wait, &waker);
            (wakes.count(), wakes)
        });

        assert!(now_or_never(&mut pin!(engine.close_async(Duration::MAX))).is_none());
        assert_eq!(wakes.map(|(before, wakes)| wakes.count() > before), [true; 5]);
        waits.into_iter().for_each(block_on);
    }
}

#[test]
fn the_end_of_the_last_membership_ends_the_wait_of_a_broadcaster() {
    type Leave = fn(&Group<u64>, Receiver<u64>) -> Option<Receiver<u64>>;
    let leaves: [Leave; 4] = [
        |_, _| None,
        |group, rx| group.leave(&rx.address()).then_some(rx),
        |group, rx| group.remove(&rx.address()).then_some(rx),
        |_, rx| Some(rx).inspect(Receiver::close),
    ];
    for leave in leaves {
        let group = Engine::new().group();
        let (mut own, shared) = (group.broadcaster(), group.broadcaster().into_shared());
        assert!(own.wait_no_members(Duration::ZERO) && shared.wait_no_members(Duration::ZERO));
        let (first, mut kept) = (group.subscribe(), Vec::new());
        assert_ends_by(pin!(own.no_members()), || {
            assert_ends_by(pin!(shared.no_members()), || {
                // It joins after the waits have begun.
                let second = group.subscribe();
                kept.push(leave(&group, first));
                assert!(!shared.wait_no_members(Duration::from_millis(1)));
                kept.push(leave(&group, second));
            });
        });
        assert!(!own.is_closed() && !shared.is_closed());
    }
}

#[test]
fn a_wait_outlasts_the_calls_in_the_queue_and_other_waits() {
    let (tx, mut rx) = Engine::new().options().capacity(1).channel().unwrap();
    let (tx, (waker, wakes)) = (tx.into_shared(), counter());
    let mut closed = pin!(tx.closed());
    poll_until_asleep(&mut closed, &waker);
    let before = wakes.count();

    poll_until_asleep(&mut pin!(tx.closed()), &counter().0);
    tx.send_stamped(1).unwrap();
    let mut sending = tx.send_async(2);
    poll_until_asleep(&mut sending, &counter().0);
    assert_eq!(rx.recv().unwrap().1, 1);
    assert_eq!((block_on(sending), rx.recv().unwrap().1), (Ok(()), 2));
    assert_eq!(wakes.count(), before);
    drop(rx);
    assert_eq!(wakes.count(), before + 1);
}

#[test]
fn a_cancelled_wait_keeps_no_waker() {
    let (mut tx, _rx) = Engine::new().channel::<u64>();
    let (shared, (waker, wakes)) = (tx.new_lane().into_shared(), counter());
    poll_until_asleep(&mut Box::pin(tx.closed()), &waker);
    poll_until_asleep(&mut Box::pin(shared.closed()), &waker);
    drop(waker);
    assert_eq!(std::sync::Arc::strong_count(&wakes), 1);
}

#[test]
fn the_last_reader_or_another_publisher_ends_the_wait_of_a_publisher() {
    let engine = Engine::new();
    let slot = engine.slot();
    let (publisher, readers) = (slot.shared_publisher(0).unwrap(), [slot.latest(), slot.latest()]);
    assert_ends_by(pin!(publisher.closed()), || {
        let [first, _second] = readers;
        drop(first);
        assert!(!publisher.wait_closed(Duration::from_millis(1)));
    });

    let (_reader, mut next) = (slot.latest(), None);
    assert_ends_by(pin!(publisher.closed()), || next = Some(slot.publisher()));
    assert_ends_by(pin!(next.unwrap().closed()), || drop(engine.close(Duration::ZERO)));
}

#[test]
fn a_thread_misses_no_end() {
    for engine in engines() {
        to_the_end(move || {
            for _ in 0..repeats(200) {
                let ((mut tx, rx), group, slot) =
                    (engine.channel::<u64>(), engine.group::<u64>(), engine.slot::<u64>());
                let (shared, all) =
                    (tx.new_lane().into_shared(), group.broadcaster().into_shared());
                let ends = (rx, group.subscribe(), slot.latest());
                thread::scope(|scope| {
                    scope.spawn(|| assert!(shared.wait_closed(Duration::MAX)));
                    scope.spawn(|| assert!(all.wait_no_members(Duration::MAX)));
                    scope.spawn(|| assert!(slot.publisher().wait_closed(Duration::MAX)));
                    scope.spawn(|| drop(ends));
                    assert!(tx.wait_closed(Duration::MAX));
                });
            }
        });
    }
}
