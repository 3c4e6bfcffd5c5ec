//! Runs many histories, each in a new process.
//!
//! So a history depends on no earlier one, and an abort or a blocked thread is reported with its seed.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::check::Violation;
use crate::coverage;
use crate::log::{self, Entry, Log};

/// The real time after which a history counts as blocked.
const PATIENCE: Duration = Duration::from_secs(120);
/// A run of so many histories has to show each kind of step and outcome.
const LONG_RUN: u64 = 1000;

const SEEN: &str = "seen: ";
const VIOLATED: &str = "violated: ";

/// A kind of history.
pub struct Family {
    /// The test that runs these histories, and the alias of cargo for a long run of it.
    pub test: &'static str,
    pub alias: &'static str,
    /// How many histories the test runs by default.
    pub histories: u64,
    pub play: fn(u64),
    pub violations: fn(&Log) -> Vec<Violation>,
    pub seen: fn(&Log) -> BTreeSet<String>,
    /// What a long run has to show: each subject with its kinds.
    pub required: &'static [(&'static str, &'static str)],
}

/// Runs one history in this process, and prints it. Panics if it violates a promise.
pub fn print_history(family: &'static Family, seed: u64) {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        // tokio catches the panic of a task, and the history would go on without a trace of it.
        log::add(Entry::Panicked(panic.to_string()));
        report(panic);
    }));
    let (_running, ended) = mpsc::channel::<()>();
    thread::spawn(move || {
        if ended.recv_timeout(PATIENCE) == Err(RecvTimeoutError::Timeout) {
            eprintln!("{}{VIOLATED}liveness: the thread blocks or spins", log::take());
            std::process::exit(1);
        }
    });

    // A new thread has drawn no random numbers yet.
    let played = thread::spawn(move || (family.play)(seed)).join();
    let log = log::take();
    let text = log.to_string(); // stderr has no buffer
    eprint!("{text}");
    assert!(played.is_ok(), "a step has panicked");

    for kind in (family.seen)(&log) {
        eprintln!("{SEEN}{kind}");
    }
    let violations = (family.violations)(&log);
    for violation in &violations {
        eprintln!("{VIOLATED}{violation}");
    }
    assert!(violations.is_empty(), "the history of seed {seed} violates a promise");
}

/// What the process of one history has printed.
pub struct Trial {
    pub text: String,
    pub has_passed: bool,
}

impl Trial {
    pub fn run(family: &Family, seed: u64) -> Self {
        let output = Command::new(std::env::current_exe().unwrap())
            .args(["--nocapture", "--exact", family.test])
            .env("MAINSPRING_SEED", seed.to_string())
            .env("RUST_BACKTRACE", "0")
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        Self { has_passed: output.status.success() && text.contains(SEEN), text }
    }

    /// Returns the log, without the verdict.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    pub fn history(&self) -> &str {
        self.text.split(SEEN).next().unwrap()
    }

    fn lines(&self, prefix: &str) -> impl Iterator<Item = &str> {
        self.text.lines().filter_map(move |line| line.strip_prefix(prefix))
    }
}

#[derive(Default)]
struct Tally {
    begun: u64,
    ended: u64,
    failed: u64,
    /// How many histories have shown each kind of step and outcome.
    seen: BTreeMap<String, u64>,
    /// How many histories have violated each promise.
    violated: BTreeMap<String, u64>,
}

impl Tally {
    fn add(&mut self, family: &Family, seed: u64, trial: &Trial) {
        self.ended += 1;
        for kind in trial.lines(SEEN) {
            *self.seen.entry(kind.to_owned()).or_default() += 1;
        }
        if trial.has_passed {
            return;
        }

        self.failed += 1;
        if self.failed == 1 {
            eprintln!("{}", trial.text);
        }
        let first = trial.lines(VIOLATED).next().unwrap_or("the process has crashed");
        eprintln!("MAINSPRING_SEED={seed} cargo {}  # {first}", family.alias);
        let promises = trial.lines(VIOLATED).filter_map(|line| line.split(':').next());
        for promise in promises.collect::<BTreeSet<_>>() {
            *self.violated.entry(promise.to_owned()).or_default() += 1;
        }
    }
}

/// Runs the seeds from 1 to `histories` on all cores, or until `failures_max` have failed.
pub fn run(family: &Family, histories: u64, failures_max: u64) {
    let began = Instant::now();
    let tally = Mutex::new(Tally::default());
    let next_seed = || {
        let mut tally = tally.lock();
        tally.begun += 1;
        (tally.begun <= histories && tally.failed < failures_max.max(1)).then_some(tally.begun)
    };
    let work = || {
        while let Some(seed) = next_seed() {
            let trial = Trial::run(family, seed);
            let mut tally = tally.lock();
            tally.add(family, seed, &trial);
            let Tally { ended, failed, .. } = *tally;
            if ended % 100 == 0 {
                eprintln!(
                    "{ended} of {histories} histories, {failed} failed, {:.0?}",
                    began.elapsed()
                );
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(work);
        }
    });

    let Tally { ended, failed, seen, violated, .. } = tally.into_inner();
    for (kind, count) in &seen {
        eprintln!("{count:6} histories show: {kind}");
    }
    assert!(failed == 0, "{failed} of {ended} histories have failed: {violated:#?}");
    if histories >= LONG_RUN {
        let unseen: Vec<_> =
            coverage::kinds(family.required).filter(|kind| !seen.contains_key(kind)).collect();
        assert!(unseen.is_empty(), "no history has shown {unseen:#?}");
    }
}
