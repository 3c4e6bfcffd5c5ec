//! A tree whose workers crash at random for five seconds, and lose no message.
//!
//! ```text
//!   main ──jobs──▶ Kept ──▶ worker ──results──▶ auditor
//!                    └──────dead letters───────▶ main           (four times: two threads, two tasks)
//! ```
//!
//! `cargo run --release --example restarts` prints the tree each second, and then a table. It exits with 1 if a job
//! was lost, was finished twice, or was finished out of order.

use std::error::Error;
use std::io::{self, Write};
use std::panic::resume_unwind;
use std::process::ExitCode;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use mainspring::supervise::{
    AutoShutdown, Builder, Child, Context, DeadLetter, Kept, Restart, Supervisor,
};
use mainspring::{Engine, Receiver, Sender};

type Failure = Box<dyn Error + Send + Sync>;

/// Every life crashes on the jobs that are multiples of this.
const POISON: u64 = 10_007;

/// The results of one worker: jobs count from 0, so a gap has to be a dead letter.
#[derive(Default)]
pub(crate) struct Audit {
    next: u64,
    gaps: Vec<u64>,
    out_of_order: u64,
}

impl Audit {
    pub(crate) fn of(results: impl Iterator<Item = u64>) -> Self {
        let mut audit = Self::default();
        for job in results {
            audit.out_of_order += u64::from(job < audit.next);
            audit.gaps.extend(audit.next..job);
            audit.next = audit.next.max(job + 1);
        }
        audit
    }

    pub(crate) fn holds(mut self, sent: u64, dead_letters: &[u64]) -> bool {
        self.gaps.extend(self.next..sent);
        self.out_of_order == 0 && self.gaps == dead_letters
    }
}

/// What outlives the lives of one worker.
struct Station {
    kept: Kept<u64>,
    dead_letters: Receiver<DeadLetter<u64>>,
    auditor: JoinHandle<Audit>,
}

fn crash_at_random(job: u64) -> Result<(), Failure> {
    match fastrand::u32(..4000) {
        _ if job.is_multiple_of(POISON) => Err(format!("job {job} is poison").into()),
        0 => Err("bad luck".into()),
        1 => resume_unwind(Box::new("worse luck")), // a panic that prints nothing
        _ => Ok(()),
    }
}

fn thread_worker(cx: &Context, jobs: &Kept<u64>, mut results: Sender<u64>) -> Result<(), Failure> {
    cx.owns(&results)?; // so the results of this life come before those of the next
    jobs.serve(cx, |_, &job| {
        crash_at_random(job)?;
        Ok(results.send(job)?)
    })
}

async fn task_worker(
    cx: Context,
    jobs: Kept<u64>,
    mut results: Sender<u64>,
) -> Result<(), Failure> {
    cx.owns(&results)?;
    while let Ok(job) = jobs.lend_async(&cx).await {
        crash_at_random(*job)?;
        results.send_async(*job).await?;
        job.done();
    }
    Ok(())
}

fn station(
    engine: &Engine,
    name: &str,
    is_task: bool,
) -> Result<(Sender<u64>, Child, Station), Failure> {
    let ((feed, jobs), (results, mut finished)) = (engine.channel(), engine.channel());
    let (set_aside, dead_letters) = engine.options().capacity(1 << 16).channel()?;
    let kept = Kept::new(jobs).redeliver(2).dead_letters(set_aside);
    let jobs = kept.clone();
    let worker = match is_task {
        true => Child::task(name, move |cx| task_worker(cx, jobs.clone(), results.new_lane())),
        false => Child::thread(name, move |cx| thread_worker(&cx, &jobs, results.new_lane())),
    };
    let auditor = thread::spawn(move || Audit::of(finished.messages().map(|(_, job)| job)));
    Ok((feed, worker, Station { kept, dead_letters, auditor }))
}

/// A supervisor that ends when all of its children have finished.
fn supervisor(name: &str, children: Vec<Child>) -> Builder {
    let builder = Supervisor::builder(name)
        .intensity(100_000, Duration::from_secs(1))
        .auto_shutdown(AutoShutdown::AllSignificant);
    let children = children.into_iter().map(|it| it.restart(Restart::Transient).significant());
    children.fold(builder, Builder::child)
}

/// Feeds the workers for so long. Returns whether every job is accounted for.
pub(crate) fn run(time: Duration, out: &mut impl Write) -> Result<bool, Failure> {
    let engine = Engine::new();
    let (mut feeds, mut stations, mut branches) = (Vec::new(), Vec::new(), Vec::new());
    for (branch, names) in [("threads", ["press", "lathe"]), ("tasks", ["paint", "pack"])] {
        let mut workers = Vec::new();
        for name in names {
            let (feed, worker, station) = station(&engine, name, branch == "tasks")?;
            feeds.push(feed);
            workers.push(worker);
            stations.push(station);
        }
        branches.push(Child::supervisor(supervisor(branch, workers)));
    }
    let plant = supervisor("plant", branches).start_blocking()?;

    let (began, mut sent) = (Instant::now(), 0);
    for fifth in 1..=5 {
        while sent == 0 || began.elapsed() < time * fifth / 5 {
            feeds.iter_mut().try_for_each(|feed| feed.send(sent))?;
            sent += 1;
        }
        writeln!(out, "{}", plant.tree())?;
    }
    drop(feeds);
    let mut holds = !plant.ended().wait().reason.is_fault();

    writeln!(out, "worker  restarts       sent    handled  repeated  set aside  check")?;
    let workers = plant.tree().children.into_iter().flat_map(|branch| branch.children);
    for (worker, Station { kept, mut dead_letters, auditor }) in workers.zip(stations) {
        let stats = kept.stats();
        drop(kept);
        let dead: Vec<_> = dead_letters.messages().map(|(_, letter)| letter.message).collect();
        let is_whole = auditor.join().is_ok_and(|audit| audit.holds(sent, &dead));
        holds &= is_whole;
        let check = if is_whole { "ok" } else { "LOST OR OUT OF ORDER" };
        writeln!(
            out,
            "{:6} {:9} {sent:10} {:10} {:9} {:10}  {check}",
            worker.name, worker.restarts, stats.handled, stats.repeated, stats.set_aside
        )?;
    }
    Ok(holds)
}

fn main() -> Result<ExitCode, Failure> {
    let holds = run(Duration::from_secs(5), &mut io::stdout())?;
    Ok(if holds { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
