//! The order in which pipes take turns, for load balancing and for fair queueing.

use std::collections::VecDeque;

use crate::sp::message::PipeId;

/// Pipes that take turns. Only those with the lowest priority number get one.
///
/// ```
/// use mainspring::sp::{PipeId, protocol::Rotation};
///
/// let mut pipes = Rotation::default();
/// pipes.insert(PipeId(1), 8);
/// pipes.insert(PipeId(2), 8);
/// pipes.insert(PipeId(3), 16); // only a fallback
/// assert_eq!([pipes.turn(), pipes.turn(), pipes.turn()], [1, 2, 1].map(|id| Some(PipeId(id))));
/// ```
#[derive(Clone, Debug, Default)]
pub struct Rotation {
    /// Sorted by priority. Among equals, the pipe that has waited longest is first.
    pipes: VecDeque<(u8, PipeId)>,
}

impl Rotation {
    /// Adds a pipe behind those of the same priority. The pipe must not be in the rotation.
    pub fn insert(&mut self, pipe: PipeId, priority: u8) {
        let place = self.pipes.partition_point(|(other, _)| *other <= priority);
        self.pipes.insert(place, (priority, pipe));
    }

    /// Removes a pipe, if it is in the rotation.
    pub fn remove(&mut self, pipe: PipeId) {
        // From the back: a pipe mostly leaves right after its turn.
        if let Some(place) = self.pipes.iter().rposition(|(_, other)| *other == pipe) {
            self.pipes.remove(place);
        }
    }

    /// Returns the pipe whose turn it is, and moves it behind its equals.
    #[inline]
    pub fn turn(&mut self) -> Option<PipeId> {
        let &(priority, pipe) = self.pipes.front()?;
        if self.pipes.len() > 1 {
            self.pipes.pop_front();
            self.insert(pipe, priority);
        }
        Some(pipe)
    }

    /// Returns whether the rotation has no pipe.
    pub fn is_empty(&self) -> bool {
        self.pipes.is_empty()
    }
}
