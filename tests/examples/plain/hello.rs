//! The program of the README: two channels, one order, one clock.

#![expect(clippy::print_stdout, reason = "an example")]

use mainspring::Engine;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let engine = Engine::new();
    let (mut orders, mut desk) = engine.channel::<&str>();
    let (mut quotes, mut chart) = engine.channel::<f64>();

    orders.send_stamped("buy")?; // waits for its sequence number
    std::thread::spawn(move || quotes.send(1.25));

    println!("{:?}", desk.recv()?); // (Seq(1), "buy")
    println!("{:?}", chart.recv()?); // (Seq(2), 1.25)
    println!("{:?}", desk.recv_event()?); // Clock(Seq(2))
    Ok(())
}
