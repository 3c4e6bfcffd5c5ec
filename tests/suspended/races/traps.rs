//! Makes the locked instructions of this program trap.
//!
//! On one core, an instruction is atomic without its prefix `lock`. So that byte can become a breakpoint: the thread
//! traps, and then executes the rest of the instruction. Shared libraries, and so the allocator, stay as they are.

use std::ops::Range;
use std::process::Command;
use std::sync::OnceLock;

const LOCK: u8 = 0xf0;
const BREAKPOINT: u8 = 0xcc;
const SYSCALL: [u8; 2] = [0x0f, 0x05];
const PAGE: usize = 4096;

/// The addresses of the prefixes that become breakpoints.
static PREFIXES: OnceLock<Vec<usize>> = OnceLock::new();

// The linker defines both symbols, and only their addresses are used.
unsafe extern "C" {
    static __ehdr_start: u8;
    static etext: u8;
}

/// The addresses from the start of the program's file to the end of its code.
fn program() -> Range<usize> {
    (&raw const __ehdr_start) as usize..(&raw const etext) as usize
}

/// Binds this thread to its current core. A process that it starts inherits that, for all its threads.
pub(super) fn bind_to_one_core() {
    // SAFETY: all zeros is the empty set.
    let mut cores: libc::cpu_set_t = unsafe { std::mem::zeroed() };
    // SAFETY: the call has no arguments.
    let core = usize::try_from(unsafe { libc::sched_getcpu() }).unwrap();
    // SAFETY: the call checks the index.
    unsafe { libc::CPU_SET(core, &mut cores) };
    // SAFETY: the set has the stated size.
    assert_eq!(unsafe { libc::sched_setaffinity(0, size_of_val(&cores), &raw const cores) }, 0);
}

/// Finds the prefixes for [`with_traps`], and makes them writable.
///
/// # Safety
///
/// All threads of the process must be bound to the same core. The handler of SIGTRAP must have no locked instruction.
pub(super) unsafe fn prepare() {
    let mut objdump = Command::new("objdump");
    objdump.args(["--disassemble", "--wide"]).arg(std::env::current_exe().unwrap());
    let listing = objdump.output().unwrap();
    assert!(listing.status.success(), "{}", String::from_utf8_lossy(&listing.stderr));

    let mut prefixes = Vec::new();
    let mut is_drop_glue = false;
    for line in String::from_utf8_lossy(&listing.stdout).lines() {
        // A line names a function, or has an instruction: its offset, its bytes, and its text.
        if line.ends_with(">:") {
            is_drop_glue = line.contains("drop_in_place") || line.contains("drop_slow");
        }
        let Some((offset, instruction)) = line.split_once(":\tf0 ") else { continue };
        // Traps take most of a round's time, and these would mostly be at the counts of an `Arc`.
        if instruction.contains("lock inc") || is_drop_glue && instruction.contains("lock dec") {
            continue;
        }
        let address = program().start + usize::from_str_radix(offset.trim(), 16).unwrap();
        assert!(program().contains(&address), "the program is not position-independent");

        let page = (address - address % PAGE) as *mut libc::c_void;
        let rights = libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC;
        // SAFETY: the page belongs to the program, and loses no right.
        assert_eq!(unsafe { libc::mprotect(page, PAGE, rights) }, 0);
        prefixes.push(address);
    }
    PREFIXES.set(prefixes).unwrap();
}

/// Has the locked instructions of all threads trap while `race` runs.
pub(super) fn with_traps(race: impl FnOnce()) {
    let replace = |old: u8, new: u8| {
        for &address in PREFIXES.get().expect("they were prepared") {
            // SAFETY: `prepare` has made the byte writable, and its caller has made the prefix needless.
            assert_eq!(unsafe { (address as *mut u8).replace(new) }, old);
        }
    };
    replace(LOCK, BREAKPOINT);
    race();
    replace(BREAKPOINT, LOCK);
}

/// Whether a thread may step over an instruction. It must not enter a library, whose locks the scheduler needs too, or
/// the kernel, where it could block before its pause.
///
/// # Safety
///
/// The address must be that of a thread's next instruction.
pub(super) unsafe fn may_step(address: usize) -> bool {
    // SAFETY: code is readable. The second byte is read only if the first one begins a longer instruction.
    let byte = |index: usize| unsafe { *((address + index) as *const u8) };
    program().contains(&address) && !(byte(0) == SYSCALL[0] && byte(1) == SYSCALL[1])
}
