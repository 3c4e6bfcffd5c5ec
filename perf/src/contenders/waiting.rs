//! How a peer's thread waits for a message, or for a free slot.
//!
//! No wait is the best one everywhere. With a core for each thread, spinning is fastest. With more threads than cores,
//! a thread that spins keeps the other end from running. So [`Waits`] tries each [`Wait`], on the machine and in the
//! scenario that are measured, and gives each round the fastest.
//!
//! A ring has no call that sleeps, so it polls until it has a result ([`spin_until`]). A channel polls for a while, and
//! then uses its blocking call ([`Polling`]).

use std::hint::spin_loop;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::{fmt, thread};

use super::{Closed, Receiver, Sender};
use crate::failure::Result;
use crate::progress;

/// Yields before a thread that can sleep does so. They outlast a short stall of the other end, which would otherwise
/// have to wake this one.
const YIELDS: u32 = 1024;

/// The discriminant of the current [`Wait`]. A process has one run at a time, so the ends need not carry it.
static CURRENT: AtomicUsize = AtomicUsize::new(Wait::Own as usize);

/// What a thread does after a poll that has found nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// A channel uses its blocking calls, without a poll. A ring has none, and yields.
    Own = 0,
    /// The thread yields at once.
    Yield = 1,
    /// The thread polls for longer than an answer from another core takes, and then yields.
    Spin = 2,
    /// The thread pauses between its polls, which leaves the cache lines to the other end, and then yields.
    Pause = 3,
    /// The thread polls for many milliseconds. That needs a core for each thread.
    Busy = 4,
}

impl Wait {
    pub(crate) const ALL: &[Self] = &[Self::Own, Self::Yield, Self::Spin, Self::Pause];
    /// The waits of an end that only polls.
    pub(crate) const POLLING: &[Self] = &[Self::Yield, Self::Spin, Self::Pause];

    /// Makes this the wait of the next run. Call it before that run spawns its threads.
    pub(crate) fn set(self) {
        // Relaxed: a spawn orders this store before the loads of the new thread.
        CURRENT.store(self as usize, Relaxed);
    }

    #[inline(always)]
    fn current() -> Self {
        match CURRENT.load(Relaxed) {
            0 => Self::Own,
            1 => Self::Yield,
            2 => Self::Spin,
            3 => Self::Pause,
            _ => Self::Busy,
        }
    }

    /// The polls before the first yield.
    #[inline(always)]
    fn spins(self) -> u32 {
        match self {
            Self::Own | Self::Yield => 0,
            Self::Spin => 128,
            Self::Pause => 16,
            Self::Busy => 1 << 20,
        }
    }
}

/// The times of one contender's runs in one scenario, by their wait.
pub(crate) struct Waits(Vec<Tried>);

struct Tried {
    wait: Wait,
    times: Vec<f64>,
}

impl Tried {
    fn median(&self) -> f64 {
        gauge::median(self.times.iter().copied())
    }
}

impl Waits {
    /// Times `tries` runs with each of the waits, in turn, and prints their medians behind `label`.
    ///
    /// A single wait needs no run.
    pub(crate) fn try_each(
        label: fmt::Arguments<'_>,
        waits: &[Wait],
        tries: usize,
        mut time: impl FnMut(Wait) -> Result<f64>,
    ) -> Result<Self> {
        let mut all = Vec::from_iter(waits.iter().map(|&wait| Tried { wait, times: Vec::new() }));
        if waits.len() > 1 {
            for at in (0..tries).flat_map(|nth| gauge::in_turn(nth, waits.len())) {
                all[at].times.push(time(waits[at])?);
            }
            let text =
                |tried: &Tried| format!("{:?} {}", tried.wait, gauge::digits(tried.median()));
            let texts = Vec::from_iter(all.iter().map(text));
            progress::print_line(format_args!("{label}: {}", texts.join(", ")));
        }
        Ok(Self(all))
    }

    /// Times a run with the wait that has the least median so far.
    ///
    /// That run counts for the median, too. So a wait that was only lucky in its tries is soon replaced.
    pub(crate) fn time_fastest(&mut self, time: impl FnOnce(Wait) -> Result<f64>) -> Result<f64> {
        let fastest = self.0.iter_mut().min_by(|a, b| a.median().total_cmp(&b.median()));
        let fastest = fastest.expect("each contender has a wait");
        let ns = time(fastest.wait)?;
        fastest.times.push(ns);
        Ok(ns)
    }
}

/// Waits once, after so many polls have failed before the last one. Returns their number with the last one.
#[cold]
#[inline(never)]
fn idle(failed: u32) -> u32 {
    match Wait::current() {
        wait if failed >= wait.spins() => thread::yield_now(),
        Wait::Pause => (0..32).for_each(|_| spin_loop()),
        _ => spin_loop(),
    }
    failed.saturating_add(1)
}

/// Polls until there is a result.
#[inline(always)]
pub(crate) fn spin_until<R>(mut poll: impl FnMut() -> Option<R>) -> R {
    let mut failed = 0;
    loop {
        if let Some(found) = poll() {
            return found;
        }
        failed = idle(failed);
    }
}

/// Polls for as long as the current wait allows. After `None`, the caller blocks.
#[inline(always)]
pub(crate) fn spin_briefly<R>(mut poll: impl FnMut() -> Option<R>) -> Option<R> {
    if Wait::current() == Wait::Own {
        return None;
    }
    let mut failed = 0;
    loop {
        if let Some(found) = poll() {
            return Some(found);
        }
        failed = idle(failed);
        if failed > Wait::current().spins() + YIELDS {
            return None;
        }
    }
}

/// An end of a channel, which polls before it blocks unless the wait is [`Wait::Own`].
///
/// Most channels put a waiting thread to sleep at once, which costs the other end a wake-up.
#[derive(Clone)]
pub(crate) struct Polling<E>(pub(super) E);

/// Lets both ends of a channel poll before they block.
pub(super) fn polling<S, R>((sender, receiver): (S, R)) -> (Polling<S>, Polling<R>) {
    (Polling(sender), Polling(receiver))
}

impl<T: Copy, S: Sender<T>> Sender<T> for Polling<S> {
    #[inline(always)]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        match spin_briefly(|| self.0.try_send(value).then_some(())) {
            Some(()) => Ok(()),
            None => self.0.send(value),
        }
    }

    #[inline(always)]
    fn try_send(&mut self, value: T) -> bool {
        self.0.try_send(value)
    }
}

impl<T, R: Receiver<T>> Receiver<T> for Polling<R> {
    #[inline(always)]
    fn recv(&mut self) -> Result<T, Closed> {
        match spin_briefly(|| self.0.try_recv()) {
            Some(value) => Ok(value),
            None => self.0.recv(),
        }
    }

    #[inline(always)]
    fn try_recv(&mut self) -> Option<T> {
        self.0.try_recv()
    }

    #[inline(always)]
    fn try_handle_batch(&mut self, max: usize, take: impl FnMut(T)) -> usize {
        self.0.try_handle_batch(max, take)
    }
}

/// An end that uses only the calls that do not block. It does not notice that the other end has gone.
pub(crate) struct Polled<E>(pub(crate) E);

impl<T: Copy, S: Sender<T>> Sender<T> for Polled<S> {
    #[inline(always)]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        spin_until(|| self.0.try_send(value).then_some(Ok(())))
    }
}

impl<T, R: Receiver<T>> Receiver<T> for Polled<R> {
    #[inline(always)]
    fn recv(&mut self) -> Result<T, Closed> {
        spin_until(|| self.0.try_recv().map(Ok))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_with_the_least_median_runs_until_its_rounds_are_slower_than_another() {
        let mut yields = [1.0, 9.0, 9.0].into_iter();
        let time = |wait| match wait {
            Wait::Yield => Ok(yields.next().unwrap()),
            Wait::Spin => Ok(5.0),
            _ => Ok(7.0),
        };
        let mut waits = Waits::try_each(format_args!(""), Wait::POLLING, 3, time).unwrap();

        let mut used = Vec::new();
        for _ in 0..5 {
            let time = |wait| {
                used.push(wait);
                Ok(if wait == Wait::Spin { 60.0 } else { 7.0 })
            };
            waits.time_fastest(time).unwrap();
        }
        assert_eq!(used, [Wait::Spin, Wait::Spin, Wait::Spin, Wait::Pause, Wait::Pause]);
    }
}
