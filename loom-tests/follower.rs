//! A follower: a wait for another forwarder ends, progress never overtakes earlier messages, and the merge never
//! commits past a new forwarder.

use loom::thread;
use mainspring::parts::WithInbox;
use mainspring::{Event, Follower, ForwardReason, Receiver, Seq};

use crate::harness::{models, must_reach, reach};

models! {
    a_receiver_wakes_for_the_other_forwarder, 1, 400;
    progress_comes_after_forwarded_messages, 3, 14;
    the_clock_waits_for_a_joining_forwarder, 2, 300;
    two_cannot_forward_one_number, 3, 5;
    an_ended_forwarder_overflows_in_order, 2, 1500;
    later_overflow_comes_later, 3, 10_000;
}

fn follower(capacity: usize, inbox: usize) -> Follower {
    Follower::builder().capacity(capacity).inbox(inbox).build().unwrap()
}

fn seq(number: u64) -> Seq {
    Seq::new(number)
}

/// Everything that is there, in order: a number, and whether it is a message.
fn told(rx: &mut Receiver<u64>, told: &mut Vec<(u64, bool)>) {
    while let Ok(event) = rx.try_recv_event() {
        told.push(match event {
            Event::Message(seq, value) => {
                assert_eq!(seq.get(), value);
                (value, true)
            }
            Event::Clock(seq) => (seq.get(), false),
            _ => unreachable!(),
        });
    }
    assert!(told.is_sorted_by(|a, b| a.0 < b.0), "{told:?}");
}

/// The receiver may park before either; one forwards, the other only advances. Both lanes were read once, so only this
/// receiver sets a flag.
fn a_receiver_wakes_for_the_other_forwarder() {
    let follower = follower(1, 1);
    let (mut a, mut rx) = follower.channel::<u64>();
    let (mut b, busy) = follower.channel::<u64>();
    a.forward(seq(1), 1).unwrap();
    b.advance(seq(1)).unwrap();
    assert_eq!(rx.recv(), Ok((seq(1), 1)));
    let forwarding = thread::spawn(move || {
        a.forward(seq(2), 2).unwrap();
        a
    });
    let advancing = thread::spawn(move || {
        b.advance(seq(2)).unwrap();
        b
    });
    assert_eq!(rx.recv(), Ok((seq(2), 2)));
    let _ends = (forwarding.join().unwrap(), advancing.join().unwrap());
    drop((rx, busy));
}

/// One forwards 2 and advances to 4, the other is at 3 already: the clock never comes without the message. Both lanes
/// were read once, so that only the receiver passes.
fn progress_comes_after_forwarded_messages() {
    must_reach(&["nothing came", "the message came", "the clock came with it"]);
    let follower = follower(1, 1);
    let (mut a, mut rx) = follower.channel::<u64>();
    let (mut b, mut other) = follower.channel::<u64>();
    a.forward(seq(1), 1).unwrap();
    b.advance(seq(1)).unwrap();
    let mut of_rx = Vec::new();
    told(&mut rx, &mut of_rx);
    assert_eq!(of_rx, [(1, true)]);
    b.advance(seq(3)).unwrap();
    let forwarding = thread::spawn(move || {
        a.forward(seq(2), 2).unwrap();
        a.advance(seq(4)).unwrap();
        a
    });
    told(&mut rx, &mut of_rx);
    let _a = forwarding.join().unwrap();
    reach(match of_rx[1..] {
        [] => "nothing came",
        [(2, true)] => "the message came",
        _ => "the clock came with it",
    });
    follower.run_until_idle();
    told(&mut rx, &mut of_rx);
    assert_eq!(of_rx, [(1, true), (2, true), (3, false)]);
    let mut of_other = Vec::new();
    told(&mut other, &mut of_other);
    assert_eq!(of_other.last(), Some(&(3, false)));
}

/// A forwarder joins while passes commit the messages of the first. Its lower limit is exact: a number above it can be
/// forwarded and arrives in order, one below it is refused.
fn the_clock_waits_for_a_joining_forwarder() {
    must_reach(&["joined before", "joined after"]);
    let follower = follower(2, 2);
    let (mut first, mut rx) = follower.channel::<u64>();
    let address = rx.address();
    let joining = thread::spawn({
        let follower = follower.clone();
        move || {
            let mut second = follower.forwarder(&address).unwrap();
            let late = second.passed() == seq(2);
            reach(if late { "joined after" } else { "joined before" });
            match second.forward(seq(1), 1) {
                Ok(()) => assert!(!late),
                Err(error) => {
                    assert!(late);
                    assert_eq!(error.reason, ForwardReason::Late { settled: seq(2) });
                }
            }
            (second, !late)
        }
    });
    first.forward(seq(2), 2).unwrap();
    let mut events = Vec::new();
    told(&mut rx, &mut events);
    let (second, in_time) = joining.join().unwrap();
    drop((first, second));
    follower.run_until_idle();
    told(&mut rx, &mut events);
    let messages: Vec<u64> = events.iter().filter(|told| told.1).map(|told| told.0).collect();
    assert_eq!(messages, if in_time { vec![1, 2] } else { vec![2] });
}

/// Two forward the same number to one receiver: one of them is refused.
fn two_cannot_forward_one_number() {
    must_reach(&["the first", "the second"]);
    let follower = follower(1, 2);
    let (mut first, mut rx) = follower.channel::<u64>();
    let mut second = first.clone();
    let other = thread::spawn(move || {
        let result = second.forward(seq(1), 1);
        (second, result)
    });
    let result = first.forward(seq(1), 1);
    let (second, other) = other.join().unwrap();
    reach(if result.is_ok() { "the first" } else { "the second" });
    assert_eq!(result.is_ok(), other.is_err());
    let error = result.and(other).unwrap_err();
    assert_eq!((error.value, error.reason), (1, ForwardReason::Duplicate));
    drop((first, second));
    follower.run_until_idle();
    let mut events = Vec::new();
    told(&mut rx, &mut events);
    assert_eq!(events, [(1, true)]);
}

/// Two forwarders end at an inbox of one entry. Their messages come in order, past the ring or through it.
fn an_ended_forwarder_overflows_in_order() {
    let follower = follower(2, 1);
    let (mut odd, mut rx) = follower.channel::<u64>();
    let mut even = odd.clone();
    for number in [1, 3] {
        odd.forward(seq(number), number).unwrap();
    }
    even.forward(seq(2), 2).unwrap();
    let ending = thread::spawn(move || drop((odd, even)));
    let mut events = Vec::new();
    told(&mut rx, &mut events);
    ending.join().unwrap();
    follower.run_until_idle();
    told(&mut rx, &mut events);
    let messages: Vec<u64> = events.iter().filter(|told| told.1).map(|told| told.0).collect();
    assert_eq!(messages, [1, 2, 3]);
}

/// An inbox of one entry, and runs past it. While the receiver takes them more come, past the ring or through it.
fn later_overflow_comes_later() {
    let follower = follower(4, 1);
    let (mut odd, mut rx) = follower.channel::<u64>();
    let (mut even, mut live) = (odd.clone(), odd.clone());
    for number in 1..=5 {
        let forwarder = if number % 2 == 1 { &mut odd } else { &mut even };
        forwarder.forward(seq(number), number).unwrap();
    }
    drop((odd, even));
    live.advance(seq(3)).unwrap();
    follower.run_until_idle();
    assert_eq!(rx.try_recv(), Ok((seq(1), 1)));
    let passing = thread::spawn(move || {
        live.advance(seq(5)).unwrap();
        follower.pass();
        (follower, live)
    });
    let mut events = Vec::new();
    told(&mut rx, &mut events);
    let (follower, _live) = passing.join().unwrap();
    follower.run_until_idle();
    told(&mut rx, &mut events);
    let messages: Vec<u64> = events.iter().filter(|told| told.1).map(|told| told.0).collect();
    assert_eq!(messages, [2, 3, 4, 5]);
}
