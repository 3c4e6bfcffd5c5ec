//! Prints the prices that other programs publish.

#![allow(clippy::print_stdout, reason = "it is short")]

use mainspring::{Engine, node::Node};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = Node::builder().start(&Engine::new())?;
    let mut prices = node.topic::<(String, f64)>("prices")?.subscribe()?;
    loop {
        let (seq, (name, price)) = prices.recv()?;
        println!("{}: {name} costs {price}", seq.get());
    }
}
