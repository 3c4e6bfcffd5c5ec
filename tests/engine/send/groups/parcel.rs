//! What the model of groups sends, and how it chooses; the fuzzer uses this file, too.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

/// A value. The sent one is counted as long as it exists; its clones are not.
pub(crate) struct Parcel {
    pub(crate) id: u64,
    /// The handle that sent it.
    pub(crate) handle: usize,
    pub(crate) there: Option<Arc<AtomicU64>>,
}

impl Clone for Parcel {
    fn clone(&self) -> Self {
        Self { there: None, ..*self }
    }
}

impl Drop for Parcel {
    fn drop(&mut self) {
        if let Some(there) = &self.there {
            assert!(there.fetch_sub(1, SeqCst) > 0, "dropped twice");
        }
    }
}

/// What the model chooses by: random numbers, or a fuzzer's bytes.
pub(crate) struct Choices {
    choose: Box<dyn FnMut(usize) -> Option<usize>>,
    used_up: bool,
}

impl Choices {
    /// `choose` returns a number below its argument, or `None` when it has no more.
    pub(crate) fn by(choose: impl FnMut(usize) -> Option<usize> + 'static) -> Self {
        Self { choose: Box::new(choose), used_up: false }
    }

    /// 0 when nothing is left to choose by.
    pub(crate) fn below(&mut self, limit: usize) -> usize {
        let chosen = (self.choose)(limit);
        self.used_up |= chosen.is_none();
        chosen.unwrap_or(0)
    }

    pub(crate) fn are_used_up(&self) -> bool {
        self.used_up
    }
}
