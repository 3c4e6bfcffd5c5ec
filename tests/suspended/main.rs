//! S6: a thread is suspended in a call, as a scheduler or a debugger does it, and its channel goes on.
//!
//! Each call is repeated, and suspended at a later instruction each time. `MAINSPRING_SUSPENSIONS=all` tries each
//! instruction, and a number tries so many of each call. `cargo suspended` runs this with an optimised build.
//!
//! [`calls`] has the calls, [`scene`] the channel, and [`stepping`] and [`breakpoint`] the suspension. Linux on x86-64.
//!
//! [`races`] is a second test, which suspends several calls at once.
//!
//! On a system that allows no breakpoints, `all` steps to each instruction, and takes up to an hour.

#![cfg(all(target_os = "linux", target_arch = "x86_64", not(loom)))]
#![expect(unsafe_code, reason = "the trap flag, and the handler of its signal")]
#![expect(clippy::print_stdout, reason = "the progress of a long test")]

mod breakpoint;
mod calls;
mod races;
mod scene;
#[path = "../support/skipped.rs"]
mod skipped;
mod stepping;

use calls::{CALLS, Named};
use scene::{Receiving, try_once};
use stepping::{Place, last_path};

/// To step to each instruction of a call takes time in the square of their number. Breakpoints reach the later ones.
const STEPPED_MAX: usize = 500;

/// One test, since the process has one handler, and one thread is stepped at a time.
#[test]
fn a_suspended_call_stops_no_other_sender() {
    stepping::install();
    for call in CALLS {
        let ways = [Receiving::Parked, Receiving::Polling, Receiving::Busy, Receiving::Merging];
        let counts = ways.map(|receiving| suspend_throughout(call, receiving));
        println!("{}: {counts:?} suspensions", call.0);
        assert!(counts.iter().all(|&count| count > 0), "the call was never suspended");
    }
}

/// Suspends a call at instructions from its first to its last. Returns at how many.
fn suspend_throughout(call: &Named, receiving: Receiving) -> usize {
    let every = |stride: u64| {
        let places = (1..).map(|nth| Place::After(nth * stride));
        places.take_while(|&place| try_once(call, receiving, place).is_none()).count()
    };
    let parts = match std::env::var("MAINSPRING_SUSPENSIONS").as_deref() {
        Ok("all") => return suspend_everywhere(call, receiving),
        asked => 1 + asked.map_or(2, |count| count.parse::<u64>().expect("a number, or `all`")),
    };

    // The length of a call depends on its race with the receiver. The next run can be shorter than the first stride.
    let mut stride = try_once(call, receiving, Place::After(u64::MAX)).expect("the call ends");
    loop {
        stride = (stride / parts).max(1);
        match every(stride) {
            0 if stride > 1 => {}
            count => return count,
        }
    }
}

/// Traces a call, and then suspends it at each instruction of that path. Returns at how many.
fn suspend_everywhere(call: &Named, receiving: Receiving) -> usize {
    let is_suspended = |place| try_once(call, receiving, place).is_none();
    assert!(!is_suspended(Place::After(u64::MAX)));
    let path = last_path();

    let by_steps = |index: &usize| is_suspended(Place::After(*index as u64 + 1));
    let by_breakpoint = |index: usize| {
        let address = path[index];
        let nth = path[..=index].iter().filter(|&&it| it == address).count() as u64;
        is_suspended(Place::At { address, nth })
    };
    // In its race with the receiver, the call can take another path, and also a longer one.
    let on_path = (0..path.len())
        .filter(|&index| index >= STEPPED_MAX && by_breakpoint(index) || by_steps(&index));
    on_path.count() + (path.len()..).take_while(by_steps).count()
}
