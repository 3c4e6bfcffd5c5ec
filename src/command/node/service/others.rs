//! Names the other services of the cluster, for a user who may have mistyped the name of one.
//!
//! The search can take three and a half seconds if a member is silent; `--timeout` shortens that. A topic with a
//! pool named `servers` looks like a service, and is listed, too.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use mainspring::node::{Node, PoolStats, Service};
use tokio::time::timeout;

/// The search may take this long also under a shorter `--timeout`.
const SEARCH_MIN: Duration = Duration::from_secs(1);
/// The most names in one message.
const NAMES_MAX: usize = 20;

/// Returns a remark such as ` (other services: "a", "b")`, or nothing if the members do not answer within `limit`.
pub(super) async fn other_services(
    node: &Node,
    service: &Service<Bytes, Bytes>,
    limit: Option<Duration>,
) -> String {
    let limit = limit.unwrap_or(Duration::MAX).max(SEARCH_MIN);
    let Ok(names) = timeout(limit, search(node, service)).await else { return String::new() };

    let shown = Vec::from_iter(names.iter().take(NAMES_MAX).map(|name| format!("{name:?}")));
    match (shown.join(", "), names.len() - shown.len()) {
        _ if names.is_empty() => " (no other service was found)".to_owned(),
        (list, 0) => format!(" (other services: {list})"),
        (list, more) => {
            format!(" (other services: {list}, and {more} more in `mainspring members`)")
        }
    }
}

/// Returns the names of the other services that have a server.
async fn search(node: &Node, service: &Service<Bytes, Bytes>) -> BTreeSet<String> {
    // Only connected members are asked, and this node may have just started. A silent one is left out.
    service.wait_for_running_servers(SEARCH_MIN / 2).await.ok();

    // The statistics show a service as a topic with one pool. That pool has the same name in all services.
    let own_pools = service.stats().pools;
    let has_servers = |pool: &PoolStats| {
        !pool.workers.is_empty() && own_pools.iter().any(|own| own.name == pool.name)
    };
    let topics = node.cluster_stats().await.into_iter().flat_map(|member| member.topics);
    let services = topics.filter(|topic| topic.pools.iter().any(has_servers));
    services.map(|topic| topic.name).filter(|name| name != service.name()).collect()
}
