//! Latencies of a message whose receiver is not ready for it: the receiver sleeps, or it works.

use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use super::Load;
use super::trips::{self, Times};
use crate::contenders::{Clocked, Pair, Receiver, Sender};
use crate::failure::{Failure, Result, check};
use crate::message::{Expected, values};
use crate::thread_group::ThreadGroup;

/// Long enough for a waiting receiver to fall asleep.
const PARKED: Duration = Duration::from_micros(300);
/// Long enough for the core of a sleeping receiver to become idle, too.
const IDLE: Duration = Duration::from_millis(5);
/// The work of a busy receiver for each message.
const WORK: Duration = Duration::from_micros(500);

/// The times just before each send of a thread, and just after each receive.
#[derive(Default)]
struct Log {
    sent: Vec<Instant>,
    received: Vec<Instant>,
}

impl Log {
    fn send(&mut self, to: &mut impl Sender, nth: u64, pause: Duration) -> Result<()> {
        thread::sleep(pause);
        let before = Instant::now();
        to.send(nth)?;
        self.sent.push(before);
        Ok(())
    }

    fn receive(&mut self, from: &mut impl Receiver, nth: u64) -> Result<()> {
        let message = from.recv()?;
        self.received.push(Instant::now());
        check("sum", nth, message)
    }
}

/// What a thread does for the nth message.
type Turn = Box<dyn FnMut(&mut Log, u64) -> Result<()> + Send>;

/// Runs two threads. Returns the median time of the ways between them.
fn ways(both: [Turn; 2], warm_ups: u64, turns: u64, load: &Load) -> Result<f64> {
    let mut threads = ThreadGroup::new(2, load.spin_up);
    for mut turn in both {
        let mut run = move |turns| {
            let mut log = Log::default();
            (0..turns).try_for_each(|nth| turn(&mut log, nth)).map(|()| log)
        };
        threads.spawn("end", move |barrier| {
            run(warm_ups)?;
            barrier.measure(|| run(turns))
        })?;
    }
    let (_, logs) = threads.join(load.timeout() + 2 * IDLE * turns as u32)?;
    let mut times = Times::new();
    for (from, to) in logs.iter().zip(logs.iter().rev()) {
        for (&sent, &received) in from.sent.iter().zip(&to.received) {
            times.record(received - sent);
        }
    }
    Ok(times.ns_at(0.5))
}

/// Two threads answer each other, each after a pause in which the other one falls asleep.
pub(super) fn ping_pong_parked<C: Pair>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut ping, mut at_there) = contender.pair(load)?;
    let (mut pong, mut at_here) = contender.pair(load)?;
    let here: Turn = Box::new(move |log, nth| {
        log.send(&mut ping, nth, PARKED)?;
        log.receive(&mut at_here, nth)
    });
    let there: Turn = Box::new(move |log, nth| {
        log.receive(&mut at_there, nth)?;
        log.send(&mut pong, nth, PARKED)
    });
    ways([here, there], 3, load.messages_each(2), load)
}

/// Wakes a receiver whose core is idle.
pub(super) fn idle_wakeup<C: Pair>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut sender, mut receiver) = contender.pair(load)?;
    let send: Turn = Box::new(move |log, nth| log.send(&mut sender, nth, IDLE));
    let receive: Turn = Box::new(move |log, nth| log.receive(&mut receiver, nth));
    ways([send, receive], 1, load.messages, load)
}

/// The time from a send until the clock covers the message, while the only receiver works.
///
/// With `Drive::Callers`, the clock stands still until the next receive. With a dispatcher thread,
/// the delay depends on how soon the system runs that thread.
pub(super) fn busy_receiver<C: Clocked>(load: &Load) -> Result<f64> {
    /// The sender sleeps this long between two readings of the clock, which leaves its core to others.
    const PAUSE: Duration = Duration::from_micros(50);

    let (mut sender, mut receiver, clock) = C::clocked(load)?;
    let values = values(0, load.messages_each(1));
    let expected = Expected::of([values.clone()]);
    let (begin, begun) = mpsc::channel();

    let mut threads = ThreadGroup::new(2, load.spin_up);
    threads.spawn("sender", move |barrier| {
        sender.send(0)?;
        barrier.measure_start(|| {
            let mut ages = Times::new();
            for value in values {
                begun.recv().map_err(|_| Failure::Closed)?;
                // There is no other sender, and the clock covers all earlier messages.
                let seq = clock().0 + 1;
                let sent = Instant::now();
                sender.send(value)?;
                let covered = loop {
                    match clock() {
                        (now, Some(since)) if now >= seq => break since,
                        _ => thread::sleep(PAUSE),
                    }
                };
                ages.record(covered - sent);
            }
            Ok(Some(ages.ns_at(0.5)))
        })
    })?;
    threads.spawn("receiver", move |barrier| {
        receiver.recv()?;
        barrier.measure(|| {
            let mut sum = 0_u64;
            for _ in 0..expected.count {
                begin.send(()).map_err(|_| Failure::Closed)?;
                work();
                sum = sum.wrapping_add(receiver.recv()?);
            }
            expected.check(sum).map(|()| None)
        })
    })?;
    let (_, found) = threads.join(load.timeout() + 10 * WORK * expected.count as u32)?;
    trips::only(found)
}

/// Keeps the core busy for [`WORK`].
fn work() {
    let began = Instant::now();
    while began.elapsed() < WORK {
        std::hint::spin_loop();
    }
}
