//! `cargo perf brokers`: mainspring's nodes beside NATS and zenoh, on the loopback interface. The
//! first argument is how many rounds, 31 by default.

#[cfg(feature = "nats")]
mod nats;
#[cfg(feature = "nats")]
mod nats_server;
#[path = "../../src/node/mod.rs"]
mod node;
#[cfg(feature = "zenoh")]
mod zenoh;

use std::time::Duration;

use node::Contender;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let rounds = std::env::args().nth(1).map_or(Ok(31), |rounds| rounds.parse())?;
    let brokers = [
        #[cfg(feature = "nats")]
        Contender { name: "NATS", measure: nats::measure },
        #[cfg(feature = "zenoh")]
        Contender { name: "zenoh", measure: zenoh::measure },
    ];
    node::run(rounds, Duration::from_millis(150), &brokers, version, &mut std::io::stdout())?;
    Ok(())
}

fn version(peer: &str) -> Option<String> {
    match peer {
        #[cfg(feature = "nats")]
        "NATS" => nats_server::version(),
        _ => gauge::locked_version(include_str!("../../Cargo.lock"), peer).map(Into::into),
    }
}
