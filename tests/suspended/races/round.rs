//! One round: builds the engine of a plan, prepares a job for each call, and has the history judged.

use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use fastrand::Rng;
use mainspring::parts::WithInbox;
use mainspring::{Address, Drive, Engine, Group, Idle, Progress, Receiver};
use parking_lot::Mutex;

use super::history::{History, Message, READER, Span};
use super::plan::{Call, Close, Handle, Passes, Plan};
use super::scheduler::{self, Job, WAITS_MAX, without_pauses};
use super::sending::{self, SharedHandles};
use super::{fail, receiving, rules};

/// What the jobs share. None of it is a source of the receiver, except the handles that are kept.
pub(super) struct Round<'a> {
    pub(super) plan: &'a Plan,
    pub(super) engine: Engine,
    pub(super) group: Group<Message>,
    pub(super) address: Address<Message>,
    pub(super) progress: Option<Progress>,
    /// Each message has a clone.
    pub(super) alive: Arc<()>,
    history: Mutex<History>,
    kept: Mutex<Vec<Box<dyn Send>>>,
}

/// What the thread of the manual passes waits for.
enum Signal {
    PassIsDue,
    JobHasEnded,
}

/// Runs a round, and ends the process if it breaks a rule. Returns how often a trap has paused a thread.
pub(super) fn run(plan: &Plan) -> u64 {
    let (signal, signals) = mpsc::channel();
    let (round, rx) = Round::new(plan, signal.clone());
    let mut jobs = round.jobs(rx);
    if plan.passes == Passes::Manual {
        jobs = with_manual_passes(jobs, &round.engine, &signal, signals);
    }
    if plan.starts_idle {
        round.engine.run_until_idle();
    }

    let pauses = scheduler::run(jobs, &mut Rng::with_seed(plan.schedule), |names| {
        fail(&format!("these hang: {names:?}\n{}", round.history.lock()));
    });
    if plan.close().is_none() {
        round.close_engine(Close::Abrupt);
    }
    let history = round.record(std::mem::take);
    if let Err(broken) = rules::check(plan, &history) {
        fail(&format!("{broken}\n{history}"));
    }

    let alive = round.alive.clone();
    drop(round);
    expect_all_dropped(&alive);
    pauses
}

/// A thread of the engine can hold the last values for a moment.
fn expect_all_dropped(alive: &Arc<()>) {
    for _ in 0..WAITS_MAX {
        if Arc::strong_count(alive) == 1 {
            return;
        }
        thread::sleep(Duration::from_millis(1));
    }
    fail("a value was never dropped");
}

/// Adds a job that runs passes until the others have ended. It runs them only on request, so a missing request hangs.
fn with_manual_passes<'a>(
    jobs: Vec<(String, Job<'a>)>,
    engine: &'a Engine,
    signal: &'a mpsc::Sender<Signal>,
    signals: mpsc::Receiver<Signal>,
) -> Vec<(String, Job<'a>)> {
    let mut running = jobs.len();
    let run_passes = move || {
        while running > 0 {
            match without_pauses(|| signals.recv().unwrap()) {
                Signal::PassIsDue => engine.run_until_idle(),
                Signal::JobHasEnded => running -= 1,
            }
        }
    };

    let mut all = vec![("the passes".to_owned(), Box::new(run_passes) as Job<'a>)];
    for (name, job) in jobs {
        let signalling = move || {
            job();
            without_pauses(|| signal.send(Signal::JobHasEnded).unwrap());
        };
        all.push((name, Box::new(signalling)));
    }
    all
}

impl<'a> Round<'a> {
    fn new(plan: &'a Plan, signal: mpsc::Sender<Signal>) -> (Self, Receiver<Message>) {
        let drive = match plan.passes {
            Passes::Callers => Drive::Callers,
            Passes::Thread => Drive::thread(Idle::Park),
            Passes::Manual => {
                Drive::manual(move || _ = without_pauses(|| signal.send(Signal::PassIsDue)))
            }
        };
        let builder = Engine::builder().capacity(plan.capacity).inbox(plan.inbox);
        let engine = builder.timestamps(plan.has_timestamps).drive(drive).build().unwrap();
        let group = engine.group();

        let mut history = History::default();
        let account = history.account(READER);
        let mut rx = if plan.reader.is_member {
            account.skips = plan.reader.skips;
            account.joins.push(Span { began: 0, ended: 0 });
            receiving::subscribe(&group, plan.reader.skips)
        } else {
            engine.receiver()
        };
        if plan.reader.is_kept_open {
            rx.keep_open().unwrap();
        }

        let round = Self {
            plan,
            address: rx.address(),
            progress: receiving::progress(&engine, &mut rx, plan.reader.tracking),
            engine,
            group,
            alive: Arc::default(),
            history: Mutex::new(history),
            kept: Mutex::default(),
        };
        (round, rx)
    }

    fn jobs(&self, rx: Receiver<Message>) -> Vec<(String, Job<'_>)> {
        let shared = SharedHandles::new(self);
        let mut jobs = receiving::jobs(self, rx);
        for (index, &call) in self.plan.calls.iter().enumerate() {
            let job: Job<'_> = match call {
                Call::Use(handle, age, action) => {
                    sending::job(self, index, handle, age, action, &shared)
                }
                Call::Join(age) => sending::join_and_broadcast(self, index, age),
                Call::Leave => Box::new(|| self.leave(READER, &self.address)),
                Call::Remove => Box::new(|| self.remove()),
                Call::Visit { skips, closes } => {
                    Box::new(move || receiving::visit(self, index, skips, closes))
                }
                Call::CloseEngine(close) => Box::new(move || self.close_engine(close)),
                Call::LateBroadcast => sending::late_broadcast(self, index),
            };
            jobs.push((format!("{call:?}"), job));
        }

        // These can be the last sources, so their drop is a part of the race.
        jobs.push(("the drop of the shared handles".to_owned(), Box::new(|| shared.release(self))));
        jobs
    }

    pub(super) fn record<R>(&self, write: impl FnOnce(&mut History) -> R) -> R {
        without_pauses(|| write(&mut self.history.lock()))
    }

    pub(super) fn timed<R>(&self, call: impl FnOnce() -> R) -> (Span, R) {
        let began = self.record(History::now);
        let result = call();
        (Span { began, ended: self.record(History::now) }, result)
    }

    /// Drops a handle, or keeps it until the round is judged.
    pub(super) fn release(&self, kind: Handle, handle: impl Send + 'static) {
        if self.plan.keeps(kind) {
            without_pauses(|| self.kept.lock().push(Box::new(handle)));
        }
    }

    pub(super) fn leave(&self, receiver: usize, address: &Address<Message>) {
        if let (span, true) = self.timed(|| self.group.leave(address)) {
            self.record(|history| history.account(receiver).leaves.push(span));
        }
    }

    fn remove(&self) {
        if let (span, true) = self.timed(|| self.group.remove(&self.address)) {
            self.record(|history| history.account(READER).removals.push(span));
        }
    }

    fn close_engine(&self, close: Close) {
        // A close that needs this hour counts as a hang.
        let within = Duration::from_secs(if close == Close::Abrupt { 0 } else { 3600 });
        let closed = self.timed(|| match (close, self.plan.is_async) {
            (Close::WhenQuiet, false) => self.engine.close_when_quiet(within),
            (Close::WhenQuiet, true) => block_on(self.engine.close_when_quiet_async(within)),
            (_, false) => self.engine.close(within),
            (_, true) => block_on(self.engine.close_async(within)),
        });
        self.record(|history| history.close = Some(closed));
    }
}

/// Runs a future, and polls it only after a wake-up.
#[cfg(not(feature = "tokio"))]
pub(super) fn block_on<F: Future>(future: F) -> F::Output {
    smol::future::block_on(future)
}

/// Runs a future under tokio's cooperative budget, and polls it only after a wake-up.
#[cfg(feature = "tokio")]
pub(super) fn block_on<F: Future>(future: F) -> F::Output {
    thread_local!(static RUNTIME: tokio::runtime::Runtime = without_pauses(|| {
        tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap()
    }));
    // One copy of the runtime's code serves all futures.
    let mut output = None;
    let task: std::pin::Pin<Box<dyn Future<Output = ()> + '_>> =
        Box::pin(async { output = Some(future.await) });
    RUNTIME.with(|runtime| runtime.block_on(task));
    output.unwrap()
}
