//! mainspring: three nodes, of which the first is the home; or a listener, as its router is, and connectors.

#[path = "both/trials.rs"]
pub(crate) mod trials;

use mainspring::Engine;
use mainspring::node::{Node, Secret};
use mainspring::object::{Exchange, ObjectState, WebsocketConnector, WebsocketListener};
use tokio::runtime::Handle;

/// Connects two exchanges through a third one, each on its runtime, until the process ends.
fn connect(relay: &Handle, ends: [&Handle; 2]) -> [Exchange; 2] {
    let (builder, mut join) = (Node::builder().secret(Secret::generate()), None);
    let mut start = |runtime: &Handle| {
        let node =
            builder.clone().runtime(runtime.clone()).join(join.clone()).start(&Engine::new());
        let node = Box::leak(Box::new(node.expect("a socket")));
        join.get_or_insert_with(|| node.address().to_string());
        let exchange = Exchange::of(node);
        exchange.settled().wait();
        exchange
    };
    start(relay);
    ends.map(start)
}

/// Returns the exchange and the URL of a listener that stays until the process ends.
fn listen(runtime: &Handle) -> (Exchange, String) {
    let (exchange, builder) =
        (Exchange::new(), WebsocketListener::builder().runtime(runtime.clone()));
    let listener = builder.bind(exchange.clone(), "ws://127.0.0.1:0").expect("a socket");
    (exchange, Box::leak(Box::new(listener)).url().to_owned())
}

/// Returns a client that stays until the process ends.
fn dial(runtime: &Handle, url: &str) -> Exchange {
    let (exchange, builder) =
        (Exchange::new(), WebsocketConnector::builder().runtime(runtime.clone()));
    std::mem::forget(builder.connect(exchange.clone(), url).expect("a valid address"));
    exchange
}
