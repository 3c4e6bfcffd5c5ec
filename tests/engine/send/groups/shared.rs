//! A shared broadcaster: one order for all members, backpressure, old messages, and its end.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use mainspring::{Engine, Group, Reason, SharedBroadcaster};
use parking_lot::Mutex;

use crate::support::executors::{block_on, counter, poll_until_asleep};
use crate::support::{OnDrop, by_hand, engines, repeats, seq, to_the_end};

fn room<T: Clone + Send + Sync>(
    engine: &Engine,
    capacity: usize,
) -> (Group<T>, SharedBroadcaster<T>) {
    let group = engine.options().capacity(capacity).group().unwrap();
    let all = group.broadcaster().into_shared();
    (group, all)
}

/// Sends the values `author`, `author + 3` and so on, in all forms.
fn write(all: &SharedBroadcaster<u64>, author: u64, count: u64) {
    for nth in 0..count {
        let value = 3 * nth + author;
        match nth % 6 {
            0 => _ = all.send_stamped(value).unwrap(),
            1 => _ = block_on(all.send_stamped_async(value)).unwrap(),
            2 => block_on(all.send_async(value)).unwrap(),
            3 => assert_eq!(all.send_batch([value]).unwrap(), 1),
            4 if all.try_send(value).is_ok() => {}
            _ => all.send(value).unwrap(),
        }
    }
}

#[test]
fn all_members_get_the_messages_of_all_threads_in_one_order() {
    for engine in engines() {
        to_the_end(move || {
            let ((group, all), count) = (room(&engine, 2), repeats(1_000));
            let (first, second) = (group.subscribe(), group.subscribe().into_shared());
            let mut resting = group.subscribe_skipping();
            for (author, all) in (0..).zip(vec![all; 3]) {
                thread::spawn(move || write(&all, author, count));
            }
            let second = thread::spawn(|| Vec::from_iter(second));
            let first = Vec::from_iter(first);
            assert_eq!(first, second.join().unwrap());
            for author in 0..3 {
                let own = first.iter().filter(|(_, value)| value % 3 == author);
                assert!(own.map(|(_, value)| value / 3).eq(0..count));
            }
            assert_eq!(resting.messages().count() as u64 + resting.missed(), 3 * count);
        });
    }
}

#[test]
fn a_group_without_members_that_block_takes_any_number_of_messages() {
    for engine in engines() {
        to_the_end(move || {
            let (group, all) = room(&engine, 4);
            assert_eq!(all.send_batch(0..100).unwrap(), 100);
            let skipping = group.subscribe_skipping();
            assert_eq!(block_on(all.send_batch_async(100..200)).unwrap(), 100);
            (200..300).for_each(|value| all.try_send(value).unwrap());
            drop(all);
            assert_eq!(skipping.into_iter().last().unwrap().1, 299);
        });
    }
}

#[test]
fn a_manual_pass_frees_the_slot_for_the_call_that_waits() {
    let engine = by_hand();
    let (group, all) = room(&engine, 2);
    let mut skipping = group.subscribe_skipping();
    all.send_batch([1, 2]).unwrap();
    let mut sending = all.send_async(3);
    poll_until_asleep(&mut sending, &counter().0);
    engine.run_until_idle();
    assert_eq!(block_on(sending), Ok(()));
    engine.run_until_idle();
    assert_eq!((skipping.try_recv(), skipping.try_recv()), (Ok((seq(2), 2)), Ok((seq(3), 3))));
}

#[test]
fn the_slowest_member_blocks_until_it_is_removed() {
    let (group, all) = room(&Engine::new(), 1);
    let (mut fast, slow) = (group.subscribe(), group.subscribe());
    all.send(1).unwrap();
    assert_eq!(fast.recv(), Ok((seq(1), 1)));
    assert!(all.send_timeout(2, Duration::from_millis(1)).unwrap_err().is_timeout());
    assert_eq!((all.slowest().unwrap().member, all.len()), (slow.address(), 1));

    let [mut cancelled, mut kept] = [2, 3].map(|value| all.send_async(value));
    poll_until_asleep(&mut cancelled, &counter().0);
    poll_until_asleep(&mut kept, &counter().0);
    assert_eq!(cancelled.into_inner(), Some(2));
    group.remove(&slow.address());
    assert_eq!((block_on(kept), fast.try_recv()), (Ok(()), Ok((seq(2), 3))));
}

#[test]
fn a_fence_returns_the_values_that_wait_and_closes_the_members() {
    let engine = Engine::new();
    let (group, all) = room(&engine, 1);
    let member = group.subscribe();
    all.send(1).unwrap();
    let mut sending = all.send_async(2);
    poll_until_asleep(&mut sending, &counter().0);
    assert_eq!(group.broadcasters(), 1);

    engine.marker().fence(&[all.source()]).unwrap().wait().unwrap();
    let refused = block_on(sending).unwrap_err();
    assert_eq!((refused.value, refused.reason, all.is_closed()), (2, Reason::Fenced, true));
    assert_eq!((Vec::from_iter(member), group.broadcasters()), (vec![(seq(1), 1)], 0));
}

/// The destructor asks the broadcaster, which would be a deadlock under its lock. Then it panics.
#[test]
fn old_messages_are_dropped_outside_of_the_lock() {
    type Place = Arc<Mutex<Option<SharedBroadcaster<Arc<Asking>>>>>;
    struct Asking(Place);
    impl Drop for Asking {
        fn drop(&mut self) {
            let all = self.0.lock().clone();
            assert!(all.is_none_or(|all| all.is_closed()), "a destructor that panics");
        }
    }
    to_the_end(|| {
        let (group, all) = room(&Engine::new(), 1);
        let (mut member, place) = (group.subscribe(), Arc::new(Mutex::new(Some(all.clone()))));
        let message = || Arc::new(Asking(place.clone()));
        let mut read = || assert_eq!(member.handle_batch_ref(1, |_, _| ()), Ok(1));
        all.send(message()).unwrap();
        read();
        all.send(message()).unwrap();
        read();
        all.try_send(message()).unwrap();
        // The member makes room for this, and leaves the old message to the call.
        let mut sending = all.send_async(message());
        poll_until_asleep(&mut sending, &counter().0);
        read();
        assert_eq!(Arc::strong_count(&place), 3);
        assert!(block_on(sending).is_ok());
        assert_eq!(Arc::strong_count(&place), 2);
        place.lock().take();
    });
}

#[test]
fn the_destructor_of_an_old_message_can_send() {
    to_the_end(|| {
        let (group, all) = room(&Engine::new(), 1);
        let (mut member, again) = (group.subscribe(), all.clone());
        let nothing = || Arc::new(OnDrop::nothing());
        assert!(
            all.send(Arc::new(OnDrop::new(move || assert!(again.send(nothing()).is_ok())))).is_ok()
        );
        let mut sending = all.send_async(nothing());
        poll_until_asleep(&mut sending, &counter().0);
        let reading = thread::spawn(move || (0..3).all(|_| member.recv_ref().is_ok()));
        assert!(block_on(sending).is_ok() && reading.join().unwrap());
    });
}

#[test]
fn a_member_wakes_a_call_that_waits_beside_a_permit() {
    let (group, all) = room::<u64>(&Engine::new(), 2);
    let (mut member, permit) = (group.subscribe(), all.reserve().unwrap());
    all.send(0).unwrap();
    for value in 1..5 {
        assert!(all.free_slots() == 0 && all.try_reserve().unwrap_err().is_full());
        let (mut reserving, (waker, wakes)) = (Box::pin(all.reserve_async()), counter());
        poll_until_asleep(&mut reserving, &waker);
        let before = wakes.count();
        assert_eq!(member.try_recv().unwrap().1, value - 1);
        assert!(wakes.count() > before);
        block_on(reserving).unwrap().send(value).unwrap();
    }
    drop(permit);
    assert_eq!(all.free_slots(), 1);
}

#[test]
fn a_skipping_member_blocks_no_call_beside_permits() {
    for (engine, held) in engines().into_iter().zip(1..4) {
        to_the_end(move || {
            let (group, all) = room::<u64>(&engine, 4);
            let mut member = group.subscribe_skipping();
            let permits: Vec<_> = (0..held).map(|_| all.reserve().unwrap()).collect();
            (0..20).for_each(|value| all.send(value).unwrap());
            permits.into_iter().for_each(|permit| permit.send(20).unwrap());
            drop(all);
            assert_eq!(member.messages().count() as u64 + member.missed(), 20 + held);
        });
    }
}
