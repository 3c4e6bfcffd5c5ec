//! Groups as targets of an outbox: the methods that send to all members, or to one of them.

use std::hash::Hash;
use std::marker::PhantomData;

use super::Outbox;
use super::forms::Recipient;
use super::group_routes::{GroupEntry, GroupRoutes, Selection};
use super::key_hash::hash;
use super::target::GroupTarget;
use crate::engine::driver::Form;
use crate::engine::error::{AddressError, SendError, TrySendError};
use crate::engine::send::group::Group;

impl Outbox {
    /// Adds a group as a target, so that the outbox can send to its members.
    ///
    /// The outbox becomes a source of each member now. It becomes a source of later members with its next message to
    /// the group. When a member leaves the group, the outbox stops being its source with the next message to the group.
    /// The member still gets what was sent to it alone.
    ///
    /// A [skipping member](Group::subscribe_skipping) gets only messages to all, so the first of these makes the outbox
    /// its source.
    ///
    /// Each member counts as a target, of which an outbox has at most 65,535. If there are too many, this call
    /// succeeds, and the calls that send to the group return [`TooMany`](crate::Reason::TooMany).
    ///
    /// # Blocking
    ///
    /// Unites the [shards](crate::manual::how_it_works#words) of the outbox and the group, for good.
    /// Waits while another thread runs a pass of either.
    ///
    /// # Errors
    ///
    /// [`Foreign`](AddressError::Foreign) if the group belongs to another engine.
    pub fn add_group<T: Send + 'static>(
        &mut self,
        group: &Group<T>,
    ) -> Result<GroupTarget<T>, AddressError> {
        if !self.shard.is_of_same_engine(group.shard()) {
            return Err(AddressError::Foreign);
        }
        let _united = self.shard.unite(group.shard());
        let entry = GroupEntry::new(GroupRoutes::new(group));
        let free = self.groups.iter().position(GroupEntry::is_removed);
        let index = free.unwrap_or(self.groups.len());
        let target = GroupTarget { index, id: entry.id, of: PhantomData };
        match self.groups.get_mut(index) {
            Some(free) => *free = entry,
            None => self.groups.push(entry),
        }
        // If there are too many targets, the next call that sends returns the error.
        self.refresh_members(target).ok();
        Ok(target)
    }

    /// Removes a group. Its members still get what was sent to them.
    ///
    /// Returns false if the group is not a target of this outbox.
    pub fn remove_group<T: Send + 'static>(&mut self, group: GroupTarget<T>) -> bool {
        let Ok(routes) = self.routes(group) else { return false };
        let targets = routes.take_targets();
        self.groups[group.index].remove();
        for target in targets {
            self.remove(target);
        }
        true
    }

    /// Sends a value to the member that `key` selects; waits while the outbox or the member's lane is full.
    ///
    /// Equal keys select the same member, as long as the members stay the same. When a member leaves, only its keys
    /// move to others. When a receiver joins, keys move only to the new member.
    ///
    /// The selection depends on the key's [`Hash`], and on how many receivers had joined the group before each member,
    /// or on the member's [id](Group::subscribe_as). So it is the same in each run of a program.
    ///
    /// The selection takes time for each member.
    ///
    /// ```
    /// let engine = mainspring::Engine::new();
    /// let group = engine.group();
    /// let workers = [group.subscribe(), group.subscribe()];
    /// let mut outbox = engine.outbox();
    /// let to_workers = outbox.add_group(&group)?;
    /// outbox.send_keyed(to_workers, "account 7", 100)?;
    /// outbox.send_keyed(to_workers, "account 7", -30)?;
    /// drop(outbox);
    /// assert!(workers.map(|mut worker| worker.messages().count()).contains(&2));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the member's lane is full, until the member reads, and while the outbox is full, until
    /// its earlier messages have their sequence numbers.
    ///
    /// # Errors
    ///
    /// [`NoMember`](crate::Reason::NoMember) if the group has no member. Another [reason](crate::Reason) if there are
    /// too many targets, the outbox is [closed](Self#closing), or the group is not one of this outbox. The error
    /// returns the value.
    #[inline]
    pub fn send_keyed<T, K>(
        &mut self,
        group: GroupTarget<T>,
        key: &K,
        value: T,
    ) -> Result<(), SendError<T>>
    where
        T: Send + 'static,
        K: Hash + ?Sized,
    {
        self.send_to_one(group, value, Selection::Key(hash(key)))
    }

    /// Sends a value to the member that `key` selects, if the outbox and the member's lane are not full.
    ///
    /// [`send_keyed`](Self::send_keyed) tells how a key selects a member.
    ///
    /// # Blocking
    ///
    /// Does not wait for the receiver. If either is full, the call runs one pass, and the passes that are requested
    /// meanwhile; if another thread holds the same shard, the call may wait for the end of the next pass.
    ///
    /// # Errors
    ///
    /// [`Full`](TrySendError::Full) if the outbox or the lane is full, and [`NoMember`](TrySendError::NoMember) if the
    /// group has no member. Another variant if there are too many targets, the outbox is [closed](Self#closing), or the
    /// group is not one of this outbox. The error returns the value.
    pub fn try_send_keyed<T, K>(
        &mut self,
        group: GroupTarget<T>,
        key: &K,
        value: T,
    ) -> Result<(), TrySendError<T>>
    where
        T: Send + 'static,
        K: Hash + ?Sized,
    {
        self.try_send_to(Recipient::Member(group, Selection::Key(hash(key))), value)
    }

    /// Sends a value to the member whose turn is next; waits while the lanes to all members are full.
    ///
    /// A member whose lane is full is skipped.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lanes to all members are full, until one member reads, and while the outbox is full,
    /// until its earlier messages have their sequence numbers.
    ///
    /// # Errors
    ///
    /// [`NoMember`](crate::Reason::NoMember) if the group has no member. Another [reason](crate::Reason) if there are
    /// too many targets, the outbox is [closed](Self#closing), or the group is not one of this outbox. The error
    /// returns the value.
    #[inline]
    pub fn send_next<T: Send + 'static>(
        &mut self,
        group: GroupTarget<T>,
        value: T,
    ) -> Result<(), SendError<T>> {
        self.send_to_one(group, value, Selection::Next)
    }

    /// Sends a value to the next member whose lane is not full, if there is one and the outbox is not full.
    ///
    /// # Blocking
    ///
    /// Does not wait for a member. If there is no free slot, the call runs one pass, and the passes that are requested
    /// meanwhile; if another thread holds the same shard, the call may wait for the end of the next pass.
    ///
    /// # Errors
    ///
    /// [`Full`](TrySendError::Full) if the outbox or the lanes to all members are full, and
    /// [`NoMember`](TrySendError::NoMember) if the group has no member. Another variant if there are too many targets,
    /// the outbox is [closed](Self#closing), or the group is not one of this outbox. The error returns the value.
    pub fn try_send_next<T: Send + 'static>(
        &mut self,
        group: GroupTarget<T>,
        value: T,
    ) -> Result<(), TrySendError<T>> {
        self.try_send_to(Recipient::Member(group, Selection::Next), value)
    }

    /// Sends a value to all members, with one sequence number; waits while the outbox or the lane is full.
    ///
    /// The lane to all members holds each message once. If the group has no member, the message gets its sequence
    /// number and is gone.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane is full, until the slowest member reads, and while the outbox is full, until
    /// its earlier messages have their sequence numbers.
    ///
    /// # Errors
    ///
    /// If there are too many targets, the outbox is [closed](Self#closing), or the group is not one of this outbox. The
    /// error returns the value.
    ///
    /// # Panics
    ///
    /// The call can drop old messages, which all members have read. If the destructor of one panics, so does the call,
    /// and the value to be sent is dropped. The outbox remains usable.
    pub fn send_all<T>(&mut self, group: GroupTarget<T>, value: T) -> Result<(), SendError<T>>
    where
        T: Clone + Send + Sync + 'static,
    {
        match self.target_for_all(group) {
            Ok(target) => self.send(target, value),
            Err(reason) => Err(SendError { value, reason }),
        }
    }

    /// Sends a value to all members, with one sequence number, if the outbox and the lane are not full.
    ///
    /// # Blocking
    ///
    /// Does not wait for the receiver. If either is full, the call runs one pass, and the passes that are requested
    /// meanwhile; if another thread holds the same shard, the call may wait for the end of the next pass.
    ///
    /// # Errors
    ///
    /// [`Full`](TrySendError::Full) if the outbox or the lane is full. Another variant if there are too many targets,
    /// the outbox is [closed](Self#closing), or the group is not one of this outbox. The error returns the value.
    ///
    /// # Panics
    ///
    /// The call can drop old messages, which all members have read. If the destructor of one panics, so does the call,
    /// and the value to be sent is dropped. The outbox remains usable.
    pub fn try_send_all<T>(
        &mut self,
        group: GroupTarget<T>,
        value: T,
    ) -> Result<(), TrySendError<T>>
    where
        T: Clone + Send + Sync + 'static,
    {
        match self.target_for_all(group) {
            Ok(target) => self.try_send(target, value),
            Err(reason) => Err(SendError { value, reason }.into()),
        }
    }

    /// Sends to the selected member. If its receiver was dropped meanwhile, selects another one.
    #[inline(always)]
    fn send_to_one<T: Send + 'static>(
        &mut self,
        group: GroupTarget<T>,
        value: T,
        selection: Selection,
    ) -> Result<(), SendError<T>> {
        let Some(writer) = self.select_at_once(group, selection) else {
            return self.wait_and_send_to_one(group, value, selection);
        };
        writer.send(value).or_else(|error| self.send_to_another(group, error, selection))
    }

    /// Sends a value once more, if its member has gone.
    #[cold]
    fn send_to_another<T: Send + 'static>(
        &mut self,
        group: GroupTarget<T>,
        error: SendError<T>,
        selection: Selection,
    ) -> Result<(), SendError<T>> {
        if !self.has_lost_member(error.reason) {
            return Err(error);
        }
        self.invalidate_members(group);
        self.wait_and_send_to_one(group, error.value, selection)
    }

    #[cold]
    #[inline(never)]
    fn wait_and_send_to_one<T: Send + 'static>(
        &mut self,
        group: GroupTarget<T>,
        value: T,
        selection: Selection,
    ) -> Result<(), SendError<T>> {
        let sent = self.send_as(Form::Thread(None), Recipient::Member(group, selection), value);
        sent.map_err(|(refusal, value)| refusal.into_error(value))
    }
}
