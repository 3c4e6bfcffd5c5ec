//! A stream beside a disturbance. The first setting of each scenario is the stream alone.

use std::hint::spin_loop;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use super::background::BackgroundThreads;
use super::{Figure, Figures, Load, flow, per};
use crate::contenders::singles::LongWait;
use crate::contenders::{FanIn, Pair, Receiver, Router, Sender};
use crate::failure::{Failure, Result, check};
use crate::message::{Expected, Message, values};
use crate::thread_group::ThreadGroup;

/// The capacity of an idle channel.
const SMALL: usize = 16;

/// A pair beside receivers that have fallen asleep after one message: `asleep` of them, by setting.
pub(super) fn parked_neighbours<C: FanIn, T: Message>(load: &Load, asleep: [usize; 3]) -> Figures {
    let contender = C::open(load)?;
    let (address, receiver) = contender.receiver::<T>(load)?;
    let mut sleepers = BackgroundThreads::new();
    let mut idle = Vec::new();
    let (heard, all_heard) = mpsc::channel();
    for _ in 0..asleep[load.setting] {
        let (address, mut receiver) = contender.small::<T>(load, SMALL)?;
        let mut sender = contender.sender(&address)?;
        let heard = heard.clone();
        sleepers.spawn(
            "asleep",
            move || {
                while receiver.recv().is_ok() && heard.send(()).is_ok() {}
            },
        )?;
        sender.send(T::of(flow::WARM_UP))?;
        idle.push(sender);
    }
    for _ in &idle {
        let heard = all_heard.recv_timeout(load.timeout());
        heard.map_err(|_| Failure::Stalled(load.timeout()))?;
    }
    sleepers.wait_until_blocked();
    let figures = flow::stream(vec![contender.sender(&address)?], receiver, load)?;
    check("number of idle messages", 0, all_heard.try_iter().count() as u64)?;
    drop(idle);
    sleepers.join(load.timeout())?;
    Ok(figures)
}

/// A pair beside a thread that waits for a sequence number far ahead.
pub(super) fn beside_clock<C: Pair + LongWait, T: Message>(load: &Load) -> Figures {
    let contender = C::open(load)?;
    let (sender, receiver) = contender.pair::<T>(load)?;
    let (wait, end_wait) = contender.long_wait();
    let mut waiter = BackgroundThreads::new();
    if load.setting == 1 {
        waiter.spawn("waiter", wait)?;
    }
    waiter.wait_until_blocked();

    let figures = flow::stream(vec![sender], receiver, load)?;
    if !waiter.all_running() {
        return Err(Failure::Closed);
    }
    end_wait();
    waiter.join(load.timeout())?;
    Ok(figures)
}

/// A pair beside a receiver that never receives, and blocks two senders and a router.
pub(super) fn slow_receiver<C: FanIn, T: Message>(load: &Load) -> Figures {
    /// The capacity of the blocked channels, which the three sources fill.
    const SMALL: usize = 2;

    let contender = C::open(load)?;
    let (address, receiver) = contender.receiver::<T>(load)?;
    let mut stuck = BackgroundThreads::new();
    let mut slow = None;
    if load.setting == 1 {
        let (address, receiver) = contender.small::<T>(load, SMALL)?;
        for _ in 0..2 {
            let mut sender = contender.sender(&address)?;
            stuck.spawn("stuck", move || while sender.send(T::of(0)).is_ok() {})?;
        }
        let mut router = contender.router(&[address])?;
        stuck.spawn("stuck", move || while router.send(0, T::of(0)).is_ok() {})?;
        slow = Some(receiver);
    }
    stuck.wait_until_blocked();
    let figures = flow::stream(vec![contender.sender(&address)?], receiver, load)?;
    if !stuck.all_running() {
        return Err(Failure::Closed);
    }
    drop(slow);
    stuck.join(load.timeout())?;
    Ok(figures)
}

/// Eight senders beside 9,992 idle lanes: two more to their receiver, and ten to each of 999 others. In the last
/// setting, all of them lead to their receiver.
///
/// Each idle lane has had one message, since a sender joins the dispatcher only with its first.
pub(super) fn thousand_lanes<C: FanIn, T: Message>(load: &Load) -> Figures {
    const BUSY: usize = 8;
    const RECEIVERS: usize = 1_000;
    const LANES_EACH: usize = 10;

    let contender = C::open(load)?;
    let idle_sender = |address: &C::Address<T>, receiver: &mut C::Receiver<T>| {
        let mut sender = contender.sender(address)?;
        sender.send(T::of(flow::WARM_UP))?;
        receiver.recv()?;
        Ok::<_, Failure>(sender)
    };

    let (address, mut receiver) = contender.receiver::<T>(load)?;
    let (mut lanes, mut others) = (Vec::new(), Vec::new());
    if load.setting == 1 {
        for _ in BUSY..LANES_EACH {
            lanes.push(idle_sender(&address, &mut receiver)?);
        }
        for _ in 1..RECEIVERS {
            let (address, mut receiver) = contender.small::<T>(load, SMALL)?;
            for _ in 0..LANES_EACH {
                lanes.push(idle_sender(&address, &mut receiver)?);
            }
            others.push(receiver);
        }
    } else if load.setting == 2 {
        for _ in BUSY..RECEIVERS * LANES_EACH {
            lanes.push(idle_sender(&address, &mut receiver)?);
        }
    }
    contender.complete_joins(&others)?;
    let senders = (0..BUSY).map(|_| contender.sender(&address));
    flow::stream(senders.collect::<Result<_>>()?, receiver, load)
}

// The settings of `churn`. In the last one, mainspring clones a `SharedSender`.
const SPINNING: usize = 1;
const CHURNING: usize = 2;
const SHARING: usize = 3;

/// A pair beside a thread that creates and drops senders.
///
/// That thread uses its share of the cores, whatever it does. So it only spins in the second
/// setting, and the difference to the third one is the cost of joining and leaving. It yields every
/// few microseconds. Otherwise, the figures on two cores would depend on the system's time slices.
pub(super) fn churn<C: Pair + FanIn, T: Message>(load: &Load) -> Figures {
    /// Spins between two yields of the spinning thread.
    const SPINS: u32 = 1_000;

    let contender = Arc::new(C::open(load)?);
    let (sender, mut receiver) = contender.pair::<T>(load)?;
    let values = values(0, load.messages_each(1));
    let expected = Expected::of::<T>([values.clone()]);
    let over = Arc::new(AtomicBool::new(false));
    let (visits, visit_ns) = mpsc::channel();

    let mut threads = ThreadGroup::new(if load.setting == 0 { 2 } else { 3 }, load.spin_up);
    flow::spawn_sender(&mut threads, sender, values, load)?;
    let (is_over, batch) = (over.clone(), load.batch);
    threads.spawn("receiver", move |barrier| {
        receiver.recv()?;
        let received = barrier.measure(|| flow::receive(&mut receiver, expected, batch));
        over.store(true, Relaxed);
        received
    })?;
    match load.setting {
        SPINNING => threads.spawn("spinning", move |barrier| {
            barrier.run_unmeasured(|| {
                while !is_over.load(Relaxed) {
                    (0..SPINS).for_each(|_| spin_loop());
                    thread::yield_now();
                }
                Ok(())
            })
        })?,
        CHURNING | SHARING => {
            let (contender, load) = (contender.clone(), *load);
            threads.spawn("churning", move |barrier| {
                barrier.run_unmeasured(|| {
                    let figure = visit::<C, T>(&contender, &load, |_| is_over.load(Relaxed))?;
                    visits.send(figure).map_err(|_| Failure::Died)
                })
            })?;
        }
        _ => {}
    }
    let figures = flow::join(threads, expected.count, load)?;
    Ok(figures.into_iter().chain(visit_ns.try_iter()).collect())
}

/// The third thread of [`churn`] alone, for a given number of visits.
pub(super) fn visits<C: FanIn, T: Message>(load: &Load) -> Figures {
    Ok(vec![visit::<C, T>(&C::open(load)?, load, |visits| visits >= load.messages)?])
}

/// Measures the time for one *visit*: a sender is cloned, sends one message, and is dropped.
fn visit<C: FanIn, T: Message>(
    contender: &C,
    load: &Load,
    is_over: impl Fn(u64) -> bool,
) -> Result<Figure> {
    /// Visits between two readings of the time. Their messages are received afterwards.
    const VISITS: u64 = 32;
    const TURNS_PER_RECEIVER: u64 = 8;

    let (mut spent, mut visits) = (Duration::ZERO, 0);
    loop {
        let (address, mut receiver) = contender.small::<T>(load, 2 * VISITS as usize)?;
        let visit = contender.cloning(&address)?;
        let visit_shared = contender.sharing(&address)?;
        for _ in 0..TURNS_PER_RECEIVER {
            let began = Instant::now();
            for _ in 0..VISITS {
                match load.setting {
                    SHARING => visit_shared(T::of(flow::WARM_UP))?,
                    _ => visit(T::of(flow::WARM_UP))?,
                }
            }
            spent += began.elapsed();
            visits += VISITS;
            thread::yield_now();
            for _ in 0..VISITS {
                receiver.recv()?;
            }
            if is_over(visits) {
                return Ok(per("visit", spent, visits));
            }
        }
    }
}
