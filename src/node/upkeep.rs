//! The task that looks after topics and monitors: it frees unused ones, and ends the links that stay cut.

use std::collections::HashMap;
use std::mem::DropGuard;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::core::Core;
use super::identity::NodeId;
use super::peers::Peer;
use super::quic::{Counts, Silence};
use super::registry::Stage;
use super::wire::Close;
use crate::base::log;

/// The time between two looks.
const PERIOD: Duration = Duration::from_millis(500);
/// The shortest default of the time for which a way may be cut.
const CUT_TIMEOUT: Duration = Duration::from_secs(20);
/// By default, a connection that has broken gets at least this time to be replaced.
const REDIAL: Duration = Duration::from_secs(5);

/// Runs as long as the node. If the runtime drops the future before that, the topics close.
pub(super) fn keep_up(
    core: Arc<Core>,
    cut_timeout: Option<Duration>,
    idle_timeout: Duration,
) -> impl Future<Output = ()> {
    // Made here, since a runtime can drop a future that it has never polled.
    let core = DropGuard::new(core, |core| close_topics(&core));
    let cut_timeout = cut_timeout.unwrap_or_else(|| CUT_TIMEOUT.max(idle_timeout + REDIAL));
    // The first look that finds a cut may come right after its beginning.
    let looks_max = cut_timeout.as_millis().div_ceil(PERIOD.as_millis()).max(1) + 1;
    async move {
        let mut silences = HashMap::<NodeId, Silence>::new();
        loop {
            sleep(PERIOD).await;
            core.topics.free_unused();
            core.monitors.free_unused();

            let mut earlier = std::mem::take(&mut silences);
            for peer in core.peers.all() {
                let mut silence = earlier.remove(&peer.id).unwrap_or_default();
                let counts = peer.connection().as_ref().map(Counts::of);
                if u128::from(silence.look(counts)) == looks_max {
                    end_links(&core, &peer);
                }
                silences.insert(peer.id.clone(), silence);
            }
        }
    }
}

fn end_links(core: &Core, peer: &Arc<Peer>) {
    log!(WARN, peer = peer.id, address = peer.address; "the node stays unreachable");
    // First the connection: the end of a stream must not tell the other node that a subscriber was dropped.
    if let Some(connection) = peer.connection() {
        connection.close(Close::Down.into(), b"nothing is acknowledged");
    }
    core.topics.all().iter().for_each(|topic| topic.cut(peer));
    core.monitors.cut(peer);
}

/// Closes the topics without the help of a task. After the end of the node, there is nothing left to close.
fn close_topics(core: &Core) {
    core.topics.enter(Stage::Closed).iter().for_each(|topic| drop(topic.close()));
    core.topics.end_layer();
    core.topics.end();
    core.events.end();
    core.tasks.end();
}
