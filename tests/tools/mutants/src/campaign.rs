//! The run, in batches: first the tests without any mutant, then each mutant with the tests that have to kill it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, IsTerminal};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

use crate::failure::Failure;
use crate::list::{Mutant, Test};
use crate::tree::Tree;
use crate::trial::{FOREVER, MODEL_TIME_MAX, Outcome, Workshop, limit};

/// The tests of so many mutants run unmutated in a row, and share a build. A larger batch saves builds. A smaller one
/// brings the first verdict earlier.
const BATCH_PER_JOB: usize = 8;

/// What has become of a mutant.
#[derive(Debug)]
pub(crate) struct Judged<'a> {
    pub(crate) mutant: &'a Mutant,
    pub(crate) verdict: Verdict<'a>,
    pub(crate) took: Duration,
}

#[derive(Debug)]
pub(crate) enum Verdict<'a> {
    Killed {
        by: &'a Test,
        how: Outcome,
    },
    Survived,
    /// The list is wrong.
    DoesNotCompile,
}

/// Tries all of them, so many at a time.
pub(crate) fn run<'a>(
    root: &Path,
    mutants: &[&'a Mutant],
    jobs: usize,
) -> Result<Vec<Judged<'a>>, Failure> {
    let folder = root.join("target/seeded");
    let logs = folder.join("logs");
    fs::create_dir_all(&logs).map_err(Failure::at(&logs))?;
    let path = folder.join("lock");
    let lock = File::create(&path).map_err(Failure::at(&path))?;
    lock.try_lock().map_err(|_| Failure::Busy(folder.clone()))?;
    let workshops = (0..jobs).map(|job| {
        let tree = Tree::copy(root, folder.join(format!("tree-{job}")))?;
        Ok(Workshop { tree, builds: folder.join(format!("build-{job}")), logs: logs.clone() })
    });
    let workshops = workshops.collect::<Result<Vec<_>, Failure>>()?;

    let tests: BTreeSet<_> = mutants.iter().flat_map(|mutant| &mutant.killed_by).collect();
    let display = Display::new(tests.len() + mutants.len());
    let mut times = BTreeMap::new();
    let mut results = Vec::new();
    for batch in by_test(mutants).chunks(BATCH_PER_JOB * jobs) {
        let mut tests: BTreeSet<_> = batch.iter().flat_map(|mutant| &mutant.killed_by).collect();
        workshops.iter().try_for_each(|workshop| workshop.tree.narrow(root, &tests))?;
        tests.retain(|test| !times.contains_key(test));
        times.extend(time_unmutated(&workshops, tests.into_iter().collect(), &display)?);

        results.extend(in_parallel(&workshops, batch.to_vec(), |workshop, mutant| {
            let result = judge(workshop, mutant, &times, &display)?;
            display.report(mutant.name.as_str(), &result.verdict.to_string());
            Ok(result)
        })?);
    }
    Ok(results)
}

/// Sorts mutants by their tests, so that a batch needs few files of few programs.
fn by_test<'a>(mutants: &[&'a Mutant]) -> Vec<&'a Mutant> {
    let mut sorted = mutants.to_vec();
    sorted.sort_by_key(|mutant| &mutant.killed_by);
    sorted
}

/// Returns how long each test takes without any mutant. Fails with all tests that do not pass.
fn time_unmutated<'a>(
    workshops: &[Workshop],
    tests: Vec<&'a Test>,
    display: &Display,
) -> Result<Vec<(&'a Test, Time)>, Failure> {
    let times = in_parallel(workshops, tests, |workshop, test| unmutated(workshop, test, display))?;
    let wrong: Vec<_> = times.iter().filter_map(|(_, time)| time.as_ref().err().cloned()).collect();
    if !wrong.is_empty() {
        return Err(Failure::Sound(wrong));
    }
    Ok(times.into_iter().filter_map(|(test, time)| Some((test, time.ok()?))).collect())
}

/// How long a test takes without any mutant. None for a model that was stopped before its end.
type Time = Option<Duration>;

/// A test without any mutant: how long it takes, or what is wrong.
type Sound<'a> = (&'a Test, Result<Time, String>);

fn unmutated<'a>(
    workshop: &Workshop,
    test: &'a Test,
    display: &Display,
) -> Result<Sound<'a>, Failure> {
    display.show(&format!("{test}, without a mutant"));
    let log = format!("unmutated-{}", test.to_string().replace("::", "-"));
    workshop.begin_log(&log)?;
    let Some(program) = workshop.build(test, &log)? else {
        return Ok((test, Err(format!("{test} does not compile: target/seeded/logs/{log}.log"))));
    };
    let limit = if test.is_model() { MODEL_TIME_MAX } else { FOREVER };
    let (outcome, took) = workshop.run(&program, test, limit, &log)?;
    let sound = match outcome {
        Outcome::Passed => Ok(Some(took)),
        Outcome::Hung if test.is_model() => Ok(None),
        Outcome::Absent => Err(format!("there is no test {test}")),
        _ => Err(format!("{test} does not pass: target/seeded/logs/{log}.log")),
    };
    display.step();
    Ok((test, sound))
}

fn judge<'a>(
    workshop: &Workshop,
    mutant: &'a Mutant,
    times: &BTreeMap<&Test, Time>,
    display: &Display,
) -> Result<Judged<'a>, Failure> {
    display.show(&mutant.name);
    let began = Instant::now();
    let log = &mutant.name;
    workshop.begin_log(log)?;
    let verdict = workshop.tree.with(mutant, || {
        let mut is_built = BTreeSet::new();
        for test in &mutant.killed_by {
            let Some(program) = workshop.build(test, log)? else {
                return Ok(Verdict::DoesNotCompile);
            };
            if is_built.insert(test.suite) && !program.is_new {
                let name = &mutant.name;
                let why =
                    format!("{name}: cargo has built nothing, though {} is another", mutant.file);
                return Err(Failure::Sound(vec![why]));
            }
            let limit = times[test].map_or(FOREVER, limit);
            let (how, _) = workshop.run(&program, test, limit, log)?;
            // Only a test whose time is known can show a hang.
            if how.kills() && (how != Outcome::Hung || times[test].is_some()) {
                return Ok(Verdict::Killed { by: test, how });
            }
        }
        Ok(Verdict::Survived)
    })?;
    display.step();
    Ok(Judged { mutant, verdict, took: began.elapsed() })
}

/// Does a job for each item, one at a time in each workshop. The results come in the order of the items, or the first
/// failure, after which none is begun.
fn in_parallel<T: Send, R: Send>(
    workshops: &[Workshop],
    items: Vec<T>,
    job: impl Fn(&Workshop, T) -> Result<R, Failure> + Sync,
) -> Result<Vec<R>, Failure> {
    let queue = Mutex::new(items.into_iter().enumerate());
    let done = Mutex::new(Ok(BTreeMap::new()));
    thread::scope(|scope| {
        for workshop in workshops {
            scope.spawn(|| {
                loop {
                    let next = queue.lock().unwrap_or_else(PoisonError::into_inner).next();
                    let Some((nth, item)) = next else { return };
                    let result = job(workshop, item);
                    let mut done = done.lock().unwrap_or_else(PoisonError::into_inner);
                    match (&mut *done, result) {
                        (Ok(results), Ok(result)) => drop(results.insert(nth, result)),
                        (Ok(_), Err(failure)) => *done = Err(failure),
                        (Err(_), _) => return,
                    }
                }
            });
        }
    });
    let results = done.into_inner().unwrap_or_else(PoisonError::into_inner)?;
    Ok(results.into_values().collect())
}

/// On a terminal a bar, elsewhere a line for each mutant, both on stderr.
struct Display {
    bar: ProgressBar,
    is_terminal: bool,
}

impl Display {
    fn new(steps: usize) -> Self {
        let bar = ProgressBar::new(steps as u64);
        let bar = match ProgressStyle::with_template("{bar:24} {pos}/{len}, {elapsed}: {msg}") {
            Ok(style) => bar.with_style(style),
            Err(_) => bar,
        };
        Self { bar, is_terminal: io::stderr().is_terminal() }
    }

    fn show(&self, what: &str) {
        self.bar.set_message(what.to_owned());
    }

    fn step(&self) {
        self.bar.inc(1);
    }

    fn report(&self, worker: &str, what: &str) {
        if !self.is_terminal {
            // Without stderr the run continues in silence.
            io::Write::write_fmt(&mut io::stderr(), format_args!("{worker}: {what}\n")).ok();
        }
    }
}

impl Drop for Display {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
