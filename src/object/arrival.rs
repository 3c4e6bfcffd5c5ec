//! `Arrivals`: the states whose exposers want to know that they have reached an observer.
//!
//! A state has arrived when a node with an observer has it. The home knows that of itself, and has the members confirm
//! it. A state is known by the address of its data: its version changes with the home.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Waker;

use super::state::DataBytes;
use crate::sync::Mutex;

#[derive(Default)]
pub(super) struct Arrivals {
    /// By address. The receipts keep the data, so no other state has one of these addresses.
    awaited: Mutex<BTreeMap<usize, Waker>>,
}

/// The wait for one state. It ends when this is dropped.
pub(super) struct Receipt {
    arrivals: Arc<Arrivals>,
    data: DataBytes,
}

fn address(data: &DataBytes) -> usize {
    Arc::as_ptr(data).addr()
}

impl Arrivals {
    /// Awaits a state that has no other receipt.
    pub(super) fn watch(self: &Arc<Self>, data: &DataBytes, waker: &Waker) -> Receipt {
        self.awaited.lock().insert(address(data), waker.clone());
        Receipt { arrivals: self.clone(), data: data.clone() }
    }

    pub(super) fn awaits(&self, data: &DataBytes) -> bool {
        self.awaited.lock().contains_key(&address(data))
    }

    /// A node with an observer has this state.
    pub(super) fn note(&self, data: &DataBytes) {
        let waker = self.awaited.lock().remove(&address(data));
        waker.into_iter().for_each(Waker::wake);
    }
}

impl Receipt {
    /// Returns whether the state has arrived. If it has not, its arrival wakes `waker`.
    pub(super) fn has_arrived(&self, waker: &Waker) -> bool {
        let mut awaited = self.arrivals.awaited.lock();
        awaited.get_mut(&address(&self.data)).map(|it| it.clone_from(waker)).is_none()
    }

    pub(super) fn note_arrival(&self) {
        self.arrivals.note(&self.data);
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        self.arrivals.awaited.lock().remove(&address(&self.data));
    }
}
