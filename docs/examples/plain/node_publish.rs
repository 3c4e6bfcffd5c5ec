//! Publishes prices to every program that subscribes to them.

use std::time::Duration;

use mainspring::{Engine, node::Node};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = Node::builder().start(&Engine::new())?;
    let prices = node.topic::<(String, f64)>("prices")?;
    let mut feed = prices.publisher(); // waits while there is no subscriber
    for price in [1.25, 1.5, 1.75] {
        feed.send(("coffee".to_owned(), price))?;
    }
    if !node.leave(Duration::from_secs(5)).wait() {
        return Err("a subscriber has not handled all prices".into());
    }
    Ok(())
}
