//! The machine, and the current distance between its cores.
//!
//! On a virtual machine, two cores can share a cache or belong to different sockets, and this
//! changes without notice. To measure the distance, two threads write one padded word in turn.

use std::fs;
use std::hint::spin_loop;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::stats::median;

/// No round trip between two cores takes this long. If one does, both threads share a core.
pub(crate) const ONE_CORE_NS: f64 = 2_000.0;

const SAMPLES: usize = 16;
const TRIPS_PER_SAMPLE: u64 = 32;
/// Spins before a yield, which lets the other thread run if both share a core.
const SPINS_PER_YIELD: u64 = 256;
/// Two threads can start on one core. The system moves one of them only after both were busy for a
/// while. An unoptimised build does not wait for that, since its figures mean nothing.
const PATIENCE: Duration = Duration::from_millis(if cfg!(debug_assertions) { 1 } else { 60 });
/// Tells the answering thread to end.
const OVER: u64 = u64::MAX;

/// Measures the round trip of a cache line between runs that follow each other without a pause.
#[derive(Debug, Default)]
pub struct Probe {
    last_ns: Option<f64>,
}

impl Probe {
    /// Does one run. Returns its result, and the nanoseconds of a round trip before and after it.
    pub fn around<T>(&mut self, run: impl FnOnce() -> T) -> (T, [f64; 2]) {
        let before = self.last_ns.unwrap_or_else(line_round_trip_ns);
        let result = run();
        let after = line_round_trip_ns();
        self.last_ns = Some(after);
        (result, [before, after])
    }
}

#[repr(align(128))]
struct Padded(AtomicU64);

/// The round trip of one cache line between two cores, in nanoseconds: the median of some samples.
fn line_round_trip_ns() -> f64 {
    let word = Padded(AtomicU64::new(0));
    let samples = thread::scope(|scope| {
        scope.spawn(|| answer(&word.0));
        let samples = sample(&word.0);
        word.0.store(OVER, Ordering::Relaxed);
        samples
    });
    median(samples)
}

/// Discards samples in which both threads shared a core, unless there are no others.
fn sample(word: &AtomicU64) -> Vec<f64> {
    let mut samples = Vec::with_capacity(SAMPLES);
    let until = Instant::now() + PATIENCE;
    let mut trips = (0..).step_by(2);
    while samples.len() < SAMPLES {
        let began = Instant::now();
        for trip in trips.by_ref().take(TRIPS_PER_SAMPLE as usize) {
            // On a busy machine, each yield can take a time slice of every other thread.
            let has_yielded = ask(word, trip);
            if has_yielded && Instant::now() > until {
                return if samples.is_empty() { vec![ONE_CORE_NS] } else { samples };
            }
        }
        let ns = began.elapsed().as_nanos() as f64 / TRIPS_PER_SAMPLE as f64;
        if ns < ONE_CORE_NS {
            samples.push(ns);
        } else if Instant::now() > until {
            samples.push(ns);
            break;
        }
    }
    samples
}

/// Stores an odd number and waits for the next even one. Returns whether it has yielded meanwhile.
fn ask(word: &AtomicU64, trip: u64) -> bool {
    // Relaxed: the word publishes no other data.
    word.store(trip + 1, Ordering::Relaxed);
    let (_, spins) = spin_until(word, |now| now == trip + 2);
    spins >= SPINS_PER_YIELD
}

fn answer(word: &AtomicU64) {
    loop {
        match spin_until(word, |now| now % 2 == 1).0 {
            OVER => return,
            asked => word.store(asked + 1, Ordering::Relaxed),
        }
    }
}

/// Returns the value that was seen, and the number of spins.
fn spin_until(word: &AtomicU64, seen: impl Fn(u64) -> bool) -> (u64, u64) {
    let mut spins = 0;
    loop {
        let now = word.load(Ordering::Relaxed);
        if seen(now) {
            return (now, spins);
        }
        spins += 1;
        match spins % SPINS_PER_YIELD {
            0 => thread::yield_now(),
            _ => spin_loop(),
        }
    }
}

/// The properties of the machine on which the figures depend.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Facts {
    /// The cores that this process may use.
    pub cores: usize,
    /// The processor.
    pub model: String,
    /// The system and its version.
    pub kernel: String,
    /// The load average of the last minute. `None` if the system does not report it.
    pub load: Option<f64>,
}

/// Reads the cores, the model, the kernel and the load.
pub(crate) fn facts() -> Facts {
    let cpuinfo = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    // What follows the number names a build.
    let release = release.split(['-', '+']).next().unwrap_or_default();
    Facts {
        cores: thread::available_parallelism().map_or(0, usize::from),
        model: model(&cpuinfo).unwrap_or("model unknown").into(),
        kernel: format!("{} {}", std::env::consts::OS, release.trim()).trim().into(),
        load: load(),
    }
}

/// The average number of runnable threads in the last minute. `None` if the system does not report
/// it.
fn load() -> Option<f64> {
    fs::read_to_string("/proc/loadavg").ok()?.split_whitespace().next()?.parse().ok()
}

fn model(cpuinfo: &str) -> Option<&str> {
    let line = cpuinfo.lines().find(|line| line.starts_with("model name"))?;
    Some(line.split_once(':')?.1.trim())
}

/// The version of an installed package of Debian, without Debian's additions.
pub fn package_version(package: &str) -> Option<String> {
    let format = "--showformat=${source:Upstream-Version}";
    let output = Command::new("dpkg-query").args(["--show", format, package]).output().ok()?;
    let version = String::from_utf8(output.stdout).ok()?;
    Some(version.split(['+', '~']).next()?.to_owned()).filter(|version| !version.is_empty())
}

/// The version of a crate in the text of a `Cargo.lock`.
pub fn locked_version<'lock>(lock: &'lock str, package: &str) -> Option<&'lock str> {
    locked_entry(lock, package)?.strip_prefix("version = \"")?.split('"').next()
}

/// The version of a crate on which the package `user` depends, also if the `Cargo.lock` has several versions of it.
pub fn dependency_version<'lock>(
    lock: &'lock str,
    user: &str,
    package: &str,
) -> Option<&'lock str> {
    // The list of dependencies names a version only where there are several.
    match locked_entry(lock, user)?.split_once(&format!("\n \"{package} ")) {
        Some((_, version)) => version.split(['"', ' ']).next(),
        None => locked_version(lock, package),
    }
}

/// The lines of a package below its name.
fn locked_entry<'lock>(lock: &'lock str, package: &str) -> Option<&'lock str> {
    let name = format!("name = \"{package}\"\n");
    lock.split("[[package]]\n").find_map(|entry| entry.strip_prefix(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_round_trip_after_a_run_is_the_one_before_the_next() {
        let mut probe = Probe::default();
        let ((), first) = probe.around(|| ());
        let ((), second) = probe.around(|| ());
        assert!(first[0] > 0.0 && second[1] > 0.0);
        assert_eq!(first[1], second[0]);
    }

    #[test]
    fn of_two_versions_the_one_that_the_user_needs_is_found() {
        let entry =
            |name, version| format!("[[package]]\nname = \"{name}\"\nversion = \"{version}\"\n");
        let entries =
            [entry("a", "1.0.0"), entry("a", "2.0.0"), entry("b", "3.0.0"), entry("user", "0.0.0")];
        let lock = entries.concat() + "dependencies = [\n \"a 2.0.0\",\n \"b\",\n]\n";
        assert_eq!(dependency_version(&lock, "user", "a"), Some("2.0.0"));
        assert_eq!(dependency_version(&lock, "user", "b"), Some("3.0.0"));
    }

    #[test]
    fn the_model_is_read_from_cpuinfo() {
        let cpuinfo = "processor\t: 0\nmodel name\t: AMD EPYC\ncache size\t: 512 KB\n";
        assert_eq!(model(cpuinfo), Some("AMD EPYC"));
        assert_eq!(model(""), None);
    }

    #[test]
    fn versions_come_from_the_lock_file() {
        let lock = "version = 4\n\n[[package]]\nname = \"ab\"\nversion = \"1.0.0\"\n\n\
                    [[package]]\nname = \"a\"\nversion = \"2.1.0\"\nsource = \"x\"\n";
        assert_eq!(locked_version(lock, "a"), Some("2.1.0"));
        assert_eq!(locked_version(lock, "b"), None);
    }
}
