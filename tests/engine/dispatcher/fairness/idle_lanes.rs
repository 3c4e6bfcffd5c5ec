//! Thousands of idle lanes: no pass polls them any more, and each message that they send is still found.
//!
//! A test can see whether a lane is idle (see `src/engine/dispatcher/sources.rs`) only by this: an idle lane
//! requests a pass when it sends, and so calls the hook. So each message here comes by the hook, if its lane was idle,
//! and by one pass.

use mainspring::{Receiver, Sender, TryRecvError, TrySendError};

use super::take;
use crate::support::ByHand;
use crate::support::channels::come_and_go;

/// Passes after which every silent lane is idle: twice 64, and the few between.
const SILENCE: u64 = 200;

/// Each pass still polls this many silent lanes.
const HOT: u64 = 16;

/// Passes that find nothing.
fn be_silent(by_hand: &ByHand, passes: u64) {
    for _ in 0..passes {
        assert!(!by_hand.engine.pass(), "something was left");
    }
}

/// Receivers, and senders to each.
struct Crowd {
    receivers: Vec<Receiver<u64>>,
    lanes: Vec<Vec<Sender<u64>>>,
}

impl Crowd {
    /// Lanes that have sent once.
    fn new(by_hand: &ByHand, receivers: usize, lanes: usize) -> Self {
        let engine = &by_hand.engine;
        let receivers: Vec<Receiver<u64>> = (0..receivers).map(|_| engine.receiver()).collect();
        let lanes_to = |rx: &Receiver<u64>| {
            (0..lanes).map(|_| engine.sender(&rx.address()).unwrap()).collect::<Vec<_>>()
        };
        let lanes = receivers.iter().map(lanes_to).collect();
        let mut crowd = Self { receivers, lanes };
        engine.run_until_idle();
        crowd.speak(by_hand, |_, _| true);
        crowd
    }

    /// The `chosen` lanes send a message, which is there after one pass.
    fn speak(&mut self, by_hand: &ByHand, chosen: impl Fn(usize, usize) -> bool) {
        let (before, mut sent) = (by_hand.clock(), 0);
        for (to, lanes) in self.lanes.iter_mut().enumerate() {
            for (nth, tx) in lanes.iter_mut().enumerate().filter(|(nth, _)| chosen(to, *nth)) {
                tx.send(nth as u64).unwrap();
                sent += 1;
            }
        }
        by_hand.pass_once();
        assert_eq!(by_hand.clock() - before, sent);
        let mut numbers = Vec::new();
        for (to, rx) in self.receivers.iter_mut().enumerate() {
            let came = take(rx);
            numbers.extend(came.iter().map(|&(number, _)| number));
            let mut who: Vec<u64> = came.iter().map(|&(_, nth)| nth).collect();
            who.sort_unstable();
            let said = (0..self.lanes[to].len()).filter(|&nth| chosen(to, nth));
            assert_eq!(who, said.map(|nth| nth as u64).collect::<Vec<_>>(), "at receiver {to}");
        }
        numbers.sort_unstable();
        assert_eq!(numbers, (before + 1..=before + sent).collect::<Vec<_>>());
    }

    /// As [`speak`](Self::speak); each lane calls the hook once, except the ones that stayed active.
    fn speak_up(&mut self, by_hand: &ByHand, chosen: impl Fn(usize, usize) -> bool) {
        let (hooks, clock) = (by_hand.hooks(), by_hand.clock());
        self.speak(by_hand, chosen);
        // Each receiver has looked once more than there was.
        let looks = self.receivers.len() as u64;
        let (called, sent) = (by_hand.hooks() - hooks - looks, by_hand.clock() - clock);
        assert!((sent.saturating_sub(HOT)..=sent).contains(&called), "{called} calls for {sent}");
    }

    /// All lanes end, and every receiver closes.
    fn end(mut self, by_hand: &ByHand) {
        self.lanes.clear();
        by_hand.engine.run_until_idle();
        for mut rx in self.receivers {
            assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
        }
    }
}

/// Goal: of ten thousand idle lanes each is found: alone, with some others, with all others, and twice. Method: lanes
/// to a thousand receivers, which become idle in between; then lanes that have never sent. They end while idle.
#[test]
fn each_of_ten_thousand_idle_lanes_is_read() {
    let by_hand = ByHand::new(16, 4);
    let mut crowd = Crowd::new(&by_hand, 1000, 10);
    be_silent(&by_hand, SILENCE);
    for one in [(0, 0), (1, 1), (999, 9), (500, 5), (6, 4), (409, 6)] {
        crowd.speak_up(&by_hand, |to, nth| (to, nth) == one);
    }
    be_silent(&by_hand, SILENCE);
    crowd.speak_up(&by_hand, |to, nth| (10 * to + nth) % 97 == 0);
    be_silent(&by_hand, SILENCE);
    crowd.speak_up(&by_hand, |_, _| true);
    crowd.speak(&by_hand, |_, _| true);
    for (to, lanes) in crowd.lanes.iter_mut().enumerate().filter(|(to, _)| to % 3 == 0) {
        let rx = &crowd.receivers[to];
        lanes.push(by_hand.engine.sender(&rx.address()).unwrap());
    }
    by_hand.engine.run_until_idle();
    be_silent(&by_hand, SILENCE);
    crowd.speak_up(&by_hand, |_, nth| nth >= 9);
    be_silent(&by_hand, SILENCE);
    crowd.end(&by_hand);
}

/// Goal: a lane that sends while it becomes idle is found. Method: every second lane sends after each number of passes
/// that could be the moment; later the other half does. With few lanes, which wait for the barrier, and with many, for
/// which it comes at once.
#[test]
fn a_send_at_any_moment_of_turning_idle_arrives() {
    for lanes in [17, 40, 100] {
        for silence in (0..4).chain(60..75).chain(120..140) {
            let by_hand = ByHand::new(128, 4);
            let mut crowd = Crowd::new(&by_hand, 2, lanes);
            be_silent(&by_hand, silence);
            crowd.speak(&by_hand, |to, nth| (to + nth) % 2 == 0);
            be_silent(&by_hand, 3);
            crowd.speak(&by_hand, |to, nth| (to + nth) % 4 == 0);
            be_silent(&by_hand, silence);
            crowd.speak(&by_hand, |to, nth| (to + nth) % 2 == 1);
            crowd.speak(&by_hand, |_, _| true);
            crowd.end(&by_hand);
        }
    }
}

/// Goal: an idle lane that ends delivers its last message first. Method: the lanes of three receivers end in turn:
/// silent, after a message that no pass has seen, after one that a pass has seen.
#[test]
fn an_idle_lane_ends() {
    let by_hand = ByHand::new(128, 4);
    let _others = Crowd::new(&by_hand, 1, 40);
    let mut crowd = Crowd::new(&by_hand, 3, 2);
    be_silent(&by_hand, SILENCE);
    for nth in [1, 0] {
        for (way, lanes) in crowd.lanes.iter_mut().enumerate() {
            let mut tx = lanes.remove(nth);
            if way > 0 {
                tx.send(7).unwrap();
            }
            if way > 1 {
                by_hand.pass_once();
            }
            let hooks = by_hand.hooks();
            drop(tx);
            assert!(by_hand.hooks() > hooks, "the hook was not called");
            by_hand.engine.pass();
            let rx = &mut crowd.receivers[way];
            if way > 0 {
                assert_eq!(rx.try_recv().unwrap().1, 7);
            }
            let end = if nth == 0 { TryRecvError::Closed } else { TryRecvError::Empty };
            assert_eq!(rx.try_recv(), Err(end));
        }
        be_silent(&by_hand, SILENCE);
    }
}

/// Goal: an idle outbox is found: with a message to each of its targets, to a new one, without a removed one, and at
/// its end. Method: it becomes idle before each of these; the order holds.
#[test]
fn an_idle_outbox_is_read() {
    let by_hand = ByHand::new(128, 8);
    let engine = &by_hand.engine;
    let mut others = Crowd::new(&by_hand, 1, 40);
    let mut receivers: Vec<Receiver<u64>> = (0..4).map(|_| engine.receiver()).collect();
    let mut out = engine.outbox();
    let mut targets: Vec<_> =
        receivers[..3].iter().map(|rx| out.add(&rx.address()).unwrap()).collect();
    engine.run_until_idle();
    let mut number = by_hand.clock();
    for round in 0..3 {
        for (to, &target) in targets.iter().enumerate().cycle().take(2 * targets.len() + 1) {
            if round < 2 {
                // A few lanes would stay active.
                others.speak(&by_hand, |_, _| true);
                number += 40;
                be_silent(&by_hand, SILENCE);
            }
            let hooks = by_hand.hooks();
            out.send(target, 7).unwrap();
            assert_eq!(by_hand.hooks() - hooks, u64::from(round < 2));
            by_hand.pass_once();
            number += 1;
            assert_eq!(take(&mut receivers[to]), [(number, 7)], "round {round}");
        }
        if round == 0 {
            others.speak(&by_hand, |_, _| true);
            number += 40;
            be_silent(&by_hand, SILENCE);
            targets.push(out.add(&receivers[3].address()).unwrap());
            out.send(targets[3], 8).unwrap();
            engine.pass();
            number += 1;
            assert_eq!(take(&mut receivers[3]), [(number, 8)]);
        }
    }
    others.speak(&by_hand, |_, _| true);
    number += 40;
    be_silent(&by_hand, SILENCE);
    assert!(out.remove(targets[0]));
    engine.pass();
    assert_eq!(receivers[0].try_recv(), Err(TryRecvError::Closed));
    out.send(targets[1], 9).unwrap();
    out.send(targets[2], 9).unwrap();
    drop(out);
    engine.pass();
    assert_eq!(take(&mut receivers[1]), [(number + 1, 9)]);
    assert_eq!(take(&mut receivers[2]), [(number + 2, 9)]);
    for rx in &mut receivers {
        assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
    }
}

/// Goal: a receiver may leave when all its lanes are idle, and an idle outbox of it, too. Method: each lane then gets
/// its value back, the outbox goes on for its other target, and a new receiver gets none of the old one's messages.
#[test]
fn a_dropped_receiver_leaves_its_idle_lanes() {
    let by_hand = ByHand::new(128, 4);
    let engine = &by_hand.engine;
    for _ in 0..5 {
        let mut others = Crowd::new(&by_hand, 1, 40);
        let mut crowd = Crowd::new(&by_hand, 2, 20);
        let mut stays = engine.receiver();
        let mut out = engine.outbox();
        let to_stays = out.add(&stays.address()).unwrap();
        let to_leaves = out.add(&crowd.receivers[0].address()).unwrap();
        out.send(to_leaves, 1).unwrap();
        engine.run_until_idle();
        be_silent(&by_hand, SILENCE);
        let number = by_hand.clock();
        crowd.receivers.remove(0);
        let lanes = crowd.lanes.remove(0);
        engine.pass();
        for mut tx in lanes {
            assert_eq!(tx.try_send(5), Err(TrySendError::Closed(5)));
        }
        assert_eq!(out.try_send(to_leaves, 5), Err(TrySendError::Closed(5)));
        out.send(to_stays, 6).unwrap();
        engine.pass();
        assert_eq!(take(&mut stays), [(number + 1, 6)]);
        be_silent(&by_hand, SILENCE);
        Crowd::new(&by_hand, 3, 20).end(&by_hand);
        crowd.speak(&by_hand, |_, _| true);
        others.speak(&by_hand, |_, _| true);
    }
}

/// Goal: a lane is never confused with an earlier lane of the same index. Method: lanes come, send, become idle, send
/// again and end at that moment. Others come at once with their index, and send or stay silent. Some idle lanes stay
/// all the time.
#[test]
fn places_are_used_again() {
    let by_hand = ByHand::new(256, 4);
    let engine = &by_hand.engine;
    let mut stays = Crowd::new(&by_hand, 4, 10);
    for round in 0..30 {
        let mut crowd = Crowd::new(&by_hand, 4, 25);
        be_silent(&by_hand, [SILENCE, 66, 130, 10][round % 4]);
        let before = by_hand.clock();
        let mut said = [0; 4];
        for (to, lanes) in crowd.lanes.iter_mut().enumerate() {
            for nth in (0..lanes.len()).rev().filter(|nth| nth % 3 != round % 3) {
                let mut tx = lanes.swap_remove(nth);
                if nth % 2 == 0 {
                    tx.send(1000).unwrap();
                    said[to] += 1;
                }
                drop(tx);
                lanes.push(engine.sender(&crowd.receivers[to].address()).unwrap());
                if nth % 5 == 0 {
                    lanes.last_mut().unwrap().send(1000).unwrap();
                    said[to] += 1;
                }
            }
        }
        engine.run_until_idle();
        for (rx, said) in crowd.receivers.iter_mut().zip(said) {
            let came = take(rx);
            assert_eq!((came.len(), by_hand.clock() - before), (said, 4 * said as u64));
            assert!(came.iter().all(|&(_, value)| value == 1000));
        }
        be_silent(&by_hand, SILENCE);
        crowd.speak_up(&by_hand, |_, _| true);
        stays.speak(&by_hand, |to, nth| (to + nth + round) % 7 == 0);
        crowd.end(&by_hand);
    }
    stays.end(&by_hand);
}

/// Goal: thousands of lanes that come to a backlog and end leave nothing behind: all their messages come, in the order
/// of each lane, and the receiver closes after them. Method: an inbox with a ring of one or two entries, which is not
/// read until the end. Some lanes send nothing, some send, some stay, and end later or last.
#[test]
fn thousands_come_and_go_at_a_receiver_that_does_not_read() {
    for inbox in [1, 2] {
        let by_hand = ByHand::new(inbox, 2);
        let engine = &by_hand.engine;
        let mut rx = engine.receiver();
        let (mut waiting, said) = come_and_go(engine, &rx);
        be_silent(&by_hand, SILENCE);
        assert_eq!(rx.len(), said);
        let mut came = Vec::new();
        for nth in 0.. {
            match rx.try_recv() {
                Ok((seq, value)) => came.push((seq.get(), value)),
                Err(TryRecvError::Empty) => engine.run_until_idle(),
                Err(TryRecvError::Closed) => break,
                Err(TryRecvError::Notice) => unreachable!("the test sends no notices"),
            }
            if nth % 2 == 0 {
                waiting.pop();
            }
        }
        assert!(waiting.is_empty(), "it has closed before its last source");
        let numbers: Vec<u64> = came.iter().map(|&(number, _)| number).collect();
        assert_eq!(numbers, (1..=said as u64).collect::<Vec<_>>());
        for (at, &(_, value)) in came.iter().enumerate().filter(|(_, (_, value))| value % 2 == 1) {
            assert_eq!(came[at - 1].1, value - 1, "the second half of a run stands alone");
        }
    }
}
