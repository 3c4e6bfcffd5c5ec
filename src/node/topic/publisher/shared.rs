//! `SharedPublisher`: one lane to a topic, for several threads.

use std::fmt;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use super::Publisher;
use super::call::{Call, Handle};
use crate::engine::key_hash::hash;
use crate::node::Message;
use crate::node::link::Hub;
use crate::{SendError, SendTimeoutError, SharedBroadcaster, TrySendError};

/// Sends to all subscribers of a topic while there is one, from several threads or tasks, by `&self`.
///
/// This is a handle. Clones share one lane, and so have one order and one capacity. [`Publisher::into_shared`] creates
/// it. A task's call that has waited keeps its slot until it is polled again, or dropped.
///
/// ```
/// # let folder = tempfile::tempdir()?;
/// # let node = mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new())?;
/// let topic = node.topic::<u32>("orders")?;
/// let (publisher, mut orders) = (topic.publisher().into_shared(), topic.subscribe()?);
/// publisher.send(7)?;
/// let handler = publisher.clone();
/// std::thread::spawn(move || handler.send(8));
/// assert_eq!((orders.recv()?.1, orders.recv()?.1), (7, 8));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct SharedPublisher<T: Message> {
    hub: Arc<Hub>,
    broadcaster: SharedBroadcaster<T>,
}

impl<T: Message> Publisher<T> {
    /// Turns the publisher into one that is `Clone`, and that several threads can use by `&self`.
    pub fn into_shared(self) -> SharedPublisher<T> {
        SharedPublisher { hub: self.hub, broadcaster: self.broadcaster.into_shared() }
    }
}

impl<T: Message> SharedPublisher<T> {
    fn call(&self) -> Call<'_, T> {
        Call { hub: &self.hub, handle: Handle::Shared(&self.broadcaster) }
    }

    /// Sends a value to all subscribers; waits until there is one, and while the lane is full.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until then. In a task, use [`send_async`](Self::send_async).
    ///
    /// # Errors
    ///
    /// If the node has left, or the engine is closed. The error returns the value.
    pub fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.call().send(None, value)
    }

    /// Sends a value to all subscribers; the task waits until there is one, and while the lane is full.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has not sent the value, and drops it.
    ///
    /// # Errors
    ///
    /// If the node has left, or the engine is closed. The error returns the value.
    pub async fn send_async(&self, value: T) -> Result<(), SendError<T>> {
        self.call().send_async(None, &mut Some(value)).await
    }

    /// Sends a value to all subscribers; waits for a subscriber and a free slot, but no longer than `timeout`.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until then.
    ///
    /// # Errors
    ///
    /// If the time is up, the node has left, or the engine is closed. The error returns the value.
    pub fn send_timeout(&self, value: T, timeout: Duration) -> Result<(), SendTimeoutError<T>> {
        self.call().send_timeout(value, timeout)
    }

    /// Sends a value to all subscribers, if there is one and the lane has a free slot now.
    ///
    /// # Errors
    ///
    /// [`NoMember`](TrySendError::NoMember) if there is no subscriber, and [`Full`](TrySendError::Full) if the lane is
    /// full or an earlier call waits. Another variant if the node has left, or the engine is closed. The error returns
    /// the value.
    pub fn try_send(&self, value: T) -> Result<(), TrySendError<T>> {
        self.call().try_offer(None, value)
    }

    /// Sends a value to all subscribers if there is one; waits while the lane is full.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane is full, until the slowest subscriber reads.
    ///
    /// # Errors
    ///
    /// [`NoMember`](crate::Reason::NoMember) if there is no subscriber. Another reason if the node has left, or the
    /// engine is closed. The error returns the value.
    pub fn send_or_return(&self, value: T) -> Result<(), SendError<T>> {
        self.call().offer(None, value)
    }

    /// Sends a value to all subscribers if there is one; the task waits while the lane is full.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has not sent the value, and drops it.
    ///
    /// # Errors
    ///
    /// [`NoMember`](crate::Reason::NoMember) if there is no subscriber. Another reason if the node has left, or the
    /// engine is closed. The error returns the value.
    pub async fn send_or_return_async(&self, value: T) -> Result<(), SendError<T>> {
        self.call().offer_async(None, &mut Some(value)).await
    }

    /// Sends a value to all subscribers, and in each pool to the worker that [the key selects](Publisher::send_keyed);
    /// waits until there is a subscriber, and while the lane is full.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until then. In a task, use [`send_keyed_async`](Self::send_keyed_async).
    ///
    /// # Errors
    ///
    /// If the node has left, or the engine is closed. The error returns the value.
    pub fn send_keyed(&self, key: &(impl Hash + ?Sized), value: T) -> Result<(), SendError<T>> {
        self.call().send(Some(hash(key)), value)
    }

    /// Sends a value to all subscribers, and in each pool to the worker that the key selects; the task waits until
    /// there is a subscriber, and while the lane is full.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has not sent the value, and drops it.
    ///
    /// # Errors
    ///
    /// If the node has left, or the engine is closed. The error returns the value.
    pub fn send_keyed_async<'a, K: Hash + ?Sized>(
        &'a self,
        key: &K,
        value: T,
    ) -> impl Future<Output = Result<(), SendError<T>>> + Send + use<'a, T, K> {
        let key = hash(key);
        async move { self.call().send_async(Some(key), &mut Some(value)).await }
    }

    /// Sends a value to all subscribers if there is one, and in each pool to the worker that the key selects; the task
    /// waits while the lane is full.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has not sent the value, and drops it.
    ///
    /// # Errors
    ///
    /// [`NoMember`](crate::Reason::NoMember) if there is no subscriber. Another reason if the node has left, or the
    /// engine is closed. The error returns the value.
    pub fn send_keyed_or_return_async<'a, K: Hash + ?Sized>(
        &'a self,
        key: &K,
        value: T,
    ) -> impl Future<Output = Result<(), SendError<T>>> + Send + use<'a, T, K> {
        let key = hash(key);
        async move { self.call().offer_async(Some(key), &mut Some(value)).await }
    }

    /// Sends a value to all subscribers, and in each pool to the worker that the key selects, if there is a subscriber
    /// and the lane has a free slot now.
    ///
    /// # Errors
    ///
    /// [`NoMember`](TrySendError::NoMember) if there is no subscriber, and [`Full`](TrySendError::Full) if the lane is
    /// full or an earlier call waits. Another variant if the node has left, or the engine is closed. The error returns
    /// the value.
    pub fn try_send_keyed(
        &self,
        key: &(impl Hash + ?Sized),
        value: T,
    ) -> Result<(), TrySendError<T>> {
        self.call().try_offer(Some(hash(key)), value)
    }

    /// Drops the messages that all subscribers of this node have read, and that the node has taken for other nodes,
    /// without waiting for further sends.
    pub fn reclaim(&self) {
        self.broadcaster.reclaim();
    }
}

impl<T: Message> Clone for SharedPublisher<T> {
    /// Creates another handle of the same lane.
    fn clone(&self) -> Self {
        Self { hub: self.hub.clone(), broadcaster: self.broadcaster.clone() }
    }
}

impl<T: Message> fmt::Debug for SharedPublisher<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedPublisher").field("topic", &self.hub.name).finish_non_exhaustive()
    }
}
