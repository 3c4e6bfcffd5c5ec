//! A shared sender: one lane for several threads and tasks, in the order of the calls, without blocking each other.

mod foreign;
mod memory;
mod permits;
mod storm;

use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Barrier};
use std::task::{Context, Wake, Waker};
use std::thread;
use std::time::Duration;

use crate::support::executors::{now_or_never, poll_until_asleep};
use crate::support::{TILL_ASLEEP, forget};
use mainspring::{Engine, SendTimeoutError, SharedSender, TrySendError};

fn engine(capacity: usize) -> Engine {
    Engine::builder().capacity(capacity).build().unwrap()
}

/// The call is given up before it has got its slot, and after. The slot then goes to the next call.
#[test]
fn a_cancelled_send_has_sent_nothing() {
    for has_slot in [false, true] {
        let (mut tx, mut rx) = engine(1).channel();
        tx.send(1).unwrap();
        let shared = tx.into_shared();
        let [mut sending, mut next] = [2, 3].map(|value| shared.send_async(value));
        poll_until_asleep(&mut sending, Waker::noop());
        poll_until_asleep(&mut next, Waker::noop());
        let early = has_slot.then(|| rx.try_recv());
        assert_eq!(sending.into_inner(), Some(2));

        assert_eq!(early.unwrap_or_else(|| rx.try_recv()).unwrap().1, 1);
        assert!(rx.try_recv().is_err());
        assert_eq!((now_or_never(&mut next), rx.try_recv().unwrap().1), (Some(Ok(())), 3));
    }
}

#[test]
fn a_stamped_send_that_is_given_up_tells_whether_it_has_sent() {
    for is_sent in [false, true] {
        let (mut tx, mut rx) = engine(1).channel();
        tx.send(1).unwrap();
        let shared = tx.into_shared();
        let mut stamping = shared.send_stamped_async(2);
        poll_until_asleep(&mut stamping, Waker::noop());
        let early = is_sent.then(|| rx.try_recv());
        assert_eq!(stamping.into_inner(), (!is_sent).then_some(2));

        assert_eq!(early.unwrap_or_else(|| rx.try_recv()).unwrap().1, 1);
        assert_eq!(rx.try_recv().ok().map(|it| it.1), is_sent.then_some(2));
    }
}

#[test]
fn each_authors_messages_come_in_its_order() {
    for capacity in [1, 4, 1024] {
        let engine = engine(capacity);
        let (tx, mut rx) = engine.channel();
        let shared = tx.into_shared();
        let authors: Vec<_> = (0..4)
            .map(|author| {
                let shared = shared.clone();
                thread::spawn(move || {
                    let mut last = 0;
                    for n in 0..2000_u32 {
                        match n % 4 {
                            0 => {
                                let seq = shared.send_stamped((author, n)).unwrap();
                                assert!(seq.get() > last);
                                last = seq.get();
                            }
                            1 => smol::future::block_on(shared.send_async((author, n))).unwrap(),
                            _ => shared.send((author, n)).unwrap(),
                        }
                    }
                })
            })
            .collect();
        drop(shared);
        let mut next = [0; 4];
        for (nth, (seq, (author, n))) in rx.messages().enumerate() {
            assert_eq!(seq.get(), nth as u64 + 1);
            assert_eq!(n, next[author]);
            next[author] += 1;
        }
        assert_eq!(next, [2000; 4]);
        authors.into_iter().for_each(|author| author.join().unwrap());
    }
}

#[test]
fn a_number_is_that_of_the_message() {
    let engine = engine(4);
    let (tx, mut rx) = engine.channel();
    let shared = tx.into_shared();
    let authors: Vec<_> = (0..3)
        .map(|author| {
            let shared = shared.clone();
            thread::spawn(move || {
                let numbered = |n| (shared.send_stamped((author, n)).unwrap(), (author, n));
                (0..500).map(numbered).collect::<Vec<_>>()
            })
        })
        .collect();
    drop(shared);
    let received: Vec<_> = rx.messages().collect();
    let mut told: Vec<_> = authors.into_iter().flat_map(|author| author.join().unwrap()).collect();
    told.sort();
    assert_eq!(received, told);
}

#[test]
fn blocked_sends_are_served_in_the_order_of_the_calls() {
    let engine = engine(1);
    let (tx, mut rx) = engine.channel();
    let shared = tx.into_shared();
    shared.send(0).unwrap();
    let mut waiting: Vec<_> = (1..10).map(|n| shared.send_async(n)).collect();
    waiting.iter_mut().for_each(|sending| poll_until_asleep(sending, Waker::noop()));
    assert_eq!(shared.try_send(10), Err(TrySendError::Full(10)));
    for n in 0..10 {
        assert_eq!(rx.recv().unwrap().1, n);
        // The later calls are polled first.
        waiting.reverse();
        waiting.retain_mut(|sending| now_or_never(sending).is_none());
        waiting.reverse();
    }
    shared.try_send(11).unwrap();
}

#[test]
fn giving_up_returns_the_value_and_blocks_nothing() {
    let engine = engine(1);
    let (tx, mut rx) = engine.channel();
    let shared = tx.into_shared();
    shared.send(0).unwrap();
    let (mut first, mut second, mut third) =
        (shared.send_async(1), shared.send_async(2), shared.send_async(3));
    [&mut first, &mut second, &mut third]
        .into_iter()
        .for_each(|sending| poll_until_asleep(sending, Waker::noop()));
    let timeout = shared.send_timeout(4, Duration::from_millis(1));
    assert_eq!(timeout, Err(SendTimeoutError::Timeout(4)));
    assert_eq!(first.into_inner(), Some(1));
    drop(second);
    assert_eq!(shared.send_async(5).into_inner(), Some(5)); // never polled
    assert_eq!(rx.recv().unwrap().1, 0);
    assert_eq!((now_or_never(&mut third), rx.recv().unwrap().1), (Some(Ok(())), 3));
    assert_eq!(third.into_inner(), None); // it was sent
    assert!(rx.try_recv().is_err());
}

#[test]
fn a_future_that_is_not_polled_keeps_its_slot_and_a_stamped_one_is_sent() {
    let (tx, mut rx) = engine(2).channel();
    let shared = tx.into_shared();
    shared.send_batch([0, 1]).unwrap();
    let mut left_aside = shared.send_async(4);
    poll_until_asleep(&mut left_aside, Waker::noop());
    let mut stamping = shared.send_stamped_async(2);
    poll_until_asleep(&mut stamping, Waker::noop());
    forget(stamping);
    thread::scope(|threads| {
        threads.spawn(|| shared.send(3).unwrap());
        assert!(rx.messages().take(4).map(|(_, n)| n).eq(0..4));
    });

    assert_eq!(shared.free_slots(), 1);
    assert_eq!((now_or_never(&mut left_aside), rx.recv().unwrap().1), (Some(Ok(())), 4));
}

#[test]
fn the_lane_ends_with_the_last_handle() {
    let engine = engine(4);
    let (tx, mut rx) = engine.channel();
    let shared = SharedSender::from(tx);
    let clone = shared.clone();
    drop(shared);
    clone.send("still open").unwrap();
    drop(clone);
    assert_eq!(rx.recv().unwrap().1, "still open");
    assert!(rx.recv().is_err());
}

#[test]
fn a_receiver_that_goes_gives_all_back() {
    for round in 0..50 {
        let engine = engine(2);
        let (tx, rx) = engine.channel();
        let shared = tx.into_shared();
        let start = Arc::new(Barrier::new(4));
        let authors: Vec<_> = (0..3)
            .map(|author| {
                let (shared, start) = (shared.clone(), start.clone());
                thread::spawn(move || {
                    start.wait();
                    for n in 0.. {
                        let error = match (author + n) % 3 {
                            0 => shared.send(n).err(),
                            1 => shared.send_stamped(n).err(),
                            _ => smol::future::block_on(shared.send_async(n)).err(),
                        };
                        if let Some(error) = error {
                            assert_eq!(error.into_inner(), n);
                            break;
                        }
                    }
                })
            })
            .collect();
        start.wait();
        let mut rx = rx;
        for _ in 0..round {
            rx.recv().unwrap();
        }
        drop(rx);
        authors.into_iter().for_each(|author| author.join().unwrap());
        assert!(shared.is_closed());
    }
}

/// A waker that sends by the sender that wakes it.
struct Nosy {
    shared: SharedSender<u32>,
    woken: AtomicUsize,
}

impl Wake for Nosy {
    fn wake(self: Arc<Self>) {
        self.woken.fetch_add(1, Ordering::Relaxed);
        self.shared.try_send(100).ok();
        self.shared.len();
    }
}

#[test]
fn a_waker_may_use_the_sender() {
    let engine = engine(2);
    let (tx, mut rx) = engine.channel();
    let shared = tx.into_shared();
    let nosy = Arc::new(Nosy { shared: shared.clone(), woken: AtomicUsize::new(0) });
    let waker = Waker::from(nosy.clone());
    let mut cx = Context::from_waker(&waker);
    shared.send(0).unwrap();
    shared.send(1).unwrap();
    let mut sending = shared.send_async(2);
    for _ in 0..TILL_ASLEEP {
        if nosy.woken.load(Ordering::Relaxed) > 10 {
            break;
        }
        assert!(Pin::new(&mut sending).poll(&mut cx).is_pending());
    }
    assert_eq!(rx.recv().unwrap().1, 0);
    assert_eq!(rx.recv().unwrap().1, 1);
    assert!(nosy.woken.load(Ordering::Relaxed) > 0);
    assert!(Pin::new(&mut sending).poll(&mut cx).is_ready());
    assert_eq!(rx.recv().unwrap().1, 2);
}
