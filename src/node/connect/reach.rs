//! Asks all nodes, again and again, until something holds for each of them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::serve::ask_for_stats;
use crate::base::RetryPauses;
use crate::node::core::Core;
use crate::node::peers::Peer;
use crate::node::start_up::START_UP_TIME;
use crate::node::{NodeId, NodeStats};
use crate::sync::Waiting;

/// The pauses between two rounds.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(200);
/// How long a new node asks for subscriptions. By default, a member that was killed is declared dead before that.
const ASKING_MAX: Duration = Duration::from_secs(30);

/// Why a wait for all nodes has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Unreached {
    /// The time is up. These nodes do not answer, or a subscription between them and this node is refused.
    #[error("not reached in time: {}", Vec::from_iter(.0.iter().map(NodeId::name)).join(", "))]
    Nodes(Vec<NodeId>),
    /// The time is up, and an address to [join](crate::node::Builder::join) is still being dialled.
    #[error("an address to join has not answered in time")]
    Joining,
    /// This node has left, or the receiver does not subscribe to the topic.
    #[error("the node has left, or the subscription has ended")]
    Ended,
}

/// Waits until `holds` says yes for each node that this node knows, or that one of those is connected to. The wait
/// fails when `goes_on` says no.
pub(in crate::node) fn wait_for_all(
    core: &Arc<Core>,
    within: Duration,
    goes_on: impl Fn() -> bool + Send + Sync + 'static,
    holds: impl Fn(&Arc<Peer>, &NodeStats) -> bool + Send + Sync + 'static,
) -> Waiting<Result<(), Unreached>> {
    let (mut done, result) = tokio::sync::oneshot::channel();
    let node = core.clone();
    core.tasks.spawn(async move {
        let mut missing = BTreeSet::new();
        let asking = async {
            node.transport.first_dials_ended().await;
            let mut pauses = RetryPauses::new(PAUSE_MIN, PAUSE_MAX);
            while goes_on() {
                if ask_all(&node, &holds, &mut missing).await {
                    return Ok(());
                }
                sleep(pauses.take()).await;
            }
            Err(Unreached::Ended)
        };
        let found = tokio::select! {
            found = timeout(within, asking) => found,
            () = done.closed() => return,
        };
        let late = |_| match missing.is_empty() {
            true => Unreached::Joining,
            false => Unreached::Nodes(missing.into_iter().collect()),
        };
        done.send(found.map_err(late).flatten()).ok();
    });
    Waiting::new(async move { result.await.unwrap_or(Err(Unreached::Ended)) })
}

/// Ends the [start-up](crate::node::start_up) when the subscriptions of all members have arrived.
pub(in crate::node) async fn ask_for_subscriptions(core: Arc<Core>) {
    let has_arrived = |peer: &Arc<Peer>, stats: &NodeStats| core.start_up.check(&peer.id, stats);
    let asking = async {
        let mut pauses = RetryPauses::new(PAUSE_MIN, PAUSE_MAX);
        loop {
            // The members that answer are asked while a silent address is still dialled.
            let is_joining = core.transport.has_first_dials();
            if ask_all(&core, &has_arrived, &mut BTreeSet::new()).await && !is_joining {
                return;
            }
            tokio::select! {
                biased;
                () = core.transport.first_dials_ended(), if is_joining => pauses.reset(),
                () = sleep(pauses.take()) => {}
            }
        }
    };
    if timeout(ASKING_MAX, asking).await.is_err() && core.may_have_missed_member() {
        core.topics.note_loss();
    }
    core.start_up.end();
}

/// Ends the wait of the publishers when its time is up.
pub(in crate::node) async fn release_publishers(core: Arc<Core>) {
    sleep(START_UP_TIME).await;
    core.start_up.release();
}

/// One round. Returns whether it holds for all. `missing` has the nodes to blame if the time is up meanwhile.
async fn ask_all(
    core: &Core,
    holds: &impl Fn(&Arc<Peer>, &NodeStats) -> bool,
    missing: &mut BTreeSet<NodeId>,
) -> bool {
    let mut known = BTreeSet::from_iter(core.gossip.members());
    let mut answers = JoinSet::new();
    for peer in core.peers.all() {
        known.insert(peer.id.clone());
        answers.spawn(async move { Some((ask_for_stats(peer.connection()?).await?, peer)) });
    }
    if missing.is_empty() {
        missing.clone_from(&known);
    }

    let mut reached = BTreeSet::new();
    while let Some(answer) = answers.join_next().await {
        let Ok(Some((stats, peer))) = answer else { continue };
        if holds(&peer, &stats) {
            reached.insert(peer.id.clone());
            missing.remove(&peer.id);
        }
        known.extend(stats.peers.into_iter().map(|other| other.id));
        if missing.is_empty() {
            *missing = &known - &reached;
            missing.remove(&core.id);
        }
    }
    known.retain(|node| node.name != core.id.name && !core.peers.is_past(node));
    *missing = &known - &reached;
    missing.is_empty()
}
