//! A message costs no more reads of lanes beside many silent lanes than beside few.

// Only a debug build counts the reads.
#![cfg(debug_assertions)]

use std::task::Waker;

use mainspring::{Engine, Receiver, Sender, Seq, TryRecvError, parts};

use crate::support::channels::{pass_on, silent_merge, small_engine, take_turns, used_senders};
use crate::support::executors::poll_until_asleep;

const MESSAGES: usize = 20_000;

/// Returns how many tails are read for a message and the empty poll after it, once the engine has settled: most
/// often, and on average.
fn reads_per_message(tx: &mut Sender<u64>, rx: &mut Receiver<u64>) -> (u64, f64) {
    let count_reads = |value| {
        let before = parts::lane_reads();
        pass_on(tx, rx, value);
        assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
        parts::lane_reads() - before
    };
    let mut reads =
        Vec::from_iter((0..3 * MESSAGES as u64).map(count_reads)).split_off(2 * MESSAGES);
    reads.sort_unstable();
    (reads[MESSAGES * 98 / 100], reads.iter().sum::<u64>() as f64 / MESSAGES as f64)
}

/// The averages include the sweeps, which read a few tails of any lanes.
#[track_caller]
fn assert_same_reads(with: impl Fn(usize) -> (u64, f64)) {
    let (few, many) = (with(10), with(10_000));
    let is_same = few.0 >= 1 && many.0 == few.0 && many.1 < few.1 + 0.1;
    assert!(is_same, "{few:?} reads with 10, and {many:?} with 10,000");
}

#[test]
fn silent_channels_cost_a_message_no_reads() {
    for has_waiter in [false, true] {
        assert_same_reads(|count| {
            let engine = small_engine();
            let mut channels: Vec<_> = (0..=count).map(|_| engine.channel()).collect();
            channels.iter_mut().for_each(|(tx, rx)| pass_on(tx, rx, 0));
            let clock = engine.clock();
            let mut waiting = Box::pin(clock.reached(Seq::new(u64::MAX / 2)));
            if has_waiter {
                poll_until_asleep(&mut waiting, Waker::noop());
            }
            let (tx, rx) = &mut channels[0];
            reads_per_message(tx, rx)
        });
    }
}

#[test]
fn silent_lanes_cost_a_message_no_reads() {
    assert_same_reads(|count| {
        let engine = small_engine();
        let mut rx = engine.receiver();
        let mut senders = used_senders(&engine, &mut rx, count + 1);
        reads_per_message(&mut senders[count], &mut rx)
    });
}

#[test]
fn a_message_costs_no_more_reads_beside_many_inputs() {
    let [few, many] = [10, 300].map(|inputs| {
        let (mut senders, mut merge) = silent_merge(&Engine::new(), inputs);
        let before = parts::lane_reads();
        take_turns(&mut senders[..5], &mut merge, 1000);
        parts::lane_reads() - before
    });
    assert!(many < 2 * few, "{few} reads beside 10 inputs, {many} beside 300");
}
