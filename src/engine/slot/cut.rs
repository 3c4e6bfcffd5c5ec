//! `Cut`: reads many slots at one sequence number.

use std::fmt;

use super::SlotInner;
use super::latest::Latest;
use super::version::Snapshot;
use crate::engine::clock::Seq;
use crate::engine::driver::Shard;
use crate::engine::error::{AddressError, CutError};
use crate::sync::{Arc, READ_POINTS_MAX};

/// Reads any number of slots of an engine as they were at one sequence number, while publishers continue.
///
/// Of each slot it reads the newest state with a number up to that of the cut. Of states that were published
/// [together](crate::publish_all) it reads all or none. [`Engine::cut`](crate::Engine::cut) creates a cut.
///
/// Further slots can be read at the same number as long as the cut lives. To take a cut touches no slot and blocks no
/// publisher.
///
/// # Memory
///
/// For each cut, a slot keeps at most one state more than it has anyway: the one that was current at the cut's number.
/// An engine has at most 64 cuts at a time.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let engine = mainspring::Engine::new();
/// let (left, right) = (engine.slot(), engine.slot());
/// let (mut a, mut b) = (left.publisher(), right.publisher());
/// mainspring::publish_all(&mut [a.stage(60), b.stage(40)])?;
/// let cut = engine.cut()?;
/// mainspring::publish_all(&mut [a.stage(0), b.stage(100)])?;
///
/// let (left, right) = (left.latest(), right.latest());
/// let sum = *cut.read(&left)?.unwrap() + *cut.read(&right)?.unwrap();
/// assert_eq!(sum, 100);
/// assert_eq!(*cut.read(&left)?.unwrap(), 60);
/// # Ok(()) }
/// ```
pub struct Cut {
    shard: Arc<Shard>,
    read_point: usize,
    at: Seq,
}

impl Cut {
    pub(crate) fn new(shard: &Arc<Shard>) -> Result<Self, CutError> {
        let (read_point, at) = shard
            .global
            .read_points
            .acquire(shard.clock())
            .ok_or(CutError::TooMany(READ_POINTS_MAX))?;
        Ok(Self { shard: shard.clone(), read_point, at })
    }

    /// Takes a cut that shows no state older than these handles have [read](Latest::read).
    ///
    /// Its number is that of the clock, as with [`Engine::cut`](crate::Engine::cut). The call needs no engine handle.
    ///
    /// # Errors
    ///
    /// If `slots` is empty or of several engines, or if the engine has as many cuts as it can have.
    pub fn take<T: Send + Sync + 'static>(slots: &[&Latest<T>]) -> Result<Self, CutError> {
        let first = slots.first().ok_or(CutError::NoSlot)?;
        let shard = &first.slot().shard;
        if slots.iter().any(|slot| !slot.slot().shard.is_of_same_engine(shard)) {
            return Err(CutError::Foreign);
        }
        Self::new(shard)
    }

    /// Returns the sequence number of the cut.
    pub fn seq(&self) -> Seq {
        self.at
    }

    /// Returns the newest state of a slot with a number up to the cut's; none if there was none.
    ///
    /// This is wait-free. It takes a step for each state that was published since and is still in the slot.
    ///
    /// # Errors
    ///
    /// [`Foreign`](AddressError::Foreign) if the slot belongs to another engine.
    pub fn read<T: Send + Sync + 'static>(
        &self,
        slot: &Latest<T>,
    ) -> Result<Option<Snapshot<T>>, AddressError> {
        self.read_inner(slot.slot())
    }

    pub(crate) fn read_inner<T, W, H>(
        &self,
        slot: &SlotInner<T, W, H>,
    ) -> Result<Option<Snapshot<T>>, AddressError> {
        let is_own = slot.shard.is_of_same_engine(&self.shard);
        is_own.then(|| slot.versions.at(self.at, self.shard.clock())).ok_or(AddressError::Foreign)
    }

    /// Returns, for each of several slots, the newest state with a number up to the cut's.
    ///
    /// # Errors
    ///
    /// [`Foreign`](AddressError::Foreign) if a slot belongs to another engine.
    pub fn read_all<T: Send + Sync + 'static>(
        &self,
        slots: &[&Latest<T>],
    ) -> Result<Vec<Option<Snapshot<T>>>, AddressError> {
        slots.iter().map(|slot| self.read(slot)).collect()
    }
}

impl Drop for Cut {
    /// Drops the states that slots have kept for this cut alone.
    fn drop(&mut self) {
        self.shard.global.read_points.release(self.read_point);
    }
}

impl fmt::Debug for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cut").field("seq", &self.at).finish_non_exhaustive()
    }
}
