//! Full lanes and backlogs: which end waits, which gets the next free slot, and which is not blocked. Found by trying
//! to break the engine.

use std::sync::mpsc::channel;
use std::thread;

use crate::support::{OnDrop, to_the_end};
use mainspring::parts::WithInbox;
use mainspring::{Drive, Engine};

/// Goal: no message waits for its number until the receiver comes back. Method: the ring of an inbox is one short of
/// full; the receiver takes one message and joins a thread that sends three, of which the last overflows.
#[test]
fn messages_get_numbers_though_the_receiver_does_not_return() {
    to_the_end(|| {
        let engine = Engine::builder().capacity(64).inbox(8).build().unwrap();
        let (mut tx, mut rx) = engine.channel();
        for n in 0..7 {
            tx.send_stamped(n).unwrap();
        }
        assert_eq!(rx.recv().unwrap().1, 0);
        let sender = thread::spawn(move || [7, 8, 9].map(|n| tx.send_stamped(n).unwrap().get()));
        assert_eq!(sender.join().unwrap(), [8, 9, 10]);
        assert_eq!(rx.messages().map(|(_, n)| n).collect::<Vec<_>>(), (1..10).collect::<Vec<_>>());
    });
}

/// Goal: a lane gets its share of a slow receiver beside an outbox. Method: the outbox keeps its lane of 256 full, and
/// the receiver reads 64 messages a round. So a message of the other lane is read within five rounds.
#[test]
fn a_lane_beside_a_busy_outbox_gets_its_share() {
    let drive = Drive::manual(|| {});
    let engine = Engine::builder().capacity(256).inbox(4).drive(drive).build().unwrap();
    let mut rx = engine.receiver();
    let mut elsewhere = engine.options().inbox(1 << 12).receiver().unwrap();
    let mut out = engine.outbox();
    let here = out.add(&rx.address()).unwrap();
    let there = out.add(&elsewhere.address()).unwrap();
    let mut lane = engine.sender(&rx.address()).unwrap();
    let mut of_lane = 0;
    for _ in 0..500 {
        while out.try_send(here, "outbox").is_ok() && out.try_send(there, "elsewhere").is_ok() {}
        if lane.is_empty() {
            lane.send("lane").unwrap();
        }
        engine.run_until_idle();
        for _ in 0..2 * 32 {
            of_lane += usize::from(rx.try_recv().is_ok_and(|(_, text)| text == "lane"));
        }
        while elsewhere.try_recv().is_ok() {}
    }
    assert!(of_lane >= 100, "the lane was served {of_lane} times in 500 rounds");
}

/// Goal: a leaving receiver frees its full senders before it runs a destructor. Method: a destructor that joins a
/// full sender.
#[test]
fn a_destructor_may_wait_for_a_sender_that_was_full() {
    to_the_end(|| {
        let engine = Engine::builder().capacity(1).build().unwrap();
        let (mut tx, rx) = engine.channel();
        let mut full = tx.new_lane();
        full.send(OnDrop::nothing()).unwrap();
        let (tell, told) = channel();
        let thread = thread::spawn(move || {
            tell.send(()).unwrap();
            // It comes back, or the receiver drops it.
            full.send(OnDrop::nothing()).ok();
        });
        told.recv().unwrap();
        tx.send(OnDrop::new(|| thread.join().unwrap())).unwrap();
        drop(rx);
    });
}

/// Goal: a destructor that a leaving receiver runs may call what waits for that receiver. Method: `send_stamped` in it.
#[test]
fn a_destructor_may_send_to_the_receiver_that_runs_it() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, rx) = engine.channel();
        let mut again = tx.new_lane();
        let sends = move || assert!(again.send_stamped(OnDrop::nothing()).is_err());
        tx.send(OnDrop::new(sends)).unwrap();
        drop(rx);
    });
}

/// Goal: the next value of a batch may depend on effects of the ones before it. Method: lanes of one and of four; an
/// iterator that, between two values, receives everything from the full lane.
#[test]
fn a_full_lane_of_a_batch_is_published_before_the_next_value_is_asked_for() {
    for capacity in [1, 4] {
        let engine = Engine::builder().capacity(capacity as usize).build().unwrap();
        let (mut tx, mut rx) = engine.channel();
        let mut received = Vec::new();
        let values = (0..=capacity).inspect(|&value| {
            if value == capacity {
                received.extend((0..capacity).map(|_| rx.try_recv().unwrap().1));
            }
        });
        assert_eq!(tx.send_batch(values).unwrap(), capacity as usize + 1);
        assert_eq!(received, (0..capacity).collect::<Vec<_>>());
        assert_eq!(rx.recv().unwrap().1, capacity);
    }
}
