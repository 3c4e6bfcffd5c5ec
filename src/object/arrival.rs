//! `Arrival`: a state that has to reach another node before this one leaves.
//!
//! A member's state has arrived when a home on another node has accepted it. A home's state has arrived when a member
//! has confirmed it. A state is known by the address of its data: its version changes with the home.

use std::sync::Arc;

use parking_lot::Mutex;

use super::state::DataBytes;

#[derive(Default)]
pub(super) struct Arrival {
    /// None when the state has arrived.
    awaited: Mutex<Option<DataBytes>>,
}

impl Arrival {
    /// Awaits this state, in place of the one before.
    pub(super) fn require(&self, data: &DataBytes) {
        *self.awaited.lock() = Some(data.clone());
    }

    pub(super) fn awaits(&self, data: &DataBytes) -> bool {
        self.awaited.lock().as_ref().is_some_and(|awaited| Arc::ptr_eq(awaited, data))
    }

    /// Another node has this state.
    pub(super) fn note(&self, data: &DataBytes) {
        self.awaited.lock().take_if(|awaited| Arc::ptr_eq(awaited, data));
    }

    pub(super) fn is_open(&self) -> bool {
        self.awaited.lock().is_some()
    }
}
