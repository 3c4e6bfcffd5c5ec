//! The program of the README: two channels, read in the order in which things happened.

#![expect(clippy::print_stdout, reason = "an example")]

use mainspring::Engine;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let engine = Engine::new();
    let (mut orders, placed) = engine.channel::<u32>();
    let (mut cancels, cancelled) = engine.channel::<u32>();

    // A select over two channels could bring the cancel first, or last. A merge cannot.
    let placed = placed.map(|id| format!("place {id}"));
    let mut matcher = placed.merge(cancelled.map(|id| format!("cancel {id}")))?;

    // A gateway places order 7, cancels it, and places order 8.
    std::thread::spawn(move || {
        orders.send(7)?;
        cancels.send(7)?;
        orders.send(8)
    });

    println!("{:?}", matcher.recv()?); // (Seq(1), "place 7")
    println!("{:?}", matcher.recv()?); // (Seq(2), "cancel 7")
    println!("{:?}", matcher.recv()?); // (Seq(3), "place 8")
    Ok(())
}
