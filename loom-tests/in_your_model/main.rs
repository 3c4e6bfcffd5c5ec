//! A template: mainspring inside a loom model of your own program, which here is `ledger.rs`.
//!
//! `cargo test --test in_your_model` runs this once with real threads. `cargo in-your-model` runs it in every
//! interleaving, with every value that a relaxed read may see. In a crate of your own, the latter is
//! `RUSTFLAGS="--cfg loom" cargo test --target-dir target/loom`, and its `Cargo.toml` has:
//!
//! ```toml
//! [target.'cfg(loom)'.dependencies]
//! loom = "0.7.2"
//!
//! [lints.rust]
//! unexpected_cfgs = { level = "warn", check-cfg = ['cfg(loom)'] }
//!
//! [profile.test]
//! opt-level = 3
//! ```
//!
//! - **Make a new engine in each execution**, and let every thread end.
//! - **Keep it small**: lanes and inboxes of one or two slots, at most two threads besides the first, a few messages,
//!   two preemptions. Three messages in place of one cause ten times as many executions.
//! - **Every wait has to end.** A model has no time, so a call with a time-out waits without one. `Drive::Thread` and
//!   tasks (`loom::future::block_on`) work, too.
//! - **A failing model** stops midway, and the destructors that then run may abort the process. The line after the
//!   first `panicked at` says what failed.

pub mod ledger;

#[cfg(loom)]
use loom::thread;
#[cfg(not(loom))]
use std::thread;

use ledger::open;
use mainspring::Engine;

/// One thread of the test, or each of its interleavings.
fn explore(body: fn()) {
    #[cfg(not(loom))]
    body();
    #[cfg(loom)]
    {
        let mut model = loom::model::Builder::new();
        // Two are enough for most mistakes; without a bound the exploration would not end.
        model.preemption_bound = Some(2);
        model.max_branches = 50_000;
        model.check(body);
    }
}

/// Small: each place more is a word more for the model to explore.
fn engine() -> Engine {
    Engine::builder().capacity(2).build().expect("a small engine")
}

#[test]
fn a_wait_for_a_deposit_finds_it_booked() {
    explore(|| {
        let engine = engine();
        let (ledger, mut teller) = open(&engine);
        let booking = thread::spawn(move || ledger.run());
        let booked = teller.deposit(7).expect("the ledger is there");
        assert_eq!(teller.balance_after(booked), Some(7));
        drop(teller);
        booking.join().expect("it only books");
    });
}

/// The mistake, to be explored by [`the_model_finds_a_mistake`] only.
#[cfg(loom)]
#[test]
fn a_reader_that_does_not_wait() {
    if std::env::var_os(EXPLORE_MISTAKE).is_none() {
        return;
    }
    explore(|| {
        let engine = engine();
        let (ledger, mut teller) = open(&engine);
        let booking = thread::spawn(move || ledger.run());
        let _booked = teller.deposit(7).expect("the ledger is there");
        assert_eq!(teller.balance_too_early(), 7, "not booked yet");
        drop(teller);
        booking.join().expect("it only books");
    });
}

#[cfg(loom)]
const EXPLORE_MISTAKE: &str = "EXPLORE_MISTAKE";

/// In a process of its own: a failed model stops in the midst of its work, and its destructors may abort the process.
#[cfg(loom)]
#[test]
fn the_model_finds_a_mistake() {
    let program = std::env::current_exe().expect("this program has a path");
    let mut model = std::process::Command::new(program);
    model
        .args(["a_reader_that_does_not_wait", "--exact", "--nocapture"])
        .env(EXPLORE_MISTAKE, "yes");
    let output = model.output().expect("this program runs");
    let told = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success() && told.contains("not booked yet"), "{told}");
}
