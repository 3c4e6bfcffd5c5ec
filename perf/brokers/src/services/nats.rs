//! NATS: `Client::request`, and a queue group.
//!
//! The client writes as soon as its task runs, so no call flushes. Its requests share one
//! subscription for the answers.

use std::net::SocketAddr;
use std::sync::Arc;

use async_nats::{Client, Request, RequestErrorKind};
use bytes::Bytes;
use futures_util::StreamExt;

use crate::ends::Ends;
use crate::nats_server::connect;
use crate::work::{Asker, Handled, LIMIT, Pool, Publisher, WORKERS, run_on};

impl Asker for Client {
    async fn ask(&self, request: Bytes) -> Bytes {
        let request = Request::new().payload(request).timeout(Some(LIMIT));
        self.send_request("requests", request).await.expect("the far end answers").payload
    }
}

impl Publisher for Client {
    async fn publish(&mut self, job: Bytes) {
        Self::publish(self, "jobs", job).await.expect("the server runs");
    }
}

pub(crate) fn asker(ends: &Ends, address: SocketAddr) -> Client {
    run_on(&ends.far, async move {
        let client = connect(address).await;
        let mut requests = client.subscribe("requests").await.expect("the server runs");
        wait_for_server(&client).await;
        tokio::spawn(async move {
            while let Some(request) = requests.next().await {
                let reply = request.reply.expect("a request has a subject for its answer");
                client.publish(reply, request.payload).await.expect("the server runs");
            }
        });
    });
    run_on(&ends.near, connect(address))
}

pub(crate) fn pool(ends: &Ends, address: SocketAddr) -> Pool<Client> {
    let handled = Arc::new(Handled::default());
    for _ in 0..WORKERS {
        let handled = handled.clone();
        run_on(&ends.far, async move {
            let client = connect(address).await;
            let jobs = client.queue_subscribe("jobs", "workers".into()).await;
            let mut jobs = jobs.expect("the server runs");
            wait_for_server(&client).await;
            tokio::spawn(async move {
                while let Some(job) = jobs.next().await {
                    handled.count(&job.payload);
                }
            });
        });
    }
    Pool::new(run_on(&ends.near, connect(address)), handled)
}

/// Waits until the server has the subscriptions of a client. `Client::flush` only writes them.
async fn wait_for_server(client: &Client) {
    let refusal = client.request("unused", Bytes::new()).await.expect_err("it has no subscriber");
    assert_eq!(refusal.kind(), RequestErrorKind::NoResponders);
}
