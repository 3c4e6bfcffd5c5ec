//! `Publisher`: broadcasts only while there is a subscriber.
//!
//! [`shared`] has its form for several threads, and [`call`] what the calls of both do.

mod call;
mod shared;

pub use shared::SharedPublisher;

use std::fmt;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use crate::engine::key_hash::hash;
use crate::engine::refuse_clone;
use crate::node::Message;
use crate::node::connect::ask_for_subscriptions;
use crate::node::link::Hub;
use crate::{Broadcaster, SendError, SendTimeoutError, TrySendError};
use call::{Call, Handle};

/// Sends to all subscribers of a topic, but only while there is one. [`Topic::publisher`](super::Topic::publisher)
/// creates it.
///
/// A [`Broadcaster`] also accepts a message if there is no subscriber. A publisher waits for one, or gives the message
/// back. That also holds if the last subscriber on another node goes at the moment of the call.
///
/// On a node that has just started, `send`, `send_async` and their keyed forms first wait until the members have stated
/// their subscriptions. So a subscriber that was running before gets each message. That wait ends three seconds after
/// the node's start at the latest. `send_timeout` waits too, if its limit is above three seconds. A subscriber that is
/// missed all the same gets a [`Gap`](crate::node::Gap), or [`Node::leave`](crate::node::Node::leave) returns false.
///
/// A publisher is not `Clone`, since it owns a lane. [`into_shared`](Self::into_shared) gives a handle whose clones
/// have one order and one capacity, and [`new_lane`](Self::new_lane) gives a further publisher.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let folder = tempfile::tempdir()?;
/// # let node = mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new())?;
/// let orders = node.topic::<u32>("orders")?;
/// let mut publisher = orders.publisher();
/// assert_eq!(publisher.send_or_return(7).unwrap_err().value, 7);
///
/// let sending = std::thread::spawn(move || publisher.send(8)); // waits
/// assert_eq!(orders.subscribe()?.recv()?.1, 8);
/// # sending.join().unwrap()?;
/// # Ok(()) }
/// ```
pub struct Publisher<T: Message> {
    hub: Arc<Hub>,
    broadcaster: Broadcaster<T>,
}

impl<T: Message> Publisher<T> {
    pub(super) fn new(hub: Arc<Hub>) -> Self {
        if hub.core.start_up.begin_asking() {
            hub.core.tasks.spawn(ask_for_subscriptions(hub.core.clone()));
        }
        Self { broadcaster: hub.group.cast().broadcaster(), hub }
    }

    fn call(&mut self) -> Call<'_, T> {
        Call { hub: &self.hub, handle: Handle::Own(&mut self.broadcaster) }
    }

    /// Creates another publisher to the same topic, with a lane and a capacity of its own.
    ///
    /// What this publisher has sent comes before all that the new one sends. For each request or short task, clone a
    /// [`SharedPublisher`] instead.
    #[doc(alias = "clone")]
    #[must_use]
    pub fn new_lane(&self) -> Self {
        Self { hub: self.hub.clone(), broadcaster: self.broadcaster.new_lane() }
    }

    refuse_clone!();

    /// Drops the messages that all subscribers of this node have read, and that the node has taken for other nodes,
    /// without waiting for [further sends](Broadcaster#memory).
    ///
    /// # Panics
    ///
    /// If the destructor of a message panics.
    pub fn reclaim(&mut self) {
        self.broadcaster.reclaim();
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
    pub fn send(&mut self, value: T) -> Result<(), SendError<T>> {
        self.call().send(None, value)
    }

    /// Sends a value to all subscribers, and in each [pool](super::SubscribeOptions::pool) to the worker that the key
    /// selects; waits until there is a subscriber, and while the lane is full.
    ///
    /// Equal keys select the same worker on all nodes that know the same workers. When a key moves, the new worker
    /// begins after the old one has finished this node's jobs of that key.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until then. In a task, use [`send_keyed_async`](Self::send_keyed_async).
    ///
    /// # Errors
    ///
    /// If the node has left, or the engine is closed. The error returns the value.
    pub fn send_keyed(&mut self, key: &(impl Hash + ?Sized), value: T) -> Result<(), SendError<T>> {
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
        &'a mut self,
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
        &'a mut self,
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
    /// full. Another variant if the node has left, or the engine is closed. The error returns the value.
    pub fn try_send_keyed(
        &mut self,
        key: &(impl Hash + ?Sized),
        value: T,
    ) -> Result<(), TrySendError<T>> {
        self.call().try_offer(Some(hash(key)), value)
    }

    /// Sends a value to all subscribers; the task waits until there is one, and while the lane is full.
    ///
    /// ```
    /// # smol::block_on(async {
    /// # let folder = tempfile::tempdir()?;
    /// # let start = || mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new());
    /// # let (here, there) = (start()?, start()?);
    /// let mut orders = there.topic::<u32>("orders")?.subscribe()?;
    /// here.topic::<u32>("orders")?.publisher().send_async(7).await?;
    /// assert_eq!(orders.recv_async().await?.1, 7);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has not sent the value, and drops it.
    ///
    /// # Errors
    ///
    /// If the node has left, or the engine is closed. The error returns the value.
    pub async fn send_async(&mut self, value: T) -> Result<(), SendError<T>> {
        self.call().send_async(None, &mut Some(value)).await
    }

    /// Sends a value to all subscribers; waits for a subscriber and a free slot, but no longer than `timeout`.
    ///
    /// ```
    /// # let folder = tempfile::tempdir()?;
    /// # let node = mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new())?;
    /// let mut publisher = node.topic::<u32>("orders")?.publisher();
    /// let sent = publisher.send_timeout(7, std::time::Duration::from_millis(1)); // no subscriber
    /// assert_eq!(sent, Err(mainspring::error::SendTimeoutError::Timeout(7)));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until then.
    ///
    /// # Errors
    ///
    /// If the time is up, the node has left, or the engine is closed. The error returns the value.
    pub fn send_timeout(&mut self, value: T, timeout: Duration) -> Result<(), SendTimeoutError<T>> {
        self.call().send_timeout(value, timeout)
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
    pub fn send_or_return(&mut self, value: T) -> Result<(), SendError<T>> {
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
    pub async fn send_or_return_async(&mut self, value: T) -> Result<(), SendError<T>> {
        self.call().offer_async(None, &mut Some(value)).await
    }

    /// Sends a value to all subscribers, if there is one and the lane has a free slot now.
    ///
    /// ```
    /// # let folder = tempfile::tempdir()?;
    /// # let node = mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new())?;
    /// let topic = node.topic::<u32>("orders")?;
    /// let mut publisher = topic.publisher();
    /// assert_eq!(publisher.try_send(7), Err(mainspring::error::TrySendError::NoMember(7)));
    ///
    /// let mut orders = topic.subscribe()?;
    /// publisher.try_send(8)?;
    /// assert_eq!(orders.recv()?.1, 8);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`NoMember`](TrySendError::NoMember) if there is no subscriber, and [`Full`](TrySendError::Full) if the lane is
    /// full. Another variant if the node has left, or the engine is closed. The error returns the value.
    pub fn try_send(&mut self, value: T) -> Result<(), TrySendError<T>> {
        self.call().try_offer(None, value)
    }
}

impl<T: Message> fmt::Debug for Publisher<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Publisher").field("topic", &self.hub.name).finish_non_exhaustive()
    }
}
