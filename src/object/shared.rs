//! What the handles of an exchange share: the table behind its lock, and the time.
//!
//! Locks are taken in this order: the table, a cell's parked streams, its slot, a lease. Tasks are woken after the last
//! one is released.

use std::sync::{Arc, Weak};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::registry::Registry;
use super::table::Table;
use super::time::{self, Uptime};
use crate::Engine;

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
    /// The time of a simulation, which handles the timers itself.
    pub(super) simulated: Option<Mutex<Instant>>,
    inner: Mutex<Inner>,
}

struct Inner {
    table: Table,
    /// The thread that handles the timers while there are any, and when it wakes next.
    timer: Option<(Thread, Instant)>,
}

impl Shared {
    pub(super) fn new(
        engine: &Engine,
        limits: Limits,
        linger: Duration,
        simulated: Option<Instant>,
    ) -> Arc<Self> {
        let registry = Arc::new(Registry::new());
        let table = Table::new(engine.clone(), registry.clone(), linger, time::now());
        let (inner, simulated) =
            (Mutex::new(Inner { table, timer: None }), simulated.map(Mutex::new));
        Arc::new(Self { engine: engine.clone(), registry, limits, simulated, inner })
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
        let Inner { table, timer } = &mut *inner;
        table.now = self.now();
        let result = work(table);
        table.serve_waiting();
        if let Some(next) = table.next_timer().filter(|_| self.simulated.is_none()) {
            match timer {
                Some((thread, wakes_at)) if next < *wakes_at => thread.unpark(),
                Some(_) => {}
                // If the system refuses a thread, the next call tries again.
                None => *timer = self.start_timer().map(|thread| (thread, next)),
            }
        }
        let wake_ups = std::mem::take(&mut table.wake_ups);
        drop(inner);
        drop(wake_ups);
        result
    }

    fn start_timer(self: &Arc<Self>) -> Option<Thread> {
        let shared = Arc::downgrade(self);
        let run = move || {
            while let Some(pause) = Self::handle_timers(&shared) {
                thread::park_timeout(pause);
            }
        };
        let spawned = thread::Builder::new().name("mainspring-objects".to_owned()).spawn(run);
        Some(spawned.ok()?.thread().clone())
    }

    /// Returns the time until the next timer, or none if the thread is to end.
    fn handle_timers(shared: &Weak<Self>) -> Option<Duration> {
        let shared = shared.upgrade()?;
        shared.with(Table::handle_timers);
        let Inner { table, timer } = &mut *shared.inner.lock();
        let (thread, planned) = timer.take()?;
        // The thread waits for a timer that was cancelled, too. Otherwise each short-lived one would start a thread.
        let next = table.next_timer().or_else(|| Some(planned).filter(|at| *at > table.now))?;
        *timer = Some((thread, next));
        Some(next.saturating_duration_since(table.now))
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        if let Some((thread, _)) = &self.inner.get_mut().timer {
            thread.unpark();
        }
    }
}
