//! Ends the encoding or decoding of a large value when its result is no longer needed.

use std::cell::Cell;
use std::sync::Arc;

use super::error::{Error, Result};

/// The question can take a lock, so only one of so many steps asks it.
const STEPS_PER_QUESTION: u32 = 4096;

/// The default never stops.
#[derive(Clone, Default)]
pub(crate) struct Stop {
    is_wanted: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
    steps: Cell<u32>,
}

impl Stop {
    /// Once `is_wanted` has returned true, it has to stay so.
    #[cfg(all(feature = "journal", unix))]
    pub(crate) fn when(is_wanted: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self { is_wanted: Some(Arc::new(is_wanted)), steps: Cell::new(0) }
    }

    pub(crate) fn is_wanted(&self) -> bool {
        self.is_wanted.as_ref().is_some_and(|is_wanted| is_wanted())
    }

    /// Counts a step, and fails if the work has to end.
    #[inline]
    pub(super) fn step(&self) -> Result {
        if self.is_wanted.is_none() {
            return Ok(());
        }
        self.steps.set(self.steps.get().wrapping_add(1));
        if self.steps.get().is_multiple_of(STEPS_PER_QUESTION) && self.is_wanted() {
            return Err(Error::new("the work was stopped"));
        }
        Ok(())
    }
}
