//! Tells the user when a command waits for a member that it cannot reach.
//!
//! A member is *doubtful* if it has no connection, or a subscriber of it is behind and handles nothing. A connection
//! outlasts its link by the idle timeout, and a subscriber may only be slow. So a doubtful member is asked for its
//! statistics, and is named only if it does not answer.
//!
//! The note comes after about five seconds, also with `--quiet`.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::Duration;

use mainspring::node::{Node, NodeId, NodeStats};

use crate::command::terminal::say;

/// How often the members are looked at.
const LOOK: Duration = Duration::from_secs(1);
/// After so many further looks without a change, a doubtful member is asked. The question takes up to three seconds.
const LOOKS_CONNECTED: u32 = 1;
/// A member without a connection cannot be asked, and a new one needs time to connect.
const LOOKS_UNCONNECTED: u32 = 4;

/// The doubtful members, with the count of messages that each has handled.
type Doubtful = BTreeMap<NodeId, u64>;

/// Runs for as long as the process does.
pub(super) fn watch(node: &Node) -> ! {
    let mut before = Doubtful::new();
    let mut unchanged = BTreeMap::<NodeId, u32>::new();
    let mut named = BTreeSet::<NodeId>::new();
    loop {
        thread::sleep(LOOK);
        let stats = node.stats();
        let now = doubtful(node, &stats);
        let stands_still = now.keys().filter(|id| now.get(id) == before.get(id));
        let count_look = |id: &NodeId| (id.clone(), unchanged.get(id).map_or(1, |looks| looks + 1));
        unchanged = stands_still.map(count_look).collect();

        for id in named.extract_if(.., |id| before.get(id) != now.get(id)) {
            if is_connected(&stats, &id) {
                say(format_args!("note: {id} is reached again"));
            }
        }

        let patience =
            |id| if is_connected(&stats, id) { LOOKS_CONNECTED } else { LOOKS_UNCONNECTED };
        let due = unchanged.iter().filter(|(id, looks)| **looks >= patience(id));
        let asked: Vec<_> = due.map(|(id, _)| id).filter(|id| !named.contains(id)).collect();
        if !asked.is_empty() {
            // The question goes to all nodes. In a large cluster that starts, each of them has members to connect.
            let can_ask = asked.iter().any(|id| is_connected(&stats, id));
            let answers = if can_ask { node.cluster_stats().wait() } else { Vec::new() };
            let still = doubtful(node, &node.stats());
            for id in asked {
                if still.get(id) == now.get(id) && answers.iter().all(|answer| answer.id != *id) {
                    say_waiting(&stats, id);
                    named.insert(id.clone());
                }
            }
        }
        before = now;
    }
}

fn say_waiting(stats: &NodeStats, id: &NodeId) {
    let peer = stats.peers.iter().find(|peer| peer.id == *id);
    let place = peer.map(|peer| format!(" at {}", peer.address)).unwrap_or_default();
    say(format_args!("note: waiting for {id}{place}, which is not reached"));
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
