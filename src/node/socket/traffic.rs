//! `Traffic`: keeps the node's own thread awake for a moment after a datagram.
//!
//! A round trip passes each node's thread twice, and a thread that sleeps takes longer to wake up than all the rest. So
//! the thread polls, as a receiver of the engine does. It does so only if the last datagram in that direction was
//! followed by another one soon. An idle node never polls, nor does one that waits for a distant peer.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use tokio::sync::Notify;

use crate::node::time::real_now;
use crate::sync::Polling;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    In,
    Out,
}

#[derive(Default)]
pub(in crate::node) struct Traffic {
    datagram: Notify,
    /// The direction of the last datagram. Relaxed: a hint.
    was_out: AtomicBool,
}

impl Traffic {
    pub(super) fn note(&self, direction: Direction) {
        self.was_out.store(direction == Direction::Out, Relaxed);
        self.datagram.notify_one();
    }

    /// The task that polls. It needs a runtime of one thread, which it has to share with no task of the program.
    pub(in crate::node) async fn follow(self: Arc<Self>) {
        // For each direction.
        let mut was_followed_soon = [false; 2];
        loop {
            let is_soon = &mut was_followed_soon[usize::from(self.was_out.load(Relaxed))];
            let began = real_now();
            if !(*is_soon && self.poll_for_datagram().await) {
                self.datagram.notified().await;
            }
            *is_soon = real_now() - began < Polling::NETWORK_TIME;
        }
    }

    /// Returns false if no datagram has come or gone in time.
    async fn poll_for_datagram(&self) -> bool {
        let mut polling = Polling::over_network();
        loop {
            // The runtime runs its other tasks, and reads the socket without a sleep.
            tokio::task::yield_now().await;
            if pin!(self.datagram.notified()).enable() {
                polling.succeed();
                return true;
            }
            if !polling.pause(|| 0) {
                return false;
            }
        }
    }
}
