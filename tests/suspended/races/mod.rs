//! Short races: calls that send, join, leave, close or drop are paused beside each other, and keep their promises.
//!
//! A *round* has a new engine, a receiver, and two or three random calls, each on its own thread. The threads pause
//! near random locked instructions, since a race is decided there. Afterwards the rules judge what the calls returned.
//!
//! `cargo races` runs this with an optimised build. `MAINSPRING_RACES` says for how many seconds, and `MAINSPRING_SEED`
//! repeats one round for that time.
//!
//! | file | content |
//! |---|---|
//! | [`plan`] | what a seed chooses |
//! | [`round`], [`sending`], [`receiving`] | the threads that carry a plan out |
//! | [`history`], [`rules`] | what has happened, and whether it was allowed |
//! | [`scheduler`], [`traps`] | how the threads are paused |
//!
//! The test needs objdump. It runs on one core, so it shows no fault of a memory ordering. A seed fixes the calls and
//! the pauses, but the kernel decides when a woken thread runs.

mod history;
mod plan;
mod receiving;
mod round;
mod rules;
mod scheduler;
mod sending;
mod traps;

use std::process::{self, Command};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;
use std::{env, panic};

use crate::skipped::skip;
use plan::Plan;

const TEST: &str = "races::calls_beside_each_other_keep_their_promises";

/// This variable is set in the process that runs the rounds.
const IS_CHILD: &str = "MAINSPRING_RACES_CHILD";

/// The seed of the running round.
static SEED: AtomicU64 = AtomicU64::new(0);

/// The rounds need a process of their own, because they rewrite its code.
#[test]
fn calls_beside_each_other_keep_their_promises() {
    if env::var_os(IS_CHILD).is_some() {
        return run_rounds();
    }
    if Command::new("objdump").arg("--version").output().is_err() {
        return skip("short races (no objdump)");
    }

    traps::bind_to_one_core();
    let mut child = Command::new(env::current_exe().unwrap());
    child.args(["--exact", TEST, "--nocapture"]).env(IS_CHILD, "");
    let status = child.status().unwrap();
    assert!(status.success(), "the rounds have ended with {status}");
}

fn run_rounds() {
    let number = |name| env::var(name).ok().map(|text| text.parse::<u64>().expect(name));
    let seconds = number("MAINSPRING_RACES").unwrap_or(1);
    let repeated = number("MAINSPRING_SEED");
    scheduler::install();
    panic::set_hook(Box::new(|panic| fail(&panic.to_string())));

    // The time is fixed, and not the number of rounds: a loaded machine runs fewer of them.
    let began = Instant::now();
    let mut rounds = 0;
    let mut pauses = 0;
    while rounds < 10 || began.elapsed().as_secs() < seconds {
        rounds += 1;
        let seed = repeated.unwrap_or(rounds);
        SEED.store(seed, Relaxed);
        pauses += round::run(&Plan::new(seed));
    }
    println!("{rounds} rounds with {pauses} pauses have kept the promises");
    assert!(repeated.is_some() || pauses > 0, "no trap has paused a thread");
}

/// Reports the running round, and ends the process, since its threads may hang.
fn fail(what: &str) -> ! {
    scheduler::without_pauses(|| {
        let seed = SEED.load(Relaxed);
        let features = if cfg!(feature = "tokio") { " --features tokio" } else { "" };
        // Another build has other instructions, so the same seed pauses elsewhere in it.
        let command = if cfg!(debug_assertions) {
            "cargo test --test suspended races::, with the options of this run".to_owned()
        } else {
            format!("cargo races{features}")
        };
        eprintln!("\nseed {seed}: {what}\n  {:?}", Plan::new(seed));
        eprintln!("repeat it: MAINSPRING_SEED={seed} MAINSPRING_RACES=60 {command}");
        process::exit(1)
    })
}
