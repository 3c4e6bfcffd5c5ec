//! Two lives of a child never overlap, and a supervisor's report comes after the ends of its children.

use std::collections::BTreeSet;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use fastrand::Rng;
use mainspring::supervise::Strategy::{OneForAll, OneForOne, RestForOne};
use mainspring::supervise::{
    Builder, Change, Child, Context, Device, Line, LinkMode, Reason, Spawner, State, Supervisor,
    Task, Threads,
};
use parking_lot::Mutex;

use crate::stage::{Defer, Exit, Stage, crash, now, reports, root, secs};
use crate::support::{repeats, to_the_end, until};

/// A thread that tells of its start, and needs a permit to return after it is asked to.
fn slow_to_let_go() -> (Child, mpsc::Receiver<Context>, mpsc::Sender<()>) {
    let ((note, starts), (permit, permits)) = (mpsc::channel(), mpsc::channel());
    let permits = Mutex::new(permits);
    let child = Child::thread("store", move |cx| {
        note.send(cx.clone()).ok();
        cx.stopping().wait();
        permits.lock().recv().ok();
    });
    (child.stop_within(Duration::MAX), starts, permit)
}

/// Runs the stage until the condition holds: threads wake its tasks in real time.
fn run_until(stage: &Stage, mut holds: impl FnMut() -> bool) {
    until(|| !stage.step(0) && holds());
}

fn start_with_threads(stage: &Stage, builder: Builder) -> Supervisor {
    let (mut started, mut tree) = (builder.start(stage), None);
    run_until(stage, || {
        tree = now(&mut started);
        tree.is_some()
    });
    tree.unwrap().unwrap()
}

#[test]
fn a_killed_supervisor_is_restarted_after_its_threads_have_returned() {
    to_the_end(|| {
        let (stage, (store, starts, permit)) = (Stage::new(), slow_to_let_go());
        let inner = Child::supervisor(Supervisor::builder("inner").child(store));
        let middle = Child::supervisor(Supervisor::builder("middle").child(inner));
        let tree = start_with_threads(&stage, root(OneForOne, [middle]));
        let (first, killed) = (starts.recv().unwrap(), tree.child("middle").unwrap());
        killed.kill();
        stage.pass(3600);
        assert!(first.is_stopping() && killed.report().is_none());
        let view = tree.supervisor("middle").unwrap().tree().to_string();
        assert_eq!(view, "middle: stopping\n  inner: stopping\n    store: stopping\n");

        drop(permit);
        run_until(&stage, || starts.try_recv().is_ok());
        let end = killed.report().unwrap();
        assert_eq!((&end.reason, first.report().unwrap().first_cause()), (&Reason::Killed, &end));
        assert!(end.failures().iter().map(|it| &*it.child).eq(["inner/store", "inner"]));
    });
}

#[test]
fn a_killed_thread_is_restarted_after_it_has_returned() {
    to_the_end(|| {
        let (stage, (store, starts, permit)) = (Stage::new(), slow_to_let_go());
        let tree = start_with_threads(&stage, root(OneForOne, [store]));
        let first = starts.recv().unwrap();
        first.kill();
        assert_eq!(first.report().unwrap().reason, Reason::Overdue);
        stage.pass(3600);
        let store = &tree.tree().children[0];
        assert_eq!((store.state, store.restarts), (State::Stopping, 0));

        drop(permit);
        run_until(&stage, || starts.try_recv().is_ok());
        assert_eq!(tree.tree().children[0].overdue, 0);
    });
}

#[test]
fn a_killed_thread_that_cannot_be_stopped_is_replaced_at_its_deadline() {
    to_the_end(|| {
        let (stage, (store, starts, _permit)) = (Stage::new(), slow_to_let_go());
        let tree = start_with_threads(&stage, root(OneForOne, [store.stop_within(secs(7))]));
        starts.recv().unwrap().kill();
        stage.pass(6);
        assert_eq!(tree.tree().children[0].restarts, 0);
        stage.pass(1);
        let store = &tree.tree().children[0];
        assert_eq!((store.restarts, store.overdue), (1, 1));
    });
}

#[test]
fn a_killed_supervisor_gives_up_on_a_thread_that_cannot_be_stopped() {
    // At the thread's own deadline, or at that of the caller.
    for has_deadline in [true, false] {
        to_the_end(move || {
            let (store, _starts, _permit) = slow_to_let_go();
            let store = if has_deadline { store.stop_within(Duration::ZERO) } else { store };
            let tree = root(OneForOne, [store]).start_blocking().unwrap();
            tree.line().kill();
            let end = if has_deadline { tree.ended() } else { tree.line().stop_within(secs(0)) };
            let end = end.wait();
            assert_eq!(end.failures()[0].to_string(), r#""store" did not stop in time"#);
            assert_eq!(tree.tree().children[0].overdue, 1);
        });
    }
}

#[test]
fn a_supervisor_whose_task_is_dropped_reports_after_its_children() {
    /// Keeps the tasks where the test can drop them.
    #[derive(Clone, Default)]
    struct Shelf(Arc<Mutex<Vec<Task>>>);

    impl Spawner for Shelf {
        fn spawn(&self, _: &str, task: Task) -> std::io::Result<()> {
            self.0.lock().push(task);
            Ok(())
        }
    }

    to_the_end(|| {
        let (shelf, (store, starts, permit)) = (Shelf::default(), slow_to_let_go());
        let mut started = root(OneForOne, [store]).start(&shelf);
        let mut task = shelf.0.lock().pop().unwrap();
        let tree = std::iter::repeat_with(|| now(&mut task)).find_map(|_| now(&mut started));
        let (tree, life) = (tree.unwrap().unwrap(), starts.recv().unwrap());
        drop(task);
        assert!(life.is_stopping() && tree.line().report().is_none());

        drop(permit);
        assert_eq!(tree.ended().wait().reason, Reason::Cancelled);
        let mut events = tree.events();
        let last = std::iter::from_fn(|| events.recv()).last().unwrap();
        assert_eq!(last.change, Change::Ended(life.report().unwrap()));
    });
}

#[test]
fn every_watcher_gets_the_report_of_a_child_before_that_of_its_supervisor() {
    let stage = Stage::new();
    let tree = stage.start(root(OneForOne, [stage.child("a")]));
    let lines = [tree.child("a").unwrap(), tree.line()];
    let watchers = [(); 20].map(|()| Device::new());
    for watcher in &watchers {
        lines.iter().for_each(|line| watcher.link(line, LinkMode::Monitor));
    }
    // A child may monitor its supervisor by itself.
    lines[0].link(&lines[1], LinkMode::Monitor);
    tree.line().kill();
    stage.run();
    let ends = lines.map(|line| line.report().unwrap());
    assert!(watchers.iter().all(|watcher| reports(watcher) == ends));
}

/// What the leaves of a random tree know of each other.
#[derive(Default)]
struct Ledger {
    /// The path of each leaf that runs.
    running: BTreeSet<String>,
    overlaps: Vec<String>,
    /// The lives that have begun, and may have ended.
    lines: Vec<(String, Line)>,
}

type SharedLedger = Arc<Mutex<Ledger>>;

/// Enters a life into the ledger, until the result is dropped. That takes a moment, as a flush would.
fn enter(ledger: &SharedLedger, place: &str, cx: &Context, random: &mut Rng) -> impl Send + use<> {
    let (ledger, path) = (ledger.clone(), format!("{place}/{}", cx.name()));
    let mut open = ledger.lock();
    if !open.running.insert(path.clone()) {
        open.overlaps.push(path.clone());
    }
    open.lines.push((path.clone(), Line::clone(cx)));
    drop(open);
    let flush = Duration::from_micros(random.u64(..1500));
    Defer(move || {
        thread::sleep(flush);
        ledger.lock().running.remove(&path);
    })
}

/// Gets ready unless the start is to be slow, and ends by itself now and then.
async fn live(cx: &Context, mut random: Rng) -> Exit {
    if cx.restarts() == 0 || random.u8(..6) > 0 {
        cx.ready();
    }
    match random.u8(..12) {
        0 => return Err("failure"),
        1 => crash(),
        _ => cx.stopping().await,
    }
    if random.bool() { Ok(()) } else { Err("failure in the stop") }
}

/// No deadline passes, so no life is overdue for good.
fn random_leaf(random: &mut Rng, ledger: &SharedLedger, place: &str, name: &str) -> Child {
    let (ledger, place, seeds) = (ledger.clone(), place.to_owned(), Mutex::new(random.fork()));
    let begin = move |cx: &Context| {
        let mut random = seeds.lock().fork();
        (enter(&ledger, &place, cx, &mut random), random)
    };
    let leaf = if random.bool() {
        Child::thread(name, move |cx| {
            let (_entry, random) = begin(&cx);
            smol::block_on(live(&cx, random))
        })
    } else {
        Child::task(name, move |cx| {
            let (entry, random) = begin(&cx);
            async move {
                let _entry = entry;
                live(&cx, random).await
            }
        })
    };
    leaf.ready_within(Duration::MAX).stop_within(Duration::MAX)
}

fn random_tree(random: &mut Rng, ledger: &SharedLedger, path: &str, depth: u32) -> Builder {
    let name = path.rsplit('/').next().unwrap();
    let mut builder = if depth > 0 && random.u8(..4) == 0 {
        Supervisor::pool(name, 2, random_leaf(random, ledger, path, "w"))
    } else {
        Supervisor::builder(name)
    };
    for name in ["a", "b", "c"].into_iter().take(random.usize(1..=3)) {
        builder = builder.child(if depth < 2 && random.bool() {
            Child::supervisor(random_tree(random, ledger, &format!("{path}/{name}"), depth + 1))
        } else {
            random_leaf(random, ledger, path, name)
        });
    }
    // Nested supervisors give up, too.
    let restarts = if depth == 0 { u32::MAX } else { random.u32(..4) };
    let strategy = random.choice([OneForOne, OneForAll, RestForOne]).unwrap();
    builder.strategy(strategy).intensity(restarts, secs(3600))
}

/// Goes down the tree at random, and disturbs a child there.
fn disturb(random: &mut Rng, supervisor: &Supervisor) {
    let name = random.choice(["a", "b", "c", "w-0"]).unwrap();
    if let Some(nested) = supervisor.supervisor(name).filter(|_| random.bool()) {
        return disturb(random, &nested);
    }
    let Some(life) = supervisor.child(name) else { return drop(supervisor.restart(name)) };
    match random.u8(..6) {
        0 => life.stop(),
        1 => drop(supervisor.terminate(name)),
        2 => life.link(&Device::new(), LinkMode::Monitor),
        _ => life.kill(),
    }
}

/// The seed gives the tree, the fates of its lives and the disturbances. The threads add their own timing.
fn disturb_random_trees(spawner: impl Spawner + Clone) {
    for seed in 0..repeats(60) {
        let spawner = spawner.clone();
        to_the_end(move || {
            let (mut random, ledger) = (Rng::with_seed(seed), SharedLedger::default());
            // The root takes commands while the random tree is still starting.
            let tree = root(OneForOne, []).start(&spawner).wait().unwrap();
            let top = Child::supervisor(random_tree(&mut random, &ledger, "a", 0));
            let mut disturbances = 0;
            while disturbances < 40 || ledger.lock().lines.len() < 8 {
                disturbances += 1;
                if tree.supervisor("a").is_none() {
                    // Also after a disturbance has made its first start fail, which removes it.
                    drop(tree.add(top.clone()));
                }
                let top = tree.supervisor("a").filter(|_| random.u8(..8) > 0);
                disturb(&mut random, top.as_ref().unwrap_or(&tree));
                thread::sleep(Duration::from_micros(random.u64(..1000)));
            }
            if random.bool() {
                tree.line().kill();
            } else {
                tree.line().stop();
            }
            tree.ended().wait();

            let ledger = ledger.lock();
            assert_eq!(ledger.overlaps, [""; 0], "seed {seed}: two lives at once");
            assert_eq!(ledger.running.first(), None, "seed {seed}: a life outlasts the root");
            let unreported = ledger.lines.iter().find(|(_, line)| line.report().is_none());
            assert_eq!(unreported, None, "seed {seed}");
        });
    }
}

#[test]
fn lives_never_overlap_in_random_trees_on_threads() {
    disturb_random_trees(Threads);
}

#[cfg(feature = "tokio")]
#[test]
fn lives_never_overlap_in_random_trees_on_tokio() {
    disturb_random_trees(tokio::runtime::Runtime::new().unwrap().handle().clone());
}

#[cfg(feature = "smol")]
#[test]
fn lives_never_overlap_in_random_trees_on_smol() {
    disturb_random_trees(mainspring::supervise::Smol);
}
