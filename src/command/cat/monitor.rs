//! Tells on standard error why peers are lost or refused. Otherwise a wrong protocol would look like silence.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::thread;
use std::time::Duration;

use mainspring::sp::{Fault, Socket, Stats};

use crate::command::terminal::say;

/// What happens whenever peers start and end in any order.
const ORDINARY: [Fault; 3] =
    [Fault::Disconnected, Fault::Io(ErrorKind::ConnectionRefused), Fault::Io(ErrorKind::NotFound)];
/// Each message wakes the monitor, and reading the statistics locks the socket for longer with each pipe.
const PAUSE_PER_PIPE: Duration = Duration::from_micros(100);

/// Reports each kind of fault once, until the socket closes.
pub(super) fn run(mut socket: Socket, is_verbose: bool) {
    let (mut seen, mut peers) = (BTreeSet::new(), 0);
    let mut report = |stats: &Stats| {
        for &fault in stats.faults.keys() {
            if seen.insert(fault) && (is_verbose || !ORDINARY.contains(&fault)) {
                let hint = if fault == Fault::TooLarge { " (see --recv-maxsz)" } else { "" };
                say(format_args!("warning: {fault}{hint}"));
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
