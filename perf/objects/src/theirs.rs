//! hakuban: a listener, as its router is, and connectors. Its WebSockets have no TLS.

#[path = "both/trials.rs"]
#[expect(clippy::duplicate_mod, reason = "the same program, with other imports")]
pub(crate) mod trials;

use std::net::TcpListener;

use hakuban::tokio_runtime::{WebsocketConnector, WebsocketListener};
use hakuban::{Exchange, ObjectState};
use tokio::runtime::Handle;

/// Connects two exchanges through a third one, each on its runtime, until the process ends.
fn connect(relay: &Handle, ends: [&Handle; 2]) -> [Exchange; 2] {
    let (_, url) = listen(relay);
    ends.map(|runtime| dial(runtime, &url))
}

/// Returns the exchange and the URL of a listener that stays until the process ends.
fn listen(runtime: &Handle) -> (Exchange, String) {
    let free = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()).expect("a port");
    let (exchange, url) = (Exchange::new(), format!("ws://{free}#nodelay=true"));
    std::mem::forget(
        runtime.block_on(WebsocketListener::new(exchange.clone(), &*url)).expect("a socket"),
    );
    (exchange, url)
}

/// Returns a client that stays until the process ends.
fn dial(runtime: &Handle, url: &str) -> Exchange {
    let (_entered, exchange) = (runtime.enter(), Exchange::new());
    std::mem::forget(WebsocketConnector::new(exchange.clone(), url).expect("a valid address"));
    exchange
}
