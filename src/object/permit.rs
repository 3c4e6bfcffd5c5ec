//! `NodePermit`: the time for which a node of a cluster with a quorum may have sinks.
//!
//! ```text
//!   voters ──a vote each──▶ home ──what is left of its permit──▶ member
//! ```
//!
//! A voter gives its vote to no other home for the time of a lease. The home has a permit while a majority of the votes
//! lasts. A node counts from before it has asked, and a little less than it was given. So a permit ends before the
//! promises on which it rests.

use std::collections::BTreeSet;
use std::hash::Hasher;
use std::time::Duration;

use crate::sync::Mutex;

/// The settings of a quorum. All nodes of a cluster have the same ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Quorum {
    /// The names of nodes.
    pub(super) voters: BTreeSet<String>,
    pub(super) lease: Duration,
}

impl Quorum {
    /// What nodes compare. The hashed bytes are part of the wire, and must not change.
    pub(super) fn digest(&self) -> u64 {
        let mut hasher = fnv::FnvHasher::default();
        hasher.write(&self.lease.as_nanos().to_le_bytes());
        for voter in &self.voters {
            hasher.write(voter.as_bytes());
            hasher.write(&[0xff]); // no text has this byte
        }
        hasher.finish()
    }
}

pub(super) struct NodePermit {
    pub(super) quorum: Quorum,
    /// In the time since boot. It changes only under the table's lock.
    pub(super) until: Mutex<Duration>,
}

/// The end of a promise for `time`, as the node that has `asked` counts it.
///
/// The node counts 2 % less, for clocks whose rates differ by up to 1 %.
pub(super) fn end_of(asked: Duration, time: Duration) -> Duration {
    asked + time - time / 50
}
