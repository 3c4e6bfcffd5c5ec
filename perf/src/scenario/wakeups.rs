//! Latencies of a message whose receiver is not ready for it: the receiver sleeps, or it works.

use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use super::trips::{self, Quantiles};
use super::{Figures, Load};
use crate::contenders::{Clocked, Pair, Receiver, Sender};
use crate::failure::{Failure, Result, check};
use crate::message::{Expected, Message, values};
use crate::thread_group::ThreadGroup;

/// Long enough for a waiting receiver to fall asleep.
pub(super) const PARKED: Duration = Duration::from_micros(300);
/// Long enough for the core of a sleeping receiver to become idle, too.
const IDLE: Duration = Duration::from_millis(5);
/// The work of a busy receiver for each message.
const WORK: Duration = Duration::from_micros(500);

const WAYS: Quantiles = &[("way p50", 0.5), ("way p99", 0.99)];

/// The times just before and just after each send of a thread, and just after each receive.
#[derive(Default)]
pub(super) struct Log {
    sent: Vec<(Instant, Instant)>,
    received: Vec<Instant>,
}

impl Log {
    fn send<T: Message>(
        &mut self,
        to: &mut impl Sender<T>,
        nth: u64,
        pause: Duration,
    ) -> Result<()> {
        thread::sleep(pause);
        let before = Instant::now();
        to.send(T::of(nth))?;
        self.sent.push((before, Instant::now()));
        Ok(())
    }

    fn receive<T: Message>(&mut self, from: &mut impl Receiver<T>, nth: u64) -> Result<()> {
        let message = from.recv()?;
        self.received.push(Instant::now());
        check("sum", T::of(nth).checksum(), message.checksum())
    }
}

/// What a thread does for the nth message.
pub(super) type Turn = Box<dyn FnMut(&mut Log, u64) -> Result<()> + Send>;

/// Runs two threads. Returns the times of the ways between them, and these quantiles of the sends.
pub(super) fn ways(
    both: [Turn; 2],
    warm_ups: u64,
    turns: u64,
    sends: Quantiles,
    load: &Load,
) -> Figures {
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
    let (mut ways_ns, mut sends_ns) = (trips::histogram()?, trips::histogram()?);
    for (from, to) in logs.iter().zip(logs.iter().rev()) {
        for (&(before, after), &received) in from.sent.iter().zip(&to.received) {
            ways_ns.saturating_record((received - before).as_nanos() as u64);
            sends_ns.saturating_record((after - before).as_nanos() as u64);
        }
    }
    Ok([trips::figures(&ways_ns, WAYS), trips::figures(&sends_ns, sends)].concat())
}

/// Two threads answer each other, each after a pause in which the other one falls asleep.
pub(super) fn ping_pong_parked<C: Pair, T: Message>(load: &Load) -> Figures {
    let contender = C::open(load)?;
    let (mut ping, mut at_there) = contender.pair::<T>(load)?;
    let (mut pong, mut at_here) = contender.pair::<T>(load)?;
    let here: Turn = Box::new(move |log, nth| {
        log.send(&mut ping, nth, PARKED)?;
        log.receive(&mut at_here, nth)
    });
    let there: Turn = Box::new(move |log, nth| {
        log.receive(&mut at_there, nth)?;
        log.send(&mut pong, nth, PARKED)
    });
    ways([here, there], 3, load.messages_each(2), &[], load)
}

/// A sender that pauses before each message, and its receiver.
pub(super) fn one_way<T: Message>(
    contender: &impl Pair,
    pause: Duration,
    load: &Load,
) -> Result<[Turn; 2]> {
    let (mut sender, mut receiver) = contender.pair::<T>(load)?;
    Ok([
        Box::new(move |log, nth| log.send(&mut sender, nth, pause)),
        Box::new(move |log, nth| log.receive(&mut receiver, nth)),
    ])
}

/// Wakes a receiver whose core is idle.
pub(super) fn idle_wakeup<C: Pair, T: Message>(load: &Load) -> Figures {
    let contender = C::open(load)?;
    ways(one_way::<T>(&contender, IDLE, load)?, 1, load.messages, &[("send p50", 0.5)], load)
}

/// The time from a send until the clock covers the message, while the only receiver works.
///
/// With `Drive::Callers`, the clock stands still until the next receive. With a dispatcher thread,
/// the delay depends on how soon the system runs that thread.
pub(super) fn busy_receiver<C: Clocked, T: Message>(load: &Load) -> Figures {
    /// The sender sleeps this long between two readings of the clock, which leaves its core to others.
    const PAUSE: Duration = Duration::from_micros(50);

    let (mut sender, mut receiver, clock) = C::clocked::<T>(load)?;
    let values = values(0, load.messages_each(1));
    let expected = Expected::of::<T>([values.clone()]);
    let (begin, begun) = mpsc::channel();

    let mut threads = ThreadGroup::new(2, load.spin_up);
    threads.spawn("sender", move |barrier| {
        sender.send(T::of(0))?;
        barrier.measure_start(|| {
            let mut ages_ns = trips::histogram()?;
            for value in values {
                begun.recv().map_err(|_| Failure::Closed)?;
                // There is no other sender, and the clock covers all earlier messages.
                let seq = clock().0 + 1;
                let sent = Instant::now();
                sender.send(T::of(value))?;
                let covered = loop {
                    match clock() {
                        (now, Some(since)) if now >= seq => break since,
                        _ => thread::sleep(PAUSE),
                    }
                };
                ages_ns.saturating_record((covered - sent).as_nanos() as u64);
            }
            Ok(Some(ages_ns))
        })
    })?;
    threads.spawn("receiver", move |barrier| {
        receiver.recv()?;
        barrier.measure(|| {
            let mut sum = 0_u64;
            for _ in 0..expected.count {
                begin.send(()).map_err(|_| Failure::Closed)?;
                work();
                sum = sum.wrapping_add(receiver.recv()?.checksum());
            }
            expected.check(sum).map(|()| None)
        })
    })?;
    let (_, found) = threads.join(load.timeout() + 10 * WORK * expected.count as u32)?;
    Ok(trips::figures(&trips::only(found)?, &[("clock p50", 0.5), ("clock p99", 0.99)]))
}

/// Keeps the core busy for [`WORK`].
fn work() {
    let began = Instant::now();
    while began.elapsed() < WORK {
        std::hint::spin_loop();
    }
}
