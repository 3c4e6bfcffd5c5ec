//! A breakpoint of the processor, for one thread. See perf_event_open(2).

use std::os::fd::{FromRawFd, OwnedFd};

const TYPE_BREAKPOINT: u32 = 5;
const ON_EXECUTION: u32 = 4;

const EXCLUDE_KERNEL: u64 = 1 << 5;
const REMOVE_ON_EXEC: u64 = 1 << 36;
const SIGTRAP: u64 = 1 << 37;

/// The beginning of the kernel's `perf_event_attr`.
#[derive(Default)]
#[repr(C)]
struct Attributes {
    kind: u32,
    size: u32,
    config: u64,
    sample_period: u64,
    sample_type: u64,
    read_format: u64,
    flags: u64,
    wakeup_events: u32,
    breakpoint_type: u32,
    address: usize,
    len: usize,
}

/// The calling thread gets a SIGTRAP each time that it comes to this instruction, until the result is dropped. None if
/// the system does not allow that, as in many containers.
pub(crate) fn break_at(address: usize) -> Option<OwnedFd> {
    let mut attributes = Attributes {
        kind: TYPE_BREAKPOINT,
        size: size_of::<Attributes>() as u32,
        sample_period: 1,
        flags: EXCLUDE_KERNEL | REMOVE_ON_EXEC | SIGTRAP,
        breakpoint_type: ON_EXECUTION,
        address,
        len: size_of::<usize>(),
        ..Attributes::default()
    };
    let (this_thread, any_core, no_group) = (0, -1, -1);
    // SAFETY: the kernel accesses only the attributes, up to the size that they state.
    let opened = unsafe {
        libc::syscall(
            libc::SYS_perf_event_open,
            &raw mut attributes,
            this_thread,
            any_core,
            no_group,
            0_u64,
        )
    };
    // SAFETY: the descriptor is new, and has no other owner.
    (opened >= 0).then(|| unsafe { OwnedFd::from_raw_fd(opened as i32) })
}
