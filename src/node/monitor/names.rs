//! `Names`: the devices of this node that have a name.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use super::error::RegisterError;
use crate::supervise::Line;

#[derive(Default)]
pub(super) struct Names(Mutex<BTreeMap<String, Line>>);

impl Names {
    pub(super) fn add(&self, name: &str, device: &Line) -> Result<(), RegisterError> {
        if device.is_over() {
            return Err(RegisterError::Ended);
        }
        let mut names = self.0.lock();
        // Not the report: it may still wait for a fence when the next life of a child begins.
        if names.get(name).is_some_and(|holder| holder != device && !holder.is_over()) {
            return Err(RegisterError::Taken);
        }
        names.insert(name.to_owned(), device.clone());
        Ok(())
    }

    /// Returns the device that has this name now.
    pub(super) fn find(&self, name: &str) -> Option<Line> {
        self.0.lock().get(name).filter(|device| !device.is_over()).cloned()
    }

    pub(super) fn free_unused(&self) {
        self.0.lock().retain(|_, device| !device.is_over());
    }
}
