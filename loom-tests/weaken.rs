//! Weakens each ordering of the source in turn, and demands that a model fails.
//!
//! Release and Acquire become Relaxed, AcqRel either half, a fence weaker or nothing. A failure is a failed assertion,
//! a data race, or a deadlock; a limit of loom does not count. A survivor is an ordering that is not needed, or one
//! that loom cannot see: `SURVIVORS` lists them, with the reason. An ordering that a barrier hides is weakened once
//! more without the barrier, if `HIDDEN` says so.
//!
//! *The search.* Most weakened orderings fail early in a small model, and some in the last executions of a large one.
//! So all models that reach a site begin with few executions, and then go on with more. `killers.txt` has the model
//! that failed for each in the last whole run: this model is tried first, and `--weaken-known` tries no other, nor for
//! long. Known survivors are tried with a few executions only. A run for some sites updates only their lines.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::process::{Command, ExitCode};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

use crate::harness::{LIMIT, Model, Outcome, in_parallel, run_apart};

/// Weakened forms that no model can tell from the ordering as written, and why the source keeps the ordering.
const SURVIVORS: &[(&str, &str)] = &[
    (
        "tap.begin.publish=Relaxed",
        "hidden by the light barrier before it; the thread sanitizer sees it",
    ),
    (
        "group.tell.fence=AcqRel",
        "the pass of the parking thread reads the list on which the change was put before",
    ),
    (
        "group.tell.fence=none",
        "as with AcqRel; it is there for a thread that has taken that list before",
    ),
    (
        "inbox.head.publish=Relaxed",
        "keeps the reads of entries before it: load buffering, which loom has not",
    ),
    ("sleeper.wake=Relaxed", "a thread that misses the publication takes the parking steps again"),
    ("sleeper.woken=Relaxed", "the other half of sleeper.wake"),
    ("inbox.sleeps.publish=Relaxed", "a missed one costs requested passes, nothing else"),
    ("inbox.sleeps.read=Relaxed", "the other half of inbox.sleeps.publish"),
    ("inbox.head.read=Relaxed", "the other half of inbox.head.publish"),
    ("lane.again=Relaxed", "the light barrier before it is a fence here, and none in the product"),
    (
        "lane.tail.end=Relaxed",
        "the light barrier before it is a fence here, and none in the product",
    ),
    (
        "lane.waived.publish=Relaxed",
        "the light barrier before it is a fence here, and none in the product",
    ),
    ("gate.part.open=Acquire", ORDERS_CLAIMS),
    ("gate.part.open=Release", ORDERS_CLAIMS),
    ("marks.pending.clear=Relaxed", ORDERS_CLAIMS),
    ("marks.pending.read=Relaxed", ORDERS_CLAIMS),
    (
        "pins.register=Release",
        "the light barrier after it is a fence here, and none in the product",
    ),
    (
        "pass.cold.heavy=AcqRel",
        "the light barrier at the end of the pass before is a fence here, and none in the product",
    ),
    ("pass.cold.heavy=none", "as pass.cold.heavy=AcqRel"),
    (
        "ready.raise.group=Relaxed",
        "orders the bit below before this one; loom's read-modify-writes always read the newest value",
    ),
    ("ready.raise.root=Relaxed", "as ready.raise.group"),
    ("ready.take.group=Relaxed", "the other half of ready.raise.group"),
    ("ready.take.root=Relaxed", "the other half of ready.raise.root"),
    (
        "lane.closed.publish=Relaxed",
        "the closing thread has passed a heavy barrier just before, which releases as well",
    ),
    (
        "lane.taken.publish=Relaxed",
        "needed for a lane of which the dispatcher had not heard; others have the position from the fence",
    ),
];

const ORDERS_CLAIMS: &str =
    "orders two claims from the clock; loom's read-modify-writes always read the newest value";

/// The barriers that follow the claim of a state's number.
const AFTER_A_STATE: &str = "claim.fence=none,pins.look.light=none";

/// Weakened forms that a barrier hides here, and not in the product. They have to fail without the barrier, in a model
/// that holds without it.
const HIDDEN: &[(&str, &str, &str)] = &[
    // A light barrier is a fence here.
    ("latest.cut=Relaxed", AFTER_A_STATE, "a_pending_state_hides_no_other"),
    ("skip.reader.fence=AcqRel", "tap.begin.light=none", SKIPS_SAFELY),
    ("skip.reader.fence=none", "tap.begin.light=none", SKIPS_SAFELY),
    ("lane.head.fence=AcqRel", "lane.head.light=none", SENDER_WAKES),
    ("lane.head.fence=none", "lane.head.light=none", SENDER_WAKES),
    ("progress.fence=AcqRel", "progress.light=none", PROGRESS_WAKES),
    ("progress.fence=none", "progress.light=none", PROGRESS_WAKES),
    ("lane.attention.fence=AcqRel", "lane.attention.light=none", SUBSCRIBER_WAKES),
    ("lane.attention.fence=none", "lane.attention.light=none", SUBSCRIBER_WAKES),
    ("doorbell.ring=Relaxed", "lane.attention.light=none", "a_poll_finds_a_lane_that_has_rung"),
    ("slot.leave=Relaxed", AFTER_A_STATE, "the_end_comes_after_the_last_state"),
    // A heavy barrier is a fence here, and the look whether it can be spared has passed one before.
    ("wait.heavy=AcqRel", "lane.stall.fence=none", SELDOM_WAKES),
    ("wait.heavy=none", "lane.stall.fence=none", SELDOM_WAKES),
    ("lane.stall.fence=AcqRel", "lane.head.light=none", FULL_LANE_WAKES),
    ("lane.stall.fence=none", "lane.head.light=none", FULL_LANE_WAKES),
    ("lane.stall.fence=none", "lane.head.light=none", "a_full_lane_meets_a_pass"),
    ("lane.stall.fence=none", "lane.head.light=none", "a_full_lane_meets_an_allotment"),
    // The fence of a pass releases its runs, too. It does not release the shard's description, which is written later.
    (
        "pass.finished.publish=Relaxed",
        "pass.fence=none",
        "a_try_finds_what_the_passes_of_another_thread_hand_out",
    ),
    // The join that ends the stream passes a fence. A member that ends it to park need not have passed one.
    (
        "lane.stream.publish=Relaxed",
        "group.tell.fence=none",
        "a_try_finds_the_last_broadcast_of_a_stream",
    ),
    // The fence after a claim is none on x86.
    (
        "lane.kept.release=Relaxed",
        "claim.fence=none",
        "a_stamp_beside_the_receiver_that_frees_its_cells",
    ),
    // Loom has no step between a store and the fence that follows.
    ("pins.pending=Relaxed", "pins.take.heavy=none", "a_read_point_is_no_lower_than_what_was_read"),
];

const FULL_LANE_WAKES: &str = "a_full_lane_meets_the_step_of_its_receiver";
const SELDOM_WAKES: &str = "a_task_that_parks_seldom_wakes_for_a_free_slot";
const SENDER_WAKES: &str = "a_sender_on_fences_wakes_for_a_free_slot";
const SKIPS_SAFELY: &str = "a_skipping_member_never_reads_a_slot_that_is_written";
const PROGRESS_WAKES: &str = "a_waiter_on_fences_wakes_for_a_progress";
const SUBSCRIBER_WAKES: &str = "a_subscriber_on_fences_wakes_for_a_message";

/// The executions of the first attempt, of the second, and so on.
const LIMITS: &[Option<usize>] = &[Some(300), Some(3_000), Some(30_000), None];

/// The model that failed for each weakened form in the last whole run: one line each, two words.
const KILLERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/loom-tests/killers.txt");

struct Mutant {
    weakened: String,
    /// The models that reach this site, the ones about it first.
    models: Vec<Model>,
}

pub(crate) fn main(models: &[Model], only: &[&str]) -> ExitCode {
    let is_asked = |form: &str| only.is_empty() || only.iter().any(|site| form.contains(site));
    let mut mutants = mutants(models);
    mutants.retain(|mutant| is_asked(&mutant.weakened));
    let unreached = if only.is_empty() { unreached(&mutants) } else { Vec::new() };
    let total = mutants.len() + unreached.len();
    let (mut killers, survivors) =
        (killers(), SURVIVORS.iter().copied().collect::<BTreeMap<_, _>>());

    // For each form that has passed: the model that kills it by itself, or an empty name.
    let passed = Mutex::new(BTreeMap::new());
    let unexplained = Mutex::new(Vec::new());
    in_parallel(mutants, |mutant| {
        let weakened = &mutant.weakened;
        let began = Instant::now();
        let reason = survivors.get(weakened.as_str());
        let verdict = judge(&mutant, models, killers.get(weakened), reason.is_some());
        let seconds = began.elapsed().as_secs_f32();
        match (&verdict, reason) {
            (Verdict::Killed { .. }, _) | (_, None) => {
                println!("{weakened:36} {verdict} ({seconds:.1} s)");
            }
            (_, Some(reason)) => println!("{weakened:36} survives, as known: {reason}"),
        }
        let killer = match verdict {
            Verdict::Killed { by, without: None, .. } => by,
            Verdict::Killed { .. } => "",
            _ if reason.is_some() => "",
            _ => return unexplained.lock().unwrap().push(format!("{weakened:36} {verdict}")),
        };
        passed.lock().unwrap().insert(mutant.weakened, killer);
    });

    let mut unexplained = unexplained.into_inner().unwrap();
    unexplained.extend(unreached.iter().map(|site| format!("{site:36} is reached by no model")));
    println!();
    for line in &unexplained {
        println!("{line}, UNEXPLAINED");
    }
    println!("{} passed, {} failed", total - unexplained.len(), unexplained.len());

    // After a failure, the old lines stay: without its line, `guard` would not try a form that has survived.
    if !unexplained.is_empty() || total == 0 {
        return ExitCode::FAILURE;
    }
    killers.retain(|weakened, _| !is_asked(weakened));
    let passed = passed.into_inner().unwrap().into_iter();
    killers.extend(passed.map(|(weakened, killer)| (weakened, killer.to_owned())));
    killers.retain(|_, killer| !killer.is_empty());
    let lines = killers.iter().map(|(weakened, killer)| format!("{weakened} {killer}\n"));
    std::fs::write(KILLERS, lines.collect::<String>()).expect("the source can be written");
    ExitCode::SUCCESS
}

/// The limit of `--weaken-known`: nearly all models that fail do so earlier.
const KNOWN: usize = 10_000;

/// Checks that each known model still fails for its weakened form, as far as that takes few executions.
pub(crate) fn known(models: &[Model]) -> ExitCode {
    let (failed, undecided) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let killers = known_kills();
    let total = killers.len();
    in_parallel(killers, |(weakened, killer)| {
        let model = models.iter().find(|model| model.name == killer);
        match model.map(|model| run_apart(model, Some(&weakened), Some(KNOWN))) {
            Some(Outcome::Failed { .. }) => {}
            Some(Outcome::Held { executions }) if executions >= KNOWN => {
                println!("{weakened:36} is not killed by {killer} in {KNOWN} executions");
                undecided.fetch_add(1, Relaxed);
            }
            _ => {
                println!("{weakened:36} is not killed any more by {killer}");
                failed.fetch_add(1, Relaxed);
            }
        }
    });
    let (failed, undecided) = (failed.into_inner(), undecided.into_inner());
    println!("{} passed, {failed} failed, {undecided} take longer", total - failed - undecided);
    if failed == 0 && total > 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The executions that `--guard` explores of a model that has to hold. It keeps the largest models to seconds.
const GUARDED: usize = 50_000;

/// Checks the named sites and models after a change: each weakened form is still killed, and its model holds.
///
/// A name with a dot is a site. Any other name is a model, and is skipped if that model has been deleted.
pub(crate) fn guard(models: &[Model], names: &[&str]) -> ExitCode {
    // The search records the models of new sites in `killers.txt`.
    let new = unrecorded(names);
    if !new.is_empty() && main(models, &new) != ExitCode::SUCCESS {
        return ExitCode::FAILURE;
    }
    if let Some(site) = unrecorded(names).first() {
        println!("{site:36} is reached by no model");
        return ExitCode::FAILURE;
    }

    let mut kills = known_kills();
    kills.retain(|(form, killer)| names.contains(&site_of(form)) || names.contains(&&**killer));
    let is_guard = |name| names.contains(&name) || kills.iter().any(|(_, killer)| killer == name);
    let guards = models.iter().map(|model| model.name).filter(|name| is_guard(name));
    let mut trials = Vec::from_iter(guards.map(|name| (name, None)));
    trials.extend(kills.iter().map(|(form, killer)| (killer.as_str(), Some(form.as_str()))));

    let total = trials.len();
    let failed = AtomicUsize::new(0);
    in_parallel(trials, |(name, weakened)| {
        let item = weakened.unwrap_or(name);
        let began = Instant::now();
        match try_guard(models, name, weakened) {
            Ok(verdict) => {
                println!("{item:44} {verdict} ({:.1} s)", began.elapsed().as_secs_f32());
            }
            Err(verdict) => {
                println!("{item:44} {verdict}");
                failed.fetch_add(1, Relaxed);
            }
        }
    });
    let failed = failed.into_inner();
    println!("{} passed, {failed} failed", total - failed);
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs a model that has to fail with a weakened form, and to hold without one. Returns the verdict as text.
fn try_guard(models: &[Model], name: &str, weakened: Option<&str>) -> Result<String, String> {
    let limit = weakened.is_none().then_some(GUARDED);
    let model = models.iter().find(|model| model.name == name);
    match (model.map(|model| run_apart(model, weakened, limit)), weakened) {
        (Some(held @ Outcome::Held { .. }), None) => Ok(held.to_string()),
        (Some(outcome), None) => Err(outcome.to_string()),
        (Some(Outcome::Failed { .. }), Some(_)) => Ok(format!("killed by {name}")),
        _ => Err(format!("SURVIVES {name}; `cargo loom -- --weaken SITE` looks for another model")),
    }
}

/// The sites among `names` that neither a model is known to guard, nor `SURVIVORS` explains.
fn unrecorded<'a>(names: &[&'a str]) -> Vec<&'a str> {
    let kills = known_kills();
    let killed = kills.iter().map(|(form, _)| site_of(form));
    let recorded =
        BTreeSet::from_iter(killed.chain(SURVIVORS.iter().map(|(form, _)| site_of(form))));
    names.iter().copied().filter(|name| name.contains('.') && !recorded.contains(name)).collect()
}

/// `lane.again` for `lane.again=Relaxed`.
fn site_of(form: &str) -> &str {
    form.split_once('=').map_or(form, |(site, _)| site)
}

/// Each weakened form that a model is known to kill, with that model. A hidden form comes with its barrier.
fn known_kills() -> Vec<(String, String)> {
    let hidden = HIDDEN
        .iter()
        .map(|(weakened, barrier, killer)| (format!("{weakened},{barrier}"), (*killer).to_owned()));
    killers().into_iter().chain(hidden).collect()
}

fn killers() -> BTreeMap<String, String> {
    let lines = std::fs::read_to_string(KILLERS).unwrap_or_default();
    let pairs = lines.lines().filter_map(|line| line.split_once(' '));
    pairs.map(|(weakened, killer)| (weakened.to_owned(), killer.to_owned())).collect()
}

/// The sites of the source that no model reaches.
fn unreached(mutants: &[Mutant]) -> Vec<String> {
    let mut sites = BTreeSet::new();
    let mut folders = vec![std::path::PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/src"))];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).expect("the source is here") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                folders.push(path);
                continue;
            }
            let text = std::fs::read_to_string(&path).expect("text");
            for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
                for word in
                    ["ord!(\"", "fence!(\"", "fence_after_write!(\"", "light!(\"", "heavy!(\""]
                {
                    if let Some((_, rest)) = line.split_once(word) {
                        sites.extend(rest.split('"').next().map(str::to_owned));
                    }
                }
            }
        }
    }
    let reached = |site: &String| {
        mutants.iter().any(|mutant| mutant.weakened.starts_with(&format!("{site}=")))
    };
    sites.into_iter().filter(|site| !reached(site)).collect()
}

/// The result of a weakened form.
enum Verdict {
    Killed {
        by: &'static str,
        why: String,
        /// This barrier had to be weakened with it.
        without: Option<&'static str>,
    },
    Undecided {
        by: &'static str,
        why: String,
    },
    Survives,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Killed { by, why, without: None } => write!(f, "killed by {by}: {why:.60}"),
            Self::Killed { by, without: Some(barrier), .. } => {
                write!(f, "killed by {by}, with {barrier}")
            }
            Self::Undecided { by, why } => write!(f, "undecided in {by}: {why:.60}"),
            Self::Survives => f.write_str("SURVIVES"),
        }
    }
}

fn judge(mutant: &Mutant, all: &[Model], killer: Option<&String>, is_known: bool) -> Verdict {
    let weakened = &mutant.weakened;
    // A known killer can reach the site later than `SITES_WITHIN`.
    let first = all.iter().find(|model| Some(model.name) == killer.map(String::as_str));
    if let Some(model) = first
        && let Outcome::Failed { why } = run_apart(model, Some(weakened), None)
    {
        return Verdict::Killed { by: model.name, why, without: None };
    }
    let hidden: Vec<_> = HIDDEN.iter().filter(|(hidden, ..)| hidden == weakened).collect();
    let limits = if is_known || !hidden.is_empty() { &LIMITS[..1] } else { LIMITS };
    let mut undecided = None;
    let mut models = mutant.models.clone();
    for &limit in limits {
        let mut unfinished = Vec::new();
        for model in models {
            match run_apart(&model, Some(weakened), limit) {
                Outcome::Failed { why } => {
                    return Verdict::Killed { by: model.name, why, without: None };
                }
                Outcome::Undecided { why } => {
                    undecided = Some(Verdict::Undecided { by: model.name, why });
                }
                Outcome::Held { executions } if limit.is_some_and(|limit| executions >= limit) => {
                    unfinished.push(model);
                }
                Outcome::Held { .. } => {}
            }
        }
        models = unfinished;
    }
    // Each model of the list has to kill it.
    let kill = |&&(_, barrier, name): &&(_, &'static str, &str)| {
        kill_without(weakened, barrier, all.iter().find(|model| model.name == name)?)
    };
    let kills: Option<Vec<_>> = hidden.iter().map(kill).collect();
    kills.and_then(|mut kills| kills.pop()).or(undecided).unwrap_or(Verdict::Survives)
}

/// Returns the kill if a model holds without the barrier, and fails with the weakened form, too.
fn kill_without(weakened: &str, barrier: &'static str, model: &Model) -> Option<Verdict> {
    let Outcome::Held { .. } = run_apart(model, Some(barrier), None) else { return None };
    match run_apart(model, Some(&format!("{weakened},{barrier}")), None) {
        Outcome::Failed { why } => {
            Some(Verdict::Killed { by: model.name, why, without: Some(barrier) })
        }
        _ => None,
    }
}

/// Most models have reached all of their sites after this many executions.
const SITES_WITHIN: &str = "3000";

/// Every weakened form of every site that a model reaches.
fn mutants(models: &[Model]) -> Vec<Mutant> {
    println!("looking for the orderings that each of {} models reaches", models.len());
    let reached = Mutex::new(BTreeMap::<(String, String, bool), BTreeSet<usize>>::new());
    in_parallel((0..models.len()).collect(), |index| {
        let program = std::env::current_exe().expect("this program has a path");
        let mut command = Command::new(program);
        command.args(["--sites", models[index].name]).env(LIMIT, SITES_WITHIN);
        let output = command.output();
        let output = output.expect("this program runs");
        for line in String::from_utf8_lossy(&output.stdout).lines() {
            let words: Vec<&str> = line.split(' ').collect();
            if let [name, ordering, kind] = words[..] {
                let site = (name.to_owned(), ordering.to_owned(), kind == "fence");
                reached.lock().unwrap().entry(site).or_default().insert(index);
            }
        }
    });
    let reached = reached.into_inner().unwrap();
    // A model that reaches few sites is about each of them.
    let places = |index: usize| reached.values().filter(|models| models.contains(&index)).count();
    let places: Vec<usize> = (0..models.len()).map(places).collect();
    let mut mutants = Vec::new();
    for ((name, ordering, fence), reaching) in &reached {
        let forms: &[&str] = match (ordering.as_str(), *fence) {
            ("SeqCst", true) => &["AcqRel", "none"],
            (_, true) => &["none"],
            ("AcqRel", false) => &["Acquire", "Release"],
            (_, false) => &["Relaxed"],
        };
        let mut reaching: Vec<usize> = reaching.iter().copied().collect();
        reaching.sort_by_key(|&index| (places[index], models[index].executions_min));
        let models: Vec<Model> = reaching.into_iter().map(|index| models[index]).collect();
        for form in forms {
            mutants.push(Mutant { weakened: format!("{name}={form}"), models: models.clone() });
        }
    }
    mutants
}
