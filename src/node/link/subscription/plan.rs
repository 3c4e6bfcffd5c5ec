//! `Plan`: what a subscriber has chosen beyond its topic.

use std::hash::Hasher;

use fnv::FnvHasher;

use crate::Seq;
use crate::node::NodeId;
use crate::node::wire::PoolTerms;

#[derive(Clone, Debug, Default)]
pub(crate) struct Plan {
    pub(crate) id: Option<String>,
    pub(crate) pool: Option<PoolTerms>,
    /// The starting numbers, by publisher.
    pub(crate) starts: Vec<(NodeId, Seq)>,
    /// The other publishers begin with what they retain.
    pub(crate) wants_retained: bool,
}

/// Where a subscriber begins with the messages of one node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Start {
    pub(crate) after: Seq,
    /// The subscriber is told if it lacks a message above that number.
    pub(crate) is_exact: bool,
}

impl Plan {
    /// Whether the subscriber asks for retained messages.
    pub(crate) fn has_start(&self) -> bool {
        self.wants_retained || !self.starts.is_empty()
    }

    /// None if the subscriber begins with the next message of this node.
    pub(crate) fn start_at(&self, node: &NodeId) -> Option<Start> {
        let exact = |after| Start { after, is_exact: true };
        if let Some((_, after)) = self.starts.iter().rfind(|(named, _)| named == node) {
            return Some(exact(*after));
        }
        // All messages of a later run come after the starting number.
        if self.starts.iter().any(|(named, _)| named.is_earlier_run_of(node)) {
            return Some(exact(Seq::ZERO));
        }
        self.wants_retained.then_some(Start { after: Seq::ZERO, is_exact: false })
    }
}

/// The id of a subscription in the group or pool of each node, which decides over its share of the keys.
pub(crate) fn share(id: Option<&str>, node: &NodeId, subscription: u64) -> u64 {
    // FNV-1a. The group mixes it further.
    let mut hasher = FnvHasher::default();
    if let Some(id) = id {
        hasher.write(id.as_bytes());
    } else {
        hasher.write(node.short_name().as_bytes());
        hasher.write(&node.life().to_le_bytes());
        hasher.write(&subscription.to_le_bytes());
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::{NodeId, share};

    /// Nodes of all versions have to send a key to the same subscription.
    #[test]
    fn subscriptions_keep_their_shares() {
        let (early, late) = (NodeId::new("a", 1), NodeId::new("trader-7", 1_700_000_000_000_000));
        assert_eq!(share(None, &early, 0), 0x2909_9ddd_133b_47cd);
        assert_eq!(share(None, &late, 42), 0x0a49_863d_8d4a_7875);
        assert_eq!(share(Some("a"), &late, 42), 0xaf63_dc4c_8601_ec8c);
    }
}
