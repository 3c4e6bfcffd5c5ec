//! A connection whose pipe has ended before its peer has closed.
//!
//! Input for a closed descriptor resets the connection. That discards what the system has yet to send, and most peers
//! then discard what they have yet to read. So a thread keeps the descriptor open for a while, and reads the input. It
//! does not depend on the session, and nothing waits for it.

use std::io::{self, ErrorKind, Read};
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use socket2::Socket;

use super::system::send_queue;
use crate::sp::wait::now;

/// A process drains this many connections at once. Further ones are closed.
const THREADS_MAX: usize = 64;

static THREADS: Mutex<usize> = Mutex::new(0);

/// The permission for one thread.
struct Permit;

impl Permit {
    fn take() -> Option<Self> {
        let mut threads = THREADS.lock();
        (*threads < THREADS_MAX).then(|| {
            *threads += 1;
            Self
        })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        *THREADS.lock() -= 1;
    }
}

/// Keeps a connection open until the peer closes it, or takes no bytes for the time `patience`.
pub(super) fn start(connection: BorrowedFd<'_>, patience: Duration) -> io::Result<()> {
    let permit = Permit::take().ok_or(ErrorKind::QuotaExceeded)?;
    let socket = Socket::from(connection.try_clone_to_owned()?);
    socket.shutdown(Shutdown::Write).ok(); // some systems refuse a second one
    socket.set_read_timeout(Some(patience))?;
    socket.set_nonblocking(false)?;
    thread::Builder::new().name("mainspring-drain".into()).spawn(move || {
        discard(&socket, patience);
        drop(permit);
    })?;
    Ok(())
}

fn discard(mut socket: &Socket, patience: Duration) {
    let mut input = [0; 16 << 10];
    let mut unsent = send_queue(socket.as_fd());
    let mut last_progress = now();
    while now() - last_progress < patience {
        match socket.read(&mut input).map_err(|error| error.kind()) {
            Ok(1..) | Err(ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
            Ok(0) | Err(_) => return,
        }
        let left = send_queue(socket.as_fd());
        if left < unsent {
            unsent = left;
            last_progress = now();
        }
    }
}
