//! Tells on standard error why peers are lost or refused. Otherwise a wrong protocol would look like silence.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::thread;
use std::time::Duration;

use mainspring::sp::{Fault, Socket, Stats};

use super::error::describe;
use crate::command::terminal::say;

/// What happens whenever peers start and end in any order.
const ORDINARY: [Fault; 3] =
    [Fault::Disconnected, Fault::Io(ErrorKind::ConnectionRefused), Fault::Io(ErrorKind::NotFound)];
/// The faults that end a pipe within a message.
const LOSSES: [Fault; 4] =
    [Fault::TooLarge, Fault::Truncated, Fault::Malformed, Fault::FrameTimeout];
/// Each message wakes the monitor, and reading the statistics locks the socket for longer with each pipe.
const PAUSE_PER_PIPE: Duration = Duration::from_micros(100);

/// Returns why no peer was admitted, unless the peers were only absent.
pub(super) fn refusal(stats: &Stats) -> Option<Fault> {
    stats.faults.keys().copied().find(|fault| stats.opened == 0 && !ORDINARY.contains(fault))
}

/// Returns why a peer's message was lost, if one was.
pub(super) fn loss(stats: &Stats) -> Option<Fault> {
    LOSSES.into_iter().find(|fault| stats.faults.contains_key(fault))
}

/// Reports each kind of fault once, until the socket closes.
pub(super) fn run(mut socket: Socket, is_verbose: bool) {
    let (mut seen, mut peers) = (BTreeSet::new(), 0);
    let mut report = |stats: &Stats| {
        for &fault in stats.faults.keys() {
            if seen.insert(fault) && (is_verbose || !ORDINARY.contains(&fault)) {
                say(format_args!("warning: {}", describe(fault)));
            }
        }
        if is_verbose && peers != stats.pipes.len() {
            peers = stats.pipes.len();
            say(format_args!("peers: {peers}"));
        }
    };
    let watch = |stats: &Stats| {
        report(stats);
        thread::sleep(PAUSE_PER_PIPE * stats.pipes.len() as u32);
        false
    };
    socket.wait_until(Duration::MAX, watch).ok(); // it ends with the socket
    report(&socket.stats());
}
