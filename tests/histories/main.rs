//! Random histories of whole nodes: each accepted message is handled or reported, and each gap is told.
//!
//! Real nodes with real QUIC run in one thread, on a network in memory and in virtual time. A seed chooses the steps.
//! The programs on the nodes write what the public API tells them into one log, which is checked at the end.
//!
//! | file | content |
//! |---|---|
//! | `message`, `step`, `log` | what is sent, what is done, and what is seen |
//! | `network` | what replaces the system |
//! | `sender`, `reader`, `program` | a user's program on one node |
//! | `world`, `script` | all nodes and their time; the choice of the steps |
//! | `services` | a second family of histories, with requests, pools and feeds |
//! | `progress` | a third one, in which topics and jobs compete for a slow line and for workers |
//! | `check` | the promises |
//! | `written`, `raised_lives` | histories with fixed steps |
//! | `coverage`, `campaign` | many histories, each in a process of its own |

#![cfg(not(loom))]
#![expect(unreachable_pub, reason = "a test exports nothing")]

mod campaign;
mod check;
mod coverage;
#[path = "../support/effort.rs"]
mod effort;
mod log;
mod message;
mod network;
mod program;
mod progress;
mod raised_lives;
mod reader;
mod script;
mod sender;
mod services;
mod step;
mod world;
mod written;

use campaign::Family;

const TOPICS: Family = Family {
    test: "every_history_keeps_the_promises",
    alias: "histories",
    histories: 12,
    play: script::play,
    violations: check::violations,
    seen: coverage::seen,
    required: coverage::REQUIRED,
};

const SERVICES: Family = Family {
    test: "requests_pools_and_feeds_keep_their_promises",
    alias: "service-histories",
    histories: 24,
    play: services::script::play,
    violations: check::services::violations,
    seen: check::services::seen,
    required: check::services::REQUIRED,
};

const PROGRESS: Family = Family {
    test: "each_topic_and_each_job_gets_on",
    alias: "progress-histories",
    histories: 8,
    play: progress::play,
    violations: progress::violations,
    seen: progress::seen,
    required: progress::REQUIRED,
};

fn setting(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is not a number: {text:?}")))
}

fn run(family: &'static Family) {
    match setting("MAINSPRING_SEED") {
        Some(seed) => campaign::print_history(family, seed),
        None => campaign::run(
            family,
            setting("MAINSPRING_HISTORIES").unwrap_or_else(|| effort::repeats(family.histories)),
            setting("MAINSPRING_FAILURES").unwrap_or(1),
        ),
    }
}

#[test]
fn every_history_keeps_the_promises() {
    run(&TOPICS);
}

#[test]
fn requests_pools_and_feeds_keep_their_promises() {
    run(&SERVICES);
}

#[test]
fn each_topic_and_each_job_gets_on() {
    run(&PROGRESS);
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn a_seed_repeats_its_history() {
    for (family, seed) in [(&TOPICS, 1), (&TOPICS, 2), (&SERVICES, 1)] {
        let first = campaign::Trial::run(family, seed);
        assert!(first.history().contains("Received"), "{}", first.history());
        assert_eq!(first.history(), campaign::Trial::run(family, seed).history());
    }
}

/// In this history, an outbox sends by key while its node leaves and ends the first of two links.
#[test]
fn the_keys_of_a_leaving_node_move_to_no_other_subscriber() {
    let trial = campaign::Trial::run(&TOPICS, 1705);
    assert!(trial.has_passed, "{}", trial.text);
}
