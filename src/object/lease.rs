//! `Lease`: the right of one contract to read or to write one object. Each stream and each sink has one.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Poll, Waker};

use serde::{Deserialize, Serialize};

use super::state::{DataVersion, ObjectState};
use crate::Seq;
use crate::sync::{Mutex, WakeUps};

/// The place of an object, a contract or a node in the table. Places are used again.
pub(super) type Key = u32;

/// Names a contract, also after its place is used again. Older contracts sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct ContractId {
    pub(super) serial: u32,
    pub(super) key: Key,
}

impl ContractId {
    pub(super) const MIN: Self = Self { serial: 0, key: 0 };
    pub(super) const MAX: Self = Self { serial: u32::MAX, key: Key::MAX };
}

pub(super) struct Lease {
    /// Names the lease in its exchange. Never 0.
    pub(super) serial: u64,
    pub(super) contract: ContractId,
    pub(super) object: Key,
    /// Set once, under the table's lock and that of `inner`.
    is_over: AtomicBool,
    /// The sink has told its exposer to begin. The flag takes no memory here.
    has_begun: AtomicBool,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    /// The task of the stream or the sink.
    waker: Option<Waker>,
    /// Only a sink on a node that is not the home has this.
    posted: Option<Box<Posted>>,
}

/// The newest state of a sink, on its way to the home.
struct Posted {
    state: Option<ObjectState>,
    /// Names that state between this node and the home. The home assigns the real version.
    version: DataVersion,
    /// The last state that a home is known to have accepted.
    accepted: Option<DataVersion>,
    uplink: Option<Waker>,
}

impl Lease {
    pub(super) fn new(serial: u64, contract: ContractId, object: Key) -> Self {
        Self {
            serial,
            contract,
            object,
            is_over: AtomicBool::new(false),
            has_begun: AtomicBool::new(false),
            inner: Mutex::default(),
        }
    }

    /// Returns true at the first call.
    pub(super) fn begin(&self) -> bool {
        // Relaxed: only the sink uses the flag.
        !self.has_begun.swap(true, Relaxed)
    }

    pub(super) fn is_over(&self) -> bool {
        // Relaxed: a task that parks asks again after `register`, whose lock orders the two.
        self.is_over.load(Relaxed)
    }

    pub(super) fn end(&self, wake_ups: &mut WakeUps) {
        let mut inner = self.inner.lock();
        // Relaxed: see `is_over`.
        self.is_over.store(true, Relaxed);
        wake_ups.add(inner.waker.take());
        wake_ups.add(inner.posted.as_mut().and_then(|posted| posted.uplink.take()));
    }

    /// Sets or takes the waker. Returns the one before, to be dropped outside all locks.
    pub(super) fn register(&self, waker: Option<Waker>) -> Option<Waker> {
        std::mem::replace(&mut self.inner.lock().waker, waker)
    }

    /// Keeps a state for the home, in place of the one before. Returns it if this sink does not send to a home.
    pub(super) fn post(
        &self,
        state: ObjectState,
        wake_ups: &mut WakeUps,
    ) -> Result<(), ObjectState> {
        let mut inner = self.inner.lock();
        let Some(posted) = inner.posted.as_mut().filter(|_| !self.is_over()) else {
            return Err(state);
        };
        posted.version.number = Seq::new(posted.version.number.get() + 1);
        posted.state = Some(ObjectState { version: posted.version, ..state });
        wake_ups.add(posted.uplink.take());
        Ok(())
    }

    /// Returns the newest state that was posted.
    pub(super) fn posted(&self) -> Option<ObjectState> {
        self.inner.lock().posted.as_ref()?.state.clone()
    }

    /// Returns the newest state that was posted, unless a home has accepted it.
    pub(super) fn unconfirmed(&self) -> Option<ObjectState> {
        self.inner
            .lock()
            .posted
            .as_ref()
            .filter(|it| it.accepted != Some(it.version))?
            .state
            .clone()
    }

    /// The home has accepted the states up to this one.
    pub(super) fn confirm(&self, accepted: Option<DataVersion>) {
        if let Some(posted) = &mut self.inner.lock().posted {
            posted.accepted = accepted;
        }
    }

    /// From now on the states go to a home on another node, beginning with `state`. `serial` is a new one.
    pub(super) fn begin_posting(&self, serial: u64, state: Option<ObjectState>) {
        let version = DataVersion { home: serial, ..DataVersion::default() };
        let state = state.map(|state| ObjectState { version, ..state });
        self.inner.lock().posted =
            Some(Box::new(Posted { state, version, accepted: None, uplink: None }));
    }

    /// From now on no state goes to another node. Returns the newest one.
    pub(super) fn end_posting(&self) -> Option<ObjectState> {
        self.inner.lock().posted.take()?.state
    }

    /// Yields the newest state unless it is the one that was `sent`. Ends with the lease, after its last state.
    pub(super) fn poll_posted(
        &self,
        sent: Option<DataVersion>,
        uplink: &Waker,
    ) -> Poll<Option<ObjectState>> {
        let mut inner = self.inner.lock();
        let Some(posted) = &mut inner.posted else { return Poll::Ready(None) };
        let state = posted.state.as_ref().filter(|state| Some(state.version) != sent);
        if state.is_some() || self.is_over() {
            return Poll::Ready(state.cloned());
        }
        posted.uplink = Some(uplink.clone());
        Poll::Pending
    }
}
