//! Wakers that use the engine: they drive, send, join and drop ends, also when they are dropped; or they panic.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Poll, Waker};
use std::thread;

use mainspring::parts::WithInbox;
use mainspring::{Drive, Engine, Event, Receiver, Sender, Seq, WaitError, parts};
use parking_lot::Mutex;
use smol::stream::StreamExt;

use crate::support::executors::{
    Act, ActiveWaker, Counter, Hooked, Runtime, counter, job, poll_once, poll_until_asleep,
};
use crate::support::waiters::{RESTLESS, Restless};
use crate::support::{ByHand, TILL_ASLEEP, repeats, to_the_end, until};

/// Everything that a waker can use.
struct Ends {
    engine: Engine,
    senders: Vec<Sender<u64>>,
    receivers: Vec<Receiver<u64>>,
    acts: usize,
}

impl Ends {
    fn new(engine: &Engine) -> Self {
        let (tx, rx) = engine.channel();
        let mut full = tx.new_lane();
        full.send(0).unwrap();
        Self { engine: engine.clone(), senders: vec![tx, full], receivers: vec![rx], acts: 0 }
    }
}

impl Act for Ends {
    /// Does one of eight things, in turn.
    fn act(&mut self) {
        let Self { engine, senders, receivers, acts } = self;
        *acts += 1;
        match *acts % 8 {
            0 => drop(engine.pass()),
            1 => engine.run_until_idle(),
            2 => {
                for rx in receivers.iter_mut() {
                    while rx.try_recv().is_ok() {}
                }
            }
            3 => {
                for tx in senders.iter_mut() {
                    tx.try_send(1).ok();
                }
            }
            4 => {
                let (mut tx, rx) = engine.channel();
                tx.send(2).unwrap();
                senders.push(tx);
                receivers.push(rx);
            }
            5 => {
                let group = engine.group();
                receivers.push(group.subscribe());
                group.broadcaster().send(3).unwrap();
                let mut out = engine.outbox();
                let to = out.add(&receivers[0].address());
                if let Ok(to) = to {
                    out.try_send(to, 4).ok();
                }
            }
            6 => drop(senders.pop()),
            _ => drop(receivers.remove(0)),
        }
        if receivers.is_empty() {
            *self = Self { acts: self.acts, ..Self::new(&self.engine.clone()) };
        }
    }
}

/// Goal: a waker may use the engine, in `wake` and when it is dropped: pass, receive, send, join, drop ends. Method:
/// one wait of each kind with such a waker, over and over, in every drive; a plain channel works on all the time, and
/// all waits are woken.
#[test]
fn a_waker_may_use_the_engine() {
    for drive in [Drive::Callers, Drive::manual(|| {}), Drive::thread(mainspring::Idle::Park)] {
        to_the_end(move || {
            let by_hand = matches!(drive, Drive::Manual(_));
            let builder = Engine::builder().capacity(1).inbox(1).drive(drive);
            let engine = builder.build().unwrap();
            let ends = Arc::new(Mutex::new(Ends::new(&engine)));
            let (mut tx, mut rx) = engine.channel::<u64>();
            let (mut full, mut unread) = engine.channel::<u64>();
            let (clock, progress) = (engine.clock(), unread.progress());
            full.send(0).unwrap();
            until(|| {
                engine.run_until_idle();
                full.try_send(9).is_err()
            });
            for round in 0..repeats(200) {
                let next = Seq::new(clock.now().get() + 1);
                let (wakers, woken): (Vec<_>, Vec<_>) =
                    (0..5).map(|_| ActiveWaker::of(&ends)).unzip();
                let mut message = rx.recv_async();
                let mut sending = full.send_async(round);
                let mut far = clock.reached(Seq::MAX);
                let mut near = clock.reached(next);
                let mut handled = progress.wait_handled_async(next);
                // Polled until all are parked; what one waker does may be what another future waits for.
                let mut is_sending = true;
                for _ in 0..TILL_ASLEEP {
                    assert!(poll_once(&mut message, &wakers[0]).is_pending());
                    is_sending = is_sending && poll_once(&mut sending, &wakers[1]).is_pending();
                    assert!(poll_once(&mut far, &wakers[2]).is_pending());
                    assert_ne!(poll_once(&mut near, &wakers[3]), Poll::Ready(Err(WaitError)));
                    assert_ne!(
                        poll_once(&mut handled, &wakers[4]).map(|it| it.is_ok()),
                        Poll::Ready(false)
                    );
                }
                let before = woken[0].load(SeqCst);
                tx.send(round).unwrap();
                // The parked task was woken; polled then, it finds the message.
                until(|| {
                    if by_hand {
                        engine.run_until_idle();
                    }
                    woken[0].load(SeqCst) > before
                });
                until(|| poll_once(&mut message, &wakers[0]).is_ready());
                until(|| poll_once(&mut near, &wakers[3]).is_ready());
                drop((message, sending, far, handled, wakers));
                // Full again, perhaps with another message.
                while unread.try_recv().is_ok() {}
                until(|| {
                    engine.run_until_idle();
                    full.try_send(round).is_err()
                });
            }
            ends.lock().receivers.clear();
            ends.lock().senders.clear();
        });
    }
}

/// Goal: a waker that panics affects only its own task: the same pass, end or move of the clock wakes all other tasks,
/// and the dispatcher and the calling thread go on. Method: three tasks of a kind are parked, and each in turn has the
/// bad waker; in every drive.
#[test]
fn a_waker_that_panics_harms_no_other() {
    for idle in [None, Some(mainspring::Idle::Park)] {
        for bad in 0..3 {
            to_the_end(move || {
                let drive = idle.map_or(Drive::Callers, Drive::thread);
                let engine = Engine::builder().drive(drive).capacity(1).build().unwrap();
                let panics: Waker = Hooked::new(|| panic!("in a waker")).into();
                let (good, woken) = counter();
                let waker = |at: usize| if at == bad { &panics } else { &good };

                // Three receivers of one broadcast.
                let group = engine.group::<u64>();
                let mut members: Vec<_> = (0..3).map(|_| group.subscribe()).collect();
                let mut all = group.broadcaster();
                let seq = all.send_stamped(0).unwrap();
                members.iter_mut().for_each(|rx| assert!(rx.recv().is_ok()));
                let mut waits: Vec<_> = members.iter_mut().map(|rx| rx.recv_async()).collect();
                let before = sleep_beside_thread(&mut waits, waker, &woken);
                all.send(1).unwrap();
                until(|| engine.clock().now() > seq);
                until(|| woken.count() >= before + 2);
                drop(waits);
                drop(members);

                // Three waits for the clock, two of them for the same number.
                let (mut tx, mut rx) = engine.channel::<u64>();
                let now = tx.send_stamped(0).unwrap().get();
                let clock = engine.clock();
                let mut waits: Vec<_> =
                    [1, 1, 2].iter().map(|more| clock.reached(Seq::new(now + more))).collect();
                let before = sleep_beside_thread(&mut waits, waker, &woken);
                for n in 1..=2 {
                    rx.recv().unwrap();
                    tx.send(n).unwrap();
                }
                until(|| woken.count() >= before + 2);
                drop(waits);

                // Three senders to a receiver that goes.
                let mut senders: Vec<_> = (0..3).map(|_| tx.new_lane()).collect();
                senders.iter_mut().for_each(|tx| tx.send(7).unwrap());
                let mut waits: Vec<_> = senders.iter_mut().map(|tx| tx.send_async(8)).collect();
                sleep_all(&mut waits, waker);
                let before = woken.count();
                assert!(catch_unwind(AssertUnwindSafe(|| drop(rx))).is_ok(), "the panic went on");
                assert_eq!(woken.count(), before + 2);
                drop(waits);

                // Three receivers of an engine that closes.
                let mut receivers: Vec<_> = (0..3).map(|_| engine.receiver::<u64>()).collect();
                let mut waits: Vec<_> = receivers.iter_mut().map(|rx| rx.recv_async()).collect();
                sleep_all(&mut waits, waker);
                assert!(!senders[0].send(9).is_ok_and(|()| true));
                let (mut tx, mut rx) = engine.channel::<u64>();
                tx.send(1).unwrap();
                assert_eq!(rx.recv().map(|(_, n)| n), Ok(1), "the engine goes on");
                let before = woken.count();
                parts::poison(&engine);
                assert_eq!(woken.count(), before + 2);
            });
        }
    }
}

/// Polls each future until it is parked.
fn sleep_all<'a, F: Future + Unpin>(waits: &mut [F], waker: impl Fn(usize) -> &'a Waker) {
    // The bad waker panics when a future asks to be polled again, so each has a good one until it is parked.
    for wait in waits.iter_mut() {
        poll_until_asleep(wait, Waker::noop());
    }
    for (at, wait) in waits.iter_mut().enumerate() {
        assert!(poll_once(wait, waker(at)).is_pending());
    }
}

/// Goal: a waker may run in any call, and poll its task there, in the midst of another end's send. Method: two tasks
/// that answer each other inside of `wake`, to any depth; a thread sends now and then.
#[test]
fn a_waker_that_polls_in_place_answers_at_once() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, mut rx) = engine.channel::<u64>();
        let (mut answer, mut answers) = engine.channel::<u64>();
        let done = Arc::new(AtomicBool::new(false));
        let ended = done.clone();
        let task = job(async move {
            while let Ok((seq, n)) = rx.recv_async().await {
                answer.send_async(n + seq.get()).await.unwrap();
            }
            ended.store(true, SeqCst);
        });
        let executor = thread::spawn(move || Runtime::Inside.run(vec![task]));
        for round in 0..1000 {
            tx.send(round).unwrap();
            assert_eq!(answers.recv(), Ok((Seq::new(2 * round + 2), 3 * round + 1)));
        }
        drop(tx);
        executor.join().unwrap();
        assert!(done.load(SeqCst));
    });
}

/// Goal: a waker that always has a new message leaves none without a number. Method: one task waits for the end of
/// time; another's waker sends whenever a pass has woken it. Each pass by hand ends after some rounds, and the next
/// message requests a pass.
#[test]
fn a_waker_that_keeps_sending_requests_the_next_pass() {
    let by_hand = ByHand::new(1024, 1024);
    let (tx, rx) = by_hand.engine.channel();
    let mut far = by_hand.engine.clock().reached(Seq::MAX);
    assert!(poll_once(&mut far, &counter().0).is_pending());

    let restless = Restless::start(&by_hand.engine, tx);
    let mut heard = 0;
    while by_hand.clock() < RESTLESS {
        assert!(by_hand.hooks() > heard, "{} was sent, and no pass was requested", by_hand.clock());
        heard = by_hand.hooks();
        by_hand.engine.pass();
    }
    restless.stop();
    assert_eq!(rx.len() as u64, RESTLESS);
}

/// Goal: a task that was parked for messages is woken by the clock when it waits for events. Method: the stream is left
/// parked, the waker is the same, and another receiver gets a message.
#[test]
fn events_arrive_after_a_pending_stream_was_left() {
    to_the_end(|| {
        let engine = Engine::new();
        let (_ours, mut rx) = engine.channel::<u8>();
        let (mut tx, _theirs) = engine.channel::<u8>();
        let (waker, count) = counter();
        for _ in 0..TILL_ASLEEP {
            assert!(poll_once(&mut rx.next(), &waker).is_pending());
        }
        let mut event = rx.recv_event_async();
        poll_until_asleep(&mut event, &waker);
        let before = count.count();
        let seq = tx.send_stamped(1).unwrap();
        assert!(count.count() > before);
        assert_eq!(poll_once(&mut event, &waker), Poll::Ready(Ok(Event::Clock(seq))));
    });
}

/// Parks the tasks, and returns a count of wake-ups after which each is woken once more. A dispatcher thread can wake a
/// task late, for an earlier event. Such a task parks again.
fn sleep_beside_thread<'a, F: Future + Unpin>(
    waits: &mut [F],
    waker: impl Fn(usize) -> &'a Waker + Copy,
    woken: &Counter,
) -> usize {
    sleep_all(waits, waker);
    let before = woken.count();
    for (at, wait) in waits.iter_mut().enumerate() {
        assert!(poll_once(wait, waker(at)).is_pending());
    }
    before
}
