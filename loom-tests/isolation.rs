//! A thread is suspended at each named site of each kind of operation, and the rest of the engine goes on.
//!
//! The suspended thread waits until the other work is done. So other work that waits for it is a deadlock.

use std::cell::RefCell;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::task::{Context, Poll, Wake, Waker};

use futures_core::Stream;
use loom::sync::Notify;
use loom::sync::atomic::AtomicBool;
use loom::thread;
use mainspring::parts::at_each_site;
use mainspring::{Engine, Event, Notice, Receiver, Sender, Seq, publish_all};

use crate::harness::{models, must_reach, must_reach_one, reach};
use crate::promises::engine;
use crate::shards::used_channel;

models! {
    a_suspended_sender_stops_no_other_channel, 1, 100;
    a_suspended_receiver_stops_no_other_channel, 1, 100;
    a_suspended_join_or_end_stops_no_other_channel, 1, 100;
    a_suspended_broadcaster_stops_no_other_channel, 1, 100;
    a_suspended_outbox_stops_no_other_channel, 1, 100;
    a_suspended_marker_stops_no_other_channel, 1, 100;
    a_suspended_notice_stops_no_other_channel, 1, 100;
    a_suspended_publisher_stops_no_other_channel, 1, 100;
    a_suspended_reply_stops_no_other_channel, 1, 60;
    a_suspended_waiter_for_the_clock_stops_no_other_channel, 1, 100;
    a_suspended_sweep_stops_no_group_or_outbox, 1, 100;
    a_suspended_waker_keeps_no_message_from_a_waiter, 1, 50;
}

/// What the thread that is suspended shares with the one that goes on.
#[derive(Default)]
struct Suspension {
    is_asked_for: AtomicBool,
    /// How many sites the thread has come to. Not loom's: only that thread counts.
    sites: AtomicUsize,
    is_over: AtomicBool,
    has_stopped: AtomicBool,
    /// The thread is suspended, or has ended.
    stopped: Notify,
    resumed: Notify,
}

loom::thread_local! {
    static SUSPENSION: RefCell<Option<Arc<Suspension>>> = RefCell::new(None);
}

fn suspend_if_asked() {
    let Ok(Some(suspension)) = SUSPENSION.try_with(|it| it.borrow().clone()) else { return };
    let site = suspension.sites.fetch_add(1, SeqCst);
    if suspension.is_asked_for.swap(false, SeqCst) {
        reach(format!("site {site}"));
        suspension.stop();
        while !suspension.is_over.load(SeqCst) {
            suspension.resumed.wait();
        }
    }
}

impl Suspension {
    fn stop(&self) {
        self.has_stopped.store(true, SeqCst);
        self.stopped.notify();
    }
}

/// Suspends the work that `prepare` returns, and uses the rest of the engine meanwhile.
fn beside<W: FnOnce() + Send + 'static>(prepare: impl FnOnce(&Engine) -> W) {
    let engine = engine(2, 2);
    let (work, mut others) = (prepare(&engine), Others::new(&engine));
    while_suspended(work, || {
        others.go_on(&engine);
        assert_eq!(engine.stats().clock, engine.clock().now());
    });
}

/// Runs `work` on a thread, and suspends that at one site until `meanwhile` has returned.
///
/// The model fails unless loom has tried every site.
pub(crate) fn while_suspended(work: impl FnOnce() + Send + 'static, meanwhile: impl FnOnce()) {
    must_reach(&["no site"]);
    at_each_site(suspend_if_asked);
    let suspension = Arc::new(Suspension::default());
    let worker = thread::spawn({
        let suspension = suspension.clone();
        move || {
            SUSPENSION.with(|it| it.replace(Some(suspension.clone())));
            work();
            SUSPENSION.with(RefCell::take);
            if !suspension.has_stopped.load(SeqCst) {
                let sites = 0..suspension.sites.load(SeqCst);
                sites.for_each(|site| must_reach_one(format!("site {site}")));
                reach("no site");
            }
            suspension.stop();
        }
    });
    // A third thread chooses the site. So the choice takes one preemption: that of the worker.
    let chooser = thread::spawn({
        let suspension = suspension.clone();
        move || suspension.is_asked_for.swap(true, SeqCst)
    });
    while !suspension.has_stopped.load(SeqCst) {
        suspension.stopped.wait();
    }

    meanwhile();
    suspension.is_over.store(true, SeqCst);
    suspension.resumed.notify();
    worker.join().unwrap();
    chooser.join().unwrap();
}

/// Counts how often a task is woken.
#[derive(Default)]
pub(crate) struct WakeUps(AtomicUsize);

impl WakeUps {
    pub(crate) fn count(&self) -> usize {
        self.0.load(SeqCst)
    }
}

impl Wake for WakeUps {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, SeqCst);
    }
}

/// A channel that has nothing to do with the suspended thread. It has an unread message, which a sweep finds.
struct Others {
    tx: Sender<u64>,
    rx: Receiver<u64>,
}

impl Others {
    fn new(engine: &Engine) -> Self {
        let (mut tx, rx) = used_channel(engine);
        tx.send(9).unwrap();
        Self { tx, rx }
    }

    fn go_on(&mut self, engine: &Engine) {
        assert!(matches!(self.rx.try_recv(), Ok((_, 9))));
        self.wake_a_parked_task();

        let mut clone = self.tx.new_lane();
        let sent = clone.send_stamped(2).unwrap();
        drop(clone);
        assert_eq!(self.rx.try_recv(), Ok((sent, 2)));

        let (reply, mut answer) = engine.reply();
        reply.send(3).unwrap();
        assert!(answer.try_take().unwrap().0 > sent);

        let slot = engine.slot();
        let published = slot.publisher().publish(4).unwrap();
        assert_eq!(slot.latest().get().map(|state| state.seq()), Some(published));

        let mark = engine.marker().mark().unwrap();
        assert!(engine.clock().read().seq >= mark);
        assert!(matches!(self.rx.try_recv_event(), Ok(Event::Clock(clock)) if clock >= mark));
    }

    fn wake_a_parked_task(&mut self) {
        let wake_ups = Arc::new(WakeUps::default());
        let waker = Waker::from(wake_ups.clone());
        let mut cx = Context::from_waker(&waker);
        let mut receiving = std::pin::pin!(self.rx.recv_async());
        assert!(receiving.as_mut().poll(&mut cx).is_pending());
        assert_eq!(wake_ups.count(), 0);
        self.tx.send(1).unwrap();
        assert_eq!(wake_ups.count(), 1);
        assert!(matches!(receiving.poll(&mut cx), Poll::Ready(Ok((_, 1)))));
    }
}

/// Polls a future once, so that it parks, and drops it.
fn park_once(future: impl Future) {
    assert!(std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop())).is_pending());
}

fn a_suspended_sender_stops_no_other_channel() {
    beside(|engine| {
        let (mut tx, rx) = engine.channel();
        move || {
            tx.send(1).unwrap();
            tx.send_stamped(2).unwrap();
            assert!(tx.try_send(3).is_err());
            park_once(tx.send_async(3));
            drop(rx);
        }
    });
}

fn a_suspended_receiver_stops_no_other_channel() {
    beside(|engine| {
        let (mut tx, mut rx) = engine.channel();
        let progress = rx.progress();
        move || {
            for number in 0..3 {
                tx.send(number).unwrap();
                rx.recv().unwrap();
            }
            assert!(rx.try_recv().is_err());
            park_once(rx.recv_async());
            assert!(progress.now() > Seq::ZERO);
        }
    });
}

fn a_suspended_join_or_end_stops_no_other_channel() {
    beside(|engine| {
        let engine = engine.clone();
        move || {
            let (tx, mut rx) = engine.channel();
            tx.new_lane().send(1).unwrap();
            drop(tx);
            assert_eq!(rx.messages().count(), 1);
        }
    });
}

/// Without `stats`, which takes the short lock of each group's backlog.
fn a_suspended_broadcaster_stops_no_other_channel() {
    let engine = engine(2, 2);
    let (group, mut joining, mut others) =
        (engine.group(), engine.receiver(), Others::new(&engine));
    let work = move || {
        let (mut member, mut all) = (group.subscribe(), group.broadcaster());
        group.join(&joining.address()).unwrap();
        all.send(1).unwrap();
        assert_eq!(member.recv().unwrap(), joining.recv().unwrap());
        assert!(group.remove(&member.address()));
    };
    while_suspended(work, || others.go_on(&engine));
}

fn a_suspended_outbox_stops_no_other_channel() {
    beside(|engine| {
        let (mut out, receivers) = (engine.outbox(), [engine.receiver(), engine.receiver()]);
        move || {
            for receiver in &receivers {
                let target = out.add(&receiver.address()).unwrap();
                out.send(target, 1).unwrap();
            }
            out.submit().wait().unwrap();
            let mut merged = mainspring::Merge::new(receivers).unwrap();
            merged.recv().unwrap();
        }
    });
}

fn a_suspended_marker_stops_no_other_channel() {
    beside(|engine| {
        let (marker, (tx, rx), (other, other_rx)) =
            (engine.marker(), engine.channel::<u8>(), engine.channel::<u8>());
        move || {
            marker.mark().unwrap();
            marker.submit_then(|_| ()).wait().unwrap();
            marker.fence(&[tx.source(), other.source()]).unwrap().wait().unwrap();
            drop((rx, other_rx));
        }
    });
}

/// A notice gets its number under a lock of its receiver. `Engine::stats` takes that lock, so it is left out here.
fn a_suspended_notice_stops_no_other_channel() {
    let engine = engine(2, 2);
    let (marker, rx, mut others) = (engine.marker(), engine.receiver::<u8>(), Others::new(&engine));
    while_suspended(
        move || assert!(marker.notify(&rx.address(), Notice::new(1)).unwrap().wait().is_ok()),
        || others.go_on(&engine),
    );
}

fn a_suspended_publisher_stops_no_other_channel() {
    beside(|engine| {
        let (engine, left, right) = (engine.clone(), engine.slot(), engine.slot());
        move || {
            let (mut a, mut b) = (left.publisher(), right.publisher());
            a.publish(1).unwrap();
            let cut = engine.cut().unwrap();
            publish_all(&mut [a.stage(2), b.stage(2)]).unwrap();
            assert_eq!(cut.read(&left.latest()).unwrap().as_deref(), Some(&1));
            drop(left.publisher());
        }
    });
}

fn a_suspended_reply_stops_no_other_channel() {
    beside(|engine| {
        let (reply, mut answer) = engine.reply();
        move || {
            park_once(&mut answer);
            reply.send(1).unwrap();
            answer.wait().unwrap();
        }
    });
}

/// The waiter sweeps, and holds the list of the clock's waiters.
fn a_suspended_waiter_for_the_clock_stops_no_other_channel() {
    beside(|engine| {
        let (clock, (mut tx, rx)) = (engine.clock(), engine.channel());
        move || {
            tx.send(1).unwrap();
            tx.send(2).unwrap();
            park_once(clock.reached(Seq::new(1_000)));
            drop(rx);
        }
    });
}

fn a_suspended_sweep_stops_no_group_or_outbox() {
    let engine = engine(2, 2);
    let (group, mut out, mut target) = (engine.group(), engine.outbox(), engine.receiver());
    let (mut member, mut all) = (group.subscribe(), group.broadcaster());
    let to = out.add(&target.address()).unwrap();
    let addresses = [member.address(), target.address()];
    mainspring::parts::let_stream(&all, false);
    let mut send = |number: u64| (all.send(number).unwrap(), out.send(to, number).unwrap());
    let mut receive = || [member.try_recv().unwrap().1, target.try_recv().unwrap().1];
    send(0);
    receive();
    send(1);

    let mut sweeping = engine.receiver::<u64>();
    while_suspended(
        move || drop(sweeping.try_recv_event()),
        || {
            // A `try_recv` would spin for the holder, which loom reports only as too many branches.
            assert!(!addresses.iter().any(mainspring::parts::is_shard_held));
            send(2);
            assert_eq!([receive(), receive()], [[1, 1], [2, 2]]);
        },
    );
}

/// The suspended thread has moved the clock, and is about to wake a receiver that waits for any event.
fn a_suspended_waker_keeps_no_message_from_a_waiter() {
    let engine = engine(2, 2);
    let (marker, (mut tx, mut rx)) = (engine.marker(), engine.channel());
    let wake_ups = Arc::new(WakeUps::default());
    let waker = Waker::from(wake_ups.clone());
    let mut events = rx.events();
    let mut poll_next = || Pin::new(&mut events).poll_next(&mut Context::from_waker(&waker));
    assert!(poll_next().is_pending());

    while_suspended(
        move || assert!(marker.mark().is_ok()),
        || {
            tx.send(1).unwrap();
            assert!(wake_ups.count() > 0);
            // The mark can have moved the clock before the message has a number.
            let event = match poll_next() {
                Poll::Ready(Some(Event::Clock(_))) => poll_next(),
                event => event,
            };
            assert!(matches!(event, Poll::Ready(Some(Event::Message(_, 1)))), "{event:?}");
        },
    );
}
