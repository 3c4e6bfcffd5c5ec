//! `Publisher`: broadcasts only while there is a subscriber.

use std::fmt;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use super::state::TopicState;
use crate::engine::key_hash::hash;
use crate::node::codec::Message;
use crate::sync::{Waiting, block_on_timeout};
use crate::{Broadcaster, Permit, Reason, SendError, SendTimeoutError, Seq, TrySendError};

/// Sends to all subscribers of a topic, but only while there is one. [`Topic::publisher`](super::Topic::publisher)
/// creates it.
///
/// A [`Broadcaster`] also accepts a message if there is no subscriber. A publisher waits for one, or gives the message
/// back. That also holds if the last subscriber on another node goes at the moment of the call.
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
    topic: Arc<TopicState>,
    broadcaster: Broadcaster<T>,
}

impl<T: Message> Publisher<T> {
    pub(super) fn new(topic: Arc<TopicState>) -> Self {
        Self { broadcaster: topic.group.cast().broadcaster(), topic }
    }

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
        self.send_with(None, value)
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
        self.send_with(Some(hash(key)), value)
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
        async move { self.send_from(Some(key), &mut Some(value)).await }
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
    /// [`NoMember`](Reason::NoMember) if there is no subscriber. Another reason if the node has left, or the engine is
    /// closed. The error returns the value.
    pub fn send_keyed_or_return_async<'a, K: Hash + ?Sized>(
        &'a mut self,
        key: &K,
        value: T,
    ) -> impl Future<Output = Result<(), SendError<T>>> + Send + use<'a, T, K> {
        let key = hash(key);
        async move { send(&self.topic, self.broadcaster.reserve_async().await, Some(key), value) }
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
        self.try_send_with(Some(hash(key)), value)
    }

    #[inline]
    fn send_with(&mut self, key: Option<u64>, mut value: T) -> Result<(), SendError<T>> {
        loop {
            match send(&self.topic, self.broadcaster.reserve(), key, value) {
                Err(error) if error.reason == Reason::NoMember => value = error.value,
                sent => return sent,
            }
            arrival(&self.topic).wait();
        }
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
        self.send_from(None, &mut Some(value)).await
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
        let mut value = match self.try_send(value) {
            Ok(()) => return Ok(()),
            Err(error) => Some(error.into_inner()),
        };
        let sent = block_on_timeout(timeout, self.send_from(None, &mut value));
        match sent {
            Some(sent) => Ok(sent?),
            None => Err(SendTimeoutError::Timeout(value.expect("a wait leaves the value"))),
        }
    }

    /// Sends a value to all subscribers if there is one; waits while the lane is full.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane is full, until the slowest subscriber reads.
    ///
    /// # Errors
    ///
    /// [`NoMember`](Reason::NoMember) if there is no subscriber. Another reason if the node has left, or the engine is
    /// closed. The error returns the value.
    pub fn send_or_return(&mut self, value: T) -> Result<(), SendError<T>> {
        send(&self.topic, self.broadcaster.reserve(), None, value)
    }

    /// Sends a value to all subscribers if there is one; the task waits while the lane is full.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has not sent the value, and drops it.
    ///
    /// # Errors
    ///
    /// [`NoMember`](Reason::NoMember) if there is no subscriber. Another reason if the node has left, or the engine is
    /// closed. The error returns the value.
    pub async fn send_or_return_async(&mut self, value: T) -> Result<(), SendError<T>> {
        send(&self.topic, self.broadcaster.reserve_async().await, None, value)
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
        self.try_send_with(None, value)
    }

    fn try_send_with(&mut self, key: Option<u64>, value: T) -> Result<(), TrySendError<T>> {
        match self.broadcaster.try_reserve() {
            Ok(permit) => Ok(send(&self.topic, Ok(permit), key, value)?),
            Err(TrySendError::Full(())) => Err(TrySendError::Full(value)),
            Err(TrySendError::Fenced(())) => Err(TrySendError::Fenced(value)),
            Err(_) => Err(TrySendError::Closed(value)),
        }
    }

    /// Sends the value in `slot`. It stays there while the future waits.
    async fn send_from(
        &mut self,
        key: Option<u64>,
        slot: &mut Option<T>,
    ) -> Result<(), SendError<T>> {
        loop {
            let permit = self.broadcaster.reserve_async().await;
            match send(&self.topic, permit, key, slot.take().expect("there is a value")) {
                Err(error) if error.reason == Reason::NoMember => *slot = Some(error.value),
                sent => return sent,
            }
            arrival(&self.topic).await;
        }
    }
}

/// Waits for a subscriber, or for the end of the node or of the engine.
///
/// A nested executor never renews tokio's cooperative budget. That would stop a bare `select!`, but no `Waiting`.
fn arrival(topic: &Arc<TopicState>) -> Waiting<()> {
    let (topic, clock) = (topic.clone(), topic.core.engine.clock());
    Waiting::new(async move {
        tokio::select! {
            () = topic.presence.arrival() => {}
            _ = clock.reached(Seq::MAX) => {}
        }
    })
}

#[inline]
fn send<T: Message>(
    topic: &TopicState,
    permit: Result<Permit<'_, T>, SendError<()>>,
    key: Option<u64>,
    value: T,
) -> Result<(), SendError<T>> {
    match (permit, topic.presence.hold(&topic.group)) {
        (Ok(permit), Some(_guard)) => {
            key.inspect(|&key| permit.set_key(key));
            permit.send(value)
        }
        (Ok(_), None) => Err(SendError { value, reason: Reason::NoMember }),
        (Err(error), _) => Err(SendError { value, reason: error.reason }),
    }
}

impl<T: Message> Clone for Publisher<T> {
    /// Creates a publisher to the same topic, on a lane of its own.
    fn clone(&self) -> Self {
        Self::new(self.topic.clone())
    }
}

impl<T: Message> fmt::Debug for Publisher<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Publisher").field("topic", &self.topic.name).finish_non_exhaustive()
    }
}
