//! Random histories of whole nodes: each accepted message is handled or reported, and each gap is told.
//!
//! Real nodes with real QUIC run in one thread, on a network in memory and in virtual time. A seed chooses the steps.
//! The programs on the nodes write what the public API tells them into one log, which is checked at the end.
//!
//! | file | content |
//! |---|---|
//! | `message`, `step`, `log` | what is sent, what is done, and what is seen |
//! | `network`, `entropy` | what replaces the system |
//! | `sender`, `reader`, `program` | a user's program on one node |
//! | `world`, `script` | all nodes and their time; the choice of the steps |
//! | `check` | the promises |
//! | `written` | histories with fixed steps |
//! | `coverage`, `campaign` | many histories, each in a process of its own |

#![cfg(not(loom))]
#![expect(unreachable_pub, reason = "a test exports nothing")]

mod campaign;
mod check;
mod coverage;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod entropy;
mod log;
mod message;
mod network;
mod program;
mod reader;
mod script;
mod sender;
mod step;
mod world;
mod written;

fn setting(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is not a number: {text:?}")))
}

#[test]
fn every_history_keeps_the_promises() {
    match setting("MAINSPRING_SEED") {
        Some(seed) => campaign::print_history(seed),
        None => campaign::run(
            setting("MAINSPRING_HISTORIES").unwrap_or(12),
            setting("MAINSPRING_FAILURES").unwrap_or(1),
        ),
    }
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn a_seed_repeats_its_history() {
    for seed in [1, 2] {
        let first = campaign::Trial::run(seed);
        assert!(first.history().contains("Received"), "{}", first.history());
        assert_eq!(first.history(), campaign::Trial::run(seed).history());
    }
}
