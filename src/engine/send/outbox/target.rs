//! `Target` and `GroupTarget`: name a receiver, or a group, to which an outbox sends. The table of targets has the
//! lanes.

use std::fmt;
use std::marker::PhantomData;

use super::any_box::AnyBox;
use crate::engine::lane::{LaneState, Producer};
use crate::engine::receive::Endpoint;
use crate::engine::send::group::Group;
use crate::engine::wait::Parker;
use crate::sync::{Arc, unique_id};

/// Names a receiver to which an [`Outbox`](super::Outbox) sends.
///
/// [`Outbox::add`](super::Outbox::add) returns it. It is valid for that outbox only, until
/// [`Outbox::remove`](super::Outbox::remove).
pub struct Target<T> {
    /// The index in the outbox's table.
    pub(super) index: u16,
    /// Differs for each target in the process, since an index is used again.
    pub(super) id: u64,
    pub(super) of: PhantomData<fn(T)>,
}

impl<T> Clone for Target<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Target<T> {}

impl<T> PartialEq for Target<T> {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl<T> Eq for Target<T> {}

impl<T> fmt::Debug for Target<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Target").field(&self.index).finish()
    }
}

/// Names a group to which an [`Outbox`](super::Outbox) sends.
///
/// [`Outbox::add_group`](super::Outbox::add_group) returns it. It is valid for that outbox only, until
/// [`Outbox::remove_group`](super::Outbox::remove_group).
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let engine = mainspring::Engine::new();
/// let shards = engine.group::<(&str, u32)>();
/// let mut members = [shards.subscribe(), shards.subscribe(), shards.subscribe()];
/// let mut out = engine.outbox();
/// let to_shards = out.add_group(&shards)?;
/// for (account, amount) in [("ada", 1), ("bob", 2), ("ada", 3)] {
///     out.send_keyed(to_shards, account, (account, amount))?;
/// }
/// out.send_all(to_shards, ("end of day", 0))?; // after all of these, for every member
/// drop(out);
/// for member in &mut members {
///     let received: Vec<_> = member.messages().map(|(_, message)| message).collect();
///     let of_ada = received.iter().filter(|(account, _)| *account == "ada").count();
///     assert!(of_ada == 0 || of_ada == 2); // equal keys go to the same member
///     assert_eq!(received.last(), Some(&("end of day", 0)));
/// }
/// # Ok(()) }
/// ```
pub struct GroupTarget<T> {
    /// The index in the outbox's table of groups.
    pub(super) index: usize,
    /// Differs for each target in the process, since an index is used again.
    pub(super) id: u64,
    pub(super) of: PhantomData<fn(T)>,
}

impl<T> Clone for GroupTarget<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for GroupTarget<T> {}

impl<T> PartialEq for GroupTarget<T> {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl<T> Eq for GroupTarget<T> {}

impl<T> fmt::Debug for GroupTarget<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("GroupTarget").field(&self.index).finish()
    }
}

/// An entry of the outbox's table of targets.
pub(super) struct TargetEntry {
    pub(super) id: u64,
    /// A [`TargetLane`] of any type. The [`Target`] remembers the type.
    lane: AnyBox,
    state: Arc<LaneState>,
    end_lane: fn(&mut AnyBox),
    /// The target was removed. The entry is free when the dispatcher has released the lane.
    pub(super) is_removed: bool,
}

impl TargetEntry {
    pub(super) fn new<T: Send + 'static>(lane: TargetLane<T>) -> Self {
        Self {
            id: unique_id(),
            state: lane.producer.lane().state().clone(),
            lane: AnyBox::new(lane),
            end_lane: |lane| lane.get_mut().into_iter().for_each(TargetLane::<T>::end),
            is_removed: false,
        }
    }

    pub(super) fn state(&self) -> &Arc<LaneState> {
        &self.state
    }

    /// Whether the entry can take another target.
    pub(super) fn is_free(&self) -> bool {
        self.is_removed && self.state.is_released()
    }

    /// Ends the lane, and removes the target.
    pub(super) fn remove(&mut self) {
        if !std::mem::replace(&mut self.is_removed, true) {
            (self.end_lane)(&mut self.lane);
        }
    }
}

/// Finds the lane to a target, if the target is valid.
#[inline]
pub(super) fn find_lane<T: Send + 'static>(
    targets: &mut [TargetEntry],
    target: Target<T>,
) -> Option<&mut TargetLane<T>> {
    let entry = targets.get_mut(usize::from(target.index))?;
    if entry.id != target.id || entry.is_removed {
        return None;
    }
    entry.lane.get_mut()
}

pub(super) struct TargetLane<T: Send + 'static> {
    pub(super) producer: Producer<T>,
    pub(super) to: Recipients<T>,
}

/// The receivers that read a lane.
pub(super) enum Recipients<T: Send + 'static> {
    Receiver { endpoint: Arc<Endpoint>, key: u32, parker: Arc<Parker> },
    Group(Group<T>),
}

impl<T: Send + 'static> TargetLane<T> {
    fn end(&mut self) {
        match &self.to {
            Recipients::Receiver { endpoint, key, .. } => {
                endpoint.end_lane(&mut self.producer, *key);
            }
            Recipients::Group(group) => group.state.end_lane(&mut self.producer),
        }
    }

    /// Whether the lane has one receiver, which seems to be parked.
    pub(super) fn is_receiver_parked(&self) -> bool {
        matches!(&self.to, Recipients::Receiver { parker, .. } if parker.has_waiter())
    }

    /// Whether nothing more can be sent.
    pub(super) fn is_closed(&self) -> bool {
        self.producer.is_closed() || self.producer.state().is_closed()
    }
}
