//! `SharedBroadcaster`: one lane to all members of a group, for several threads.

use std::fmt;
use std::time::Duration;

use super::future::{SharedSending, SharedStamping};
use super::handle::SharedLane;
use super::sender::SharedPermit;
use super::slots::Slots;
use super::state::LaneOwner;
use crate::engine::clock::Seq;
use crate::engine::error::{SendBatchError, SendError, SendTimeoutError, TrySendError};
use crate::engine::event::Source;
use crate::engine::send::broadcaster::{Broadcaster, Slowest};
use crate::engine::send::group::Group;

/// Sends to all members of a [`Group`] from several threads or tasks, by `&self`.
///
/// This is a handle. Clones share one lane, behind a short lock. [`Broadcaster::into_shared`] creates it. It is for
/// handlers and short tasks: a [`Broadcaster`] for each thread is faster, but each of those opens a lane to each
/// member.
///
/// ```
/// let room = mainspring::Engine::new().group();
/// let (ada, bob) = (room.subscribe(), room.subscribe());
/// let all = room.broadcaster().into_shared();
/// for line in ["hello", "again"] {
///     let all = all.clone();
///     std::thread::spawn(move || all.send(line));
/// }
/// drop(all);
/// assert_eq!(Vec::from_iter(ada), Vec::from_iter(bob)); // in one order
/// ```
///
/// # Order
///
/// Messages get their sequence numbers in the order in which they enter the lane. So if a call has returned before
/// another one begins, the first has the lower number. Free slots are granted in the order of the calls, but calls that
/// overlap can change places: a task writes its value only when it is polled. A [merge](crate::Merge#order) keeps the
/// order with other handles, too.
///
/// # Blocking
///
/// The lock is held while a value is written, never while a thread waits or user code runs. A slot is free when the
/// slowest member has read its message, or has [skipped](Group::subscribe_skipping) it. While the lane is full, the
/// calls wait in a queue. While a call waits for its sequence number, all later calls wait, too.
///
/// # Memory
///
/// The messages that all members have read are dropped by a call that needs their slots. If they have destructors, they
/// are first moved into a list, which is allocated. Only the panic hook hears of a destructor that panics.
///
/// # Closing
///
/// A shared broadcaster is closed when a [fence](crate::Marker::fence) has ended it, or when the engine is closed. Then
/// every call that sends returns its value in an error. A group without members closes no broadcaster.
pub struct SharedBroadcaster<T: Send + 'static> {
    lane: SharedLane<T, Group<T>>,
}

impl<T: Send + 'static> Broadcaster<T> {
    /// Turns the broadcaster into one that several threads can use by `&self`.
    ///
    /// ```
    /// let room = mainspring::Engine::new().group();
    /// let (mut member, all) = (room.subscribe(), room.broadcaster().into_shared());
    /// all.clone().send("hello")?;
    /// assert_eq!(member.recv()?.1, "hello");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn into_shared(self) -> SharedBroadcaster<T> {
        let to = self.group().clone();
        SharedBroadcaster { lane: SharedLane::new(LaneOwner::Broadcaster(self), to) }
    }
}

impl<T: Send + 'static> SharedBroadcaster<T> {
    /// Sends a value to all members; waits while the lane is full.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane is full or earlier calls wait. In a task, use [`send_async`](Self::send_async).
    ///
    /// # Errors
    ///
    /// If the broadcaster is [closed](Self#closing). The error returns the value.
    #[inline]
    pub fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.lane.send(value)
    }

    /// Sends a value to all members, if the lane has a free slot now and no earlier call waits.
    ///
    /// # Blocking
    ///
    /// Does not wait for a member. If the lane is full, the call runs a pass, or waits for the end of one.
    ///
    /// # Errors
    ///
    /// [`Full`](TrySendError::Full) if the lane is full or an earlier call waits, or another variant if the broadcaster
    /// is [closed](Self#closing). The error returns the value.
    pub fn try_send(&self, value: T) -> Result<(), TrySendError<T>> {
        self.lane.try_send(value)
    }

    /// Sends a value to all members; waits while the lane is full, but no longer than `timeout`.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane is full or earlier calls wait, but no longer than `timeout`. The limit does not
    /// cover the short lock that the clones share.
    ///
    /// # Errors
    ///
    /// [`Timeout`](SendTimeoutError::Timeout) if the value could not be sent in time, or another variant if the
    /// broadcaster is [closed](Self#closing). The error returns the value.
    pub fn send_timeout(&self, value: T, timeout: Duration) -> Result<(), SendTimeoutError<T>> {
        self.lane.send_timeout(value, timeout)
    }

    /// Sends a value to all members, waits for its sequence number, and returns the number.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane is full or earlier calls wait, and until a pass has assigned the number. Later
    /// calls on this lane wait meanwhile.
    ///
    /// # Errors
    ///
    /// If the broadcaster is [closed](Self#closing) before the value has its number. The error returns the value.
    pub fn send_stamped(&self, value: T) -> Result<Seq, SendError<T>> {
        self.lane.send_stamped(value)
    }

    /// Sends a value to all members; the task waits while the lane is full.
    ///
    /// ```
    /// # smol::block_on(async {
    /// let room = mainspring::Engine::new().group();
    /// let (mut member, all) = (room.subscribe(), room.broadcaster().into_shared());
    /// all.send_async("hello").await?;
    /// assert_eq!(member.recv_async().await?.1, "hello");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has not sent the value, and drops it. [`SharedSending::into_inner`]
    /// returns the value instead.
    ///
    /// # Deadlocks
    ///
    /// A future that has waited keeps its slot until it is polled again, or dropped. If such futures have all slots,
    /// each further call waits for them.
    ///
    /// # Errors
    ///
    /// If the broadcaster is [closed](Self#closing). The error returns the value.
    #[inline]
    pub fn send_async(&self, value: T) -> SharedSending<'_, T> {
        SharedSending::new(&self.lane.queue, value)
    }

    /// Sends a value to all members and returns its sequence number; the task waits for the number.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has sent the value if the value had left the queue. Otherwise it
    /// drops the value. [`SharedStamping::into_inner`] says which, and returns a value that was not sent.
    ///
    /// # Errors
    ///
    /// If the broadcaster is [closed](Self#closing) before the value has its number. The error returns the value.
    pub fn send_stamped_async(&self, value: T) -> SharedStamping<'_, T> {
        SharedStamping::new(&self.lane.queue, value)
    }

    /// Sends all values in order, and returns how many; waits while the lane is full.
    ///
    /// The call takes up to 256 values from the iterator at a time, into a buffer that it allocates. As many as fit are
    /// published together. The messages of other calls can come in between.
    ///
    /// ```
    /// let room = mainspring::Engine::new().group();
    /// let (member, shared) = (room.subscribe(), room.broadcaster().into_shared());
    /// assert_eq!(shared.send_batch([1, 2, 3])?, 3);
    /// assert_eq!(member.len(), 3);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane is full or earlier calls wait.
    ///
    /// # Errors
    ///
    /// If the broadcaster is [closed](Self#closing). The error says how many values were sent, and returns the others.
    ///
    /// # Panics
    ///
    /// If the iterator panics. The values in the buffer are dropped then.
    pub fn send_batch<I>(&self, values: I) -> Result<usize, SendBatchError<T, I::IntoIter>>
    where
        I: IntoIterator<Item = T>,
    {
        self.lane.send_batch(values.into_iter())
    }

    /// Sends all values in order, and returns how many; the task waits while the lane is full.
    ///
    /// The call takes up to 256 values from the iterator at a time, into a buffer that it allocates. As many as fit are
    /// published together. The messages of other calls can come in between.
    ///
    /// ```
    /// # smol::block_on(async {
    /// let room = mainspring::Engine::new().group();
    /// let (member, shared) = (room.subscribe(), room.broadcaster().into_shared());
    /// assert_eq!(shared.send_batch_async([1, 2, 3]).await?, 3);
    /// assert_eq!(member.len(), 3);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has sent the first values, and drops the others.
    ///
    /// # Errors
    ///
    /// If the broadcaster is [closed](Self#closing). The error says how many values were sent, and returns the others.
    ///
    /// # Panics
    ///
    /// If the iterator panics. The values in the buffer are dropped then.
    pub fn send_batch_async<I>(
        &self,
        values: I,
    ) -> impl Future<Output = Result<usize, SendBatchError<T, I::IntoIter>>> + use<'_, T, I>
    where
        I: IntoIterator<Item = T>,
    {
        self.lane.queue.send_batch_async(values.into_iter())
    }

    /// Reserves a free slot for a value that is not there yet; waits while the lane is full.
    ///
    /// The value goes to the receivers that are members when it is sent. A skipping member gives up its slot now.
    ///
    /// ```
    /// let room = mainspring::Engine::new().group();
    /// let (mut member, all) = (room.subscribe(), room.broadcaster().into_shared());
    /// all.reserve()?.send("hello")?;
    /// assert_eq!(member.recv()?.1, "hello");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane is full or earlier calls wait. In a task, use
    /// [`reserve_async`](Self::reserve_async).
    ///
    /// # Errors
    ///
    /// If the broadcaster is [closed](Self#closing).
    pub fn reserve(&self) -> Result<SharedPermit<'_, T>, SendError<()>> {
        Slots::reserve(&self.lane.queue, 1).map(SharedPermit)
    }

    /// Reserves a free slot for a value that is not there yet, if the lane has one now.
    ///
    /// # Blocking
    ///
    /// Does not wait for a member. If the lane is full, the call runs a pass, or waits for the end of one.
    ///
    /// # Errors
    ///
    /// [`Full`](TrySendError::Full) if the lane is full or an earlier call waits, or another variant if the broadcaster
    /// is [closed](Self#closing).
    pub fn try_reserve(&self) -> Result<SharedPermit<'_, T>, TrySendError<()>> {
        Slots::try_reserve(&self.lane.queue, 1).map(SharedPermit)
    }

    /// Reserves a free slot for a value that is not there yet; the task waits while the lane is full.
    ///
    /// This is the way to send from a branch of `select!`: if another branch is taken, nothing was sent or lost.
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the future ends the wait, and gives up its place among the calls.
    ///
    /// # Errors
    ///
    /// If the broadcaster is [closed](Self#closing).
    pub async fn reserve_async(&self) -> Result<SharedPermit<'_, T>, SendError<()>> {
        Slots::reserve_async(&self.lane.queue, 1).await.map(SharedPermit)
    }

    /// Waits as a task until the group has no member, or the broadcaster is [closed](Self#closing).
    ///
    /// A member can join at any time, also just after the wait has ended.
    ///
    /// ```
    /// # smol::block_on(async {
    /// let room = mainspring::Engine::new().group::<u32>();
    /// let (member, all) = (room.subscribe(), room.broadcaster().into_shared());
    /// std::thread::spawn(move || drop(member));
    /// all.no_members().await;
    /// assert!(room.is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the future ends the wait.
    pub async fn no_members(&self) {
        self.lane.no_receiver(Some(&self.group().state)).wait_async().await;
    }

    /// Waits until the group has no member, or the broadcaster is [closed](Self#closing). False if `timeout` ends
    /// first.
    ///
    /// ```
    /// use std::time::Duration;
    /// let room = mainspring::Engine::new().group::<u32>();
    /// let (member, all) = (room.subscribe(), room.broadcaster().into_shared());
    /// assert!(!all.wait_no_members(Duration::from_millis(1)));
    /// room.leave(&member.address());
    /// assert!(all.wait_no_members(Duration::MAX));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until then. In a task, use [`no_members`](Self::no_members).
    pub fn wait_no_members(&self, timeout: Duration) -> bool {
        self.lane.no_receiver(Some(&self.group().state)).wait(timeout)
    }

    /// Returns the member that has received least from this lane, or `None` if there is no member.
    ///
    /// [`Broadcaster::slowest`] says which members count.
    pub fn slowest(&self) -> Option<Slowest<T>> {
        self.lane.queue.with_writer(|writer| Slowest::of(writer, self.group()))
    }

    /// Drops the messages that all members have read, without waiting for [further sends](Broadcaster#memory).
    ///
    /// A message without a sequence number stays. Only the panic hook hears of a destructor that panics.
    pub fn reclaim(&self) {
        self.lane.queue.reclaim();
    }

    /// Returns the group, to which receivers can subscribe.
    pub fn group(&self) -> &Group<T> {
        self.lane.to()
    }

    /// Returns a handle that names this lane, for a [gate](crate::Marker::gate) or a [fence](crate::Marker::fence).
    pub fn source(&self) -> Source {
        self.lane.queue.source()
    }

    /// Returns whether nothing more can be sent: a fence has ended this broadcaster, or the engine is closed.
    pub fn is_closed(&self) -> bool {
        self.lane.is_closed()
    }

    /// Returns how many messages the slowest member has not received, at some moment during the call.
    pub fn len(&self) -> usize {
        self.lane.queue.with_writer(|writer| writer.producer.max_lag()) as usize
    }

    /// Returns whether all members have received everything that was sent on this lane.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns how many slots hold no unread message and belong to no permit, at some moment during the call.
    ///
    /// The unread messages of a [skipping](Group::subscribe_skipping) member occupy slots, so a send can succeed
    /// while this returns 0.
    pub fn free_slots(&self) -> usize {
        self.lane.free_slots(|writer| writer.producer.max_lag())
    }

    /// Returns how many messages the lane can hold.
    pub fn capacity(&self) -> usize {
        self.lane.queue.capacity as usize
    }
}

impl<T: Send + 'static> Clone for SharedBroadcaster<T> {
    /// Creates another handle of the same lane.
    fn clone(&self) -> Self {
        Self { lane: self.lane.clone() }
    }
}

impl<T: Send + 'static> From<Broadcaster<T>> for SharedBroadcaster<T> {
    fn from(broadcaster: Broadcaster<T>) -> Self {
        broadcaster.into_shared()
    }
}

impl<T: Send + 'static> fmt::Debug for SharedBroadcaster<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedBroadcaster")
            .field("group", &self.group().name())
            .field("len", &self.len())
            .field("capacity", &self.capacity())
            .finish_non_exhaustive()
    }
}
