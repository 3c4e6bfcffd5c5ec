//! Prints the first state of an object that `tree_expose` offers through a router.

#![expect(clippy::print_stdout, reason = "an example shows what it gets")]

use futures_util::StreamExt;
use mainspring::object::{Exchange, WebsocketConnector};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let router = std::env::args().nth(1).unwrap_or_else(|| "ws://127.0.0.1:3001".into());
    let exchange = Exchange::new();
    let _upstream = WebsocketConnector::new(exchange.clone(), &router)?;

    let mut observe = exchange.object_observe_contract((["room"], "temperature")).build();
    let state = observe.next().await.unwrap().next().await.unwrap();
    println!("{} degrees", state.json::<f64>()?);
    Ok(())
}
