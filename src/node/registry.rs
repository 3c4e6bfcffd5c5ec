//! The topics of a node, by name, whatever their types, and the layer above the node.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quinn::{RecvStream, SendStream};
use tokio::sync::watch;

use super::peers::{Peer, Place};
use super::stats::TopicStats;
use super::wire::Subscribe;

/// A subscription of another node, as it has arrived.
pub(super) struct Arrived {
    pub(super) peer: Arc<Peer>,
    pub(super) request: Subscribe,
    pub(super) send: SendStream,
    pub(super) recv: RecvStream,
    /// None if the peer has as many subscriptions as it may have.
    pub(super) place: Option<Place>,
}

/// A topic of any type.
pub(super) trait AnyTopic: std::any::Any + Send + Sync {
    /// Sends messages to a subscriber of another node.
    fn serve(self: Arc<Self>, subscription: Arrived);

    /// Subscribes to this topic at another node, for each subscription of this one.
    fn meet(&self, peer: &Arc<Peer>);

    /// Whether this node has the subscription.
    fn has_subscription(&self, id: u64) -> bool;

    /// Ends all links in order: each has what was sent before.
    fn leave(&self);

    /// The links have ended: closes the receivers of what is undelivered.
    fn end(&self);

    fn stats(&self) -> TopicStats;

    fn as_any(self: Arc<Self>) -> Arc<dyn std::any::Any + Send + Sync>;
}

/// What stands on the connections of a node, beside its topics: the shared objects.
pub(crate) trait Layer: std::any::Any + Send + Sync {
    /// There is a connection to this node. The layer may be told twice.
    fn meet(self: Arc<Self>, peer: &Arc<Peer>);

    /// Another node has opened a stream of the kind `LAYER`.
    fn serve(self: Arc<Self>, peer: &Arc<Peer>, streams: (SendStream, RecvStream));

    /// The node leaves. It waits for the links that the layer spawns.
    fn leave(&self);

    /// Whether other nodes have all that the layer had for them. Asked when its links have ended.
    fn has_delivered(&self) -> bool;

    /// The node ends now.
    fn end(&self);
}

#[derive(Default)]
pub(super) struct Registry {
    topics: Mutex<BTreeMap<String, Arc<dyn AnyTopic>>>,
    /// How many topics there were so far.
    added: watch::Sender<usize>,
    pub(super) layer: watch::Sender<Option<Arc<dyn Layer>>>,
}

impl Registry {
    pub(super) fn layer(&self) -> Option<Arc<dyn Layer>> {
        self.layer.borrow().clone()
    }

    /// Waits until there is a layer.
    pub(super) async fn find_layer(&self) -> Option<Arc<dyn Layer>> {
        self.layer.subscribe().wait_for(Option::is_some).await.ok()?.clone()
    }

    /// Ends the layer, and forgets it.
    pub(super) fn end_layer(&self) {
        if let Some(layer) = self.layer.send_replace(None) {
            layer.end();
        }
    }

    /// Returns the topic of this name. If there is none, `make` makes it.
    pub(super) fn get_or_add(
        &self,
        name: &str,
        make: impl FnOnce() -> Arc<dyn AnyTopic>,
    ) -> Arc<dyn AnyTopic> {
        let mut topics = self.topics.lock();
        if let Some(topic) = topics.get(name) {
            return topic.clone();
        }
        let topic = make();
        topics.insert(name.to_owned(), topic.clone());
        self.added.send_modify(|added| *added += 1);
        topic
    }

    pub(super) fn get(&self, name: &str) -> Option<Arc<dyn AnyTopic>> {
        self.topics.lock().get(name).cloned()
    }

    /// Waits until there is a topic of this name.
    pub(super) async fn find(&self, name: &str) -> Arc<dyn AnyTopic> {
        let mut added = self.added.subscribe();
        loop {
            if let Some(topic) = self.get(name) {
                return topic;
            }
            if added.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    pub(super) fn all(&self) -> Vec<Arc<dyn AnyTopic>> {
        self.topics.lock().values().cloned().collect()
    }

    /// Forgets all topics, so that they can end.
    pub(super) fn clear(&self) {
        self.topics.lock().clear();
    }
}
