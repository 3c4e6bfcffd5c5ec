//! S6: a thread is suspended in a call, as a scheduler or a debugger does it, and its channel goes on.
//!
//! Each call is repeated, and suspended at a later instruction each time. `MAINSPRING_SUSPENSIONS=all` tries each
//! instruction, and a number tries so many of each call. `cargo suspended` runs this with an optimised build.
//!
//! [`calls`] has the calls, [`scene`] the channel, and [`stepping`] and [`breakpoint`] the suspension. Linux on x86-64.
//!
//! [`merging`] suspends the receiver of a merge, and a send behind a place. [`races`]
//! suspends several calls at once. [`cost`] counts the instructions of calls.
//!
//! On a system that allows no breakpoints, `all` steps to each instruction, and takes up to an hour.

#![cfg(all(target_os = "linux", target_arch = "x86_64", not(loom)))]
#![expect(unsafe_code, reason = "the trap flag, and the handler of its signal")]
#![expect(clippy::print_stdout, reason = "the progress of a long test")]

mod breakpoint;
mod calls;
mod cost;
#[path = "../support/effort.rs"]
mod effort;
#[path = "../support/lanes.rs"]
mod lanes;
mod merging;
mod races;
mod scene;
#[path = "../support/skipped.rs"]
mod skipped;
mod stepping;

use calls::CALLS;
use scene::{Receiving, try_once};
use stepping::{Place, last_path};

/// To step to each instruction of a call takes time in the square of their number. Breakpoints reach the later ones.
///
/// An unoptimised build only steps. Its handler calls functions that the engine calls too, so it would hit the
/// breakpoint itself, for ever.
const STEPPED_MAX: usize = if cfg!(debug_assertions) { isize::MAX as usize } else { 500 };

#[test]
fn a_suspended_call_stops_no_other_sender() {
    let _stepping = stepping::install();
    let ways = [Receiving::Parked, Receiving::Polling, Receiving::Busy, Receiving::Merging];
    let ways_per_call = effort::repeats(ways.len() as u64) as usize;
    // With a low `MAINSPRING_EFFORT`, each call meets only some of these receivers, and the next call meets others.
    let mut ways = ways.into_iter().cycle();
    for call in CALLS {
        let suspend = |receiving| suspend_throughout(|place| try_once(call, receiving, place));
        let counts: Vec<_> = ways.by_ref().take(ways_per_call).map(suspend).collect();
        println!("{}: {counts:?} suspensions", call.0);
        assert!(counts.iter().all(|&count| count > 0), "the call was never suspended");
    }
}

/// Traces a call, and then suspends it at instructions from its first to its last. Returns at how many.
fn suspend_throughout(is_suspended: impl Fn(Place) -> bool) -> usize {
    assert!(!is_suspended(Place::After(u64::MAX)));
    let path = last_path();

    let by_steps = |index: &usize| is_suspended(Place::After(*index as u64 + 1));
    let by_breakpoint = |index: usize| {
        let address = path[index];
        let nth = path[..=index].iter().filter(|&&it| it == address).count() as u64;
        is_suspended(Place::At { address, nth })
    };
    // In its race with the receiver, the call can take another path: a longer one, or a shorter one.
    let suspends_at =
        |index: &usize| *index >= STEPPED_MAX && by_breakpoint(*index) || by_steps(index);

    let Some(wanted) = wanted_suspensions() else {
        return (0..path.len()).filter(suspends_at).count()
            + (path.len()..).take_while(by_steps).count();
    };
    let mut len = path.len();
    loop {
        match (1..=wanted).map(|nth| nth * len / (wanted + 1)).filter(suspends_at).count() {
            0 if len > 1 => len /= 2,
            count => return count,
        }
    }
}

/// How many instructions of each call are tried. None if all are.
fn wanted_suspensions() -> Option<usize> {
    match std::env::var("MAINSPRING_SUSPENSIONS").as_deref() {
        Ok("all") => None,
        asked => Some(asked.map_or(2, |count| count.parse().expect("a number, or `all`"))),
    }
}
