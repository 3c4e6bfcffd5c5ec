//! Tells the user when a command waits for a member that it cannot reach.
//!
//! A member is *doubtful* if it has no connection, or a subscriber of it is behind and handles nothing. A connection
//! outlasts its link by the idle timeout, and a subscriber may only be slow. So a doubtful member is asked for its
//! statistics, and is named only if it does not answer.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::Duration;

use mainspring::node::{Node, NodeId, NodeStats};

use crate::command::terminal::say;

/// A member is asked when two looks in a row have found it doubtful.
const LOOK: Duration = Duration::from_secs(1);

/// The doubtful members, with the count of messages that each has handled.
type Doubtful = BTreeMap<NodeId, u64>;

/// Runs for as long as the process does.
pub(super) fn watch(node: &Node) -> ! {
    let mut before = Doubtful::new();
    let mut named = BTreeSet::<NodeId>::new();
    loop {
        thread::sleep(LOOK);
        let stats = node.stats();
        let now = doubtful(node, &stats);
        let stands_still = |id: &NodeId| now.contains_key(id) && now.get(id) == before.get(id);

        for id in named.extract_if(.., |id| !now.contains_key(id)) {
            if is_connected(&stats, &id) {
                say(format_args!("note: {id} is reached again"));
            }
        }

        let asked: Vec<_> =
            now.keys().filter(|id| stands_still(id) && !named.contains(id)).collect();
        if !asked.is_empty() {
            let answers = node.cluster_stats().wait();
            let still = doubtful(node, &node.stats());
            for id in asked {
                if still.get(id) == now.get(id) && answers.iter().all(|answer| answer.id != *id) {
                    let peer = stats.peers.iter().find(|peer| peer.id == *id);
                    let place =
                        peer.map(|peer| format!(" at {}", peer.address)).unwrap_or_default();
                    say(format_args!("note: waiting for {id}{place}, which is not reached"));
                    named.insert(id.clone());
                }
            }
        }
        before = now;
    }
}

fn doubtful(node: &Node, stats: &NodeStats) -> Doubtful {
    let unconnected = node.members().into_iter().filter(|id| !is_connected(stats, id));
    let mut found: Doubtful = unconnected.map(|id| (id, 0)).collect();

    let subscribers = stats.topics.iter().flat_map(|topic| &topic.subscribers);
    for behind in subscribers.filter(|it| it.handled < it.sent || it.waiting > 0) {
        *found.entry(behind.node.clone()).or_default() += behind.handled;
    }
    found
}

pub(super) fn is_connected(stats: &NodeStats, to: &NodeId) -> bool {
    stats.peers.iter().any(|peer| peer.id == *to && peer.round_trip.is_some())
}
