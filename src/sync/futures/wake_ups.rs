//! Wakers that are collected under a lock and woken after it: a waker runs user code, which may take that lock.

use std::task::Waker;

use crate::sync::wake_task;

/// Wakes tasks when it is dropped, which its owner does outside all locks.
#[derive(Default)]
pub(crate) struct WakeUps {
    /// The first waker needs no allocation.
    first: Option<Waker>,
    others: Vec<Waker>,
}

impl WakeUps {
    pub(crate) fn add(&mut self, wakers: impl IntoIterator<Item = Waker>) {
        for waker in wakers {
            match self.first {
                None => self.first = Some(waker),
                Some(_) => self.others.push(waker),
            }
        }
    }

    #[cfg(all(feature = "sp", unix))]
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.first.is_none()
    }
}

impl Drop for WakeUps {
    #[inline]
    fn drop(&mut self) {
        if let Some(first) = self.first.take() {
            wake_task(first);
            self.others.drain(..).for_each(wake_task);
        }
    }
}
