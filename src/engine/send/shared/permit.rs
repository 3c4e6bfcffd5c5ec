//! The permits of a `SharedSender`: free slots that are reserved before there are values for them.

use std::fmt;
use std::iter::FusedIterator;

use super::sender::SharedSender;
use super::slots::Slots;
use crate::engine::error::{SendError, TrySendError};

impl<T: Send + 'static> SharedSender<T> {
    /// Reserves a free slot for a value that is not there yet; waits while the lane is full.
    ///
    /// Other calls go on while the permit is held, as far as the lane has further slots.
    ///
    /// ```
    /// let (tx, mut rx) = mainspring::Engine::new().channel();
    /// let orders = tx.into_shared();
    /// let permit = orders.reserve()?;
    /// orders.send("first")?;
    /// permit.send("second")?;
    /// assert_eq!((rx.recv()?.1, rx.recv()?.1), ("first", "second"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane is full or earlier calls wait. A task calls
    /// [`reserve_async`](Self::reserve_async), whatever the compiler suggests for `reserve().await`.
    ///
    /// # Errors
    ///
    /// If the sender is [closed](Self#closing).
    pub fn reserve(&self) -> Result<SharedPermit<'_, T>, SendError<()>> {
        Slots::reserve(&self.lane.queue, 1).map(SharedPermit)
    }

    /// Reserves a free slot for a value that is not there yet, if the lane has one now.
    ///
    /// ```
    /// let (tx, _rx) = mainspring::Engine::new().options().capacity(1).channel()?;
    /// let orders = tx.into_shared();
    /// let permit = orders.try_reserve()?;
    /// assert!(orders.try_reserve().unwrap_err().is_full());
    /// permit.send("buy")?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Does not wait for the receiver, but for the short lock that the clones share.
    ///
    /// # Errors
    ///
    /// [`Full`](TrySendError::Full) if the lane is full or an earlier call waits, or another variant if the
    /// sender is [closed](Self#closing).
    pub fn try_reserve(&self) -> Result<SharedPermit<'_, T>, TrySendError<()>> {
        Slots::try_reserve(&self.lane.queue, 1).map(SharedPermit)
    }

    /// Reserves a free slot for a value that is not there yet; the task waits while the lane is full.
    ///
    /// In a branch of `select!`, this keeps the value: if another branch is taken, nothing was sent or dropped.
    ///
    /// If the future is forgotten (`std::mem::forget`), the slot that it was waiting for stays reserved.
    ///
    /// ```
    /// # smol::block_on(async {
    /// let (tx, mut rx) = mainspring::Engine::new().channel();
    /// let orders = tx.into_shared();
    /// orders.reserve_async().await?.send("buy")?;
    /// assert_eq!(rx.recv_async().await?.1, "buy");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the future ends the wait, and gives up its place among the calls.
    ///
    /// # Errors
    ///
    /// If the sender is [closed](Self#closing).
    pub async fn reserve_async(&self) -> Result<SharedPermit<'_, T>, SendError<()>> {
        Slots::reserve_async(&self.lane.queue, 1).await.map(SharedPermit)
    }

    /// Reserves `count` free slots at once; waits until the lane has so many.
    ///
    /// ```
    /// let (tx, rx) = mainspring::Engine::new().channel();
    /// let orders = tx.into_shared();
    /// for (permit, order) in orders.reserve_many(2)?.zip(["buy", "sell"]) {
    ///     permit.send(order)?;
    /// }
    /// assert_eq!(rx.len(), 2);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane has too few free slots, or earlier calls wait.
    ///
    /// # Errors
    ///
    /// If the sender is [closed](Self#closing), or `count` is [above its capacity](crate::Reason::AboveCapacity).
    pub fn reserve_many(&self, count: usize) -> Result<PermitIterator<'_, T>, SendError<()>> {
        Slots::reserve(&self.lane.queue, count).map(PermitIterator)
    }

    /// Reserves `count` free slots at once, if the lane has so many now.
    ///
    /// ```
    /// let (tx, _rx) = mainspring::Engine::new().options::<u32>().capacity(4).channel()?;
    /// let orders = tx.into_shared();
    /// let permits = orders.try_reserve_many(3)?;
    /// assert!(orders.try_reserve_many(2).unwrap_err().is_full());
    /// assert_eq!(permits.len(), 3);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Does not wait for the receiver, but for the short lock that the clones share.
    ///
    /// # Errors
    ///
    /// [`Full`](TrySendError::Full) if the lane has too few free slots or an earlier call waits, or another variant if
    /// the sender is [closed](Self#closing), or `count` is above its capacity.
    pub fn try_reserve_many(
        &self,
        count: usize,
    ) -> Result<PermitIterator<'_, T>, TrySendError<()>> {
        Slots::try_reserve(&self.lane.queue, count).map(PermitIterator)
    }

    /// Reserves `count` free slots at once; the task waits until the lane has so many.
    ///
    /// ```
    /// # smol::block_on(async {
    /// let (tx, rx) = mainspring::Engine::new().channel();
    /// let orders = tx.into_shared();
    /// orders.reserve_many_async(2).await?.try_for_each(|permit| permit.send("buy"))?;
    /// assert_eq!(rx.len(), 2);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the future ends the wait, and gives up its place among the calls.
    ///
    /// # Errors
    ///
    /// If the sender is [closed](Self#closing), or `count` is [above its capacity](crate::Reason::AboveCapacity).
    pub async fn reserve_many_async(
        &self,
        count: usize,
    ) -> Result<PermitIterator<'_, T>, SendError<()>> {
        Slots::reserve_async(&self.lane.queue, count).await.map(PermitIterator)
    }

    /// Turns this handle into a permit that borrows nothing; waits while the lane is full.
    ///
    /// ```
    /// let (tx, mut rx) = mainspring::Engine::new().channel();
    /// let permit = tx.into_shared().reserve_owned()?;
    /// std::thread::spawn(move || permit.send("buy").is_ok());
    /// assert_eq!(rx.recv()?.1, "buy");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane is full or earlier calls wait.
    ///
    /// # Errors
    ///
    /// If the sender is [closed](Self#closing).
    pub fn reserve_owned(self) -> Result<OwnedPermit<T>, SendError<()>> {
        Slots::reserve(&self.lane.queue, 1)?.keep();
        Ok(OwnedPermit(Some(self)))
    }

    /// Turns this handle into a permit that borrows nothing, if the lane has a free slot now.
    ///
    /// ```
    /// let (tx, _rx) = mainspring::Engine::new().options().capacity(1).channel()?;
    /// let orders = tx.into_shared();
    /// let orders = orders.try_reserve_owned()?.send("buy")?;
    /// assert!(orders.try_reserve_owned().unwrap_err().is_full());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Does not wait for the receiver, but for the short lock that the clones share.
    ///
    /// # Errors
    ///
    /// [`Full`](TrySendError::Full) if the lane is full or an earlier call waits, or another variant if the
    /// sender is [closed](Self#closing). The error returns this handle.
    pub fn try_reserve_owned(self) -> Result<OwnedPermit<T>, TrySendError<Self>> {
        match Slots::try_reserve(&self.lane.queue, 1).map(Slots::keep) {
            Ok(()) => Ok(OwnedPermit(Some(self))),
            Err(error) => Err(error.with_value(self)),
        }
    }

    /// Turns this handle into a permit that borrows nothing; the task waits while the lane is full.
    ///
    /// ```
    /// # smol::block_on(async {
    /// let (tx, mut rx) = mainspring::Engine::new().channel();
    /// let permit = tx.into_shared().reserve_owned_async().await?;
    /// smol::spawn(async move { permit.send("buy").is_ok() }).detach();
    /// assert_eq!(rx.recv_async().await?.1, "buy");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the future ends the wait, and gives up its place among the calls. It also drops this handle.
    ///
    /// # Errors
    ///
    /// If the sender is [closed](Self#closing).
    pub async fn reserve_owned_async(self) -> Result<OwnedPermit<T>, SendError<()>> {
        Slots::reserve_async(&self.lane.queue, 1).await?.keep();
        Ok(OwnedPermit(Some(self)))
    }
}

/// A free slot of a shared lane, reserved for one value.
///
/// [`SharedSender::reserve`] and [`SharedBroadcaster::reserve`](crate::SharedBroadcaster::reserve) return it. Dropping
/// the permit gives the slot back. The value takes its place among the lane's messages when it is sent, not when the
/// slot is reserved.
#[must_use = "the slot is free again when the permit is dropped"]
pub struct SharedPermit<'a, T: Send + 'static>(pub(super) Slots<'a, T>);

impl<T: Send + 'static> SharedPermit<'_, T> {
    /// Sends a value.
    ///
    /// # Blocking
    ///
    /// Never waits for a free slot. If a [`send_stamped`](SharedSender::send_stamped) of this lane is waiting for its
    /// number, the call has that assigned first. That can run a pass, with each [`Drive`](crate::Drive).
    ///
    /// # Errors
    ///
    /// If the sender was [closed](SharedSender#closing) since the slot was reserved. The error returns the value.
    pub fn send(self, value: T) -> Result<(), SendError<T>> {
        self.0.send(None, value)
    }

    /// Sends a value with the hash of its key, for the members that read keys.
    #[cfg(feature = "net")]
    pub(crate) fn send_keyed(self, key: Option<u64>, value: T) -> Result<(), SendError<T>> {
        self.0.send(key, value)
    }
}

/// Free slots of a [`SharedSender`]'s lane, as an iterator over their permits.
///
/// [`SharedSender::reserve_many`] returns it. Dropping the iterator gives back the slots that it still has.
#[must_use = "the slots are free again when the iterator is dropped"]
pub struct PermitIterator<'a, T: Send + 'static>(Slots<'a, T>);

impl<'a, T: Send + 'static> Iterator for PermitIterator<'a, T> {
    type Item = SharedPermit<'a, T>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.split_off().map(SharedPermit)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.0.len(), Some(self.0.len()))
    }
}

impl<T: Send + 'static> ExactSizeIterator for PermitIterator<'_, T> {}

impl<T: Send + 'static> FusedIterator for PermitIterator<'_, T> {}

/// A free slot of a [`SharedSender`]'s lane, together with a handle of that sender.
///
/// [`SharedSender::reserve_owned`] returns it. It borrows nothing, so it can move to another thread or task. Dropping
/// the permit gives the slot back.
#[must_use = "the slot is free again when the permit is dropped"]
pub struct OwnedPermit<T: Send + 'static>(Option<SharedSender<T>>);

impl<T: Send + 'static> OwnedPermit<T> {
    /// Sends a value, and returns the handle of the sender.
    ///
    /// # Blocking
    ///
    /// Never waits for a free slot. Can run a pass, as [`SharedPermit::send`] can.
    ///
    /// # Errors
    ///
    /// If the sender was [closed](SharedSender#closing) since the slot was reserved. The error returns the value.
    pub fn send(mut self, value: T) -> Result<SharedSender<T>, SendError<T>> {
        let sender = self.take_sender();
        Slots::kept(&sender.lane.queue, 1).send(None, value)?;
        Ok(sender)
    }

    /// Gives the slot back, and returns the handle of the sender.
    pub fn release(mut self) -> SharedSender<T> {
        let sender = self.take_sender();
        drop(Slots::kept(&sender.lane.queue, 1));
        sender
    }

    fn take_sender(&mut self) -> SharedSender<T> {
        self.0.take().expect("only a call that consumes the permit takes its sender")
    }
}

impl<T: Send + 'static> Drop for OwnedPermit<T> {
    fn drop(&mut self) {
        self.0.as_ref().inspect(|sender| drop(Slots::kept(&sender.lane.queue, 1)));
    }
}

impl<T: Send + 'static> fmt::Debug for SharedPermit<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedPermit").finish_non_exhaustive()
    }
}

impl<T: Send + 'static> fmt::Debug for PermitIterator<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PermitIterator").field("len", &self.len()).finish_non_exhaustive()
    }
}

impl<T: Send + 'static> fmt::Debug for OwnedPermit<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnedPermit").finish_non_exhaustive()
    }
}
