//! `FollowerGroup`: a group of a follower's receivers.

use std::fmt;

use super::forwarder::Forwarder;
use crate::engine::error::AddressError;
use crate::engine::lane::Lane;
use crate::engine::receive::{Address, Receiver};
use crate::engine::send::Group;
use crate::sync::Arc;

/// A set of receivers of one type, to all of which a [`Forwarder`] can forward.
///
/// [`Follower::group`](super::Follower::group) creates it. This is a handle: clones are the same group.
///
/// It works like a [`Group`] of an engine, with these differences:
///
/// - A member that joins gets what is forwarded after it has joined. A member that leaves gets what was settled before.
/// - A member gets each number once. If a forwarder to the group has forwarded a number, a forwarder to the member
///   cannot, nor the other way round ([`Duplicate`](crate::ForwardReason::Duplicate)).
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use mainspring::Follower;
/// use mainspring::error::ForwardReason;
/// let follower = Follower::new();
/// let quotes = follower.group::<&str>();
/// let (mut first, mut second) = (quotes.subscribe(), quotes.subscribe());
/// let mut all = quotes.forwarder();
/// let mut alone = follower.forwarder(&first.address())?;
/// alone.advance(7.into())?;
/// all.forward(7.into(), "1.25")?;
/// assert_eq!(first.recv()?, (7.into(), "1.25"));
/// assert_eq!(second.recv()?, (7.into(), "1.25"));
/// alone.forward(8.into(), "for the first")?;
/// let error = all.forward(8.into(), "for both").unwrap_err();
/// assert_eq!(error.reason, ForwardReason::Duplicate);
/// # Ok(()) }
/// ```
pub struct FollowerGroup<T: Send + 'static> {
    group: Group<T>,
}

impl<T: Send + 'static> FollowerGroup<T> {
    pub(super) fn new(group: Group<T>) -> Self {
        Self { group }
    }

    /// Creates a receiver, and makes it a member.
    ///
    /// It gets what is forwarded after the call. It gets nothing that was forwarded before, even if the follower
    /// delivers that later.
    pub fn subscribe(&self) -> Receiver<T> {
        self.group.subscribe()
    }

    /// Makes a receiver of the follower a member. A member stays one.
    ///
    /// # Errors
    ///
    /// [`Foreign`](AddressError::Foreign) if the receiver belongs to another follower or engine, and
    /// [`Closed`](AddressError::Closed) if it was dropped, or has closed because its last forwarder was dropped.
    pub fn join(&self, receiver: &Address<T>) -> Result<(), AddressError> {
        self.group.join(receiver)
    }

    /// Ends a membership. The receiver still gets what was settled before. False if it is no member.
    pub fn leave(&self, member: &Address<T>) -> bool {
        self.group.leave(member)
    }

    /// Ends a membership at once. The receiver loses the group's messages that it has not read: see [`Group::remove`].
    ///
    /// Returns false if the receiver is no member.
    pub fn remove(&self, member: &Address<T>) -> bool {
        self.group.remove(member)
    }

    /// Creates a forwarder to all members. It joins above the numbers that are settled: see [`Forwarder::passed`].
    pub fn forwarder(&self) -> Forwarder<T>
    where
        T: Clone + Sync,
    {
        let lane = Lane::broadcast(self.group.capacity(), Arc::default(), None);
        Forwarder::to_group(self.group.clone(), lane)
    }

    /// Returns the members, in the order in which they joined.
    pub fn members(&self) -> Vec<Address<T>> {
        self.group.members()
    }

    /// Returns how many members there are.
    pub fn len(&self) -> usize {
        self.group.len()
    }

    /// Returns whether there is no member.
    pub fn is_empty(&self) -> bool {
        self.group.is_empty()
    }

    /// Returns the group's name, if it has one.
    pub fn name(&self) -> Option<&str> {
        self.group.name()
    }
}

impl<T: Send + 'static> Clone for FollowerGroup<T> {
    fn clone(&self) -> Self {
        Self { group: self.group.clone() }
    }
}

impl<T: Send + 'static> fmt::Debug for FollowerGroup<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FollowerGroup")
            .field("name", &self.name())
            .field("members", &self.len())
            .finish_non_exhaustive()
    }
}
