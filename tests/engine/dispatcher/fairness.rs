//! When each message is served: counted in passes and in the messages before it, never in time.
//!
//! Nearly every test is one thread with passes by hand. The constants say what is bounded, and by how much.

mod idle_lanes;
mod windows;

use std::thread;

use crate::support::channels::stream;
use crate::support::waiters::parked_receiver;
use crate::support::{ByHand, Drops, to_the_end, until_kicked_since};
use mainspring::parts::WithInbox;
use mainspring::{Engine, Event, Receiver, Sender, TrySendError, parts};

/// Passes until a message has its number, whatever other lanes send.
const PASSES: u64 = 1;

/// Messages of each other source that can get their numbers first in that pass.
const BURST: u64 = 1024;

/// Messages that a receiver that steps receives before its other lanes have had a pass,
const SHORT_WAYS: u64 = 64;

/// and, if only one lane sends to it, before all other lanes have had a pass.
const SHORT_WAYS_ALONE: u64 = 256;

/// Everything that is there, with its sequence numbers.
pub(crate) fn take<T: Send + 'static>(rx: &mut Receiver<T>) -> Vec<(u64, T)> {
    let next = || rx.try_recv().ok().map(|(seq, value)| (seq.get(), value));
    std::iter::from_fn(next).collect()
}

/// Fills a lane.
fn fill(tx: &mut Sender<&'static str>) {
    while tx.try_send("busy").is_ok() {}
}

/// Goal: a lane that sends rarely has its number in the very next pass, after at most one burst of every other lane.
/// Method: before each pass all other lanes, to its receiver and to another, and an outbox, are filled with more than
/// one burst.
#[test]
fn a_rare_message_has_its_number_in_the_next_pass() {
    let by_hand = ByHand::new(64, 2 * BURST as usize);
    let engine = &by_hand.engine;
    let [mut here, mut there, mut apart] = [(); 3].map(|()| engine.receiver());
    let mut lanes: Vec<Sender<&str>> = Vec::new();
    let mut rare = [&here, &apart].map(|rx| engine.sender(&rx.address()).unwrap());
    for rx in [&here, &there].repeat(3) {
        lanes.push(engine.sender(&rx.address()).unwrap());
    }
    let mut out = engine.outbox();
    let targets = [&here, &there].map(|rx| out.add(&rx.address()).unwrap());
    let others = lanes.len() as u64 + 2;
    engine.run_until_idle();
    for round in 0..30 {
        lanes.iter_mut().for_each(fill);
        while out.try_send(targets[out.len() % 2], "busy").is_ok() {}
        let before = (by_hand.passes(), by_hand.clock());
        rare[round % 2].send("rare").unwrap();
        engine.pass();
        assert_eq!(by_hand.passes() - before.0, PASSES);
        let came = [take(&mut here), take(&mut apart)].concat();
        let number = came.iter().find(|(_, text)| *text == "rare").expect("it has its number").0;
        assert!(number - before.1 <= others * BURST + 1, "{number} after {}", before.1);
        take(&mut there);
    }
}

/// Goal: in a backlog a message waits only for those that were sent before it. Method: an inbox whose ring of four
/// entries is full, and lanes that never stop: they are filled again after each message that is read.
#[test]
fn a_rare_message_in_a_backlog_waits_only_for_earlier_ones() {
    const ENTRIES: u64 = 4;
    const RUN: u64 = 8;
    for waiting in [0, 1, 2, 5, 20] {
        let by_hand = ByHand::new(ENTRIES as usize, RUN as usize);
        let engine = &by_hand.engine;
        let (mut filler, mut rx) = engine.channel();
        let mut rare = filler.new_lane();
        let mut lanes: Vec<Sender<&str>> = (0..waiting).map(|_| filler.new_lane()).collect();
        for _ in 0..ENTRIES {
            filler.send("filler").unwrap();
            engine.pass();
        }
        lanes.iter_mut().for_each(fill);
        engine.run_until_idle();
        rare.send("rare").unwrap();
        engine.run_until_idle();
        let earlier = ENTRIES + waiting * RUN;
        assert_eq!(by_hand.clock(), earlier + 1);
        for number in 1..=earlier {
            let text = if number <= ENTRIES { "filler" } else { "busy" };
            assert_eq!(rx.try_recv(), Ok((number.into(), text)));
            lanes.iter_mut().for_each(fill);
            by_hand.pass_once();
            // Each slot that was freed has a new message, and that has its number.
            assert_eq!(by_hand.clock(), earlier + 1 + number.saturating_sub(ENTRIES));
        }
        assert_eq!(rx.try_recv(), Ok(((earlier + 1).into(), "rare")));
    }
}

/// Goal: the same holds as long as it goes on, also beside an outbox. Method: a hundred rare messages; the number of
/// each is above the clock by at most one run of each other source. The receiver reads one or many messages at a time.
#[test]
fn a_backlog_stays_fair() {
    const RUN: u64 = 128;
    for (entries, lanes) in [(1, 5), (2, 5), (4, 5), (4, 2), (4, 0)] {
        let by_hand = ByHand::new(entries, RUN as usize);
        let engine = &by_hand.engine;
        let (mut rare, mut here) = engine.channel();
        let mut there = engine.options().inbox(1 << 10).receiver().unwrap();
        let mut lanes: Vec<Sender<&str>> = (0..lanes).map(|_| rare.new_lane()).collect();
        let mut out = engine.outbox();
        let targets = [&here, &there].map(|rx| out.add(&rx.address()).unwrap());
        let others = lanes.len() as u64 + 1;
        let (mut sent, mut rounds, mut highest) = (0, 0, 0);
        while sent < 100 {
            lanes.iter_mut().for_each(fill);
            while out.try_send(targets[out.len() % 2], "busy").is_ok() {}
            if rare.is_empty() {
                rare.send("rare").unwrap();
                (sent, highest) = (sent + 1, by_hand.clock() + others * RUN + 1);
            }
            engine.run_until_idle();
            for _ in 0..[1, 64, 300][rounds % 3] {
                if let Ok((seq, "rare")) = here.try_recv() {
                    assert!(seq.get() <= highest, "{seq}, above {highest}");
                }
            }
            take(&mut there);
            rounds += 1;
            assert!(rounds < 10_000, "{sent} rare messages in {rounds} rounds");
        }
    }
}

/// Ways to receive one message while waiting.
const WAYS: [fn(&mut Receiver<u64>) -> u64; 4] = [
    |rx| rx.recv().unwrap().1,
    |rx| rx.recv_timeout(std::time::Duration::MAX).unwrap().1,
    |rx| {
        let mut got = None;
        assert_eq!(rx.handle_batch(1, |_, value| got = Some(value)), Ok(1));
        got.unwrap()
    },
    |rx| loop {
        if let Event::Message(_, value) = rx.recv_event().unwrap() {
            return value;
        }
    },
];

/// Goal: a receiver that steps through one busy lane soon reads its other lanes, too. Method: one thread, so that each
/// message is there when the receiver asks; each way to wait, in each phase.
#[test]
fn the_short_way_forgets_no_lane_of_its_own() {
    const RARE: u64 = 1;
    to_the_end(|| {
        for receive in WAYS {
            let engine = Engine::new();
            let (mut tx, mut rx) = engine.channel();
            let mut rare = tx.new_lane();
            let exchange = |tx: &mut Sender<u64>, rx: &mut Receiver<u64>| {
                tx.send(0).unwrap();
                receive(rx)
            };
            // So that no flag asks for its next message.
            rare.send(RARE).unwrap();
            assert_eq!(receive(&mut rx), RARE);
            assert_eq!(exchange(&mut tx, &mut rx), 0);
            for phase in 0..SHORT_WAYS + 5 {
                (0..phase).for_each(|_| assert_eq!(exchange(&mut tx, &mut rx), 0));
                let kicks = parts::pass_requests(&engine);
                rare.send(RARE).unwrap();
                let mut received = (0..=SHORT_WAYS).map(|_| exchange(&mut tx, &mut rx));
                assert!(received.any(|value| value == RARE), "{SHORT_WAYS} others were before it");
                assert_eq!(receive(&mut rx), 0);
                assert_eq!(parts::pass_requests(&engine), kicks, "it was asked for");
            }
            assert!(engine.stats().short_ways > 1000, "it was not gone: {}", engine.stats());
        }
    });
}

/// Goal: a step does not delay other receivers either. Method: as above; the rare message is for another
/// receiver, which does not ask.
#[test]
fn the_short_way_forgets_no_other_receiver() {
    to_the_end(|| {
        for receive in WAYS {
            let engine = Engine::new();
            let (mut tx, mut rx) = engine.channel();
            let (mut rare, mut other) = engine.channel();
            rare.send(0).unwrap();
            other.recv().unwrap();
            // A sweep leaves a message to a receiver that has read since the last sweep.
            engine.pass();
            for round in 1..70 {
                rare.send(round).unwrap();
                let mut received = 0;
                while engine.stats().receivers[1].lag == 0 {
                    assert!(received < SHORT_WAYS_ALONE, "{received} messages were before it");
                    tx.send(received).unwrap();
                    assert_eq!(receive(&mut rx), received);
                    received += 1;
                }
                assert_eq!(other.try_recv().unwrap().1, round);
            }
            assert!(engine.stats().short_ways > 1000, "it was not gone: {}", engine.stats());
        }
    });
}

/// Goal: parked receivers stay parked beside the traffic of another channel, and wake for their own messages.
#[test]
fn parked_receivers_wake_for_their_own_messages_only() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, mut rx) = engine.channel();
        let parked = Vec::from_iter((0..64).map(|_| parked_receiver(&engine)));
        stream(&mut tx, &mut rx, 10_000);
        assert!(parked.iter().all(|(_, thread)| !thread.is_finished()));
        for (mut tx, thread) in parked {
            tx.send(7).unwrap();
            assert_eq!(thread.join().unwrap(), 7);
        }
    });
}

/// Goal: a receiver that leaves with unread messages in many lanes disturbs no other end. Method: a thousand full
/// lanes, most of whose runs are in the overflow queue. Beside them a lane that has sent, and an outbox with unnumbered
/// messages for the leaving receiver and for one that stays. All values of the full lanes are dropped once, and later
/// ones come back.
#[test]
fn a_receiver_leaves_many_full_lanes() {
    const LANES: usize = 1000;
    let by_hand = ByHand::new(16, 4);
    let engine = &by_hand.engine;
    let leaves = engine.receiver();
    let (mut tx, mut stays) = engine.options().capacity(128).channel().unwrap();
    let mut lanes: Vec<_> = (0..LANES).map(|_| engine.sender(&leaves.address()).unwrap()).collect();
    let mut out = engine.outbox();
    let (to_leaves, to_stays) =
        (out.add(&leaves.address()).unwrap(), out.add(&stays.address()).unwrap());
    let drops = Drops::default();
    for lane in &mut lanes {
        (0..4).for_each(|_| lane.try_send(drops.value()).unwrap());
    }
    engine.run_until_idle();
    let unread = LANES as u64 * 4;
    assert_eq!(by_hand.clock(), unread);
    (100..150).for_each(|n| tx.send(n).unwrap());
    engine.run_until_idle();
    (150..200).for_each(|n| tx.send(n).unwrap());
    out.send(to_stays, 0).unwrap();
    out.send(to_leaves, drops.value()).unwrap();
    out.send(to_stays, 1).unwrap();
    assert_eq!(out.len(), 3);

    drop(leaves);
    assert_eq!(drops.count(), LANES * 4 + 1);
    engine.run_until_idle();
    let came = take(&mut stays);
    let numbers: Vec<u64> = came.iter().map(|&(number, _)| number).collect();
    assert_eq!(numbers, (unread + 1..=unread + 102).collect::<Vec<_>>());
    let of = |from: u64, to: u64| {
        came.iter().map(|&(_, n)| n).filter(|n| (from..to).contains(n)).collect::<Vec<_>>()
    };
    assert_eq!(of(0, 100), [0, 1]);
    assert_eq!(of(100, 200), (100..200).collect::<Vec<_>>());

    for lane in &mut lanes {
        assert!(matches!(lane.try_send(drops.value()), Err(TrySendError::Closed(_))));
    }
    assert!(out.try_send(to_leaves, drops.value()).is_err_and(|error| error.is_closed()));
    assert_eq!(drops.count(), LANES * 5 + 2);
    drop(lanes);
    engine.run_until_idle();
    assert_eq!(by_hand.clock(), unread + 102);
}

/// Goal: a message for many receivers wakes all of them, also more than one pass wakes at a time. Method: parked
/// receivers of one group, passes by hand once all of them have requested one.
#[test]
fn a_broadcast_wakes_every_parked_member() {
    to_the_end(|| {
        let ByHand { engine, .. } = ByHand::new(4, 4);
        let group = engine.group();
        let members: Vec<Receiver<&str>> = (0..30).map(|_| group.subscribe()).collect();
        let mut all = group.broadcaster();
        engine.run_until_idle();
        let asleep = parts::pass_requests(&engine) + members.len() as u64;
        let threads = members.into_iter().map(|mut rx| thread::spawn(move || rx.recv().unwrap()));
        let threads: Vec<_> = threads.collect();
        until_kicked_since(&engine, asleep - 1);
        all.send("all").unwrap();
        engine.run_until_idle();
        for thread in threads {
            assert_eq!(thread.join().unwrap(), (1.into(), "all"));
        }
    });
}

#[test]
fn a_pass_wakes_a_parked_receiver_with_one_source() {
    to_the_end(|| {
        let ByHand { engine, .. } = ByHand::new(4, 4);
        let (mut tx, mut rx) = engine.channel();
        engine.run_until_idle();
        // In a single round, the receiver's last look can find the message.
        for round in 0..20 {
            let requests = parts::pass_requests(&engine);
            let receiver = thread::spawn(move || (rx.recv().unwrap().1, rx));
            until_kicked_since(&engine, requests);
            tx.send(round).unwrap();
            engine.run_until_idle();
            let received = receiver.join().unwrap();
            assert_eq!(received.0, round);
            rx = received.1;
        }
    });
}
