//! `Suppliers`: the tasks that may bring a subscriber further messages. A receiver that closes waits for the last one.

use std::sync::Arc;

use tokio::sync::Notify;

use crate::node::tasks::wait_until;
use crate::sync::Mutex;

/// Each subscription has this, and a `watch` would take five times the memory.
#[derive(Default)]
pub(crate) struct Suppliers {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    count: usize,
    /// The subscriber waits for the end of its messages, before it has handled them.
    is_closing: bool,
}

/// A task holds this while it may bring further messages.
pub(crate) struct Supplier(Arc<Suppliers>);

impl Suppliers {
    pub(crate) fn add(self: &Arc<Self>) -> Supplier {
        self.state.lock().count += 1;
        Supplier(self.clone())
    }

    pub(super) fn begin_closing(&self) {
        self.state.lock().is_closing = true;
        self.changed.notify_waiters();
    }

    /// Whether the subscriber has waited for the end of its messages, and that has come.
    pub(crate) fn is_complete(&self) -> bool {
        let state = self.state.lock();
        state.is_closing && state.count == 0
    }

    /// Waits until the subscriber waits for the end of its messages.
    pub(crate) async fn closing(&self) {
        wait_until(&self.changed, || self.state.lock().is_closing).await;
    }

    /// Waits until no task brings a further message.
    pub(crate) async fn ended(&self) {
        wait_until(&self.changed, || self.state.lock().count == 0).await;
    }
}

impl Supplier {
    pub(crate) fn is_closing(&self) -> bool {
        self.0.state.lock().is_closing
    }
}

impl Drop for Supplier {
    fn drop(&mut self) {
        self.0.state.lock().count -= 1;
        self.0.changed.notify_waiters();
    }
}
