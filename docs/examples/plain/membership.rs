//! A member of a cluster, over UDP: it prints who comes and who goes.
//!
//! ```text
//! cargo run --release --example membership -- --listen 127.0.0.1:7001
//! cargo run --release --example membership -- --listen 127.0.0.1:7002 --join 127.0.0.1:7001
//! ```
//!
//! One thread reads datagrams until the next timer is due. The word `leave`, and Enter, lets the member say farewell.
//! Ctrl-C ends the process without that, as a crash would.

use std::collections::BinaryHeap;
use std::io::{self, ErrorKind, Write};
use std::net::{SocketAddr, UdpSocket};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};
use std::{cmp::Reverse, thread};

use mainspring::cluster::{Cause, Config, Event, Membership, Notification, Runtime, Timer};

const USAGE: &str = "usage: membership --listen ADDRESS [--join ADDRESS]...

    --listen 127.0.0.1:7001   where the others find this member
    --join 127.0.0.1:7002     a member of the cluster; can be given several times

Type `leave` and Enter to leave the cluster. Ctrl-C ends the process without a word, as a crash would.";

/// What the membership asks for.
struct Network<F> {
    socket: UdpSocket,
    timers: BinaryHeap<Reverse<(Instant, Timer<SocketAddr>)>>,
    /// Gets each line.
    tell: F,
    has_left: bool,
}

impl<F: FnMut(&str)> Network<F> {
    /// Takes the next timer, if it is due.
    fn take_due(&mut self) -> Option<Timer<SocketAddr>> {
        let Reverse((at, _)) = self.timers.peek()?;
        if *at > Instant::now() {
            return None;
        }
        self.timers.pop().map(|Reverse((_, timer))| timer)
    }
}

impl<F: FnMut(&str)> Runtime<SocketAddr> for Network<F> {
    fn notify(&mut self, notification: Notification<'_, SocketAddr>) {
        self.has_left |= notification == Notification::Defunct;
        match notification {
            Notification::MemberUp(id) => (self.tell)(&format!("{id} is there")),
            // `LifeEnded` says why.
            Notification::MemberDown(_) => {}
            Notification::Rename(id, _) => (self.tell)(&format!("{id} has started again")),
            Notification::Active => (self.tell)("joined"),
            Notification::Idle => (self.tell)("alone"),
            Notification::Rejoin(_) => (self.tell)("was held for down"),
            Notification::Defunct => (self.tell)("left"),
        }
    }

    fn send_to(&mut self, to: SocketAddr, data: &[u8]) {
        // What cannot be sent is lost, as any datagram may be.
        self.socket.send_to(data, to).ok();
    }

    fn submit_after(&mut self, timer: Timer<SocketAddr>, after: Duration) {
        self.timers.push(Reverse((Instant::now() + after, timer)));
    }

    fn notify_more(&mut self, event: Event<'_, SocketAddr>) {
        match event {
            Event::Suspected { id, .. } => (self.tell)(&format!("{id} does not answer")),
            Event::LifeEnded { id, cause: Cause::Failed, .. } => {
                (self.tell)(&format!("{id} has gone"));
            }
            Event::LifeEnded { id, cause: Cause::Left, .. } => {
                (self.tell)(&format!("{id} has left"));
            }
            _ => {}
        }
    }
}

/// How often the program looks whether it shall leave.
const LOOK: Duration = Duration::from_millis(200);

/// Is a member until `shall_leave` says so.
pub(crate) fn run(
    listen: SocketAddr,
    join: &[SocketAddr],
    tell: impl FnMut(&str),
    shall_leave: impl Fn() -> bool,
) -> io::Result<()> {
    let socket = UdpSocket::bind(listen)?;
    let me = socket.local_addr()?;
    let timers = BinaryHeap::new();
    let mut network = Network { socket, timers, tell, has_left: false };
    let mut members = Membership::new(me, Config::lan(), me.port().into());
    (network.tell)(&format!("listening on {me}"));
    join.iter().for_each(|other| members.announce(*other, &mut network));
    while !network.has_left {
        // First what has arrived, then the timers: after a pause, an answer may be waiting.
        let due = network.timers.peek().map(|Reverse((at, _))| *at);
        let wait = due.map_or(LOOK, |at| at.saturating_duration_since(Instant::now()).min(LOOK));
        read_all(&mut members, &mut network, wait)?;
        while let Some(timer) = network.take_due() {
            members.handle_timer(timer, &mut network);
        }
        if shall_leave() {
            members.leave(&mut network);
        }
    }
    Ok(())
}

/// Handles the datagrams that are there. Waits so long for the first.
fn read_all<F: FnMut(&str)>(
    members: &mut Membership<SocketAddr>,
    network: &mut Network<F>,
    wait: Duration,
) -> io::Result<()> {
    const SHORTEST: Duration = Duration::from_millis(1);
    let (mut buffer, mut wait) = ([0; 2048], wait.max(SHORTEST));
    // Under a flood, the timers have their turn, too.
    for _ in 0..1000 {
        network.socket.set_read_timeout(Some(wait))?;
        wait = SHORTEST;
        match network.socket.recv_from(&mut buffer) {
            Ok((len, from)) => {
                if let Err(error) = members.handle_data(&buffer[..len], network) {
                    (network.tell)(&format!("refused a datagram from {from}: {error}"));
                }
            }
            Err(error) => match error.kind() {
                ErrorKind::WouldBlock | ErrorKind::TimedOut => break,
                // On Linux, the last datagram may have met a closed port.
                ErrorKind::ConnectionRefused => {}
                _ => return Err(error),
            },
        }
    }
    Ok(())
}

fn arguments() -> Result<(SocketAddr, Vec<SocketAddr>), String> {
    let (mut listen, mut join) = (None, Vec::new());
    let mut arguments = std::env::args().skip(1);
    while let Some(name) = arguments.next() {
        let mut address = || {
            let value = arguments.next().ok_or_else(|| format!("{name} needs an address"))?;
            value.parse().map_err(|_| format!("{value:?} is no address, such as 127.0.0.1:7001"))
        };
        match name.as_str() {
            "--listen" => listen = Some(address()?),
            "--join" => join.push(address()?),
            _ => return Err(format!("there is no {name}")),
        }
    }
    Ok((listen.ok_or("--listen is missing")?, join))
}

fn main() -> ExitCode {
    let (listen, join) = match arguments() {
        Ok(arguments) => arguments,
        Err(error) => {
            eprintln!("{error}\n\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    let leaves = Arc::new(AtomicBool::new(false));
    let was_told = leaves.clone();
    thread::spawn(move || {
        let told = io::stdin().lines().map_while(Result::ok).any(|line| line.trim() == "leave");
        was_told.store(told, Relaxed);
    });
    // A reader that has gone does not matter to the cluster.
    let tell = |line: &str| drop(writeln!(io::stdout(), "{line}"));
    match run(listen, &join, tell, || leaves.load(Relaxed)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{listen}: {error}");
            ExitCode::FAILURE
        }
    }
}
