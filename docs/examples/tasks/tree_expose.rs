//! Offers an object through a router, until its last observer has gone.

use futures_util::{SinkExt, StreamExt};
use mainspring::object::{Exchange, JsonSerializeState, ObjectState, WebsocketConnector};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let router = std::env::args().nth(1).unwrap_or_else(|| "ws://127.0.0.1:3001".into());
    let exchange = Exchange::new();
    let _upstream = WebsocketConnector::new(exchange.clone(), &router)?;

    let mut expose = exchange.object_expose_contract((["room"], "temperature")).build();
    let mut sink = expose.next().await.unwrap(); // once there is an observer
    sink.send(ObjectState::new(21.5).json_serialize()).await?;
    while sink.next().await.is_some() {}
    Ok(())
}
