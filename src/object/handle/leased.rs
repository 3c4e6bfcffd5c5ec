//! `Leased`: a lease that a contract has yielded.

use std::sync::Arc;

use crate::object::cell::Cell;
use crate::object::lease::Lease;
use crate::object::shared::Shared;

/// Returns the lease to the table when it is dropped.
pub(in crate::object) struct Leased {
    pub(in crate::object) shared: Arc<Shared>,
    pub(in crate::object) cell: Arc<Cell>,
    pub(in crate::object) lease: Arc<Lease>,
}

impl Drop for Leased {
    fn drop(&mut self) {
        drop(self.lease.register(None));
        if !self.lease.is_over() {
            self.shared.with(|table| table.release(&self.lease));
        }
    }
}
