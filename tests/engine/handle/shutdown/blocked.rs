//! A close ends every kind of waiting send, and each value comes back once; no thread spins, and none stays parked.

use std::sync::mpsc;
use std::task::{Poll, Waker};
use std::thread;
use std::time::Duration;

use mainspring::parts::WithInbox;
use mainspring::{Drive, Engine, Idle, Receiver};

use super::LONG;
use crate::support::executors::{block_on, counter, poll_once, poll_until_asleep};
use crate::support::{Counted, Drops, by_hand_with, to_the_end, until};

/// A large value; its clones are counted, too.
#[derive(Clone)]
struct Large {
    _counted: Counted,
    _weight: [u64; 40],
}

const WAYS: usize = 14;

/// Sends in one way until it is refused; returns how many were sent.
fn send_until_refused(
    way: usize,
    engine: &Engine,
    to: &mainspring::Address<Large>,
    drops: &Drops,
) -> Box<dyn FnOnce() -> usize + Send> {
    let value = {
        let drops = drops.clone();
        move || Large { _counted: drops.value(), _weight: [7; 40] }
    };
    let mut tx = engine.sender(to).unwrap();
    let mut out = engine.outbox();
    let group = engine.group::<Large>();
    group.join(to).unwrap();
    let mut count = 0;
    macro_rules! go {
        ($sent:expr) => {
            Box::new(move || {
                while $sent {
                    count += 1;
                }
                count
            })
        };
    }
    match way {
        0 => go!(tx.send(value()).is_ok()),
        1 => go!(tx.send_stamped(value()).is_ok()),
        2 => Box::new(move || tx.send_batch(std::iter::repeat_with(value)).unwrap_err().sent),
        3 => go!(smol::future::block_on(tx.send_async(value())).is_ok()),
        4 => go!(tx.send_timeout(value(), LONG).is_ok()),
        5 => {
            let shared = tx.into_shared();
            go!(shared.send(value()).is_ok())
        }
        6 => {
            let shared = tx.into_shared();
            go!(shared.send_stamped(value()).is_ok())
        }
        7 => {
            let shared = tx.into_shared();
            go!(smol::future::block_on(shared.send_async(value())).is_ok())
        }
        8 => {
            let mut all = group.broadcaster();
            go!(all.send(value()).is_ok())
        }
        9 => {
            let to = out.add(to).unwrap();
            go!(out.send(to, value()).is_ok())
        }
        10 => {
            let to = out.add_group(&group).unwrap();
            go!(out.send_keyed(to, &7, value()).is_ok())
        }
        11 => {
            let to = out.add_group(&group).unwrap();
            go!(out.send_next(to, value()).is_ok())
        }
        12 => {
            let to = out.add_group(&group).unwrap();
            go!(out.send_all(to, value()).is_ok())
        }
        _ => {
            let to = out.add(to).unwrap();
            go!(smol::future::block_on(out.send_async(to, value())).is_ok())
        }
    }
}

/// Goal: a close refuses a waiting sender, in any way to wait, at the latest when the time is up. What counts as sent
/// is received or reported, and each value is dropped. Method: all ways at once, small rings, a receiver that reads
/// nothing, or reads only while the engine is being closed.
#[test]
fn blocked_senders_learn_of_the_close() {
    for reads in [false, true] {
        for drive in [Drive::Callers, Drive::thread(Idle::Park), Drive::thread(Idle::Spin)] {
            to_the_end(move || {
                let drops = Drops::default();
                let builder = Engine::builder().capacity(2).inbox(2).drive(drive);
                let engine = builder.build().unwrap();
                let mut rx: Receiver<Large> = engine.receiver();
                let authors: Vec<_> = (0..WAYS)
                    .map(|way| {
                        let work = send_until_refused(way, &engine, &rx.address(), &drops);
                        thread::spawn(work)
                    })
                    .collect();
                // A message is there, and most senders wait.
                while engine.clock().now().get() < 1 {
                    engine.pass();
                    thread::yield_now();
                }
                let (go, begins) = mpsc::channel::<()>();
                let reader = thread::spawn(move || {
                    begins.recv().ok();
                    let count = if reads { rx.messages().count() } else { 0 };
                    (count, rx)
                });
                let (received, report) = if reads {
                    drop(go);
                    let report = engine.close(LONG);
                    (reader.join().unwrap(), report)
                } else {
                    let report = engine.close(Duration::from_millis(30));
                    drop(go);
                    (reader.join().unwrap(), report)
                };
                let sent: usize = authors.into_iter().map(|author| author.join().unwrap()).sum();
                let left: u64 = report.left.iter().map(|left| left.unread + left.unnumbered).sum();
                let counted = received.0 + left as usize;
                assert!(
                    (sent..=sent + WAYS).contains(&counted),
                    "{sent} sent, {counted}: {report}"
                );
                assert!(!reads || report.is_clean(), "{report}");
                drop((received, engine));
                assert_eq!(drops.alive(), 0);
            });
        }
    }
}

/// Goal: the same with passes by hand, without parked threads: a waiting task is woken, and refused.
#[test]
fn blocked_tasks_learn_of_the_close_by_hand() {
    for way in 0..5 {
        let engine = by_hand_with(1, 1);
        let (mut first, rx) = engine.channel::<u32>();
        let mut out = engine.outbox();
        let to = out.add(&rx.address()).unwrap();
        let mut tx = first.new_lane();
        let shared = first.new_lane().into_shared();
        first.send(0).unwrap();
        engine.pass();
        let mut sending: std::pin::Pin<Box<dyn Future<Output = Option<u32>> + Send>> = match way {
            0 => Box::pin(async move {
                tx.send(1).unwrap();
                tx.send_async(2).await.err().map(|error| error.value)
            }),
            1 => Box::pin(async move {
                tx.send(1).unwrap();
                tx.send_stamped_async(2).await.err().map(|error| error.value)
            }),
            2 => Box::pin(async move {
                shared.send(1).unwrap();
                shared.send_async(2).await.err().map(|error| error.value)
            }),
            3 => Box::pin(async move {
                shared.send(1).unwrap();
                shared.send_stamped_async(2).await.err().map(|error| error.value)
            }),
            _ => Box::pin(async move {
                out.send(to, 1).unwrap();
                out.send_async(to, 2).await.err().map(|error| error.value)
            }),
        };
        let (waker, woken) = counter();
        poll_until_asleep(&mut sending, &waker);
        let before = woken.count();
        assert!(!engine.close(Duration::ZERO).is_clean());
        assert!(woken.count() > before, "way {way}");
        assert_eq!(poll_once(&mut sending, &waker), Poll::Ready(Some(2)), "way {way}");
        drop(rx);
    }
}

/// Goal: a close ends the wait of a task for its number, since it assigns that number. The message counts as sent.
#[test]
fn a_close_assigns_the_number_that_a_task_waits_for() {
    for is_shared in [false, true] {
        let engine = by_hand_with(1, 1);
        let (mut tx, mut rx) = engine.channel();
        let mut stamping = Box::pin(async move {
            if is_shared {
                tx.into_shared().send_stamped_async(7).await.ok()
            } else {
                tx.send_stamped_async(7).await.ok()
            }
        });
        let (waker, woken) = counter();
        poll_until_asleep(&mut stamping, &waker);
        let before = woken.count();
        assert_eq!(engine.close(Duration::ZERO).left[0].unread, 1);
        assert!(woken.count() > before, "shared: {is_shared}");
        assert_eq!(poll_once(&mut stamping, &waker), Poll::Ready(Some(1.into())));
        assert_eq!(rx.recv(), Ok((1.into(), 7)));
    }
}

/// Goal: a send that waits behind a missing number is refused when the close begins, not when it ends. Method: passes
/// by hand. The close assigns that number, but the lane is full then, and the close lasts until the receiver reads.
#[test]
fn a_send_behind_a_missing_number_is_refused_at_once() {
    to_the_end(|| {
        let engine = by_hand_with(1, 1);
        let (mut first, mut rx) = engine.channel();
        let shared = first.new_lane().into_shared();
        first.send(0).unwrap();
        engine.run_until_idle();
        let (waker, woken) = counter();
        let (mut stamping, mut behind) = (shared.send_stamped_async(1), shared.send_async(2));
        poll_until_asleep(&mut stamping, Waker::noop());
        poll_until_asleep(&mut behind, &waker);
        let before = woken.count();
        thread::scope(|scope| {
            let closing = scope.spawn(|| engine.close(LONG));
            until(|| first.try_send(9).unwrap_err().is_closed());
            // This waits for the thread that stops the senders.
            engine.run_until_idle();
            until(|| woken.count() > before);
            assert_eq!(block_on(behind).unwrap_err().into_inner(), 2);
            assert!(!closing.is_finished());
            for value in 0..2 {
                assert_eq!(rx.recv(), Ok(((value + 1).into(), value)));
            }
            assert!(closing.join().unwrap().is_clean());
        });
        assert_eq!(block_on(stamping).unwrap().get(), 2);
    });
}
