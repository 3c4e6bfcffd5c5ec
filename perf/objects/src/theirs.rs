//! hakuban: a listener, as its router is, and two connectors. Its WebSockets have no TLS.

#[path = "both/trials.rs"]
#[expect(clippy::duplicate_mod, reason = "the same program, with other imports")]
pub(crate) mod trials;

use std::net::TcpListener;

use hakuban::tokio_runtime::{WebsocketConnector, WebsocketListener};
use hakuban::{Exchange, ObjectState};
use tokio::runtime::Handle;

/// Connects two exchanges through a third one, each on its runtime, until the process ends.
fn connect(relay: &Handle, ends: [&Handle; 2]) -> [Exchange; 2] {
    let free = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()).expect("a port");
    let url = format!("ws://{free}#nodelay=true");
    std::mem::forget(
        relay.block_on(WebsocketListener::new(Exchange::new(), &*url)).expect("a socket"),
    );
    ends.map(|runtime| {
        let (_entered, exchange) = (runtime.enter(), Exchange::new());
        std::mem::forget(
            WebsocketConnector::new(exchange.clone(), &*url).expect("a valid address"),
        );
        exchange
    })
}
