//! A stream beside a disturbance: a thread that waits for the clock, or short-lived senders.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use mainspring::{Engine, Seq};

use super::{Load, flow, per, trips};
use crate::contenders::{Clones, Contender, FanIn, Pair, Receiver, Sender};
use crate::failure::Result;
use crate::load::Variant;
use crate::message::{Expected, values};
use crate::thread_group::ThreadGroup;

/// A pair beside a thread that waits for a sequence number far ahead.
pub(super) fn beside_clock<C: Contender + AsRef<Engine>>(load: &Load) -> Result<f64> {
    /// Far above the messages of any run.
    const NEVER: u64 = 1 << 40;

    let contender = C::open(load)?;
    let engine = contender.as_ref();
    let (sender, receiver) = engine.channel();
    thread::scope(|scope| {
        // The waiter has the spin-up of the stream to fall asleep.
        if load.variant != Variant::Alone {
            scope.spawn(|| {
                engine.clock().wait_for(Seq::from(NEVER)).expect_err("the engine closes")
            });
        }
        let ns = flow::stream(vec![sender], receiver, load);
        drop(engine.close(Duration::ZERO));
        ns
    })
}

/// The time for a visit, while two other threads have a stream.
pub(super) fn churn<C: Pair + FanIn>(load: &Load, clones: Clones) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut sender, mut receiver) = contender.pair(load)?;
    let values = values(0, load.messages_each(1));
    let expected = Expected::of([values.clone()]);
    // Relaxed is enough for this flag, which publishes no other data.
    let over = Arc::new(AtomicBool::new(false));

    let mut threads = ThreadGroup::new(3, load.spin_up);
    let (is_over, load) = (over.clone(), *load);
    threads.spawn("sender", move |barrier| {
        barrier.measure(|| flow::send(&mut sender, values, 1).map(|()| None))
    })?;
    threads.spawn("receiver", move |barrier| {
        let received = barrier.measure(|| flow::receive(&mut receiver, expected, 1).map(|()| None));
        over.store(true, Relaxed);
        received
    })?;
    threads.spawn("churning", move |barrier| {
        barrier.measure(|| visit(&contender, &load, clones, |_| is_over.load(Relaxed)).map(Some))
    })?;
    trips::only(threads.join(load.timeout())?.1)
}

/// The time for a visit, without a stream.
pub(super) fn visits<C: FanIn>(load: &Load) -> Result<f64> {
    visit(&C::open(load)?, load, Clones::Lanes, |visits| visits >= load.messages)
}

/// Measures the time for one *visit*: a further sender is made, sends one message, and is dropped.
///
/// The thread yields every few microseconds. Otherwise, the figures on two cores would depend on the system's time
/// slices.
fn visit<C: FanIn>(
    contender: &C,
    load: &Load,
    clones: Clones,
    is_over: impl Fn(u64) -> bool,
) -> Result<f64> {
    /// Visits between two readings of the time. Their messages are received afterwards.
    const VISITS: u64 = 32;
    const TURNS_PER_RECEIVER: u64 = 8;

    let (mut spent, mut visits) = (Duration::ZERO, 0);
    loop {
        let (sender, mut receiver) = contender.channel(&load.with_capacity(2 * VISITS as usize))?;
        let shared = C::share(C::new_lane(&sender));
        for _ in 0..TURNS_PER_RECEIVER {
            let began = Instant::now();
            for _ in 0..VISITS {
                match clones {
                    Clones::Lanes => C::new_lane(&sender).send(flow::WARM_UP)?,
                    Clones::Shared => shared.clone().send(flow::WARM_UP)?,
                }
            }
            spent += began.elapsed();
            visits += VISITS;
            thread::yield_now();
            for _ in 0..VISITS {
                receiver.recv()?;
            }
            if is_over(visits) {
                return Ok(per(spent, visits));
            }
        }
    }
}
