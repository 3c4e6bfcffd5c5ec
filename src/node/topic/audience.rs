//! Whether a topic has a subscriber, in a form that a sender can rely on for the time of one send.

use tokio::sync::watch;

/// Counts the subscribers that have joined the topic's group, and have not begun to leave it.
#[derive(Debug, Default)]
pub(super) struct Audience(watch::Sender<usize>);

/// Counts one subscriber. Its drop waits for the sends that rely on it.
#[derive(Debug)]
pub(super) struct Listener(watch::Sender<usize>);

impl Audience {
    pub(super) fn add(&self) -> Listener {
        self.0.send_modify(|count| *count += 1);
        Listener(self.0.clone())
    }

    /// The group refuses all sends. From now on a sender waits for no subscriber, so that it meets the refusal.
    pub(super) fn close(&self) {
        self.0.send_modify(|count| *count += 1);
    }

    /// Returns a guard if there is a subscriber. No subscriber begins to leave while the guard lives.
    pub(super) fn hold(&self) -> Option<impl Sized + '_> {
        Some(self.0.borrow()).filter(|count| **count > 0)
    }

    /// Waits until there is a subscriber.
    pub(super) async fn arrival(&self) {
        drop(self.0.subscribe().wait_for(|count| *count > 0).await);
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}
