//! An engine is closed while its ends are at work; and the queue of a shared sender, which other threads move on.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use loom::thread;
use mainspring::parts::WithInbox;
use mainspring::parts::hold_shard;
use mainspring::{Closing, Drive, Engine, Receiver, RecvError};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;
use crate::shards::used_channel;

models! {
    a_send_beside_a_close_is_counted_or_refused, 2, 500;
    a_sender_that_is_dropped_beside_a_close_has_its_message_counted, 1, 500;
    a_later_send_beside_a_close_is_counted_or_refused, 2, 500;
    a_close_with_time_leaves_nothing, 1, 500;
    a_received_message_does_not_come_back, 0, 50;
    a_send_beside_a_close_and_a_leaving_receiver, 1, 500;
    a_mark_beside_a_close_has_a_number_or_never_will, 2, 20;
    a_fence_beside_a_close_returns_unsent_messages, 1, 100;
    a_stamping_sender_beside_a_close, 3, 50_000;
    a_blocked_sender_wakes_for_a_close, 2, 200;
    a_close_wakes_for_a_receiver_that_has_all, 3, 10_000;
    a_blocked_sender_wakes_for_a_close_before_the_drain, 2, 200;
    a_close_wakes_for_a_dropped_receiver, 2, 1000;
    a_message_that_waits_for_a_shared_lane_arrives, 3, 3_500;
    a_late_number_opens_a_shared_lane, 2, 1000;
}

pub(crate) const LONG: Duration = Duration::from_secs(1_000_000);

/// A value whose drop is counted.
struct Counted(Arc<AtomicUsize>);

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

fn left_in(report: &Closing) -> u64 {
    report.left.iter().map(|left| left.unread + left.unnumbered).sum()
}

fn a_send_beside_a_close_is_counted_or_refused() {
    must_reach(&["left", "refused"]);
    let engine = engine(2, 2);
    let (mut tx, rx) = engine.channel();
    let dropped = Arc::new(AtomicUsize::new(0));
    let value = Counted(dropped.clone());
    let author = thread::spawn(move || (tx.send(value).is_ok(), tx));
    let report = engine.close(Duration::ZERO);
    let (is_sent, tx) = author.join().unwrap();
    // A value that is just being returned may be counted, too.
    assert!(left_in(&report) >= u64::from(is_sent));
    reach(if is_sent { "left" } else { "refused" });
    drop((tx, rx, engine));
    assert_eq!(dropped.load(Ordering::Relaxed), 1);
}

/// The drop allots the number of the last message.
fn a_sender_that_is_dropped_beside_a_close_has_its_message_counted() {
    let engine = engine(2, 2);
    let (mut tx, rx) = engine.channel();
    let dropped = Arc::new(AtomicUsize::new(0));
    assert!(tx.send(Counted(dropped.clone())).is_ok());
    let author = thread::spawn(move || drop(tx));
    let report = engine.close(Duration::ZERO);
    author.join().unwrap();
    assert_eq!(left_in(&report), 1);
    drop((rx, engine));
    assert_eq!(dropped.load(Ordering::Relaxed), 1);
}

/// A lane's first message changes the lane's flags, which orders it with the close. For a later one, only barriers do.
fn a_later_send_beside_a_close_is_counted_or_refused() {
    must_reach(&["left", "refused"]);
    let engine = engine(2, 2);
    let (mut tx, _rx) = used_channel(&engine);
    let author = thread::spawn(move || (tx.send(1).is_ok(), tx));
    let report = engine.close(Duration::ZERO);
    let (is_sent, _tx) = author.join().unwrap();
    assert!(left_in(&report) >= u64::from(is_sent));
    reach(if is_sent { "left" } else { "refused" });
}

/// What counts as sent is received, also if it was published when the drain seemed complete.
fn a_close_with_time_leaves_nothing() {
    must_reach(&["received", "refused"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel();
    let author = thread::spawn(move || {
        let sent = tx.send(0).is_ok();
        reach(if sent { "received" } else { "refused" });
        (sent, tx)
    });
    let receiver = thread::spawn(move || rx.messages().count());
    assert!(engine.close(LONG).is_clean());
    let (sent, tx) = author.join().unwrap();
    assert_eq!(receiver.join().unwrap(), usize::from(sent));
    drop(tx);
}

/// A send overlaps the beginning of a close, and goes on only when its message is received and the engine is closed.
///
/// The hook keeps the sender in its call. Its flags are not loom's, so they order nothing.
fn a_received_message_does_not_come_back() {
    must_reach(&["received"]);
    let [holds_next, is_closed, is_refused] = [(); 3].map(|()| Arc::new(AtomicBool::new(false)));
    let (holds, may_go_on) = (holds_next.clone(), is_closed.clone());
    let hook = move || {
        let is_held = holds.swap(false, Ordering::Relaxed);
        while is_held && !may_go_on.load(Ordering::Relaxed) {
            thread::yield_now();
        }
    };
    let engine = Engine::builder().capacity(2).drive(Drive::manual(hook)).build().unwrap();
    let ((mut tx, mut rx), (mut early, mut slow)) = (engine.channel(), engine.channel());
    // The close waits for this message.
    early.send(0).unwrap();
    engine.run_until_idle();

    let refuses = is_refused.clone();
    let author = thread::spawn(move || {
        holds_next.store(true, Ordering::Relaxed);
        let is_sent = tx.send(1).is_ok();
        holds_next.store(false, Ordering::Relaxed);
        refuses.store(!is_sent, Ordering::Relaxed);
        (is_sent, tx)
    });
    let driver = engine.clone();
    let receiver = thread::spawn(move || {
        let mut is_received = false;
        while !is_received && !is_refused.load(Ordering::Relaxed) {
            driver.pass();
            thread::yield_now();
            is_received = rx.try_recv().is_ok();
        }
        slow.try_recv().unwrap();
        (is_received, driver, rx, slow)
    });
    assert!(engine.close(LONG).is_clean());
    is_closed.store(true, Ordering::Relaxed);
    let is_received = receiver.join().unwrap().0;
    assert_eq!(author.join().unwrap().0, is_received);
    reach(if is_received { "received" } else { "refused" });
}

fn a_send_beside_a_close_and_a_leaving_receiver() {
    must_reach(&["sent", "refused"]);
    let engine = engine(2, 2);
    let (mut tx, rx) = engine.channel();
    let dropped = Arc::new(AtomicUsize::new(0));
    let value = Counted(dropped.clone());
    let author = thread::spawn(move || {
        match tx.send(value) {
            Ok(()) => reach("sent"),
            Err(error) => {
                reach("refused");
                drop(error.into_inner());
            }
        }
        // Loom does not model what the last owner of an `Arc` acquires, so the joining thread is the last owner.
        tx
    });
    let receiver = thread::spawn(move || drop::<Receiver<Counted>>(rx));
    engine.close(Duration::ZERO).is_clean();
    let tx = author.join().unwrap();
    receiver.join().unwrap();
    drop((tx, engine));
    assert_eq!(dropped.load(Ordering::Relaxed), 1);
}

/// The mark has an outcome in the end, and a number is one that the clock covers.
fn a_mark_beside_a_close_has_a_number_or_never_will() {
    must_reach(&["numbered", "refused"]);
    let engine = engine(1, 1);
    let marker = engine.marker();
    let author = thread::spawn(move || marker.submit());
    let report = engine.close(Duration::ZERO);
    let mut ticket = author.join().unwrap();
    match ticket.outcome().expect("it is settled") {
        Ok(number) => {
            reach("numbered");
            assert!(number <= report.clock && ticket.wait() == Ok(number));
        }
        Err(_) => reach("refused"),
    }
}

/// A sender that is fenced and closed at once: its value is numbered, or left, or returned.
fn a_fence_beside_a_close_returns_unsent_messages() {
    must_reach(&["sent", "back"]);
    let engine = engine(1, 1);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let source = tx.source();
    let author = thread::spawn(move || {
        let sent = tx.send(0).is_ok();
        reach(if sent { "sent" } else { "back" });
        (tx, sent)
    });
    drop(engine.marker().fence(&[source]).unwrap());
    let report = engine.close(Duration::ZERO);
    let (_tx, sent) = author.join().unwrap();
    let left: u64 = report.left.iter().map(|left| left.unread + left.unnumbered).sum();
    let received = rx.try_recv().is_ok();
    assert!(if sent { received || left == 1 } else { !received });
}

fn a_stamping_sender_beside_a_close() {
    must_reach(&["numbered", "refused"]);
    let engine = engine(2, 2);
    let (mut tx, rx) = engine.channel();
    let author = thread::spawn(move || (tx.send_stamped(7), tx));
    let report = engine.close(Duration::ZERO);
    let numbered = match author.join().unwrap().0 {
        Ok(seq) => {
            assert_eq!(seq.get(), 1);
            reach("numbered");
            1
        }
        Err(error) => {
            assert_eq!(error.into_inner(), 7);
            reach("refused");
            0
        }
    };
    assert_eq!(report.clock.get(), numbered);
    drop(rx);
}

fn a_blocked_sender_wakes_for_a_close() {
    let engine = engine(1, 1);
    let (mut tx, rx) = engine.channel();
    tx.send(0).unwrap();
    let author = thread::spawn(move || (tx.send(1).unwrap_err().into_inner(), tx));
    let report = engine.close(Duration::ZERO);
    assert_eq!(author.join().unwrap().0, 1);
    assert_eq!(left_in(&report), 1);
    drop(rx);
}

/// The drain waits for a receiver that waits for the sender.
fn a_blocked_sender_wakes_for_a_close_before_the_drain() {
    let engine = engine(1, 1);
    let (mut tx, mut rx) = engine.channel();
    tx.send(0).unwrap();
    let closing = engine.clone();
    let closer = thread::spawn(move || closing.close(LONG));
    assert_eq!(tx.send(1).unwrap_err().into_inner(), 1);
    assert_eq!(rx.messages().count(), 1);
    assert!(closer.join().unwrap().is_clean());
}

/// With passes by hand, so that only the barriers order the two.
pub(crate) fn by_hand() -> Engine {
    Engine::builder().capacity(2).inbox(2).drive(Drive::manual(|| {})).build().unwrap()
}

fn a_close_wakes_for_a_dropped_receiver() {
    must_reach(&["before", "during"]);
    let engine = by_hand();
    let (mut tx, rx) = engine.channel();
    tx.send(0).unwrap();
    let receiver = thread::spawn(move || drop::<Receiver<u64>>(rx));
    let report = engine.close(LONG);
    assert!(report.left.is_empty());
    // The message is counted once, however far the receiver had come when the close began.
    assert_eq!(report.discarded + report.discarded_before, 1);
    reach(if report.discarded == 1 { "during" } else { "before" });
    receiver.join().unwrap();
    drop(tx);
}

fn a_close_wakes_for_a_receiver_that_has_all() {
    let engine = by_hand();
    let (mut tx, mut rx) = engine.channel();
    tx.send(0).unwrap();
    engine.pass();
    let receiver = thread::spawn(move || {
        assert_eq!(rx.recv().unwrap().1, 0);
        assert_eq!(rx.recv(), Err(RecvError::Closed));
    });
    assert!(engine.close(LONG).is_clean());
    receiver.join().unwrap();
    drop(tx);
}

/// The second value waits in the queue; the receiver moves it on.
fn a_message_that_waits_for_a_shared_lane_arrives() {
    let engine = engine(1, 1);
    let (tx, mut rx) = engine.channel();
    let shared = tx.into_shared();
    let author = thread::spawn(move || {
        shared.send(0).unwrap();
        shared.send(1).unwrap();
        shared
    });
    assert_eq!(rx.recv().unwrap().1, 0);
    assert_eq!(rx.recv().unwrap().1, 1);
    drop(author.join().unwrap());
}

/// The number comes when another thread has released the shard; the message behind it waits for that.
fn a_late_number_opens_a_shared_lane() {
    let engine = engine(2, 1);
    let (mut tx, mut rx) = engine.channel();
    let shared = tx.new_lane().into_shared();
    tx.send(0).unwrap();
    let author = hold_shard(&rx.address(), || {
        thread::spawn(move || {
            let seq = shared.send_stamped(1).unwrap();
            shared.send(2).unwrap();
            (seq, shared)
        })
    });
    let (mut sum, mut numbered) = (0, 0);
    for _ in 0..3 {
        let (seq, value) = rx.recv().unwrap();
        sum += value;
        numbered = if value == 1 { seq.get() } else { numbered };
    }
    assert_eq!(sum, 3);
    let (seq, shared) = author.join().unwrap();
    assert_eq!(seq.get(), numbered);
    drop((shared, tx));
}
