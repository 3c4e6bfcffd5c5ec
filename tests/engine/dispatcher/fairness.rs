//! When each message is served, and what other lanes cost: counted in passes, requests for passes and numbers, never in
//! time.
//!
//! Nearly every test is one thread with passes by hand. The constants say what is bounded, and by how much.

mod idle_lanes;
mod windows;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread;

use crate::support::{Drops, to_the_end, until_kicked_since};
use mainspring::{Drive, Engine, Event, Receiver, Sender, TrySendError, parts};

/// Passes until a message has its number, whatever other lanes send.
const PASSES: u64 = 1;

/// Messages of each other source that can get their numbers first in that pass.
const BURST: u64 = 1024;

/// Messages that a receiver on the fast path receives before its other lanes have had a pass,
const SHORT_WAYS: u64 = 64;

/// and, if only one lane sends to it, before all other lanes have had a pass.
const SHORT_WAYS_ALONE: u64 = 256;

/// Requested passes while many messages go by, with any number of parked receivers: at most what the last one to park
/// has caused.
const KICKS: u64 = 8;

/// An engine that passes by hand, and how often it has said that a pass is due.
pub(crate) struct ByHand {
    pub(crate) engine: Engine,
    hooks: Arc<AtomicU64>,
}

impl ByHand {
    pub(crate) fn new(inbox: usize, capacity: usize) -> Self {
        let hooks = Arc::new(AtomicU64::new(0));
        let calls = hooks.clone();
        let drive = Drive::manual(move || {
            calls.fetch_add(1, SeqCst);
        });
        let builder = Engine::builder().inbox(inbox).capacity(capacity).drive(drive);
        Self { engine: builder.build().unwrap(), hooks }
    }

    /// How often the hook was called.
    pub(crate) fn hooks(&self) -> u64 {
        self.hooks.load(SeqCst)
    }

    pub(crate) fn passes(&self) -> u64 {
        parts::passes(&self.engine).unwrap()
    }

    pub(crate) fn clock(&self) -> u64 {
        self.engine.clock().now().get()
    }

    /// One pass that makes no other pass due.
    #[track_caller]
    pub(crate) fn pass_once(&self) {
        let before = self.passes();
        self.engine.pass();
        assert_eq!(self.passes() - before, 1, "one pass was not enough");
    }
}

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
        let mut rare = filler.clone();
        let mut lanes: Vec<Sender<&str>> = (0..waiting).map(|_| filler.clone()).collect();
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
        let mut lanes: Vec<Sender<&str>> = (0..lanes).map(|_| rare.clone()).collect();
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
        assert_eq!(rx.recv_batch(1, |_, value| got = Some(value)), Ok(1));
        got.unwrap()
    },
    |rx| loop {
        if let Event::Message(_, value) = rx.recv_event().unwrap() {
            return value;
        }
    },
];

/// Goal: a receiver on the fast path of one busy lane soon reads its other lanes, too. Method: one thread, so that each
/// message is there when the receiver asks; each way to wait, in each phase.
#[test]
fn the_short_way_forgets_no_lane_of_its_own() {
    const RARE: u64 = 1;
    to_the_end(|| {
        for receive in WAYS {
            let engine = Engine::new();
            let (mut tx, mut rx) = engine.channel();
            let mut rare = tx.clone();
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

/// Goal: the fast path does not delay other receivers either. Method: as above; the rare message is for another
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

/// Goal: parked receivers cost the others nothing. Method: 64 threads are parked in `recv`, on lanes that have sent
/// before. 10,000 messages go back and forth, and no pass is requested for them; then all threads are woken.
#[test]
fn parked_receivers_cost_others_no_extra_pass() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, mut rx) = engine.channel();
        let mut sleepers = Vec::new();
        for _ in 0..64 {
            let (mut wakes, mut sleeps) = engine.channel();
            wakes.send("spoke").unwrap();
            sleeps.recv().unwrap();
            let kicks = parts::pass_requests(&engine);
            let thread = thread::spawn(move || sleeps.recv().unwrap().1);
            until_kicked_since(&engine, kicks);
            sleepers.push((wakes, thread));
        }
        let exchange = |rx: &mut Receiver<u64>, tx: &mut Sender<u64>, n| {
            tx.send(n).unwrap();
            assert_eq!(rx.recv().unwrap().1, n);
        };
        // The first message of a lane always requests a pass.
        exchange(&mut rx, &mut tx, 0);
        let kicks = parts::pass_requests(&engine);
        (0..10_000).for_each(|n| exchange(&mut rx, &mut tx, n));
        assert!(
            parts::pass_requests(&engine) - kicks <= KICKS,
            "{} kicks",
            parts::pass_requests(&engine) - kicks
        );
        assert!(sleepers.iter().all(|(_, thread)| !thread.is_finished()));
        for (mut wakes, thread) in sleepers {
            wakes.send("wakes").unwrap();
            assert_eq!(thread.join().unwrap(), "wakes");
        }
    });
}

/// A receiver with several full lanes, an outbox, and an ended lane. Unless `is_jammed`, it reads all of them.
fn jam(engine: &Engine, is_jammed: bool) -> impl Sized {
    let mut stuck = engine.options().capacity(2).inbox(1).receiver().unwrap();
    let mut lanes: Vec<_> = (0..8).map(|_| engine.sender(&stuck.address()).unwrap()).collect();
    let mut out = engine.outbox();
    let target = out.add(&stuck.address()).unwrap();
    for lane in &mut lanes {
        while lane.try_send(0).is_ok() {}
        engine.run_until_idle();
    }
    while out.try_send(target, 0).is_ok() {}
    drop(lanes.pop());
    engine.run_until_idle();
    assert_eq!(stuck.len(), 18);
    if !is_jammed {
        (0..18).for_each(|_| _ = stuck.try_recv().unwrap());
    }
    (stuck, lanes, out)
}

/// What it takes to bring messages from one end to the other.
#[derive(Debug, PartialEq, Eq)]
struct Costs {
    passes: u64,
    kicks: u64,
    short_ways: u64,
    hooks: u64,
    /// For each message, its number above the clock at the beginning, and its value.
    came: Vec<(u64, u64)>,
}

fn costs(by_hand: &ByHand, is_by_hand: bool, jammed: bool) -> Costs {
    let engine = &by_hand.engine;
    // The ends are there in any case, since `run_until_idle` passes every shard.
    let _jam = jam(engine, jammed);
    let (mut tx, mut rx) = engine.channel();
    engine.run_until_idle();
    let begin = engine.clock().now().get();
    let before = (engine.stats(), by_hand.hooks());
    let mut came = Vec::new();
    for burst in (0..500).map(|n| n % 7 + 1) {
        tx.send_batch(0..burst).unwrap();
        for _ in 0..burst {
            if is_by_hand {
                engine.run_until_idle();
            }
            let (seq, value) = rx.try_recv().unwrap();
            came.push((seq.get() - begin, value));
        }
        // The inbox is empty, and the receiver looks.
        assert!(rx.try_recv().is_err());
        tx.send(burst).unwrap();
        engine.run_until_idle();
        let (seq, value) = rx.recv().unwrap();
        came.push((seq.get() - begin, value));
    }
    let after = engine.stats();
    Costs {
        passes: after.passes - before.0.passes,
        kicks: after.kicks - before.0.kicks,
        short_ways: after.short_ways - before.0.short_ways,
        hooks: by_hand.hooks() - before.1,
        came,
    }
}

/// Goal: a receiver that does not read costs senders to other receivers nothing. Method: the same script beside a jam
/// and beside a receiver that has read takes the same passes, requests and calls of the hook; by hand, and where
/// callers drive.
#[test]
fn a_stuck_receiver_costs_the_others_nothing() {
    for is_by_hand in [true, false] {
        let [free, jammed] = [false, true].map(|jammed| {
            let mut by_hand = ByHand::new(64, 64);
            if !is_by_hand {
                by_hand.engine = Engine::builder().inbox(64).capacity(64).build().unwrap();
            }
            costs(&by_hand, is_by_hand, jammed)
        });
        assert!(free.passes >= 500 && free.came.len() > 2000, "{free:?}");
        assert_eq!(free, jammed);
    }
}

/// Goal: a receiver that leaves with unread messages in many lanes disturbs no other end, and takes few passes. Method:
/// a thousand full lanes, most of whose runs are in the overflow queue. Beside them a lane that has sent, and an outbox
/// with unnumbered messages for the leaving receiver and for one that stays. All values of the full lanes are dropped
/// once, and later ones come back.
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

    let before = (parts::pass_requests(engine), by_hand.passes());
    drop(leaves);
    assert_eq!(drops.count(), LANES * 4 + 1);
    assert_eq!(parts::pass_requests(engine) - before.0, 1);
    engine.run_until_idle();
    assert!(by_hand.passes() - before.1 <= 3, "{} passes", by_hand.passes() - before.1);
    let came = take(&mut stays);
    let numbers: Vec<u64> = came.iter().map(|&(number, _)| number).collect();
    assert_eq!(numbers, (unread + 1..=unread + 102).collect::<Vec<_>>());
    let of = |from: u64, to: u64| {
        came.iter().map(|&(_, n)| n).filter(|n| (from..to).contains(n)).collect::<Vec<_>>()
    };
    assert_eq!(of(0, 100), [0, 1]);
    assert_eq!(of(100, 200), (100..200).collect::<Vec<_>>());

    let kicks = parts::pass_requests(engine);
    for lane in &mut lanes {
        assert!(matches!(lane.try_send(drops.value()), Err(TrySendError::Closed(_))));
    }
    assert_eq!(parts::pass_requests(engine), kicks);
    assert!(out.try_send(to_leaves, drops.value()).is_err_and(|error| error.is_closed()));
    assert_eq!(drops.count(), LANES * 5 + 2);
    let before = by_hand.passes();
    drop(lanes);
    engine.run_until_idle();
    // Each pass applies 256 changes.
    assert!(by_hand.passes() - before <= 2 + LANES as u64 / 256 + 1);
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
