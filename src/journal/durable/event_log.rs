//! The last events, as stored values.

use std::collections::VecDeque;
use std::sync::Arc;

/// What an event counts beside its bytes.
const OVERHEAD_BYTES: usize = 32;

#[derive(Clone, Default)]
pub(super) struct EventLog {
    /// The number of the last event.
    last: u64,
    /// An event that the first format could not encode has no bytes.
    kept: VecDeque<Arc<[u8]>>,
    bytes: usize,
}

impl EventLog {
    /// Creates a log that has lost all events up to this number.
    pub(super) fn after(last: u64) -> Self {
        Self { last, ..Self::default() }
    }

    pub(super) fn last(&self) -> u64 {
        self.last
    }

    /// Returns the number of the last event that is not kept.
    pub(super) fn last_dropped(&self) -> u64 {
        self.last - self.kept.len() as u64
    }

    pub(super) fn get(&self, number: u64) -> Option<&Arc<[u8]>> {
        self.kept.get(usize::try_from(number.checked_sub(self.last_dropped() + 1)?).ok()?)
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &Arc<[u8]>> {
        self.kept.iter()
    }

    /// Adds an event, and drops the oldest ones beyond the limit. The new one stays, however large it is.
    pub(super) fn push(&mut self, event: Arc<[u8]>, bytes_max: usize) {
        self.bytes += OVERHEAD_BYTES + event.len();
        while let Some(oldest) = self.kept.pop_front_if(|_| self.bytes > bytes_max) {
            self.bytes -= OVERHEAD_BYTES + oldest.len();
        }
        self.kept.push_back(event);
        self.last += 1;
    }

    /// Converts the events up to a number.
    pub(super) fn convert(&mut self, up_to: u64, mut convert: impl FnMut(&[u8]) -> Vec<u8>) {
        let count = up_to.saturating_sub(self.last_dropped()) as usize;
        for event in self.kept.iter_mut().take(count).filter(|it| !it.is_empty()) {
            self.bytes -= event.len();
            *event = convert(event).into();
            self.bytes += event.len();
        }
    }

    /// Adds the events of a log that has gone on from this one.
    pub(super) fn catch_up(&mut self, ahead: &Self, bytes_max: usize) {
        if self.last < ahead.last_dropped() {
            *self = Self::after(ahead.last_dropped());
        }
        while let Some(event) = ahead.get(self.last + 1) {
            self.push(event.clone(), bytes_max);
        }
    }
}
