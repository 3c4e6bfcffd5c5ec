//! The writer's tracker, and how the keeper stops the writer between two blocks.
//!
//! The record after a reload has to say so. A record is encoded when it joins the open block, long before it is
//! applied. So the keeper reloads only while no block is open, and the writer opens none meanwhile.

use parking_lot::{Condvar, MappedMutexGuard, Mutex, MutexGuard};

use super::error::{Error, Result};
use super::tracker::Tracker;

pub(super) type Guard<'a> = MappedMutexGuard<'a, Tracker>;

pub(super) struct Turnstile {
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    tracker: Tracker,
    writer: Writer,
    is_keeper_waiting: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Writer {
    BetweenBlocks,
    InBlock,
    /// The disk may have records that were not applied.
    Failed,
}

impl Turnstile {
    pub(super) fn new(tracker: Tracker) -> Self {
        let state = State { tracker, writer: Writer::BetweenBlocks, is_keeper_waiting: false };
        Self { state: Mutex::new(state), changed: Condvar::new() }
    }

    pub(super) fn lock(&self) -> Guard<'_> {
        MutexGuard::map(self.state.lock(), |state| &mut state.tracker)
    }

    /// The writer is about to encode a record. A keeper that waits has its turn first, unless the block is open.
    pub(super) fn open_block(&self) -> Guard<'_> {
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |it| {
            it.is_keeper_waiting && it.writer == Writer::BetweenBlocks
        });
        state.writer = Writer::InBlock;
        MutexGuard::map(state, |state| &mut state.tracker)
    }

    /// The writer has applied each record that it has encoded.
    pub(super) fn close_block(&self) {
        self.set(Writer::BetweenBlocks);
    }

    pub(super) fn note_failure(&self) {
        self.set(Writer::Failed);
    }

    fn set(&self, writer: Writer) {
        self.state.lock().writer = writer;
        self.changed.notify_all();
    }

    /// Waits until no block is open. The writer opens none while the guard lives. Fails if the writer has failed.
    pub(super) fn stop_writer(&self) -> Result<Guard<'_>> {
        let mut state = self.state.lock();
        state.is_keeper_waiting = true;
        self.changed.wait_while(&mut state, |it| it.writer == Writer::InBlock);
        state.is_keeper_waiting = false;
        self.changed.notify_all();
        if state.writer == Writer::Failed {
            return Err(Error::Closed);
        }
        Ok(MutexGuard::map(state, |state| &mut state.tracker))
    }
}
