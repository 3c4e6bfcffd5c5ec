//! What the handles of an exchange share: the table behind its lock, and the time.
//!
//! Locks are taken in this order: the table, a cell's parked streams, its slot, a lease. Tasks are woken after the last
//! one is released.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::task::{Wake, Waker};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::arrival::{Arrivals, Receipt};
use super::permit::{NodePermit, Quorum};
use super::registry::Registry;
use super::table::Table;
use super::time::{self, Instant, Uptime};
use crate::Engine;
use crate::base::log;
use crate::sync::{Mutex, TimerThread};

/// No exchange takes a longer state.
pub(super) const STATE_MAX_MAX: usize = 1 << 30;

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
    /// That of `limits`, or of the upstream.
    state_max: AtomicUsize,
    /// Whether a connector has had a token for the upstream. It is set before that token is sent.
    #[cfg(feature = "websocket")]
    pub(super) has_token: std::sync::OnceLock<()>,
    pub(super) arrivals: Arc<Arrivals>,
    /// The state that has to arrive before this node leaves.
    pub(super) required: Mutex<Option<Receipt>>,
    /// Only in a cluster with a quorum.
    pub(super) permit: Option<Box<NodePermit>>,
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
        quorum: Option<Quorum>,
        simulated: Option<Instant>,
    ) -> Arc<Self> {
        let registry = Arc::new(Registry::new());
        let mut table = Table::new(engine.clone(), registry.clone(), linger, time::now());
        table.set_quorum(quorum.is_none());
        Arc::new(Self {
            engine: engine.clone(),
            registry,
            limits,
            state_max: AtomicUsize::new(limits.state_max),
            #[cfg(feature = "websocket")]
            has_token: std::sync::OnceLock::new(),
            arrivals: Arc::default(),
            required: Mutex::default(),
            permit: quorum.map(|quorum| Box::new(NodePermit { quorum, until: Mutex::default() })),
            simulated: simulated.map(Mutex::new),
            timer: TimerThread::new("mainspring-objects"),
            inner: Mutex::new(Inner { table, alarm_at: None }),
        })
    }

    /// The most bytes of a state.
    #[inline]
    pub(super) fn state_max(&self) -> usize {
        // Relaxed: the number stands for itself. An uplink checks a state again before it sends it.
        self.state_max.load(Relaxed)
    }

    /// Takes the limit of an upstream, or this exchange's own again.
    pub(super) fn adopt_state_max(&self, upstream: Option<usize>) {
        // Relaxed: see `state_max`. The table's lock orders it before the wake-up of the clients.
        self.state_max.store(upstream.unwrap_or(self.limits.state_max), Relaxed);
    }

    /// Whether no state is left that has to arrive before this exchange leaves.
    pub(super) fn has_required_arrived(&self) -> bool {
        self.required.lock().as_ref().is_none_or(|receipt| receipt.has_arrived(Waker::noop()))
    }

    pub(super) fn now(&self) -> Instant {
        self.simulated.as_ref().map_or_else(time::now, |now| *now.lock())
    }

    /// The time for the age of a state.
    #[inline]
    pub(super) fn rough_now(&self) -> Uptime {
        if self.simulated.is_some() { Uptime::at(self.now()) } else { Uptime::rough() }
    }

    /// The time for permits.
    pub(super) fn since_boot(&self) -> Duration {
        if self.simulated.is_some() { time::since_origin(self.now()) } else { time::since_boot() }
    }

    /// How long the permit lasts from now. None without a quorum.
    pub(super) fn permit_left(&self) -> Option<Duration> {
        let until = *self.permit.as_ref()?.until.lock();
        Some(until.saturating_sub(self.since_boot()))
    }

    /// Returns whether this node may have sinks, and ends them if it may not. After a pause, no timer has done that.
    pub(super) fn check_permit(self: &Arc<Self>) -> bool {
        self.permit_left() != Some(Duration::ZERO) || self.set_permit(|until| until)
    }

    /// Changes the end of the permit. Returns whether the permit holds.
    pub(super) fn set_permit(self: &Arc<Self>, change: impl FnOnce(Duration) -> Duration) -> bool {
        let Some(permit) = &self.permit else { return true };
        self.with(|table| {
            let until = change(*permit.until.lock());
            *permit.until.lock() = until;
            let holds = self.since_boot() < until;
            table.set_quorum(holds);
            holds
        })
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
            *alarm_at = time::set_timer(&self.timer, next, alarm).then_some(next);
            if alarm_at.is_none() {
                log!(WARN; "the system refuses a thread for timers, so elections may be late");
            }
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
