//! `Earlier`: what a topic has sent to subscriptions that have ended, so that the counter of a node does not fall.

use std::collections::VecDeque;

use crate::node::identity::{Name, NodeId};
use crate::node::peers::remember;

/// A count of messages for each name of a node, the latest change last. Of many names, it forgets the oldest.
#[derive(Debug, Default)]
pub(in crate::node) struct Earlier(VecDeque<(Name, u64)>);

impl Earlier {
    /// A subscription has ended after so many messages.
    pub(in crate::node) fn add(&mut self, node: &NodeId, sent: u64) {
        if sent > 0 {
            let total = self.of(node) + sent;
            self.0.retain(|(name, _)| *name != node.name);
            remember(&mut self.0, (node.name.clone(), total));
        }
    }

    /// Returns the count for all runs of a node.
    pub(in crate::node) fn of(&self, node: &NodeId) -> u64 {
        self.0.iter().find(|(name, _)| *name == node.name).map_or(0, |(_, sent)| *sent)
    }
}
