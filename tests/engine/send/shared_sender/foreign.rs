//! User code that runs in the midst of a shared sender's work, and uses that same sender: destructors and wakers.

use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Wake, Waker};
use std::thread;
use std::time::Duration;

use mainspring::SharedSender;

use crate::support::executors::{now_or_never, poll_until_asleep};
use crate::support::{OnDrop, TILL_ASLEEP, by_hand_with, forget, to_the_end};

/// Where destructors find the sender.
type Place = Arc<OnceLock<SharedSender<OnDrop>>>;

/// A value that sends in all waiting ways when it is dropped, and counts the refusals.
fn sends_at_its_end(place: &Place, refused: &Arc<AtomicUsize>) -> OnDrop {
    let (place, refused) = (place.clone(), refused.clone());
    OnDrop::new(move || {
        let shared = place.get().unwrap();
        let results = [
            shared.try_send(OnDrop::nothing()).is_err(),
            shared.send(OnDrop::nothing()).is_err(),
            shared.send_timeout(OnDrop::nothing(), Duration::from_secs(60)).is_err(),
            shared.send_stamped(OnDrop::nothing()).is_err(),
            smol::future::block_on(shared.send_async(OnDrop::nothing())).is_err(),
        ];
        refused.fetch_add(results.iter().filter(|refused| **refused).count(), Ordering::Relaxed);
    })
}

/// Goal: a value is dropped without a lock if a leaving receiver left it alone, since its sender waited for its number,
/// and a later send drops it. Method: its destructor uses the sender.
#[test]
fn what_a_refused_send_drops_may_use_the_sender() {
    to_the_end(|| {
        let engine = by_hand_with(4, 1);
        let (mut tx, rx) = engine.channel();
        let (place, refused) = (Place::default(), Arc::default());
        let mut stamping = tx.send_stamped_async(sends_at_its_end(&place, &refused));
        poll_until_asleep(&mut stamping, Waker::noop());
        drop(rx);
        drop(stamping);
        let shared = tx.into_shared();
        place.set(shared.clone()).ok();
        assert!(shared.send(OnDrop::nothing()).is_err());
        assert_eq!(refused.load(Ordering::Relaxed), 5);
    });
}

/// Goal: a value whose sender has gone comes back from a leaving receiver, and is dropped without a lock, and without
/// another thread waiting for that. Method: its destructor uses the sender, in all ways that wait.
#[test]
fn a_value_that_comes_back_to_a_dropped_future_may_use_the_sender() {
    to_the_end(|| {
        let engine = by_hand_with(4, 4);
        let (tx, rx) = engine.channel();
        let (place, refused) = (Place::default(), Arc::default());
        let shared = tx.into_shared();
        place.set(shared.clone()).ok();
        let mut stamping = shared.send_stamped_async(sends_at_its_end(&place, &refused));
        poll_until_asleep(&mut stamping, Waker::noop());
        drop(stamping);
        drop(rx);
        assert_eq!(refused.load(Ordering::Relaxed), 5);
    });
}

/// Goal: a value that a leaving receiver drops may use the sender although another value waits for its number, which is
/// decided only when the receiver has dropped all. Method: as above.
#[test]
fn what_a_leaving_receiver_drops_may_use_the_sender() {
    to_the_end(|| {
        let engine = by_hand_with(4, 4);
        let (tx, rx) = engine.channel();
        let (place, refused) = (Place::default(), Arc::default());
        let shared = tx.into_shared();
        place.set(shared.clone()).ok();
        shared.send(sends_at_its_end(&place, &refused)).unwrap();
        let mut stamping = shared.send_stamped_async(OnDrop::nothing());
        poll_until_asleep(&mut stamping, Waker::noop());
        drop(rx);
        assert!(now_or_never(&mut stamping).unwrap().is_err());
        assert_eq!(refused.load(Ordering::Relaxed), 5);
    });
}

/// Goal: a send returns its own value although another value, which it has to drop, panics. Method: a leaving receiver
/// has left that value alone, since its sender waited for its number.
#[test]
fn a_panicking_destructor_of_another_value_does_not_end_a_send() {
    let engine = by_hand_with(4, 1);
    let (mut tx, rx) = engine.channel();
    let mut stamping = tx.send_stamped_async(OnDrop::new(|| panic!("as planned")));
    poll_until_asleep(&mut stamping, Waker::noop());
    drop(rx);
    drop(stamping);
    assert!(tx.into_shared().send(OnDrop::nothing()).is_err());
}

/// Goal: although a destructor panics, each waiting end learns what has become of its own value. Method: the value
/// comes back to a dropped future when the receiver leaves; behind it wait a thread and tasks.
#[test]
fn a_panicking_destructor_ends_every_wait() {
    to_the_end(|| {
        let engine = by_hand_with(4, 4);
        let (tx, rx) = engine.channel();
        let shared = tx.into_shared();
        let mut stamping = shared.send_stamped_async(OnDrop::new(|| panic!("as planned")));
        poll_until_asleep(&mut stamping, Waker::noop());
        drop(stamping);
        let mut first = shared.send_async(OnDrop::nothing());
        poll_until_asleep(&mut first, Waker::noop());
        let mut dropped = shared.send_async(OnDrop::new(|| panic!("as planned")));
        poll_until_asleep(&mut dropped, Waker::noop());
        forget(dropped);
        let author = thread::spawn({
            let shared = shared.clone();
            move || shared.send(OnDrop::nothing()).is_err()
        });
        drop(rx);
        assert!(author.join().unwrap());
        assert!(now_or_never(&mut first).unwrap().is_err());
        assert!(shared.send(OnDrop::nothing()).is_err());
        assert!(shared.send_stamped(OnDrop::nothing()).is_err());
    });
}

/// Goal: the last handle drops all forgotten values in its queue, and ends the lane, also if destructors panic.
#[test]
fn the_last_handle_drops_everything_if_destructors_panic() {
    to_the_end(|| {
        let engine = by_hand_with(1, 1);
        let (tx, mut rx) = engine.channel();
        let shared = tx.into_shared();
        shared.send(OnDrop::nothing()).unwrap();
        let ends = Arc::new(AtomicUsize::new(0));
        for _ in 0..5 {
            let ends = ends.clone();
            let mut forgotten = shared.send_stamped_async(OnDrop::new(move || {
                ends.fetch_add(1, Ordering::Relaxed);
                panic!("as planned");
            }));
            poll_until_asleep(&mut forgotten, Waker::noop());
            forget(forgotten);
        }
        thread::spawn(move || drop(shared)).join().unwrap_err();
        assert_eq!(ends.load(Ordering::Relaxed), 5);
        engine.run_until_idle();
        assert!(rx.recv().is_ok());
        assert!(rx.recv().is_err());
    });
}

/// Goal: giving up a send after the receiver has gone returns the value. Method: it comes back before the future is
/// polled again.
#[test]
fn giving_up_after_the_receiver_has_gone_returns_the_value() {
    let engine = by_hand_with(1, 1);
    let (tx, rx) = engine.channel();
    let shared = tx.into_shared();
    shared.send(0).unwrap();
    let mut sending = shared.send_async(1);
    poll_until_asleep(&mut sending, Waker::noop());
    drop(rx);
    assert_eq!(sending.into_inner(), Some(1));
}

/// The same, when the engine is closed.
#[test]
fn giving_up_after_the_close_returns_the_value() {
    let engine = by_hand_with(1, 1);
    let (tx, _rx) = engine.channel();
    let shared = tx.into_shared();
    shared.send(0).unwrap();
    let mut sending = shared.send_async(1);
    poll_until_asleep(&mut sending, Waker::noop());
    assert!(!engine.close(Duration::ZERO).is_clean());
    assert_eq!(sending.into_inner(), Some(1));
}

/// A waker that sends by the sender that wakes it, and drops the future.
struct Chatty {
    shared: SharedSender<u32>,
    woken: AtomicUsize,
}

impl Wake for Chatty {
    fn wake(self: Arc<Self>) {
        self.woken.fetch_add(1, Ordering::Relaxed);
        let mut sending = self.shared.send_async(7);
        // Dropped in either case, with its value.
        if now_or_never(&mut sending).is_none() {
            drop(sending);
        }
        self.shared.try_send(8).ok();
    }
}

/// Goal: thousands of tasks that send within `wake` do not nest, and all of them are served. Method: all wait on one
/// lane with one slot, with wakers that send.
#[test]
fn wakers_that_send_do_not_nest() {
    to_the_end(|| {
        const TASKS: u32 = 5000;
        let engine = by_hand_with(1, 1);
        let (tx, mut rx) = engine.channel();
        let shared = tx.into_shared();
        let chatty = Arc::new(Chatty { shared: shared.clone(), woken: AtomicUsize::new(0) });
        let waker = Waker::from(chatty.clone());
        let mut cx = Context::from_waker(&waker);
        shared.send(0).unwrap();
        let mut waiting: Vec<_> = (1..=TASKS).map(|n| shared.send_async(n)).collect();
        for sending in &mut waiting {
            for _ in 0..TILL_ASLEEP {
                assert!(Pin::new(&mut *sending).poll(&mut cx).is_pending());
            }
        }
        for (n, sending) in (0..).zip(&mut waiting) {
            engine.run_until_idle();
            assert_eq!(rx.recv().unwrap().1, n);
            assert_eq!(now_or_never(sending), Some(Ok(())));
        }
        assert!(chatty.woken.load(Ordering::Relaxed) >= TASKS as usize);
    });
}
