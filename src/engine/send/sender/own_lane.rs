//! `OwnLane`: the lane of a `Sender`, from its join to its end. It can serve several clones, one after the other.

use crate::engine::dispatcher::Change;
use crate::engine::driver::Shard;
use crate::engine::error::AddressError;
use crate::engine::lane::{Lane, LaneState};
use crate::engine::receive::{Endpoint, OutgoingLane};
use crate::engine::send::writer::Writer;
use crate::sync::{Arc, Budget};

/// A silent lane takes about so many bytes beside its slots: its state, its entries, its reservations and its cells.
const LANE_BYTES: usize = 4096;

/// A lane to one receiver, with its write end. Dropping it ends the lane.
pub(crate) struct OwnLane<T: Send + 'static> {
    pub(crate) writer: Writer<T>,
    /// The lane's key at the receiver.
    key: u32,
    pub(super) endpoint: Arc<Endpoint>,
}

impl<T: Send + 'static> OwnLane<T> {
    /// Opens a lane with at least so many slots. Each of its senders gets the receiver's capacity of them.
    pub(super) fn open(
        shard: &Arc<Shard>,
        endpoint: &Arc<Endpoint>,
        slots: usize,
    ) -> Result<Self, AddressError> {
        let place = |state| shard.engine.place_lane(state);
        let lane = Lane::placed(slots, endpoint.capacity, endpoint.inbox.clone(), place);
        let joining = |lane, recipient| Change::AddSender { lane, to: Some(recipient) };
        Ok(Self::new(endpoint.open_lane(shard, lane, joining)?, shard, endpoint))
    }

    /// [Opens](Self::open) a lane, or else makes one that is closed from the beginning.
    #[inline(never)]
    pub(super) fn open_or_closed(
        shard: &Arc<Shard>,
        endpoint: &Arc<Endpoint>,
        slots: usize,
    ) -> Self {
        Self::open(shard, endpoint, slots).unwrap_or_else(|_| {
            let closed = Self::new(OutgoingLane::closed(endpoint.capacity), shard, endpoint);
            // The lane is a source all the same, for gates and fences.
            shard.submit_change(Change::AddSender { lane: closed.state().clone(), to: None });
            closed
        })
    }

    fn new(outgoing: OutgoingLane<T>, shard: &Arc<Shard>, endpoint: &Arc<Endpoint>) -> Self {
        let OutgoingLane { producer, key } = outgoing;
        Self { writer: Writer::new(shard.clone(), producer), key, endpoint: endpoint.clone() }
    }

    #[inline]
    pub(crate) fn state(&self) -> &Arc<LaneState> {
        self.writer.producer.lane().state()
    }

    /// Returns about how much memory a lane with so many slots allocates.
    pub(super) fn bytes_with(slots: usize) -> usize {
        slots.saturating_mul(size_of::<T>()).saturating_add(LANE_BYTES)
    }

    /// Returns about how much memory the lane has allocated.
    pub(super) fn bytes(&self) -> usize {
        Self::bytes_with(self.writer.producer.lane().capacity())
    }

    /// Returns about how much of that memory the lane can have written to.
    pub(super) fn used_bytes(&self) -> usize {
        Self::bytes_with(self.writer.producer.ring_len() as usize)
    }

    /// Whether the lane is not closed, and its sender has left nothing in it but messages.
    pub(super) fn is_reusable(&self) -> bool {
        let state = self.writer.producer.state();
        let has_forgotten_future = state.is_stamping() || state.parker().has_own_waiter();
        state.stalls.get() == 0 && !has_forgotten_future && !self.writer.is_closed()
    }

    /// Gives the lane to a clone. False if it is closed, or has no whole capacity of free slots.
    pub(super) fn try_take_over(&mut self) -> bool {
        self.writer.budget = Budget::default();
        !self.writer.is_closed() && self.writer.producer.try_take_over()
    }
}

impl<T: Send + 'static> Drop for OwnLane<T> {
    fn drop(&mut self) {
        let Self { writer, key, endpoint } = self;
        endpoint.end_lane(&mut writer.producer, *key);
        let lane = writer.producer.lane().state();
        if lane.has_bell() {
            writer.shard.post_end(lane, &endpoint.inbox);
            writer.shard.note_end();
        } else {
            writer.announce_end();
        }
    }
}
