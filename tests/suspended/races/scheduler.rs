//! Runs jobs on threads, pauses them near locked instructions, and resumes them in a random order.
//!
//! Each thread begins paused. The scheduler resumes one, and waits until it pauses again, ends, or blocks. A blocked
//! thread runs as soon as the engine wakes it. Time only decides which interleaving is tried: each of them is legal.

use std::cell::Cell;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use std::sync::atomic::{AtomicI32, AtomicU32, compiler_fence};
use std::thread;
use std::time::Duration;

use fastrand::Rng;

use super::traps;
use crate::scene::is_asleep;
use crate::stepping::{TRAP_FLAG, handle_traps};

pub(super) type Job<'a> = Box<dyn FnOnce() + Send + 'a>;

/// A round hangs after so many waits of a millisecond. Unlike a deadline, a count stands still on a stopped machine.
pub(super) const WAITS_MAX: u32 = 30_000;

/// A thread that still runs after so many looks is taken to spin for a paused one.
const LOOKS_MAX: u32 = 6;
const LOOK_INTERVAL: Duration = Duration::from_micros(50);

const RUNNING: u32 = 0;
const PAUSED: u32 = 1;
const ENDED: u32 = 2;

/// What a thread shares with the scheduler. The handler only loads and stores, since a locked instruction would trap.
struct Control {
    /// The scheduler changes `PAUSED` to `RUNNING`, and the thread makes the other changes.
    state: AtomicU32,
    /// The kernel's id of the thread, or 0 from its pause until it has got the core again.
    thread: AtomicI32,
    /// How often a trap has paused the thread.
    pauses: AtomicU32,
}

static CONTROLS: [Control; 8] = [const {
    Control { state: AtomicU32::new(ENDED), thread: AtomicI32::new(0), pauses: AtomicU32::new(0) }
}; _];

/// Is 1 if a thread has paused or ended since the scheduler's last wait.
static HAS_CHANGED: AtomicU32 = AtomicU32::new(0);

/// How far a thread runs until it pauses: past so many locked instructions, and then so many of any kind.
#[derive(Clone, Copy)]
struct Distance {
    locked: u32,
    steps: u32,
}

impl Distance {
    /// Calls have from a few to hundreds of locked instructions, so the scale is random, too.
    fn random(rng: &mut Rng) -> Self {
        let locked_max = rng.choice([4, 10, 25, 60]).unwrap();
        let steps_max = rng.choice([1, 2, 12, 50]).unwrap();
        Self { locked: rng.u32(..locked_max), steps: rng.u32(..steps_max) }
    }
}

thread_local! {
    /// None while the thread must not pause.
    static CONTROL: Cell<Option<&'static Control>> = const { Cell::new(None) };
    /// The thread's next two pauses.
    static AHEAD: Cell<[Option<Distance>; 2]> = const { Cell::new([None; 2]) };
}

/// Prepares the process, which was started on one core.
pub(super) fn install() {
    assert_eq!(thread::available_parallelism().unwrap().get(), 1);
    // SAFETY: the handler uses only atomics, futexes, and thread-local cells without a destructor.
    unsafe { handle_traps(on_trap) };
    // SAFETY: the process has inherited one core, and the handler only loads and stores its atomics.
    unsafe { traps::prepare() };
}

/// Runs the jobs to their ends, or calls `on_hang` with the names of those that hang. Returns the number of pauses.
pub(super) fn run(jobs: Vec<(String, Job<'_>)>, rng: &mut Rng, on_hang: impl Fn(&[String])) -> u64 {
    let controls = &CONTROLS[..jobs.len()];
    let (names, jobs): (Vec<_>, Vec<_>) = jobs.into_iter().unzip();
    thread::scope(|scope| {
        for (job, control) in jobs.into_iter().zip(controls) {
            let ahead = [3, 1].map(|odds| (rng.u8(..4) < odds).then(|| Distance::random(rng)));
            control.thread.store(0, Relaxed);
            control.state.store(PAUSED, Release);
            scope.spawn(move || control.run(job, ahead));
        }
        traps::with_traps(|| resume_all(&names, rng, on_hang));
    });
    controls.iter().map(|control| u64::from(control.pauses.swap(0, Relaxed))).sum()
}

/// Resumes one paused thread after another, until all have ended.
fn resume_all(names: &[String], rng: &mut Rng, on_hang: impl Fn(&[String])) {
    let controls = &CONTROLS[..names.len()];
    let in_state = |state| (0..controls.len()).filter(move |&index| controls[index].is(state));

    let mut last = None;
    let mut waits = 0;
    while in_state(ENDED).count() < controls.len() {
        // A pause shows nothing unless another thread runs meanwhile.
        let others = Vec::from_iter(in_state(PAUSED).filter(|&index| Some(index) != last));
        last = rng.choice(others).or_else(|| in_state(PAUSED).next());
        if let Some(index) = last {
            controls[index].resume();
        } else if waits < WAITS_MAX {
            waits += 1;
            wait_for_change(Duration::from_millis(1));
        } else {
            on_hang(&Vec::from_iter(in_state(RUNNING).map(|index| names[index].clone())));
        }
    }
}

/// Pauses the calling job here, so that the other jobs can run.
pub(super) fn pause() {
    if let Some(control) = CONTROL.get() {
        without_pauses(|| control.pause());
    }
}

/// Runs code of the test itself, in which a pause would block the other jobs.
pub(super) fn without_pauses<R>(act: impl FnOnce() -> R) -> R {
    let control = CONTROL.take();
    // The handler reads the cell, which the compiler does not know.
    compiler_fence(SeqCst);
    let result = act();
    compiler_fence(SeqCst);
    CONTROL.set(control);
    result
}

impl Control {
    fn is(&self, state: u32) -> bool {
        self.state.load(Acquire) == state
    }

    fn run(&'static self, job: Job<'_>, ahead: [Option<Distance>; 2]) {
        self.wait_until_resumed();
        AHEAD.set(ahead);
        CONTROL.set(Some(self));
        job();
        CONTROL.set(None);
        self.announce(ENDED);
    }

    fn pause(&self) {
        self.thread.store(0, Relaxed);
        self.announce(PAUSED);
        self.wait_until_resumed();
    }

    fn announce(&self, state: u32) {
        self.state.store(state, Release);
        HAS_CHANGED.store(1, Release);
        wake(&HAS_CHANGED);
    }

    fn wait_until_resumed(&self) {
        while self.is(PAUSED) {
            wait(&self.state, PAUSED, Duration::from_secs(1));
        }
        // SAFETY: the call has no arguments, and cannot fail.
        self.thread.store(unsafe { libc::gettid() }, Relaxed);
    }

    /// Lets the thread run until it pauses, ends, blocks or spins.
    fn resume(&self) {
        self.state.store(RUNNING, Release);
        wake(&self.state);
        let mut looks = 0;
        while self.is(RUNNING) && looks < LOOKS_MAX {
            match self.thread.load(Relaxed) {
                0 => {}
                thread if is_asleep(thread) => return,
                _ => looks += 1,
            }
            wait_for_change(LOOK_INTERVAL);
        }
    }
}

extern "C" fn on_trap(_: i32, _: *mut libc::siginfo_t, context: *mut libc::ucontext_t) {
    // SAFETY: the kernel passes the context of this thread, which it restores after the handler.
    let registers = unsafe { &mut (*context).uc_mcontext.gregs };
    registers[libc::REG_EFL as usize] &= !TRAP_FLAG;
    let (Some(control), [Some(mut next), later]) = (CONTROL.get(), AHEAD.get()) else { return };

    // SAFETY: the register has the thread's next instruction.
    let may_step = unsafe { traps::may_step(registers[libc::REG_RIP as usize] as usize) };
    if next.locked > 0 {
        next.locked -= 1;
    } else if next.steps > 0 && may_step {
        next.steps -= 1;
        registers[libc::REG_EFL as usize] |= TRAP_FLAG;
    } else {
        AHEAD.set([later, None]);
        control.pauses.store(control.pauses.load(Relaxed) + 1, Relaxed);
        return keeping_errno(|| control.pause());
    }
    AHEAD.set([Some(next), later]);
}

/// The interrupted code may be about to read the error of its last system call.
fn keeping_errno(act: impl FnOnce()) {
    // SAFETY: the call has no arguments, and cannot fail.
    let errno = unsafe { libc::__errno_location() };
    // SAFETY: the variable belongs to this thread.
    let before = unsafe { errno.read() };
    act();
    // SAFETY: the variable belongs to this thread.
    unsafe { errno.write(before) };
}

fn wait_for_change(timeout: Duration) {
    wait(&HAS_CHANGED, 0, timeout);
    HAS_CHANGED.swap(0, Acquire);
}

/// Sleeps if the word has this value. Can return early.
fn wait(word: &AtomicU32, value: u32, timeout: Duration) {
    let timeout =
        libc::timespec { tv_sec: timeout.as_secs() as i64, tv_nsec: timeout.subsec_nanos().into() };
    let operation = libc::FUTEX_WAIT | libc::FUTEX_PRIVATE_FLAG;
    // SAFETY: the kernel only reads the word and the timeout, which outlive the call.
    unsafe { libc::syscall(libc::SYS_futex, word.as_ptr(), operation, value, &raw const timeout) };
}

fn wake(word: &AtomicU32) {
    let operation = libc::FUTEX_WAKE | libc::FUTEX_PRIVATE_FLAG;
    // SAFETY: the kernel uses the address only as a key.
    unsafe { libc::syscall(libc::SYS_futex, word.as_ptr(), operation, 1) };
}
