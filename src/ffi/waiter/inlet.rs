//! `Inlet`: a receiver of the public API, with the waits of C.
//!
//! A receiver holds the waker of its wait itself, and its future only removes that waker when it is dropped. So a wait
//! that an event loop takes over forgets its future, which owns no memory. The receiver can then be read while it
//! waits.

use std::pin::Pin;

use super::Wait;
use crate::ffi::status::mainspring_status::*;
use crate::ffi::status::{Failure, Outcome};
use crate::{Event, Receiver, RecvError, Seq, TryRecvError};

pub(in crate::ffi) struct Inlet<T: Send + 'static> {
    receiver: Receiver<T>,
    /// The last call that receives has found nothing, and has left its waker.
    is_parked: bool,
}

impl<T: Send + 'static> Inlet<T> {
    pub(in crate::ffi) fn new(receiver: Receiver<T>) -> Self {
        Self { receiver, is_parked: false }
    }

    /// Makes the receiver a [stage](Receiver::stage).
    pub(in crate::ffi) fn stage(mut receiver: Receiver<T>) -> Self {
        receiver.stage();
        Self::new(receiver)
    }

    /// Returns the receiver, and leaves a pending wake-up in place.
    pub(in crate::ffi) fn get(&self) -> &Receiver<T> {
        &self.receiver
    }

    /// Returns the receiver, without the waker of its last wait.
    #[inline]
    fn unpark(&mut self) -> &mut Receiver<T> {
        if self.is_parked {
            self.is_parked = false;
            drop(self.receiver.recv_async());
        }
        &mut self.receiver
    }

    #[inline]
    pub(in crate::ffi) fn recv(&mut self, wait: Wait<'_>) -> Outcome<(Seq, T)> {
        if wait.is_plain() {
            self.unpark().recv().map_err(closed)
        } else if let Some(found) = attempt(wait, || self.unpark().try_recv())? {
            Ok(found)
        } else {
            park(wait, self.receiver.recv_async(), &mut self.is_parked)
        }
    }

    #[inline]
    pub(in crate::ffi) fn recv_event(&mut self, wait: Wait<'_>) -> Outcome<Event<T>> {
        if wait.is_plain() {
            self.unpark().recv_event().map_err(closed)
        } else if let Some(found) = attempt(wait, || self.unpark().try_recv_event())? {
            Ok(found)
        } else {
            park(wait, self.receiver.recv_event_async(), &mut self.is_parked)
        }
    }

    #[inline]
    pub(in crate::ffi) fn handle_batch(
        &mut self,
        max: usize,
        show: impl FnMut(Seq, &T) + Copy + Unpin,
        wait: Wait<'_>,
    ) -> Outcome<usize> {
        if wait.is_plain() {
            self.unpark().handle_batch_ref(max, show).map_err(closed)
        } else if let Some(count) = attempt(wait, || self.unpark().try_handle_batch_ref(max, show))?
        {
            Ok(count)
        } else {
            park(wait, self.receiver.handle_batch_ref_async(max, show), &mut self.is_parked)
        }
    }

    pub(in crate::ffi) fn recv_batch(
        &mut self,
        max: usize,
        batch: &mut Vec<(Seq, T)>,
        wait: Wait<'_>,
    ) -> Outcome<usize> {
        if wait.is_plain() {
            self.unpark().recv_batch(max, batch).map_err(closed)
        } else if let Some(count) = attempt(wait, || self.unpark().try_recv_batch(max, batch))? {
            Ok(count)
        } else {
            park(wait, self.receiver.recv_batch_async(max, batch), &mut self.is_parked)
        }
    }

    /// Makes all messages that were returned count as handled. Leaves the waker of a parked receiver in place.
    pub(in crate::ffi) fn declare_handled(&mut self) {
        self.receiver.handled(Seq::MAX);
    }
}

fn park<R>(
    wait: Wait<'_>,
    mut future: impl Future<Output = Result<R, RecvError>> + Unpin,
    is_parked: &mut bool,
) -> Outcome<R> {
    let outcome = wait.run(Pin::new(&mut future));
    if outcome.is_err() && wait.has_waiter() {
        std::mem::forget(future);
        *is_parked = true;
    }
    outcome?.map_err(closed)
}

/// None of these receivers gets a notice that its calls would not pass over.
fn closed<E>(_: E) -> Failure {
    MAINSPRING_CLOSED.into()
}

/// Returns what a call that does not wait has found. None if the caller has to wait.
#[inline]
fn attempt<R>(
    wait: Wait<'_>,
    try_recv: impl FnOnce() -> Result<R, TryRecvError>,
) -> Outcome<Option<R>> {
    wait.check()?;
    match try_recv() {
        Ok(found) => Ok(Some(found)),
        Err(TryRecvError::Empty) if wait.is_attempt() => Err(MAINSPRING_TIMEOUT.into()),
        Err(TryRecvError::Empty) => Ok(None),
        Err(error) => Err(closed(error)),
    }
}
