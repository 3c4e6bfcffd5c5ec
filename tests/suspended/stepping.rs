//! Suspends a thread after a number of traps: those of the processor's trap flag, or those of a breakpoint.

use std::alloc::{GlobalAlloc, Layout, System};
use std::arch::asm;
use std::cell::Cell;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::thread;

use parking_lot::{Mutex, MutexGuard};

use crate::breakpoint::break_at;

pub(crate) const TRAP_FLAG: i64 = 0x100;

/// Where a call is suspended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Place {
    /// After so many instructions. Each of them takes a trap, which is some microseconds.
    After(u64),
    /// At the `nth` time that the call comes to an instruction. It runs at full speed up to there.
    At { address: usize, nth: u64 },
}

/// The addresses at which the last call has trapped, and how many they are.
static PATH: [AtomicUsize; 1 << 20] = [const { AtomicUsize::new(0) }; _];
static PATH_LEN: AtomicUsize = AtomicUsize::new(0);

/// How many more traps the thread takes until it is suspended.
static STEPS_LEFT: AtomicU64 = AtomicU64::new(0);

/// The test's socket, and that of the stepped thread. A signal handler can take no lock, but it can wait at a socket.
static SOCKETS: LazyLock<(UnixStream, UnixStream)> = LazyLock::new(|| UnixStream::pair().unwrap());

thread_local!(static IS_STEPPING: Cell<bool> = const { Cell::new(false) });

/// No thread is suspended in the allocator, whose locks are not the engine's.
struct Unstepped;

#[global_allocator]
static ALLOCATOR: Unstepped = Unstepped;

// SAFETY: each call is passed on to the system's allocator.
unsafe impl GlobalAlloc for Unstepped {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same contract.
        without_steps(|| unsafe { System.alloc(layout) })
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the same contract.
        without_steps(|| unsafe { System.dealloc(memory, layout) });
    }
}

fn without_steps<R>(act: impl FnOnce() -> R) -> R {
    if !IS_STEPPING.get() {
        return act();
    }
    clear_trap_flag();
    let result = act();
    // The suspension may have come just before.
    if STEPS_LEFT.load(SeqCst) > 0 {
        set_trap_flag();
    }
    result
}

fn set_trap_flag() {
    // SAFETY: this only sets the flag, and `on_trap` handles the signal that follows each instruction.
    unsafe { asm!("pushfq", "or qword ptr [rsp], 0x100", "popfq") };
}

fn clear_trap_flag() {
    // SAFETY: this only clears the flag.
    unsafe { asm!("pushfq", "and qword ptr [rsp], -0x101", "popfq") };
}

extern "C" fn on_trap(_: i32, _: *mut libc::siginfo_t, context: *mut libc::ucontext_t) {
    // SAFETY: the kernel passes the context of this thread, which it restores after the handler.
    let registers = unsafe { &mut (*context).uc_mcontext.gregs };
    if let Some(entry) = PATH.get(PATH_LEN.fetch_add(1, SeqCst)) {
        entry.store(registers[libc::REG_RIP as usize] as usize, SeqCst);
    }
    if STEPS_LEFT.try_update(SeqCst, SeqCst, |left| left.checked_sub(1)) == Ok(1) {
        registers[libc::REG_EFL as usize] &= !TRAP_FLAG;
        wait_for_test();
    }
}

/// Returns the address of each instruction of the last call, if that was stepped to its end.
pub(crate) fn last_path() -> Vec<usize> {
    PATH.iter().take(PATH_LEN.load(SeqCst)).map(|address| address.load(SeqCst)).collect()
}

/// Tells the test that the stepped thread has stopped, and waits until the test lets it go on.
fn wait_for_test() {
    let mut socket = &SOCKETS.1;
    socket.write_all(&[0]).unwrap();
    socket.read_exact(&mut [0]).unwrap();
}

/// Installs the handler of the traps. Other tests wait here until the result is dropped, since only one thread can be
/// stepped at a time.
pub(crate) fn install() -> MutexGuard<'static, ()> {
    static IN_USE: Mutex<()> = Mutex::new(());
    // SAFETY: the handler uses only atomics, and sockets that exist before the first trap.
    unsafe { handle_traps(on_trap) };
    IN_USE.lock()
}

/// Sets the process's handler of SIGTRAP.
///
/// # Safety
///
/// The handler must be able to interrupt any code: it takes no lock, and does not allocate.
pub(crate) unsafe fn handle_traps(
    handler: extern "C" fn(i32, *mut libc::siginfo_t, *mut libc::ucontext_t),
) {
    // SAFETY: all zeros is an action without flags and with an empty mask.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    (action.sa_sigaction, action.sa_flags) = (handler as *const () as usize, libc::SA_SIGINFO);
    // SAFETY: the action is valid, and the caller answers for the handler.
    let status = unsafe { libc::sigaction(libc::SIGTRAP, &raw const action, std::ptr::null_mut()) };
    assert_eq!(status, 0);
}

/// Runs `call` on a thread, suspends that at a place, and runs `meanwhile`. False if the call has ended before.
pub(crate) fn suspend(
    place: Place,
    call: &mut (dyn FnMut() + Send),
    meanwhile: impl FnOnce(),
) -> bool {
    let mut socket = &SOCKETS.0;
    let (Place::After(steps) | Place::At { nth: steps, .. }) = place;
    STEPS_LEFT.store(steps, SeqCst);
    PATH_LEN.store(0, SeqCst);
    thread::scope(|scope| {
        scope.spawn(|| {
            register_thread_locals();
            let _traps = Traps::begin(place);
            call();
        });
        socket.read_exact(&mut [0]).unwrap();
        let left = STEPS_LEFT.load(SeqCst);
        meanwhile();
        socket.write_all(&[0]).unwrap();
        left == 0
    })
}

/// Returns how many instructions a call takes, without those of the allocator.
pub(crate) fn instructions_of(mut call: impl FnMut() + Send) -> usize {
    suspend(Place::After(u64::MAX), &mut call, || ());
    PATH_LEN.load(SeqCst)
}

/// A thread's first look at tokio's budget registers a destructor, under the lock of the dynamic loader. No thread can
/// start while that is held.
fn register_thread_locals() {
    std::hint::black_box(tokio::task::coop::has_budget_remaining());
}

/// The thread takes traps until this is dropped, also by a panic.
struct Traps {
    breakpoint: Option<OwnedFd>,
}

impl Traps {
    fn begin(place: Place) -> Self {
        if let Place::At { address, .. } = place {
            return Self { breakpoint: break_at(address) };
        }
        IS_STEPPING.set(true);
        set_trap_flag();
        Self { breakpoint: None }
    }
}

impl Drop for Traps {
    fn drop(&mut self) {
        clear_trap_flag();
        IS_STEPPING.set(false);
        self.breakpoint = None;
        if STEPS_LEFT.load(SeqCst) > 0 {
            wait_for_test();
        }
    }
}
