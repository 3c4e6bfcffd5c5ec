//! What the handles of an exchange share: the table behind its lock, and the time.
//!
//! Locks are taken in this order: the table, a cell's parked streams, its slot, a lease. Tasks are woken after the last
//! one is released.

use std::sync::{Arc, Weak};
use std::task::{Wake, Waker};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

#[cfg(feature = "net")]
use super::arrival::Arrival;
use super::registry::Registry;
use super::table::Table;
use super::time::{self, Uptime};
use crate::Engine;
use crate::sync::TimerThread;

/// The limits of an exchange. All nodes of a cluster have the same ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Limits {
    pub(super) state_max: usize,
    pub(super) contracts_max: usize,
}

pub(super) struct Shared {
    pub(super) engine: Engine,
    pub(super) registry: Arc<Registry>,
    pub(super) limits: Limits,
    #[cfg(feature = "net")]
    pub(super) arrival: Arrival,
    /// The time of a simulation, which handles the timers itself.
    pub(super) simulated: Option<Mutex<Instant>>,
    /// Each exchange has its own: handling the timers of a large table takes long, and waits for its lock.
    timer: TimerThread,
    inner: Mutex<Inner>,
}

struct Inner {
    table: Table,
    /// When `timer` wakes the [`Alarm`]. A cancelled timer of the table leaves it, and costs one wake-up.
    alarm_at: Option<Instant>,
}

/// Handles the table's timers when it is woken.
struct Alarm(Weak<Shared>);

impl Shared {
    pub(super) fn new(
        engine: &Engine,
        limits: Limits,
        linger: Duration,
        simulated: Option<Instant>,
    ) -> Arc<Self> {
        let registry = Arc::new(Registry::new());
        let table = Table::new(engine.clone(), registry.clone(), linger, time::now());
        Arc::new(Self {
            engine: engine.clone(),
            registry,
            limits,
            #[cfg(feature = "net")]
            arrival: Arrival::default(),
            simulated: simulated.map(Mutex::new),
            timer: TimerThread::new("mainspring-objects"),
            inner: Mutex::new(Inner { table, alarm_at: None }),
        })
    }

    pub(super) fn now(&self) -> Instant {
        self.simulated.as_ref().map_or_else(time::now, |now| *now.lock())
    }

    /// The time for the age of a state.
    #[inline]
    pub(super) fn rough_now(&self) -> Uptime {
        if self.simulated.is_some() { Uptime::at(self.now()) } else { Uptime::rough() }
    }

    /// Works on the table, and then wakes the tasks that the work concerns.
    pub(super) fn with<R>(self: &Arc<Self>, work: impl FnOnce(&mut Table) -> R) -> R {
        let mut inner = self.inner.lock();
        let Inner { table, alarm_at } = &mut *inner;
        table.now = self.now();
        let result = work(table);
        table.serve_waiting();

        if let Some(next) = table.next_timer().filter(|_| self.simulated.is_none())
            && alarm_at.is_none_or(|at| next < at)
        {
            let alarm = Waker::from(Arc::new(Alarm(Arc::downgrade(self))));
            // If the system refuses a thread, the next call tries again.
            *alarm_at = self.timer.set(0, next, alarm).then_some(next);
        }

        let wake_ups = std::mem::take(&mut table.wake_ups);
        drop(inner);
        drop(wake_ups);
        result
    }
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        if let Some(shared) = self.0.upgrade() {
            shared.inner.lock().alarm_at = None;
            shared.with(Table::handle_timers);
        }
    }
}
