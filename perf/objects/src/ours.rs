//! mainspring: three nodes, of which the first is the home.

#[path = "both/trials.rs"]
pub(crate) mod trials;

use mainspring::Engine;
use mainspring::node::{Node, Secret};
use mainspring::object::{Exchange, ObjectState};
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
