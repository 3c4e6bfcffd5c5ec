//! What an engine knows of the journals that store its messages.

use std::sync::Weak;

use parking_lot::Mutex;

use crate::engine::clock::Seq;
use crate::sync::Count;

/// Is called with the number of a lost message when a wait for that message fails.
pub(crate) type LossListener = dyn Fn(Seq) + Send + Sync;

#[derive(Default)]
pub(crate) struct Stores {
    /// How many merges that store their messages have ended.
    pub(crate) ended: Count,
    /// Only a failed wait and a journal's start take this lock, so a model need not know it.
    listeners: Mutex<Vec<Weak<LossListener>>>,
}

impl Stores {
    pub(crate) fn listen(&self, listener: Weak<LossListener>) {
        let mut listeners = self.listeners.lock();
        listeners.retain(|it| it.strong_count() > 0);
        listeners.push(listener);
    }

    #[cold]
    pub(crate) fn report_loss(&self, seq: Seq) {
        self.listeners.lock().iter().filter_map(Weak::upgrade).for_each(|listener| listener(seq));
    }
}
