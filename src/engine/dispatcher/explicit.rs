//! Explicit sequence numbers: in a follower, each message comes with its number.
//!
//! The dispatcher then polls its sources and wakes its receivers as always. But it assigns nothing: an
//! [`ExplicitOrder`] hands the messages out, and moves the clock. `branches/follower.rs` has that order.

use super::Dispatcher;
use super::destinations::Destinations;
use super::sequencer::Sequencer;
use super::source::{SourceKind, SourceState};
use super::sources::Sources;
use crate::engine::board::Board;
use crate::engine::lane::{ExplicitSeqs, Readers};
use crate::sync::Arc;

/// Hands out messages in the order of the numbers that they come with.
pub(crate) trait ExplicitOrder: Send {
    /// Adds a lane to the shard's sources, unless its receiver has gone.
    fn add(&mut self, seqs: Arc<ExplicitSeqs>, readers: Readers, shard: &mut ShardParts<'_>);

    /// Notes that a receiver has gone.
    fn abandon(&mut self, destination: usize, sources: &Sources);

    /// Hands out what no lower number can precede any more. Empties `work`, the sources that have published.
    fn run(&mut self, work: &mut Vec<usize>, shard: &mut ShardParts<'_>);
}

/// The parts of the dispatcher that an [`ExplicitOrder`] needs.
pub(crate) struct ShardParts<'a> {
    pub(crate) board: &'a Board<Dispatcher>,
    pub(crate) sequencer: &'a mut Sequencer,
    pub(crate) sources: &'a mut Sources,
    pub(crate) destinations: &'a mut Destinations,
    /// The generation of the topology that the dispatcher has applied.
    pub(crate) generation: u64,
}

impl Dispatcher {
    /// Returns the order of a follower, the sources that this pass has collected, and the parts. None in an engine.
    #[inline]
    pub(super) fn explicit_order(
        &mut self,
    ) -> Option<(&mut dyn ExplicitOrder, &mut Vec<usize>, ShardParts<'_>)> {
        let Self { order, work, board, sequencer, sources, destinations, changes, .. } = self;
        let generation = changes.generation();
        let parts = ShardParts { board, sequencer, sources, destinations, generation };
        Some((order.as_deref_mut()?, work, parts))
    }
}

impl SourceState {
    /// Reads how far the writer has come. True if it has published a message, has ended, or has advanced from `before`.
    pub(super) fn poll_explicit(&mut self, before: u64, pass: u64) -> bool {
        // In this order: the tail then covers every message that was published before the advance.
        let advanced = self.state.advanced_to();
        let (tail, ended) = self.state.published();
        if (advanced, tail, ended) == (before, self.tail, self.ended) {
            return false;
        }
        if let SourceKind::Explicit { advanced: polled } = &mut self.kind {
            *polled = advanced;
        }
        (self.tail, self.ended, self.active_pass) = (tail, ended, pass);
        true
    }
}
