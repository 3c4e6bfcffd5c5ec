//! States of which only the newest value matters: tokio's watch and arc-swap.

use std::sync::Arc;

use arc_swap::Guard;
use tokio::sync::watch;

use super::{Closed, Contender, waiting};

/// A state with one publisher and some readers, which can skip values.
pub(crate) trait State: Contender {
    fn state(&self, readers: usize) -> (impl Publisher, Vec<impl Reader>);
}

pub(crate) trait Publisher: Send + 'static {
    fn publish(&mut self, state: u64) -> Result<(), Closed>;
}

pub(crate) trait Reader: Send + 'static {
    /// Waits until there is a value that this reader has not yet read, and returns the newest one.
    fn changed(&mut self) -> Result<u64, Closed>;
}

/// tokio's watch, used from threads. The readers poll for a while before they sleep.
#[derive(Default)]
pub(crate) struct TokioWatch;

impl State for TokioWatch {
    fn state(&self, readers: usize) -> (impl Publisher, Vec<impl Reader>) {
        let publisher = watch::Sender::new(0_u64);
        let readers = (0..readers).map(|_| publisher.subscribe()).collect::<Vec<_>>();
        (publisher, readers)
    }
}

impl Publisher for watch::Sender<u64> {
    #[inline]
    fn publish(&mut self, state: u64) -> Result<(), Closed> {
        self.send_replace(state);
        Ok(())
    }
}

impl Reader for watch::Receiver<u64> {
    #[inline]
    fn changed(&mut self) -> Result<u64, Closed> {
        // After the publisher has gone, `has_changed` does not tell whether there is an unread
        // value.
        let is_new = waiting::spin_briefly(|| match self.has_changed() {
            Ok(is_new) => is_new.then_some(true),
            Err(_) => Some(false),
        });
        if is_new != Some(true) {
            pollster::block_on(Self::changed(self)).map_err(|_| Closed)?;
        }
        Ok(*self.borrow_and_update())
    }
}

/// arc-swap: a cell for an `Arc`. It has no way to wait for a change, so the readers poll.
#[derive(Default)]
pub(crate) struct ArcSwap;

/// The cell, and the value that was read last.
struct PollingReader {
    cell: Arc<arc_swap::ArcSwap<u64>>,
    seen: Arc<u64>,
}

impl State for ArcSwap {
    fn state(&self, readers: usize) -> (impl Publisher, Vec<impl Reader>) {
        let cell = Arc::new(arc_swap::ArcSwap::from_pointee(0));
        let reader = |_| PollingReader { cell: cell.clone(), seen: cell.load_full() };
        let readers = (0..readers).map(reader).collect::<Vec<_>>();
        (cell, readers)
    }
}

impl Publisher for Arc<arc_swap::ArcSwap<u64>> {
    #[inline]
    fn publish(&mut self, state: u64) -> Result<(), Closed> {
        self.store(Arc::new(state));
        Ok(())
    }
}

impl Reader for PollingReader {
    #[inline]
    fn changed(&mut self) -> Result<u64, Closed> {
        let Self { cell, seen } = self;
        // `seen` keeps the last value alive, so no new value can have its address.
        *seen = waiting::spin_until(|| {
            let now = cell.load();
            (!Arc::ptr_eq(&now, seen)).then(|| Ok(Guard::into_inner(now)))
        })?;
        Ok(**seen)
    }
}
