//! Runs models: each in a process of its own, as many at once as there are cores.
//!
//! A model holds if loom finds no failure, if it explored enough executions (a model that explores nothing proves
//! nothing), and if each place that it must reach was reached.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::process::{Command, ExitCode, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use mainspring::parts::sites;

/// A model.
#[derive(Clone, Copy)]
pub(crate) struct Model {
    /// The promise that it checks.
    pub(crate) name: &'static str,
    /// How many preemptions it explores.
    pub(crate) preemptions: usize,
    /// It explores at least this many executions.
    pub(crate) executions_min: usize,
    /// One execution.
    pub(crate) body: fn(),
}

/// The models of a file, one a line: its function, the preemptions that loom explores, and the fewest executions that
/// it has to explore.
macro_rules! models {
    ($($body:ident, $preemptions:literal, $executions_min:literal;)+) => {
        pub(crate) const MODELS: &[$crate::harness::Model] = &[$($crate::harness::Model {
            name: stringify!($body),
            preemptions: $preemptions,
            executions_min: $executions_min,
            body: $body,
        }),+];
    };
}
pub(crate) use models;

/// The name of a place in a model.
type Place = Cow<'static, str>;

static TO_REACH: Mutex<BTreeSet<Place>> = Mutex::new(BTreeSet::new());
static REACHED: Mutex<BTreeSet<Place>> = Mutex::new(BTreeSet::new());

/// The model fails unless some execution calls [`reach`] with each of these places.
pub(crate) fn must_reach(places: &[&'static str]) {
    places.iter().for_each(|&place| must_reach_one(place));
}

/// The model fails unless some execution calls [`reach`] with this place.
pub(crate) fn must_reach_one(place: impl Into<Place>) {
    TO_REACH.lock().unwrap().insert(place.into());
}

/// Notes that the model came here.
pub(crate) fn reach(place: impl Into<Place>) {
    REACHED.lock().unwrap().insert(place.into());
}

/// The environment variable by which a process gets the number of executions after which it stops.
pub(crate) const LIMIT: &str = "MAINSPRING_EXECUTIONS";

pub(crate) fn limit_in_force() -> Option<usize> {
    let limit = std::env::var(LIMIT).ok()?;
    Some(limit.parse().expect("a number of executions"))
}

/// Explores one model in this process, up to `limit` executions. Its failure is a panic.
pub(crate) fn run_here(model: &Model, limit: Option<usize>, list_sites: bool) -> ExitCode {
    static EXECUTIONS: AtomicUsize = AtomicUsize::new(0);
    let mut builder = loom::model::Builder::new();
    if let Some(limit) = limit {
        // Loom checks its limit before an execution, and only before each `checkpoint_interval`-th.
        builder.checkpoint_interval = limit + 1;
        builder.max_permutations = Some(limit + 1);
    }
    builder.preemption_bound = Some(model.preemptions);
    builder.max_branches = 50_000;
    let body = model.body;
    builder.check(move || {
        EXECUTIONS.fetch_add(1, Ordering::Relaxed);
        body();
    });
    let executions = EXECUTIONS.load(Ordering::Relaxed);
    if list_sites {
        for (name, ordering, fence) in sites() {
            println!("{name} {ordering:?} {}", if fence { "fence" } else { "access" });
        }
        return ExitCode::SUCCESS;
    }
    println!("{executions}");
    let is_whole = limit.is_none_or(|limit| executions < limit);
    // A weakened model is judged by its failures, not by the number of executions.
    if is_whole && std::env::var_os("MAINSPRING_WEAKEN").is_none() {
        assert!(
            executions >= model.executions_min,
            "explored {executions} executions only, not {}",
            model.executions_min
        );
        let reached = REACHED.lock().unwrap();
        for place in TO_REACH.lock().unwrap().iter() {
            assert!(reached.contains(place), "never reached: {place}");
        }
    }
    ExitCode::SUCCESS
}

/// How a model ended.
pub(crate) enum Outcome {
    Held {
        executions: usize,
    },
    /// A failed assertion, a data race, or a deadlock: what loom proves.
    Failed {
        why: String,
    },
    /// A limit of loom or of the machine, which proves nothing.
    Undecided {
        why: String,
    },
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Held { executions } => write!(f, "ok, {executions} executions"),
            Self::Failed { why } => write!(f, "FAILED: {why}"),
            Self::Undecided { why } => write!(f, "UNDECIDED: {why}"),
        }
    }
}

/// Explores a model in a process of its own, perhaps with one ordering weakened, up to `limit` executions.
pub(crate) fn run_apart(model: &Model, weakened: Option<&str>, limit: Option<usize>) -> Outcome {
    let mut command = Command::new(std::env::current_exe().expect("this program has a path"));
    command.args(["--model", model.name]).stdin(Stdio::null());
    if let Some(weakened) = weakened {
        command.env("MAINSPRING_WEAKEN", weakened);
    }
    if let Some(limit) = limit {
        command.env(LIMIT, limit.to_string());
    }
    let output = command.output().expect("this program runs");
    if output.status.success() {
        let said = String::from_utf8_lossy(&output.stdout);
        let executions = said.trim().parse().expect("it says how many executions there were");
        return Outcome::Held { executions };
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    // The line after "panicked at" says what failed.
    let mut lines = errors.lines().skip_while(|line| !line.contains("panicked at")).skip(1);
    let why = lines.next().unwrap_or("ended without a word").trim().to_owned();
    // These end a search without showing that a promise is broken.
    let limits = ["maximum number of branches", "unexpected exploration state", "ended without"];
    if limits.iter().any(|limit| why.contains(limit)) {
        Outcome::Undecided { why }
    } else {
        Outcome::Failed { why }
    }
}

/// Calls `job` for each of `items`, on as many threads as there are cores.
pub(crate) fn in_parallel<T: Send>(items: Vec<T>, job: impl Fn(T) + Sync) {
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    let queue = Mutex::new(items.into_iter());
    std::thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                loop {
                    let Some(item) = queue.lock().unwrap().next() else { return };
                    job(item);
                }
            });
        }
    });
}
