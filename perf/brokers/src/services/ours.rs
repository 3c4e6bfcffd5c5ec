//! Mainspring: a service and a pool of raw bytes. Only the pool's prefetch differs from the defaults.

use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use mainspring::Engine;
use mainspring::node::{self, Node, Secret, Service};

use crate::ends::Ends;
use crate::work::{Asker, Handled, LIMIT, Pool, Publisher, WORKERS};

/// The near end of a cluster, and the nodes that have to run while it is used.
#[derive(Clone)]
pub(crate) struct Connected<T> {
    end: T,
    _cluster: Arc<Cluster>,
}

/// One node on the near thread, and some on the far thread. Each has an engine of its own.
struct Cluster {
    near: Node,
    far: Vec<Node>,
}

impl Cluster {
    fn start(ends: &Ends, far_nodes: usize) -> Result<Self, Box<dyn Error>> {
        let builder = Node::builder().secret(Secret::generate()).listen("127.0.0.1:0");
        let near = builder.clone().runtime(ends.near.clone()).start(&Engine::new())?;

        let builder = builder.join([near.address().to_string()]).runtime(ends.far.clone());
        let far = (0..far_nodes).map(|_| builder.clone().start(&Engine::new()));
        Ok(Self { near, far: far.collect::<Result<_, _>>()? })
    }
}

impl Asker for Connected<Service<Bytes, Bytes>> {
    async fn ask(&self, request: Bytes) -> Bytes {
        self.end.ask(request).within(LIMIT).await.expect("the far end answers")
    }
}

impl Publisher for Connected<node::Publisher<Bytes>> {
    async fn publish(&mut self, job: Bytes) {
        self.end.send_async(job).await.expect("the node runs");
    }
}

pub(crate) fn asker(ends: &Ends) -> Result<impl Asker, Box<dyn Error>> {
    let cluster = Cluster::start(ends, 1)?;
    let mut requests = cluster.far[0].service::<Bytes, Bytes>("requests")?.serve()?;
    ends.far.spawn(async move {
        while let Ok((_, (request, reply))) = requests.recv_async().await {
            reply.send(request).expect("the near end waits");
        }
    });

    let service = cluster.near.service::<Bytes, Bytes>("requests")?;
    service.wait_for_servers(1).wait()?;
    Ok(Connected { end: service, _cluster: Arc::new(cluster) })
}

/// Connects a pool. Without `prefetch`, its workers have the default.
pub(crate) fn pool(
    ends: &Ends,
    prefetch: Option<usize>,
) -> Result<Pool<impl Publisher>, Box<dyn Error>> {
    let cluster = Cluster::start(ends, WORKERS)?;
    let handled = Arc::new(Handled::default());
    for node in &cluster.far {
        let topic = node.topic::<Bytes>("jobs")?;
        let mut options = topic.subscribe_options().pool("workers");
        if let Some(prefetch) = prefetch {
            options = options.prefetch(prefetch);
        }

        let mut jobs = options.open()?;
        let handled = handled.clone();
        ends.far.spawn(async move {
            while let Ok((_, job)) = jobs.recv_async().await {
                handled.count(&job);
            }
        });
    }

    let topic = cluster.near.topic::<Bytes>("jobs")?;
    topic.wait_for_subscribers(WORKERS).wait()?;
    Ok(Pool::new(Connected { end: topic.publisher(), _cluster: Arc::new(cluster) }, handled))
}
