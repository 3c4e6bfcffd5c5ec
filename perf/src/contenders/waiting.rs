//! Waiting for crates that leave it to their users, such as rings.
//!
//! With a core for each thread, spinning alone would be fastest. But up to nine threads can share
//! two cores here, and a spinning thread would keep the other end from running. So a thread first
//! spins for longer than an answer from another core takes, and then yields between its polls. It
//! never sleeps, so the other end never pays for a wake-up. But a waiting thread keeps its core
//! busy.

use std::hint::spin_loop;
use std::thread;

use super::{Closed, Receiver, Sender};

/// Polls before the first yield, which take one or two microseconds.
const SPINS: u32 = 128;
/// Yields before a thread that can sleep does so.
const YIELDS: u32 = 16;

/// Polls until there is a result.
#[inline]
pub(super) fn spin_until<R>(
    mut poll: impl FnMut() -> Option<Result<R, Closed>>,
) -> Result<R, Closed> {
    let mut spins = 0;
    loop {
        if let Some(found) = poll() {
            return found;
        }
        if spins < SPINS {
            spins += 1;
            spin_loop();
        } else {
            thread::yield_now();
        }
    }
}

/// Polls for a while. Returns `None` if there was no result.
#[inline]
pub(super) fn spin_briefly<R>(mut poll: impl FnMut() -> Option<R>) -> Option<R> {
    for spins in 0..SPINS + YIELDS {
        if let Some(found) = poll() {
            return Some(found);
        }
        if spins < SPINS {
            spin_loop();
        } else {
            thread::yield_now();
        }
    }
    None
}

/// An end that polls for a while before it blocks, if `spins` is set.
///
/// Most channels put a waiting thread to sleep at once, which costs the other end a wake-up.
/// Polling is many times faster if the answer comes soon, and slower if all cores are busy.
#[derive(Clone)]
pub(crate) struct Polling<E> {
    pub(super) end: E,
    pub(super) spins: bool,
}

impl<T: Copy, S: Sender<T>> Sender<T> for Polling<S> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        if self.spins && spin_briefly(|| self.end.try_send(value).then_some(())).is_some() {
            return Ok(());
        }
        self.end.send(value)
    }

    #[inline]
    fn try_send(&mut self, value: T) -> bool {
        self.end.try_send(value)
    }
}

impl<T, R: Receiver<T>> Receiver<T> for Polling<R> {
    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        if self.spins
            && let Some(value) = spin_briefly(|| self.end.try_recv())
        {
            return Ok(value);
        }
        self.end.recv()
    }

    #[inline]
    fn try_recv(&mut self) -> Option<T> {
        self.end.try_recv()
    }

    #[inline]
    fn try_handle_batch(&mut self, max: usize, take: impl FnMut(T)) -> usize {
        self.end.try_handle_batch(max, take)
    }
}

/// An end that uses only the calls that do not block. It does not notice that the other end has gone.
pub(crate) struct Polled<E>(pub(crate) E);

impl<T: Copy, S: Sender<T>> Sender<T> for Polled<S> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        spin_until(|| self.0.try_send(value).then_some(Ok(())))
    }
}

impl<T, R: Receiver<T>> Receiver<T> for Polled<R> {
    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        spin_until(|| self.0.try_recv().map(Ok))
    }
}
