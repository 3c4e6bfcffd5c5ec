//! The cell of a waker alone: each waker is dropped once, after its last use, and no publication is missed.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Wake, Waker};

use loom::cell::UnsafeCell;
use loom::sync::atomic::AtomicBool;
use loom::thread;
use mainspring::parts::WakerCell;

use crate::harness::{models, must_reach, reach};

models! {
    a_waker_is_taken_once_while_another_is_given, 3, 150;
    a_kept_waker_outlives_its_loan, 3, 250;
    a_task_is_woken_while_its_last_loan_is_open, 3, 70;
    a_task_that_registers_after_a_take_sees_the_publication, 3, 10;
    a_key_comes_with_its_publication, 3, 2;
    two_waiters_cannot_tear_a_waker, 2, 10;
}

/// What has happened to a task's waker. loom does not see these counts, so they order nothing.
#[derive(Default)]
struct Counts {
    wakes: AtomicUsize,
    drops: AtomicUsize,
}

/// loom finds a wake-up that is not ordered after the making of a task, and before its drop.
struct Task(UnsafeCell<()>, Arc<Counts>);

#[expect(unsafe_code, reason = "loom's cell is not `Sync`")]
// SAFETY: the cell has no data.
unsafe impl Sync for Task {}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.with(|_| self.1.wakes.fetch_add(1, Relaxed));
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.with_mut(|_| self.1.drops.fetch_add(1, Relaxed));
    }
}

fn task() -> (Waker, Arc<Counts>) {
    let counts = Arc::<Counts>::default();
    (Arc::new(Task(UnsafeCell::new(()), counts.clone())).into(), counts)
}

fn wake_elsewhere(cell: &Arc<WakerCell>) -> thread::JoinHandle<bool> {
    let cell = cell.clone();
    thread::spawn(move || cell.take().map(|waker| waker.wake()).is_some())
}

/// Drops the cell, which has to drop each waker that is left. Returns how often they were woken.
fn finish(cell: Arc<WakerCell>, tasks: &[Arc<Counts>]) -> usize {
    drop(Arc::into_inner(cell).expect("the other threads have ended"));
    assert!(tasks.iter().all(|task| task.drops.load(Relaxed) == 1));
    tasks.iter().map(|task| task.wakes.load(Relaxed)).sum()
}

fn a_waker_is_taken_once_while_another_is_given() {
    must_reach(&["the first", "the second"]);
    let cell = Arc::<WakerCell>::default();
    let publisher = wake_elsewhere(&cell);
    let tasks = [(); 2].map(|()| {
        let (waker, counts) = task();
        cell.give(waker);
        counts
    });

    let has_woken = publisher.join().unwrap();
    assert_eq!(finish(cell, &tasks), usize::from(has_woken));
    if has_woken {
        reach(if tasks[0].wakes.load(Relaxed) > 0 { "the first" } else { "the second" });
    }
}

/// The cell has the last reference to the first waker when the second one comes.
fn a_kept_waker_outlives_its_loan() {
    must_reach(&["dropped at once", "dropped with the cell"]);
    let cell = Arc::<WakerCell>::default();
    let ((first, of_first), (second, of_second)) = (task(), task());
    cell.lend(&first, || true);
    drop(first);

    let publisher = wake_elsewhere(&cell);
    cell.lend(&second, || true);
    cell.forget();
    let has_woken = publisher.join().unwrap();
    let is_dropped = of_first.drops.load(Relaxed) > 0;
    reach(if is_dropped { "dropped at once" } else { "dropped with the cell" });
    drop(second);
    assert_eq!(finish(cell, &[of_first, of_second]), usize::from(has_woken));
}

fn a_task_is_woken_while_its_last_loan_is_open() {
    must_reach(&["woken twice"]);
    let (cell, (waker, counts)) = (Arc::<WakerCell>::default(), task());
    cell.lend(&waker, || true);
    let publisher = wake_elsewhere(&cell);
    cell.lend(&waker, || true);
    let takes = [cell.take().map(|waker| waker.wake()).is_some(), publisher.join().unwrap()];

    drop(waker);
    let wakes = finish(cell, &[counts]);
    assert!(wakes > 0 && wakes == takes.into_iter().filter(|&has_woken| has_woken).count());
    if wakes == 2 {
        reach("woken twice");
    }
}

/// Neither side passes a fence.
fn a_task_that_registers_after_a_take_sees_the_publication() {
    must_reach(&["woken", "seen"]);
    let (cell, is_published) = (Arc::<WakerCell>::default(), Arc::new(AtomicBool::new(false)));
    // The first loan has more steps.
    cell.lend(Waker::noop(), || true);
    drop(cell.take());
    let publisher = thread::spawn({
        let (cell, is_published) = (cell.clone(), is_published.clone());
        move || {
            is_published.store(true, Relaxed);
            cell.take().is_some()
        }
    });

    cell.lend(Waker::noop(), || true);
    let has_seen = is_published.load(Relaxed);
    let has_woken = publisher.join().unwrap();
    assert!(has_seen || has_woken);
    reach(if has_woken { "woken" } else { "seen" });
}

fn a_key_comes_with_its_publication() {
    must_reach(&["a key"]);
    let (cell, is_published) = (Arc::<WakerCell>::default(), Arc::new(AtomicBool::new(false)));
    cell.lend(Waker::noop(), || true);
    let waiter = thread::spawn({
        let (cell, is_published) = (cell.clone(), is_published.clone());
        move || {
            cell.take_key().inspect(|_| {
                reach("a key");
                assert!(is_published.load(Relaxed));
            })
        }
    });

    is_published.store(true, Relaxed);
    assert!(cell.take_for(5).is_some());
    let early = waiter.join().unwrap();
    assert_eq!(early.xor(cell.take_key()), Some(5));
}

/// No end of the engine does this, but safe code can.
fn two_waiters_cannot_tear_a_waker() {
    let (cell, (first, of_first)) = (Arc::<WakerCell>::default(), task());
    let other = thread::spawn({
        let cell = cell.clone();
        move || cell.give(first)
    });
    let (second, of_second) = task();
    cell.give(second);
    other.join().unwrap();
    cell.take().expect("one of them is left").wake();
    assert_eq!(finish(cell, &[of_first, of_second]), 1);
}
