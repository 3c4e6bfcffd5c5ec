//! Tells on standard error why peers are lost or refused. Otherwise a wrong protocol would look like silence.

use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, ErrorKind, Write};
use std::time::Duration;

use mainspring::sp::{Fault, Socket, Stats};

/// What happens whenever peers start and end in any order.
const ORDINARY: [Fault; 3] =
    [Fault::Disconnected, Fault::Io(ErrorKind::ConnectionRefused), Fault::Io(ErrorKind::NotFound)];

/// Reports each kind of fault once, until the socket closes.
pub(super) fn run(mut socket: Socket, is_verbose: bool) {
    let (mut seen, mut peers) = (BTreeSet::new(), 0);
    let mut report = |stats: &Stats| {
        for &fault in stats.faults.keys() {
            if seen.insert(fault) && (is_verbose || !ORDINARY.contains(&fault)) {
                say(format_args!("warning: {fault}"));
            }
        }
        if is_verbose && peers != stats.pipes.len() {
            peers = stats.pipes.len();
            say(format_args!("peers: {peers}"));
        }
        false
    };
    socket.wait_until(Duration::MAX, &mut report).ok(); // it ends with the socket
    report(&socket.stats());
}

pub(super) fn say(line: fmt::Arguments<'_>) {
    writeln!(io::stderr(), "{line}").ok(); // a closed standard error must not end the exchange
}
